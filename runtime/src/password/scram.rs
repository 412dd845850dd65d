//! The server side of the SCRAM-SHA-256 exchange (RFC 5802 and 7677), without channel binding.
//!
//! ```text
//! client-first (nonce)                  ──▶ Exchange::start
//! server-first (nonce, salt, count)     ◀── Exchange::server_first
//! client-final (nonce, proof)           ──▶ Exchange::finish, Proof::check
//! server-final (signature)              ◀──
//! ```

use super::{ITERATIONS, are_equal};
use crate::mac::mac;
use crate::random::Random;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest, Sha256};
use trandb_cluster::access::Password;

/// The name of the SASL mechanism.
pub const MECHANISM: &str = "SCRAM-SHA-256";

/// Random bytes in the server's part of the nonce.
const NONCE_BYTES: usize = 18;

/// Why a message is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("malformed SCRAM message: {0}")]
pub struct Malformed(&'static str);

/// The public part of a verifier, which a client needs to compute its proof.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Challenge {
    salt: [u8; 16],
    iterations: u32,
}

impl Challenge {
    /// For a stored password.
    pub fn of(password: &Password) -> Self {
        Self { salt: password.salt, iterations: password.iterations }
    }

    /// For a user without a password. It is the same at every attempt, so it does not reveal that the user is unknown.
    pub fn mock(secret: &[u8; 32], user: &str) -> Self {
        let digest = mac(secret, &[b"mock salt\0", user.as_bytes()]);
        Self { salt: *digest.first_chunk().expect("a digest is longer"), iterations: ITERATIONS }
    }
}

/// An exchange that waits for the client's final message.
#[derive(Debug)]
pub struct Exchange {
    gs2_header: &'static str,
    client_first_bare: String,
    nonce: String,
    server_first: String,
}

impl Exchange {
    /// Parses the client's first message. The user name in it is ignored, as in PostgreSQL.
    ///
    /// # Errors
    /// For a malformed message, and for one that asks for channel binding, another identity or an extension.
    pub fn start(client_first: &[u8], challenge: Challenge, random: &Random) -> Result<Self, Malformed> {
        let mut nonce = [0; NONCE_BYTES];
        random.fill(&mut nonce);
        Self::with_nonce(client_first, challenge, &STANDARD.encode(nonce))
    }

    fn with_nonce(client_first: &[u8], challenge: Challenge, server_nonce: &str) -> Result<Self, Malformed> {
        let message = text(client_first)?;
        let (gs2_header, bare) = ["n,,", "y,,"]
            .into_iter()
            .find_map(|header| Some((header, message.strip_prefix(header)?)))
            .ok_or(Malformed("channel binding and authorization identities are not supported"))?;

        let mut attributes = bare.split(',');
        attribute(attributes.next(), "n=").ok_or(Malformed("expected the user name"))?;
        let client_nonce = attribute(attributes.next(), "r=")
            .filter(|nonce| !nonce.is_empty() && nonce.bytes().all(|byte| byte.is_ascii_graphic()))
            .ok_or(Malformed("expected a printable nonce"))?;

        let nonce = format!("{client_nonce}{server_nonce}");
        let server_first =
            format!("r={nonce},s={},i={}", STANDARD.encode(challenge.salt), challenge.iterations);
        Ok(Self { gs2_header, client_first_bare: bare.to_owned(), nonce, server_first })
    }

    /// The answer to the client's first message.
    pub fn server_first(&self) -> &str {
        &self.server_first
    }

    /// Parses the client's final message.
    ///
    /// # Errors
    /// For a malformed message, and for one that belongs to another exchange.
    pub fn finish(self, client_final: &[u8]) -> Result<Proof, Malformed> {
        let (without_proof, proof) =
            text(client_final)?.rsplit_once(",p=").ok_or(Malformed("expected a proof"))?;
        let mut attributes = without_proof.split(',');
        if attribute(attributes.next(), "c=") != Some(STANDARD.encode(self.gs2_header).as_str()) {
            return Err(Malformed("the channel binding does not match"));
        }
        if attribute(attributes.next(), "r=") != Some(self.nonce.as_str()) {
            return Err(Malformed("the nonce does not match"));
        }

        let proof = STANDARD.decode(proof).ok().and_then(|proof| proof.try_into().ok());
        Ok(Proof {
            auth_message: format!("{},{},{without_proof}", self.client_first_bare, self.server_first),
            client_proof: proof.ok_or(Malformed("the proof is not 32 bytes in base64"))?,
        })
    }
}

/// A client's claim to know a password.
pub struct Proof {
    auth_message: String,
    client_proof: [u8; 32],
}

impl Proof {
    /// The server's final message, if the proof is right for this password.
    pub fn check(&self, password: &Password) -> Option<String> {
        let message = [self.auth_message.as_bytes()];
        let mut client_key = mac(&password.stored_key, &message);
        client_key.iter_mut().zip(self.client_proof).for_each(|(key, proof)| *key ^= proof);
        let stored_key: [u8; 32] = Sha256::digest(client_key).into();
        are_equal(&stored_key, &password.stored_key)
            .then(|| format!("v={}", STANDARD.encode(mac(&password.server_key, &message))))
    }
}

fn text(message: &[u8]) -> Result<&str, Malformed> {
    std::str::from_utf8(message).map_err(|_| Malformed("invalid UTF-8"))
}

fn attribute<'a>(part: Option<&'a str>, name: &str) -> Option<&'a str> {
    part?.strip_prefix(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::password::hashed;

    // The example of RFC 7677.
    const CLIENT_FIRST: &str = "n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
    const SERVER_NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    const CLIENT_FINAL: &str = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                                p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
    const SALT: [u8; 16] = *b"\x5b\x6d\x99\x68\x9d\x12\x35\x8e\xec\xa0\x4b\x14\x12\x36\xfa\x81";

    fn exchange(client_first: &str, client_final: &str) -> Result<Proof, Malformed> {
        let challenge = Challenge { salt: SALT, iterations: 4096 };
        Exchange::with_nonce(client_first.as_bytes(), challenge, SERVER_NONCE)?
            .finish(client_final.as_bytes())
    }

    #[tokio::test]
    async fn the_example_of_the_standard_is_accepted() {
        let proof = exchange(CLIENT_FIRST, CLIENT_FINAL).expect("well-formed");
        let server_final = proof.check(&hashed("pencil", SALT, 4096).await);
        assert_eq!(server_final.as_deref(), Some("v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="));
        assert_eq!(proof.check(&hashed("pencils", SALT, 4096).await), None);
    }

    #[test]
    fn malformed_and_replayed_messages_are_refused() {
        for first in ["", "p=tls-server-end-point,,n=,r=a", "n,a=bob,n=,r=a", "n,,m=x,n=,r=a", "n,,n=,r="] {
            assert!(Exchange::with_nonce(first.as_bytes(), Challenge::mock(&[0; 32], "a"), "b").is_err());
        }
        assert!(exchange(&CLIENT_FIRST.replace("n,,", "y,,"), CLIENT_FINAL).is_err());
        for (right, wrong) in [("k0,", "k1,"), (",p=", ",q="), ("dHzb", "")] {
            assert!(exchange(CLIENT_FIRST, &CLIENT_FINAL.replace(right, wrong)).is_err(), "{wrong}");
        }
    }
}
