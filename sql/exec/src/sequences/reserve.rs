//! The values that a statement has taken ahead from another node, so that it needs no request for each row.
//!
//! Other sessions may draw later values meanwhile. The statement must not use its own after it could have noticed that, so they expire when
//! it reads at a new snapshot, locks rows or waits.

use super::cache::{BLOCK_MAX, BUSY_AFTER, Grant};
use std::sync::Arc;
use trandb_sql_catalog::definitions::Sequence;

/// A statement's values of one sequence.
#[derive(Debug)]
pub(super) struct Reserve {
    pub(super) sequence: Arc<Sequence>,
    /// It has at least one value.
    pub(super) unused: Option<Grant>,
    /// The grant was requested from the counter's leader.
    pub(super) is_from_leader: bool,
    is_expired: bool,
    /// The values that were used since the last expiry.
    run: usize,
    /// The same between the last two. None before the first.
    last_run: Option<usize>,
}

impl Reserve {
    pub(super) fn new(sequence: Arc<Sequence>) -> Self {
        Self { sequence, unused: None, is_from_leader: false, is_expired: false, run: 0, last_run: None }
    }

    /// The position of the next value.
    pub(super) fn take(&mut self) -> Option<i64> {
        let block = &mut self.unused.as_mut().filter(|_| !self.is_expired)?.block;
        let position = block.next;
        block.next += self.sequence.increment;
        self.unused.take_if(|grant| grant.block.next == grant.block.end);
        self.run += 1;
        Some(position)
    }

    pub(super) fn expire(&mut self) {
        if self.run > 0 {
            (self.is_expired, self.last_run) = (true, Some(std::mem::take(&mut self.run)));
        }
    }

    /// How many values to take next. `expected` is the number of rows that still need their defaults, if that is known.
    pub(super) fn wanted(&self, expected: usize) -> usize {
        let if_long = |run: usize| if run >= BUSY_AFTER as usize { run } else { 0 };
        let count = match self.last_run {
            None if expected > 0 => expected,
            last_run => if_long(self.run).max(if_long(last_run.unwrap_or(0))),
        };
        count.clamp(1, BLOCK_MAX as usize)
    }

    /// Keeps a grant, and returns the position of its first value.
    pub(super) fn refill(&mut self, grant: Grant) -> i64 {
        (self.unused, self.is_expired) = (Some(grant), false);
        self.take().expect("a grant has at least one value")
    }
}
