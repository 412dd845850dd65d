//! Chooses the position at which a slot starts to stream.
//!
//! PostgreSQL's apply worker asks for the end of the last transaction that has changed its rows. If it has confirmed later ones, either they
//! changed nothing, or it was restored from a backup. So they are sent again, as PostgreSQL may do after a restart of the publisher.

use trandb_sql_exec::kv::lsn;
use trandb_sql_exec::kv::replication::Progress;
use trandb_sql_types::error::{SqlError, state};
use trandb_sql_types::value::scalars::Lsn;

/// The client of a replication connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Consumer {
    /// A subscription of PostgreSQL, which commits its position with its rows.
    ApplyWorker,
    /// It may ask for any earlier position, and expects nothing that it has confirmed.
    Other,
}

pub(super) struct Start {
    /// The transactions after it are sent.
    pub(super) position: u64,
    requested: u64,
    progress: Progress,
}

impl Start {
    /// Notes the consumer in the slot's progress. A request for position zero comes from a subscription that has applied nothing.
    pub(super) fn choose(progress: &mut Progress, requested: u64, consumer: Consumer) -> Self {
        let since = progress.subscribed_since.unwrap_or(progress.confirmed);
        progress.subscribed_since = (consumer == Consumer::ApplyWorker).then_some(since);
        let position = match progress.subscribed_since.map(|since| since.max(requested)) {
            Some(position) if requested > 0 && position < progress.restart => position,
            _ => requested.max(progress.confirmed),
        };
        Self { position, requested, progress: *progress }
    }

    /// Says that the consumer may lack transactions that are not sent again.
    pub(super) fn warning(&self, slot: &str) -> Option<String> {
        let Progress { restart, transactions, subscribed_since, .. } = self.progress;
        let had_position = self.requested > 0 || subscribed_since.is_some_and(|since| since < restart);
        let upto = self.position.min(restart);
        (transactions > 0 && had_position && self.requested < upto).then(|| {
            format!(
                "replication slot \"{slot}\" does not send the confirmed transactions up to {} again; if its consumer was restored, copy the tables again",
                Lsn(lsn::end(upto))
            )
        })
    }

    /// Names the way out if the history of confirmed transactions is gone.
    pub(super) fn explain(&self, slot: &str, error: SqlError) -> SqlError {
        if self.position >= self.progress.confirmed
            || error.state() != state::OBJECT_NOT_IN_PREREQUISITE_STATE
        {
            return error;
        }
        let [from, upto] = [self.position, self.progress.confirmed].map(|at| Lsn(lsn::end(at)));
        let message = format!(
            "the subscriber lacks transactions after {from} that it has confirmed, and replication slot \"{slot}\" cannot send them again"
        );
        let hint = format!(
            "If the subscriber was restored, copy the tables again. If the transactions changed none of its rows, run SELECT pg_replication_slot_advance('{slot}', '{upto}')."
        );
        SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message).detail(error.to_string()).hint(hint)
    }
}
