//! Validates the trees of a fjall database before fjall opens it.
//!
//! ```text
//! current     number of the manifest (8) · its checksum (16) · 0
//! v<number>   the manifest, in the layout of a table file
//! tables/<n>  a table file with sorted records
//! ```
//!
//! Numbers are little-endian. fjall does not verify the manifest, although it stores its checksum, so one flipped bit
//! could make it open an older state. Files that the manifest does not list are leftovers of a crash, which fjall removes.

use super::journal::Reader;
use crate::engine::guard::Fault;
use crate::engine::table_file::{CONTENTS, check_table, contents, damaged, refuse};
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;
use xxhash_rust::xxh3::xxh3_128;

const CURRENT_BYTES: usize = 8 + 16 + 1;

/// Rejects a tree if its manifest, or the table of contents of one of its tables, is corrupt.
pub(super) fn check(dir: &Path) -> Result<(), Fault> {
    let manifest = manifest(dir).map_err(|error| refuse(dir, "the manifest", error))?;
    manifest.into_iter().try_for_each(|number| check_table(&dir.join("tables").join(number.to_string())))
}

/// The tables that the manifest names.
fn manifest(dir: &Path) -> io::Result<Vec<u64>> {
    let current = fs::read(dir.join("current"))?;
    let current: [u8; CURRENT_BYTES] = current.try_into().map_err(|_| damaged())?;
    let (number, rest) = current.split_at(8);
    let (checksum, kind) = rest.split_at(16);
    let number = u64::from_le_bytes(number.try_into().expect("eight bytes"));
    let mut file = File::open(dir.join(format!("v{number}")))?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    if kind != [0] || checksum != xxh3_128(&bytes).to_le_bytes() {
        return Err(damaged());
    }
    let contents = contents(&mut file)?;
    tables(&bytes, &contents).ok_or_else(damaged)
}

/// Parses the manifest's `tables` section: levels (1) of runs (1) of tables (4), each of which starts with its number.
fn tables(manifest: &[u8], contents: &[u8]) -> Option<Vec<u64>> {
    let (from, bytes) = section(contents, b"tables")?;
    let mut reader = Reader { bytes: manifest.get(from..from.checked_add(bytes)?)?, at: 0 };
    let mut found = Vec::new();
    for _ in 0..reader.number::<1>()? {
        for _ in 0..reader.number::<1>()? {
            for _ in 0..reader.number::<4>()? {
                found.push(reader.number::<8>()? as u64);
                // Kind and checksum of the file, and a sequence number.
                reader.take(1 + 16 + 8)?;
            }
        }
    }
    Some(found)
}

/// The position and length of the named section.
fn section(contents: &[u8], wanted: &[u8]) -> Option<(usize, usize)> {
    let mut reader = Reader { bytes: contents, at: CONTENTS.len() };
    for _ in 0..reader.number::<4>()? {
        let place = (reader.number::<8>()?, reader.number::<8>()?);
        let name_bytes = reader.number::<2>()?;
        if reader.take(name_bytes)? == wanted {
            return Some(place);
        }
    }
    None
}
