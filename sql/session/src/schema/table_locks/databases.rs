//! The lock of a client's session on its database, which `DROP DATABASE` and a rename wait for.

use super::strong::{request_tables, retain_unlocked};
use super::turns::require_schema_locks;
use super::wait::Wait;
use super::weak::{find_obstacle, wait_for_holder};
use crate::Session;
use trandb_sql_exec::locks::{HeldTables, TableRequest, database_entry};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::LockMode;

/// As in PostgreSQL, other sessions get five seconds to end.
const EXIT_STEPS: u32 = 25;

/// Locks the session's database for as long as the session lasts.
///
/// # Errors
/// `3D000` if the database is dropped or renamed meanwhile.
pub(crate) async fn use_database(session: &mut Session) -> Result<()> {
    let Some(id) = session.database_id.filter(|_| !session.shared.database.is_in_recovery()) else {
        return Ok(());
    };
    session.register_table_user();
    let mut wait = Wait::of(session);
    loop {
        let entry = session.locks.weak_locks.insert(database_entry(id));
        let catalog = session.committed_catalog(false).await?;
        let Some(obstacle) = find_obstacle((id, LockMode::AccessShare), &HeldTables::default(), &catalog)
        else {
            session.database_lock = Some(entry);
            return Ok(());
        };
        drop(entry);
        wait_for_holder(session, obstacle, LockMode::AccessShare, &mut wait).await?;
    }
}

/// Keeps clients out of a database until the transaction ends. With `terminates`, it ends their sessions.
///
/// # Errors
/// `55006` if one stays connected.
pub(crate) async fn lock_database(session: &mut Session, name: &str, terminates: bool) -> Result<()> {
    let mut databases = Vec::from_iter(session.transaction().written_by.find_database(name).ok());
    let request = TableRequest::of(LockMode::AccessExclusive);
    retain_unlocked(session, &mut databases, request);
    if databases.is_empty() {
        return Ok(());
    }
    require_schema_locks(session)?;
    let mut wait = Wait { limits_keys: false, terminates, ..Wait::of(session).at_most(EXIT_STEPS) };
    if request_tables(session, &databases, request, &mut wait).await? {
        return Ok(());
    }
    Err(SqlError::new(state::OBJECT_IN_USE, format!("database \"{name}\" is being accessed by other users")))
}
