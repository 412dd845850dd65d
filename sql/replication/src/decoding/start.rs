//! Checks the position at which a consumer asks a slot to start.
//!
//! PostgreSQL's apply worker asks for the end of the last transaction that has changed its rows. If it has confirmed later ones, either they
//! changed nothing, or it was restored from a backup. The publisher cannot tell which, so it refuses the subscriber.

use trandb_sql_exec::kv::lsn;
use trandb_sql_exec::kv::replication::{Progress, Slot, is_table_copy};
use trandb_sql_session::notices::Notices;
use trandb_sql_session::{Session, Settings, Shared};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::scalars::Lsn;

/// The client of a replication connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Consumer {
    /// A subscription of PostgreSQL, which commits its position with its rows.
    ApplyWorker,
    /// Any other client, which may ask for any earlier position.
    Other,
}

/// Whether a PostgreSQL subscriber is copying tables of a database. Its apply worker then skips their transactions.
pub fn has_table_copies(session: &Session, database: u32) -> bool {
    session.shared.replication().is_ok_and(|replication| replication.has_table_copies(database))
}

/// Refuses a subscriber that has lost transactions, and warns a consumer that may have.
pub(super) async fn check_start(
    shared: &Shared,
    settings: &Settings,
    notices: &mut Notices,
    slot: &Slot,
    start: u64,
    consumer: Consumer,
) -> Result<()> {
    let (name, Progress { confirmed, restart, transactions, recorded, is_advanced, .. }) =
        (&slot.name, slot.progress);
    if start > confirmed {
        return shared.replication()?.check_position(start).await;
    }
    // The slot was created after a position of this cluster. Those of PostgreSQL would be times before 2000.
    let is_recreated = transactions == 0 && shared.replication()?.time_of(start) > 0;
    let is_behind = consumer == Consumer::ApplyWorker
        && start < restart
        && !is_advanced
        && (recorded.is_some() && !is_table_copy(name) || is_recreated);
    let [from, upto, confirmed] = [start, restart, confirmed].map(|at| Lsn(lsn::end(at)));

    if is_behind && settings.known().has_strict_subscriber {
        let message = format!(
            "the subscriber may have lost transactions after {from}, which replication slot \"{name}\" no longer has"
        );
        let hint = format!(
            "If it was restored, copy the tables again. If not, or to accept the gap, run SELECT pg_replication_slot_advance('{name}', '{confirmed}')."
        );
        return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint));
    }
    // Other consumers ask for position zero to continue where the slot is.
    let has_position = start > 0 || consumer == Consumer::ApplyWorker;
    if is_behind || transactions > 0 && has_position && start < restart {
        let warning = format!(
            "replication slot \"{name}\" does not send again what was confirmed between {from} and {upto}; if its consumer was restored, copy the tables again"
        );
        notices.push(("WARNING", warning));
    }
    Ok(())
}
