//! Committed entries that are not applied yet, because the first of them needs data from the partition's runs.

use std::collections::VecDeque;
use std::time::Duration;
use trandb_cluster::command::Command;
use trandb_cluster::error::Error;
use trandb_cluster::raft::{Body, Committed, LogId, Membership};
use trandb_cluster::shared::decode_sharing;

/// Above this, a follower accepts no more entries. Its leader sends them again later.
const BYTES_MAX: usize = 16 << 20;

/// Delay before a failed load is retried.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// A committed entry, decoded.
#[derive(Debug)]
pub(crate) struct Decoded {
    pub(crate) id: LogId,
    pub(crate) command: Option<Command>,
    pub(crate) membership: Option<Membership>,
    /// The size of the encoded command.
    pub(crate) bytes: usize,
}

impl Decoded {
    /// `proposed` is the entry's command, if this replica still has it.
    pub(crate) fn new(Committed { id, body }: Committed, proposed: Option<Command>) -> Result<Self, Error> {
        let blank = Self { id, command: None, membership: None, bytes: 0 };
        Ok(match body {
            Body::Command(bytes) => {
                let command = proposed.map_or_else(|| decode_sharing(&bytes), Ok)?;
                Self { command: Some(command), bytes: bytes.len(), ..blank }
            }
            Body::Membership(membership) => Self { membership: Some(membership), ..blank },
            Body::Blank => blank,
        })
    }
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    entries: VecDeque<Decoded>,
    bytes: usize,
    pub(crate) is_loading: bool,
    retry_at: Option<Duration>,
}

impl Backlog {
    pub(crate) fn push(&mut self, entry: Decoded) {
        self.bytes += entry.bytes;
        self.entries.push_back(entry);
    }

    pub(crate) fn pop(&mut self) -> Option<Decoded> {
        let entry = self.entries.pop_front()?;
        self.bytes -= entry.bytes;
        Some(entry)
    }

    /// The first entry, unless it waits for a load or for the next attempt at one.
    pub(crate) fn ready(&mut self, now: Duration) -> Option<&Decoded> {
        self.retry_at.take_if(|at| *at <= now);
        self.entries.front().filter(|_| !self.is_loading && self.retry_at.is_none())
    }

    pub(crate) fn commands(&self) -> impl Iterator<Item = &Command> {
        self.entries.iter().filter_map(|entry| entry.command.as_ref())
    }

    pub(crate) fn loaded(&mut self, has_succeeded: bool, now: Duration) {
        self.is_loading = false;
        self.retry_at = (!has_succeeded).then(|| now + RETRY_PAUSE);
    }

    pub(crate) fn next_due(&self) -> Option<Duration> {
        self.retry_at
    }

    pub(crate) fn is_full(&self) -> bool {
        self.bytes > BYTES_MAX
    }
}
