//! Reads the fjall database of an earlier release. One keyspace has the entries of all slots:
//!
//! ```text
//! 1 · slot (4) · name  ▶  entry
//! ```
//!
//! fjall alone refuses to open after some power failures, and accepts some damage. So its journal and its trees are
//! checked first.

mod journal;
#[cfg(test)]
mod tests;
mod tree;

use super::old::{OldEngine, Visitor};
use crate::engine::guard::{Fault, panic_text};
use ::fjall::{CompressionType, Database, Keyspace, KeyspaceCreateOptions};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

const KEYSPACE: &str = "checkpoints";

/// The first byte of an entry's key.
const ENTRY: u8 = 1;

/// The files that every database has. fjall would recreate missing ones, and then delete the keyspace.
const REQUIRED_FILES: [&str; 4] = ["version", "lock", "keyspaces/0/current", "keyspaces/1/current"];

/// Table files that fjall keeps open. Its default is above [`crate::descriptors::RESERVED`].
const OPEN_FILES_MAX: usize = 64;

/// An open database.
pub(super) struct Fjall {
    keyspace: Keyspace,
    _db: Database,
}

impl Fjall {
    /// Opens the existing database in `dir`.
    pub(super) fn open(dir: &Path) -> Result<Self, Fault> {
        for name in REQUIRED_FILES {
            if !dir.join(name).try_exists().map_err(Fault::Io)? {
                return Err(Fault::Corrupt(format!("{} is missing", dir.join(name).display())));
            }
        }
        // The trees of fjall's keyspace list and of the only keyspace.
        ["keyspaces/0", "keyspaces/1"].into_iter().try_for_each(|name| tree::check(&dir.join(name)))?;
        journal::check(dir)?;
        catch_unwind(AssertUnwindSafe(|| Self::open_unchecked(dir)))
            .map_err(|panic| Fault::Corrupt(format!("fjall panicked: {}", panic_text(&*panic))))?
    }

    fn open_unchecked(dir: &Path) -> Result<Self, Fault> {
        let builder = Database::builder(dir).max_cached_files(Some(OPEN_FILES_MAX));
        let db = builder.journal_compression(CompressionType::None).open()?;
        Ok(Self { keyspace: db.keyspace(KEYSPACE, KeyspaceCreateOptions::default)?, _db: db })
    }
}

fn key_of(slot: u32, name: &[u8]) -> Vec<u8> {
    [&[ENTRY][..], &slot.to_be_bytes(), name].concat()
}

impl OldEngine for Fjall {
    fn slots(&self) -> Result<Vec<u32>, Fault> {
        let (mut slots, mut from) = (Vec::new(), Some(0));
        while let Some(entry) =
            from.and_then(|from| self.keyspace.range(key_of(from, b"")..vec![ENTRY + 1]).next())
        {
            let slot = entry.key()?[1..].first_chunk().copied().map(u32::from_be_bytes);
            let slot = slot.ok_or_else(|| Fault::Corrupt("the key of an entry is too short".into()))?;
            slots.push(slot);
            from = slot.checked_add(1);
        }
        Ok(slots)
    }

    fn scan(&self, slot: u32, prefix: &[u8], visit: Visitor<'_>) -> Result<(), Fault> {
        let start = key_of(slot, prefix);
        for entry in self.keyspace.prefix(&start) {
            let (key, value) = entry.into_inner()?;
            visit(&key[start.len() - prefix.len()..], &value)?;
        }
        Ok(())
    }
}

impl From<::fjall::Error> for Fault {
    fn from(error: ::fjall::Error) -> Self {
        use ::fjall::Error;
        match error {
            Error::Io(error) => lsm_tree::Error::Io(error).into(),
            Error::Storage(error) => error.into(),
            Error::JournalRecovery(_)
            | Error::InvalidVersion(_)
            | Error::Decompress(_)
            | Error::InvalidTrailer
            | Error::InvalidTag(_)
            | Error::Unrecoverable => Self::Corrupt(error.to_string()),
            error => Self::Failed(error.to_string()),
        }
    }
}
