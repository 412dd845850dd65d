//! Verifies the JSON Web Tokens of an OpenID Connect issuer against its key set.
//!
//! It supports RS256 and ES256, which issuers sign with. JWT libraries add thirty crates or C code, and `ring` is already a dependency.

mod keys;

use crate::config::JwtConfig;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keys::Keys;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, RSA_PKCS1_2048_8192_SHA256, RsaPublicKeyComponents, UnparsedPublicKey,
};
use serde::Deserialize;
use serde_json::{Map, Value};
use std::sync::Arc;

/// The maximum length of a token.
const TOKEN_BYTES_MAX: usize = 16 << 10;

/// How far the issuer's clock may be ahead of this node's, in seconds.
const CLOCK_SKEW_S: f64 = 60.0;

/// A key of the issuer, in the format of RFC 7517.
#[derive(Debug, Clone, Deserialize)]
struct Key {
    kty: String,
    kid: Option<String>,
    crv: Option<String>,
    n: Option<String>,
    e: Option<String>,
    x: Option<String>,
    y: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
}

impl Key {
    fn has_signed(&self, header: &Header, text: &[u8], signature: &[u8]) -> bool {
        let part = |part: &Option<String>| part.as_deref().and_then(decode);
        if self.kid.is_some() && header.kid.is_some() && self.kid != header.kid {
            return false;
        }
        // The algorithm in the header must match the key's type. Otherwise the token's author could choose how the key is used.
        match (self.kty.as_str(), header.alg.as_str()) {
            ("RSA", "RS256") => part(&self.n).zip(part(&self.e)).is_some_and(|(n, e)| {
                RsaPublicKeyComponents { n, e }.verify(&RSA_PKCS1_2048_8192_SHA256, text, signature).is_ok()
            }),
            ("EC", "ES256") if self.crv.as_deref() == Some("P-256") => {
                part(&self.x).zip(part(&self.y)).is_some_and(|(x, y)| {
                    let point = [&[4][..], &x, &y].concat();
                    UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, point).verify(text, signature).is_ok()
                })
            }
            _ => false,
        }
    }
}

fn decode(part: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(part).ok()
}

/// An identity that the issuer has asserted.
#[derive(Debug, PartialEq, Eq)]
pub struct VerifiedIdentity {
    /// The user's name at the issuer.
    pub user: String,
    /// The token's expiry time, in milliseconds of Unix time.
    pub ends_ms: u64,
}

/// See the [module](self).
pub struct Issuer {
    config: JwtConfig,
    keys: Arc<Keys>,
}

impl Issuer {
    /// Opens the configured issuer, if there is one. Unless its keys are in a file, this starts fetching them in the background.
    ///
    /// # Errors
    /// The reason why its keys cannot be read.
    pub fn open(config: &JwtConfig) -> Result<Option<Self>, String> {
        if config.issuer.is_empty() {
            return Ok(None);
        }
        let keys = Arc::new(Keys::open(config)?);
        tokio::spawn({
            let keys = keys.clone();
            async move { keys.now().await }
        });
        Ok(Some(Self { config: config.clone(), keys }))
    }

    /// Verifies a token, and returns the identity that it asserts.
    ///
    /// # Errors
    /// The reason why the token is rejected.
    pub async fn check(&self, token: &str, now_ms: u64) -> Result<VerifiedIdentity, String> {
        let (text, signature) = token.rsplit_once('.').ok_or("it is not a JSON Web Token")?;
        let (header, claims) = text.split_once('.').ok_or("it is not a JSON Web Token")?;
        if token.len() > TOKEN_BYTES_MAX {
            return Err(format!("it has {} bytes, the limit is {TOKEN_BYTES_MAX}", token.len()));
        }
        let fields: Map<String, Value> = parse(header).ok_or("its header cannot be read")?;
        let header: Header = parse(header).ok_or("its header cannot be read")?;
        // RFC 7515, 4.1.11: all extensions listed in `crit` must be supported, and none is.
        if fields.contains_key("crit") {
            return Err("its header has critical extensions, which are not supported".to_owned());
        }
        let signature = decode(signature).ok_or("its signature cannot be read")?;
        let is_signed =
            |keys: &[Key]| keys.iter().any(|key| key.has_signed(&header, text.as_bytes(), &signature));
        if !is_signed(&self.keys.now().await.0) {
            let (keys, problem) = self.keys.again().await;
            if !is_signed(&keys) {
                let none = format!("no key of the issuer has signed it with {}", header.alg);
                return Err(problem
                    .map_or(none.clone(), |why| format!("{none}, and newer keys cannot be fetched: {why}")));
            }
        }
        let claims: Map<String, Value> = parse(claims).ok_or("its claims cannot be read")?;
        let config = &self.config;
        if claims.get("iss").and_then(Value::as_str) != Some(&config.issuer) {
            return Err(format!("its issuer is not {}", config.issuer));
        }
        let is_ours = |audience: &Value| audience.as_str() == Some(&config.audience);
        let is_for_us = match claims.get("aud") {
            Some(Value::Array(all)) => all.iter().any(is_ours),
            one => one.is_some_and(is_ours),
        };
        if !is_for_us {
            return Err(format!("its audience does not include {}", config.audience));
        }
        let now_s = now_ms as f64 / 1000.0;
        let time = |claim: &str| claims.get(claim).map(|value| value.as_f64().unwrap_or(f64::NAN));
        let ends_s = time("exp").filter(|end| *end > now_s).ok_or("it has expired, or has no expiry time")?;
        if !time("nbf").is_none_or(|begins| begins <= now_s + CLOCK_SKEW_S) {
            return Err("it is not valid yet".to_owned());
        }
        let user = claims.get(&config.user_claim).and_then(Value::as_str);
        let user = user.ok_or_else(|| format!("it has no claim {}", config.user_claim))?.to_owned();
        Ok(VerifiedIdentity { user, ends_ms: (ends_s * 1000.0) as u64 })
    }
}

fn parse<T: serde::de::DeserializeOwned>(part: &str) -> Option<T> {
    serde_json::from_slice(&decode(part)?).ok()
}

#[cfg(test)]
mod tests;
