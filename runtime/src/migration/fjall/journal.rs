//! Validates the journal of a fjall database before fjall opens it.
//!
//! ```text
//! journal   batch, batch, …, zeros
//! batch     1 · items (4) · sequence number (8) · item, item, … · 3 · checksum of the items (8) · "FJL" 3
//! item      2 · kind (1) · compression (1) · keyspace (8) · name bytes (2) · bytes (4) · bytes (4) · name · value
//! ```
//!
//! Numbers are little-endian. Every journal except the last was synced before the next was started, so a power failure cannot damage it.
//! The unsynced tail of the last journal may be partly written. fjall truncates some such tails, and fails or panics on the others. This
//! module truncates all of them.
//!
//! Damage in synced data is corruption, and is rejected. The data after the damage distinguishes it from a torn tail. Nothing is written
//! until a commit's sync completes, so the damaged part was synced if it is followed by an intact commit and another intact batch, or by a
//! commit whose number shows that one is missing.
//!
//! # Caveats
//! Corruption in the last commit looks like a torn tail. Recovery then uses the previous checkpoint, and replays the log from there.

use crate::engine::guard::Fault;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::xxh3_64;

/// The key whose value is the number of commits.
pub(super) const COMMITS: u8 = 2;

const BATCH: u8 = 1;
const ITEM: u8 = 2;
const END: u8 = 3;
const TRAILER: [u8; 4] = *b"FJL\x03";

/// Truncates the torn tail of the last journal in `dir`.
pub(super) fn check(dir: &Path) -> Result<(), Fault> {
    let mut journals = journals(dir).map_err(Fault::Io)?;
    let last = journals.pop();
    // The number of the last commit seen. It is initially unknown if the first journal has been deleted.
    let first = journals.first().or(last.as_ref()).map(|(number, _)| *number);
    let mut commit = (first == Some(0)).then_some(0);
    for (_, path) in journals {
        let bytes = fs::read(&path).map_err(Fault::Io)?;
        let end = intact_end(&bytes, &mut commit);
        if !is_unwritten(&bytes[end..]) {
            return Err(damaged(&path, end));
        }
    }
    let Some((_, path)) = last else {
        return Err(Fault::Corrupt(format!("{} has no journal", dir.display())));
    };
    let bytes = fs::read(&path).map_err(Fault::Io)?;
    let end = intact_end(&bytes, &mut commit);
    if is_unwritten(&bytes[end..]) {
        return Ok(());
    }
    if was_synced(&bytes, end, commit) {
        return Err(damaged(&path, end));
    }
    tracing::info!(journal = %path.display(), offset = end, "truncated an incomplete write at the end of the engine's journal");
    truncate(&path, end).map_err(Fault::Io)
}

/// Whether the bytes were never written. A journal is preallocated with zeros.
fn is_unwritten(bytes: &[u8]) -> bool {
    static ZEROS: [u8; 4096] = [0; 4096];
    bytes.chunks(ZEROS.len()).all(|chunk| chunk == &ZEROS[..chunk.len()])
}

fn damaged(path: &Path, at: usize) -> Fault {
    Fault::Corrupt(format!("{} is damaged at {at}", path.display()))
}

fn truncate(path: &Path, end: usize) -> io::Result<()> {
    let file = File::options().write(true).open(path)?;
    file.set_len(end as u64)?;
    file.sync_all()
}

/// All journals by their number, ascending.
fn journals(dir: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut journals = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        if let Some(number) = name.strip_suffix(".jnl").and_then(|number| number.parse().ok()) {
            journals.push((number, path));
        }
    }
    journals.sort();
    Ok(journals)
}

/// Returns the end of the leading intact batches, and stores the number of their last commit in `commit`.
fn intact_end(bytes: &[u8], commit: &mut Option<u64>) -> usize {
    let (mut at, mut sequence) = (0, None);
    // No checksum covers the sequence numbers, but they must increase.
    while let Some(batch) = Batch::read(bytes, at).filter(|batch| Some(batch.sequence) > sequence) {
        at = batch.end;
        sequence = Some(batch.sequence);
        *commit = batch.commit.or(*commit);
    }
    at
}

/// Whether the damage at `at` is in synced data. `commit` is the last commit before it.
fn was_synced(bytes: &[u8], at: usize, commit: Option<u64>) -> bool {
    let mut commit_seen = false;
    let mut from = at;
    // A batch starts right after the trailer of the previous one.
    while let Some(trailer) = bytes[from..].windows(TRAILER.len()).position(|bytes| bytes == TRAILER) {
        from += trailer + TRAILER.len();
        while let Some(batch) = Batch::read(bytes, from) {
            let one_is_missing =
                batch.commit.zip(commit).is_some_and(|(number, before)| number > before.saturating_add(1));
            if commit_seen || one_is_missing {
                return true;
            }
            commit_seen = batch.commit.is_some();
            from = batch.end;
        }
    }
    false
}

struct Batch {
    end: usize,
    sequence: usize,
    /// The commit's number, if the batch is a commit.
    commit: Option<u64>,
}

impl Batch {
    /// Parses the batch at `at`. Returns `None` unless it is intact.
    fn read(bytes: &[u8], at: usize) -> Option<Self> {
        let mut reader = Reader { bytes, at };
        if reader.take(1)? != [BATCH] {
            return None;
        }
        let items = reader.number::<4>()?;
        let sequence = reader.number::<8>()?;
        let from = reader.at;
        let mut commit = None;
        for _ in 0..items {
            if reader.take(1)? != [ITEM] {
                return None;
            }
            let _kind = reader.take(1)?;
            let compression = reader.take(1)?;
            reader.take(8)?;
            let name_bytes = reader.number::<2>()?;
            let (value_bytes, stored_bytes) = (reader.number::<4>()?, reader.number::<4>()?);
            // Nothing is compressed.
            if compression != [0] || value_bytes != stored_bytes {
                return None;
            }
            let name = reader.take(name_bytes)?;
            let value = reader.take(stored_bytes)?;
            if name == [COMMITS] {
                commit = value.first_chunk().map(|number| u64::from_be_bytes(*number));
            }
        }
        let to = reader.at;
        if reader.take(1)? != [END] {
            return None;
        }
        let checksum = reader.take(8)?;
        let whole = checksum == xxh3_64(&bytes[from..to]).to_le_bytes() && reader.take(4)? == TRAILER;
        whole.then_some(Self { end: reader.at, sequence, commit })
    }
}

/// A cursor for parsing a byte slice.
pub(super) struct Reader<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) at: usize,
}

impl<'a> Reader<'a> {
    pub(super) fn take(&mut self, bytes: usize) -> Option<&'a [u8]> {
        let taken = self.bytes.get(self.at..self.at.checked_add(bytes)?)?;
        self.at += bytes;
        Some(taken)
    }

    pub(super) fn number<const N: usize>(&mut self) -> Option<usize> {
        let bytes = self.take(N)?;
        Some(bytes.iter().rev().fold(0, |number, &byte| number << 8 | usize::from(byte)))
    }
}
