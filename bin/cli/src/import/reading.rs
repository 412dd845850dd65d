//! The reader thread: validates rows, groups them into chunks, and sends these through a bounded channel.

use crate::failure::FAILED;
use crate::rows::{Fault, ReadRows, Row, expiry_ms};
use tokio::sync::mpsc;
use trandb_cluster::keyspace::KeyKind;
use trandb_cluster::limits::VALUE_BYTES_MAX;
use xxhash_rust::xxh3::Xxh3;

/// Maximum rows per chunk.
const CHUNK_ROWS: usize = 1024;

/// Bytes after which a chunk is closed, though it always holds one row.
const CHUNK_BYTES: usize = 256 << 10;

/// A position between two rows of the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Mark {
    /// Rows before it, bad ones included.
    pub(super) rows: u64,
    /// Bad rows before it.
    pub(super) bad: u64,
    /// The digest of all preceding rows, to detect a changed file on resume.
    pub(super) digest: u64,
    /// The approximate byte offset in the file.
    pub(super) bytes: u64,
}

/// Consecutive rows of the file, and the position after them.
#[derive(Debug)]
pub(super) struct Chunk {
    pub(super) rows: Vec<Row>,
    pub(super) end: Mark,
}

/// A message from the reader thread.
#[derive(Debug)]
pub(super) enum Event {
    Chunk(Chunk),
    /// The end of the file.
    Last(Chunk),
    /// A remark on how the file is being read.
    Note(String),
    /// An invalid row was skipped.
    Bad(Fault),
    /// Reading has stopped because of an error.
    Failed(Fault),
}

/// The options for validating and transforming rows.
#[derive(Debug, Clone)]
pub(super) struct Rules {
    /// Prepended to each key.
    pub(super) prefix: String,
    /// The keyspace's key type.
    pub(super) keys: KeyKind,
    pub(super) skip_bad: bool,
    /// The row count and digest of the earlier import that this one resumes.
    pub(super) from: Option<(u64, u64)>,
}

impl Rules {
    /// Adds the prefix to a row's key, and validates the key and the value size.
    fn apply(&self, mut row: Row) -> Result<Row, String> {
        // An empty key stays invalid, even with a prefix.
        if !self.prefix.is_empty() && !row.key.is_empty() {
            row.key = [self.prefix.as_bytes(), &row.key].concat().into();
        }
        self.keys.check(&row.key).map_err(|error| error.message)?;
        match row.value.len() {
            0..=VALUE_BYTES_MAX => Ok(row),
            bytes => Err(format!("the value has {bytes} bytes, the limit is {VALUE_BYTES_MAX}")),
        }
    }
}

/// Reads to the end of the file, or until the receiver is dropped.
pub(super) fn read(mut rows: Box<dyn ReadRows>, rules: &Rules, sender: &mpsc::Sender<Event>) {
    let mut reading =
        ChunkReader { rules, sender, hasher: Xxh3::new(), end: Mark::default(), rows: Vec::new(), bytes: 0 };
    while let Some(row) = rows.next() {
        if rows.take_note().is_some_and(|note| sender.blocking_send(Event::Note(note)).is_err()) {
            return;
        }
        let line = rows.line();
        let row = row.and_then(|row| rules.apply(row).map_err(|why| Fault { line, why, fatal: None }));
        reading.end.bytes = rows.bytes();
        if reading.take(row).is_none() {
            return;
        }
    }
    let event = match rules.from {
        Some((from, _)) if reading.end.rows < from => Event::Failed(other_file(rows.line())),
        _ => Event::Last(reading.close()),
    };
    // If the receiver is gone, the import has already failed with its own error.
    let _ = sender.blocking_send(event);
}

struct ChunkReader<'a> {
    rules: &'a Rules,
    sender: &'a mpsc::Sender<Event>,
    hasher: Xxh3,
    end: Mark,
    rows: Vec<Row>,
    bytes: usize,
}

impl ChunkReader<'_> {
    /// Processes one row. Returns none if reading must stop.
    fn take(&mut self, row: Result<Row, Fault>) -> Option<()> {
        match &row {
            Ok(row) => {
                for part in [&row.key, &row.value] {
                    self.hasher.update(&(part.len() as u64).to_le_bytes());
                    self.hasher.update(part);
                }
                if let Some(ms) = expiry_ms(row) {
                    self.hasher.update(&ms.to_le_bytes());
                }
            }
            Err(fault) if fault.fatal.is_some() || !(self.rules.skip_bad || self.is_before_start()) => {
                let chunk = self.close();
                self.sender.blocking_send(Event::Chunk(chunk)).ok()?;
                self.sender.blocking_send(Event::Failed(fault.clone())).ok()?;
                return None;
            }
            Err(_) => {
                self.hasher.update(&u64::MAX.to_le_bytes());
                self.end.bad += 1;
            }
        }
        let before_start = self.is_before_start();
        self.end.rows += 1;
        if let (true, Some((from, digest))) = (before_start, self.rules.from) {
            if self.end.rows == from && self.hasher.digest() != digest {
                let line = row.as_ref().map_or_else(|fault| fault.line, |_| 0);
                self.sender.blocking_send(Event::Failed(other_file(line))).ok()?;
                return None;
            }
            return Some(());
        }
        match row {
            Ok(row) => {
                self.bytes += row.key.len() + row.value.len();
                self.rows.push(row);
            }
            Err(fault) => self.sender.blocking_send(Event::Bad(fault)).ok()?,
        }
        if self.rows.len() == CHUNK_ROWS || self.bytes >= CHUNK_BYTES {
            let chunk = self.close();
            self.sender.blocking_send(Event::Chunk(chunk)).ok()?;
        }
        Some(())
    }

    /// Whether the next row was imported before.
    fn is_before_start(&self) -> bool {
        self.rules.from.is_some_and(|(from, _)| self.end.rows < from)
    }

    fn close(&mut self) -> Chunk {
        self.bytes = 0;
        self.end.digest = self.hasher.digest();
        Chunk { rows: std::mem::take(&mut self.rows), end: self.end }
    }
}

fn other_file(line: u64) -> Fault {
    let why = "the rows up to here differ from those imported before: --restart imports all rows";
    Fault { line, why: why.to_owned(), fatal: Some(FAILED) }
}
