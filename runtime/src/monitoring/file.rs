//! The file `METRIC_HISTORY` in the data directory: a line with its format, a CRC-32C of the rest, and the resolutions as MessagePack.
//!
//! It holds no user data, so it is not encrypted. No other file depends on it, and releases that do not know it ignore it.

use super::History;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

const NAME: &str = "METRIC_HISTORY";

/// Series can be added and removed without a new format, because they are stored by name.
const HEADER: &[u8] = b"trandb metric history 1\n";

/// Ten times the size of a full history. The rest of a longer file is not read, so its checksum fails.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Replaces the file atomically.
///
/// # Errors
/// Those of the file system. The previous file then remains.
pub fn save_history(directory: &Path, resolutions: Vec<History>) -> io::Result<()> {
    let body = rmp_serde::to_vec_named(&resolutions).map_err(io::Error::other)?;
    crate::datadir::replace(directory, NAME, &[HEADER, &crc32c::crc32c(&body).to_be_bytes(), &body].concat())
}

/// Empty if there is no file.
///
/// # Errors
/// Those of the file system, and `InvalidData` for a file that is damaged or has another format.
pub fn load_history(directory: &Path) -> io::Result<Vec<History>> {
    let mut bytes = Vec::new();
    match File::open(directory.join(NAME)) {
        Ok(file) => file.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };

    let invalid = |reason: &str| io::Error::new(ErrorKind::InvalidData, format!("{NAME} {reason}"));
    let rest = bytes.strip_prefix(HEADER).ok_or_else(|| invalid("has an unknown format"))?;
    match rest.split_first_chunk::<4>() {
        Some((checksum, body)) if *checksum == crc32c::crc32c(body).to_be_bytes() => {
            rmp_serde::from_slice(body).map_err(|_| invalid("cannot be decoded"))
        }
        _ => Err(invalid("is damaged")),
    }
}
