//! The format of every backup file.
//!
//! ```text
//! plain       "TDBK" │ version (1) │ 0 │ ZSTD frame │ checksum (8)
//! encrypted   "TDBK" │ version (1) │ 1 │ salt (16) │ ZSTD frame, encrypted │ tag (16) │ checksum (8)
//! ```
//!
//! The checksum is XXH3-64 of the preceding bytes, seeded with the hash of the file's name, so a file is also refused under another name.
//! It covers the ciphertext, which distinguishes a damaged file from a wrong key.

use crate::mac::mac;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};
use zstd::zstd_safe::CParameter;

const MAGIC: &[u8] = b"TDBK";
const PLAIN: u8 = 0;
const ENCRYPTED: u8 = 1;

/// The format that every release reads.
pub(super) const FIRST_FORMAT: u8 = 1;

/// The format that is written.
pub(super) const FORMAT: u8 = 2;

/// The ZSTD window. It bounds the memory of the highest levels to about 20 MiB per thread.
const WINDOW_LOG: u32 = 20;

/// The problem of a file whose checksum is wrong.
pub(super) const ALTERED: &str = "is truncated or altered";

/// The size of a file, stored or decompressed. Only the manifest of a very large backup comes near it.
pub(super) const FILE_BYTES_MAX: usize = 256 << 20;

pub(super) type Salt = [u8; 16];

/// The reason why a file cannot be opened.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Unopened {
    /// Its bytes are not those that were written.
    Altered,
    /// It is intact, but needs another key or a later release. The text continues a sentence that starts with the file's name.
    Refused(String),
}

/// Each file has a key of its own, so its nonce is zero.
fn file_key(key: &str, salt: &Salt) -> (LessSafeKey, Nonce) {
    let derived = mac(key.as_bytes(), &[b"TranDB backup", salt]);
    let key = UnboundKey::new(&AES_256_GCM, &derived).expect("the key has 32 bytes");
    (LessSafeKey::new(key), Nonce::assume_unique_for_key([0; 12]))
}

fn checksum(name: &str, bytes: &[u8]) -> u64 {
    xxh3_64_with_seed(bytes, xxh3_64(name.as_bytes()))
}

/// The checksum at the end of a file.
pub(super) fn stored_checksum(file: &[u8]) -> u64 {
    file.last_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes))
}

/// Returns the file for these contents. The salt must be random.
pub(super) fn seal(
    name: &str,
    contents: &[u8],
    (format, level): (u8, u8),
    key: Option<(&str, Salt)>,
) -> Result<Vec<u8>, String> {
    if contents.len() > FILE_BYTES_MAX {
        return Err(format!("would have more than {FILE_BYTES_MAX} bytes"));
    }
    let mut body = compress(contents, level).map_err(|error| error.to_string())?;
    let mut file = [MAGIC, &[format, if key.is_some() { ENCRYPTED } else { PLAIN }]].concat();
    if let Some((key, salt)) = key {
        let (key, nonce) = file_key(key, &salt);
        key.seal_in_place_append_tag(nonce, Aad::from(name), &mut body).map_err(|_| "cannot be encrypted")?;
        file.extend(salt);
    }
    file.reserve_exact(body.len() + 8);
    file.extend(body);
    file.extend(checksum(name, &file).to_le_bytes());
    Ok(file)
}

/// Returns the contents of a file.
pub(super) fn open(name: &str, file: &[u8], key: Option<&str>) -> Result<Vec<u8>, Unopened> {
    let damaged = || Unopened::Altered;
    let refused = |problem: &str| Unopened::Refused(problem.to_owned());
    let (covered, _) = file.split_last_chunk::<8>().ok_or_else(damaged)?;
    let (&[version, mode], body) =
        covered.strip_prefix(MAGIC).and_then(<[u8]>::split_first_chunk).ok_or_else(damaged)?;
    if checksum(name, covered) != stored_checksum(file) {
        return Err(damaged());
    }
    if !(FIRST_FORMAT..=FORMAT).contains(&version) {
        return Err(refused(&format!(
            "has format version {version}; this release reads versions up to {FORMAT}"
        )));
    }

    match (mode, key) {
        (PLAIN, None) => decompress(body).ok_or_else(damaged),
        (PLAIN, Some(_)) => Err(refused("is not encrypted, but a key was given")),
        (ENCRYPTED, None) => Err(refused("is encrypted: use --key-file")),
        (ENCRYPTED, Some(key)) => {
            let (salt, sealed) = body.split_first_chunk().ok_or_else(damaged)?;
            let ((key, nonce), mut sealed) = (file_key(key, salt), sealed.to_vec());
            let body = key.open_in_place(nonce, Aad::from(name), &mut sealed);
            decompress(body.map_err(|_| refused("cannot be decrypted: the key is wrong"))?)
                .ok_or_else(damaged)
        }
        _ => Err(damaged()),
    }
}

fn compress(contents: &[u8], level: u8) -> std::io::Result<Vec<u8>> {
    let mut compressor = zstd::bulk::Compressor::new(level.into())?;
    compressor.set_parameter(CParameter::WindowLog(WINDOW_LOG))?;
    compressor.compress(contents)
}

fn decompress(frame: &[u8]) -> Option<Vec<u8>> {
    let size = zstd::zstd_safe::get_frame_content_size(frame).ok()??;
    let size = usize::try_from(size).ok().filter(|size| *size <= FILE_BYTES_MAX)?;
    zstd::bulk::decompress(frame, size).ok()
}
