//! Validates a table file of `lsm-tree` before the library opens it.
//!
//! ```text
//! file        sections · table of contents · trailer
//! contents    "TOC!" · sections (4) · (position (8) · bytes (8) · name bytes (2) · name), …
//! trailer     "SFA!" · 1 · 0 · checksum of the contents (16) · position of the contents (8) · their bytes (8)
//! ```
//!
//! Numbers are little-endian. The library verifies blocks when it reads them, but it allocates memory for a table of
//! contents without validating the section count. One flipped bit could thus abort the process.

use super::guard::Fault;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;
use xxhash_rust::xxh3::xxh3_128;

const TRAILER_BYTES: usize = 4 + 1 + 1 + 16 + 8 + 8;
const TRAILER: &[u8] = b"SFA!\x01\x00";
pub(crate) const CONTENTS: &[u8] = b"TOC!";

/// The maximum size of a table of contents, which has only a few sections.
const CONTENTS_BYTES_MAX: u64 = 1 << 16;

/// Rejects a table file whose table of contents is corrupt.
pub(crate) fn check_table(table: &Path) -> Result<(), Fault> {
    let contents = File::open(table).and_then(|mut file| contents(&mut file));
    contents.map(drop).map_err(|error| refuse(table, "the table of contents", error))
}

pub(crate) fn refuse(path: &Path, what: &str, error: io::Error) -> Fault {
    match error.kind() {
        io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof | io::ErrorKind::NotFound => {
            Fault::Corrupt(format!("{what} of {} is damaged: {error}", path.display()))
        }
        _ => Fault::Io(error),
    }
}

pub(crate) fn damaged() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "its contents are corrupt")
}

/// Reads and verifies a file's table of contents.
pub(crate) fn contents(file: &mut File) -> io::Result<Vec<u8>> {
    let length = file.seek(SeekFrom::End(0))?;
    let trailer_at = length.checked_sub(TRAILER_BYTES as u64).ok_or_else(damaged)?;
    file.seek(SeekFrom::Start(trailer_at))?;
    let mut trailer = [0; TRAILER_BYTES];
    file.read_exact(&mut trailer)?;
    let (head, rest) = trailer.split_at(TRAILER.len());
    let (checksum, rest) = rest.split_at(16);
    let (position, bytes) = rest.split_at(8);
    let position = u64::from_le_bytes(position.try_into().expect("eight bytes"));
    let bytes = u64::from_le_bytes(bytes.try_into().expect("eight bytes"));
    let end = position.checked_add(bytes);
    if head != TRAILER || bytes > CONTENTS_BYTES_MAX || end != Some(trailer_at) {
        return Err(damaged());
    }
    file.seek(SeekFrom::Start(position))?;
    let mut contents = vec![0; bytes as usize];
    file.read_exact(&mut contents)?;
    if !contents.starts_with(CONTENTS) || checksum != xxh3_128(&contents).to_le_bytes() {
        return Err(damaged());
    }
    Ok(contents)
}
