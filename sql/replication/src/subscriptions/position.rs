//! Decides when a group of the publisher's transactions is committed, and with which position.

use trandb_sql_types::error::{Result, SqlError, state};

/// How long a group waits for further transactions, at least and at most.
const LINGER_MICROS_MIN: u64 = 10_000;
const LINGER_MICROS_MAX: u64 = 100_000;

/// The wait for each transaction in the group. A busy publisher gets large groups, which share their statements and their commit.
const LINGER_MICROS_PER_TRANSACTION: u64 = 5_000;

/// The same for a position without changes. It bounds the writes of a subscription whose publisher is busy with other tables.
const POSITION_LINGER_MICROS: u64 = 200_000;

/// A group of this age ends at the next opportunity, which bounds how long it holds its row locks.
const GROUP_MICROS_MAX: u64 = 500_000;

/// The longest wait for a message. The worker must notice a cancellation.
pub(super) const WAIT_MICROS_MAX: u64 = 200_000;

/// The state of a replication stream.
#[derive(Debug, Default)]
pub(super) struct Position {
    /// All transactions whose commit LSN is lower are committed here, or are part of the group.
    pub(super) lsn: u64,
    /// The commit LSN of the last transaction that has begun.
    pub(super) commit_lsn: u64,
    /// The transactions in the group, including an incomplete one.
    pub(super) transactions: usize,
    is_in_transaction: bool,
    /// No transaction that commits here or later is applied.
    pub(super) limit: Option<u64>,
    /// Since when there is something to commit.
    pending_since: Option<i64>,
}

impl Position {
    pub(super) fn at(lsn: u64) -> Self {
        Self { lsn, ..Self::default() }
    }

    /// The stream must then commit and end.
    pub(super) fn is_at_limit(&self) -> bool {
        self.limit.is_some_and(|limit| limit <= self.lsn)
    }

    fn expect(&self, is_in_transaction: bool) -> Result<()> {
        match self.is_in_transaction == is_in_transaction {
            true => Ok(()),
            false => {
                Err(SqlError::new(state::PROTOCOL_VIOLATION, "the publisher has sent messages out of order"))
            }
        }
    }

    /// Returns whether the transaction is to be applied.
    pub(super) fn begin(&mut self, commit_lsn: u64, now: i64) -> Result<bool> {
        self.expect(false)?;
        if self.limit.is_some_and(|limit| limit <= commit_lsn) {
            self.keepalive(commit_lsn, now, true);
            return Ok(false);
        }
        (self.commit_lsn, self.is_in_transaction) = (commit_lsn, true);
        self.transactions += 1;
        Ok(commit_lsn >= self.lsn)
    }

    /// The commit LSN of the transaction that a change belongs to. None if that has been applied before.
    pub(super) fn of_change(&self) -> Result<Option<u64>> {
        self.expect(true).map(|()| (self.commit_lsn >= self.lsn).then_some(self.commit_lsn))
    }

    pub(super) fn end(&mut self, end_lsn: u64, now: i64) -> Result<()> {
        self.expect(true)?;
        self.is_in_transaction = false;
        self.keepalive(end_lsn, now, true);
        Ok(())
    }

    /// `has_news`: the progress is to be committed even if the position stays.
    pub(super) fn keepalive(&mut self, end_lsn: u64, now: i64, has_news: bool) {
        if !self.is_in_transaction && (end_lsn > self.lsn || has_news) {
            self.lsn = self.lsn.max(end_lsn.min(self.limit.unwrap_or(end_lsn)));
            self.pending_since.get_or_insert(now);
        }
    }

    /// The age of a group that could be committed.
    fn age(&self, now: i64) -> Option<u64> {
        self.pending_since.filter(|_| !self.is_in_transaction).map(|since| now.abs_diff(since))
    }

    pub(super) fn wait_micros(&self, now: i64) -> u64 {
        let linger = match self.transactions as u64 {
            0 => POSITION_LINGER_MICROS,
            count => (count * LINGER_MICROS_PER_TRANSACTION).clamp(LINGER_MICROS_MIN, LINGER_MICROS_MAX),
        };
        self.age(now).map_or(WAIT_MICROS_MAX, |age| linger.saturating_sub(age))
    }

    /// `is_idle`: no message has arrived within [`Self::wait_micros`]. Transactions up to `failed_lsn` are committed one by one.
    pub(super) fn should_commit(&self, now: i64, is_idle: bool, failed_lsn: u64) -> bool {
        let is_suspect = self.transactions > 0 && self.commit_lsn <= failed_lsn;
        self.age(now)
            .is_some_and(|age| is_idle || is_suspect || self.is_at_limit() || age >= GROUP_MICROS_MAX)
    }

    pub(super) fn committed(&mut self) {
        (self.transactions, self.pending_since) = (0, None);
    }
}
