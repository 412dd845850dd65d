//! Passwords: how they are stored and checked.
//!
//! A password is stored as its SCRAM-SHA-256 verifier (RFC 5802 and 7677). Hashing takes some milliseconds, which slows
//! down guessing. It runs on a thread of its own, so that it does not delay requests.

pub mod scram;

use crate::mac::mac;
use crate::random::Random;
use crate::workers::compute;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest, Sha256};
use std::borrow::Cow;
use trandb_cluster::Error;
use trandb_cluster::access::Password;

/// Iterations for a new password: PostgreSQL's default.
const ITERATIONS: u32 = 4096;

/// The most iterations of an imported verifier. Any client can make a node compute them, so more are rejected.
const ITERATIONS_MAX: u32 = 100_000;

/// The password after SASLprep (RFC 4013). As in PostgreSQL, one that SASLprep rejects is used as it is.
fn normalized(text: &str) -> Cow<'_, str> {
    stringprep::saslprep(text).ok().filter(|text| !text.is_empty()).unwrap_or(Cow::Borrowed(text))
}

/// `Hi` of RFC 5802, and the keys derived from it.
async fn hashed(text: &str, salt: [u8; 16], iterations: u32) -> Password {
    let text = text.to_owned();
    let salted =
        compute(move || pbkdf2::pbkdf2_hmac_array::<Sha256, 32>(text.as_bytes(), &salt, iterations)).await;
    let client_key = mac(&salted, &[b"Client Key"]);
    Password {
        salt,
        iterations,
        stored_key: Sha256::digest(client_key).into(),
        server_key: mac(&salted, &[b"Server Key"]),
        is_normalized: false,
    }
}

/// Parses `SCRAM-SHA-256$iterations:salt$StoredKey:ServerKey`, the form in PostgreSQL's role dumps.
fn parse_verifier(text: &str) -> Option<Password> {
    fn bytes<const N: usize>(text: &str) -> Option<[u8; N]> {
        STANDARD.decode(text).ok()?.try_into().ok()
    }
    let (parameters, keys) = text.strip_prefix("SCRAM-SHA-256$")?.split_once('$')?;
    let ((iterations, salt), (stored_key, server_key)) = (parameters.split_once(':')?, keys.split_once(':')?);
    Some(Password {
        salt: bytes(salt)?,
        iterations: iterations.parse().ok().filter(|count| (1..=ITERATIONS_MAX).contains(count))?,
        stored_key: bytes(stored_key)?,
        server_key: bytes(server_key)?,
        is_normalized: false,
    })
}

fn is_md5_hash(text: &str) -> bool {
    text.strip_prefix("md5")
        .is_some_and(|hex| hex.len() == 32 && hex.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// The verifier to store for `text`, which is a new password or a verifier already.
///
/// # Errors
/// `invalid` for a malformed verifier and for an MD5 hash: either would become the password itself.
pub async fn keep(text: &str, random: &Random) -> Result<Password, Error> {
    if text.is_empty() {
        return Err(Error::invalid("the password is empty"));
    }
    if is_md5_hash(text) {
        return Err(Error::invalid(
            "MD5 password hashes are not supported: give the password or a SCRAM verifier",
        ));
    }
    let password = if text.starts_with("SCRAM-SHA-256$") {
        parse_verifier(text).ok_or_else(|| {
            Error::invalid(format!(
                "invalid SCRAM verifier: it needs a salt of 16 bytes, 1 to {ITERATIONS_MAX} iterations and two keys"
            ))
        })?
    } else {
        let mut salt = [0; 16];
        random.fill(&mut salt);
        hashed(&normalized(text), salt, ITERATIONS).await
    };
    Ok(Password { is_normalized: true, ..password })
}

/// Whether `text` matches the stored password. It takes the same time if no password is stored.
pub async fn verify(stored: Option<&Password>, text: &str) -> bool {
    let (salt, iterations) = stored.map_or(([0; 16], ITERATIONS), |stored| (stored.salt, stored.iterations));
    let matches =
        |computed: Password| stored.is_some_and(|stored| are_equal(&stored.stored_key, &computed.stored_key));
    let prepared = normalized(text);
    // A stored verifier may be of the text as it was typed.
    matches(hashed(&prepared, salt, iterations).await)
        || (prepared != text && matches(hashed(text, salt, iterations).await))
}

/// Compares in constant time.
fn are_equal(one: &[u8; 32], other: &[u8; 32]) -> bool {
    one.iter().zip(other).fold(0, |sum, (one, other)| sum | (one ^ other)) == 0
}

/// A keyed fingerprint of verified credentials. It reveals nothing about them without the key.
pub fn fingerprint(key: &[u8; 32], user: &str, text: &str, stored: &Password) -> [u8; 32] {
    mac(key, &[&(user.len() as u64).to_be_bytes(), user.as_bytes(), &stored.stored_key, text.as_bytes()])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Written by PostgreSQL 15 for the password `cafe\u{301}`.
    const VERIFIER: &str = "SCRAM-SHA-256$4096:eYryLIUfVinA/Yf6A3TEPQ==$\
                            GSSJbg7joI5YJNOlsvlxYKfTesS92EgcAA0PWvBFZQw=:LVYkPObvrzmNffpdMCVJW0e6/GcL7L2ViwmZqw6Em1o=";

    #[tokio::test]
    async fn both_spellings_of_an_accent_are_one_password() {
        let random = Random::seeded(1);
        for text in ["caf\u{e9}", "cafe\u{301}", VERIFIER] {
            let stored = keep(text, &random).await.expect("valid");
            assert!(verify(Some(&stored), "caf\u{e9}").await && verify(Some(&stored), "cafe\u{301}").await);
            assert!(!verify(Some(&stored), "cafe").await && !verify(Some(&stored), VERIFIER).await);
        }
        assert!(!verify(None, "cafe").await);
    }

    #[tokio::test]
    async fn passwords_stored_without_saslprep_keep_working() {
        for text in ["cafe\u{301}", "m\u{b2}", "tab\there", "\u{ad}"] {
            let stored = hashed(text, [1; 16], 16).await;
            assert!(verify(Some(&stored), text).await, "{text:?}");
        }
    }

    #[tokio::test]
    async fn hashes_that_cannot_be_stored_are_refused() {
        for text in [
            VERIFIER.replace("$4096:", "$0:"),
            VERIFIER.replace("$4096:", "$100001:"),
            VERIFIER.replace("$4096:", "$4096:AAAA"),
            VERIFIER[..VERIFIER.len() - 4].to_owned(),
            format!("md5{}", "0a".repeat(16)),
        ] {
            assert!(keep(&text, &Random::seeded(1)).await.is_err(), "{text}");
        }
    }
}
