//! HMAC-SHA-256 of a message in several parts.

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

/// Returns the MAC of the concatenated parts.
pub(crate) fn mac(key: &[u8], parts: &[&[u8]]) -> [u8; 32] {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length");
    parts.iter().for_each(|part| mac.update(part));
    mac.finalize().into_bytes().into()
}
