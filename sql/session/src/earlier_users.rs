//! The wait of `LOCK TABLE` for transactions that used the table before it needed a lock. See `locks/tables.rs`.

use super::{Session, without_transaction};
use trandb_sql_catalog::catalog::ObjectId;
use trandb_sql_catalog::store::LockTimeout;
use trandb_sql_exec::kv::KvTransaction;
use trandb_sql_exec::locks::{EarlierUsers, earlier_users};
use trandb_sql_types::error::{Result, SqlError, state};

impl Session {
    /// The session must list the lock as awaited.
    pub(super) async fn wait_for_earlier_users(&mut self, table: ObjectId, nowait: bool) -> Result<()> {
        let database = self.shared.database.clone();
        let mut lock_timeout = LockTimeout::new(self.settings.all().get("lock_timeout"));
        let mut before = EarlierUsers::Running;
        loop {
            let sessions = database.sessions().await;
            let users = earlier_users(self.connection, &sessions);
            let open = self.open.as_mut().ok_or_else(without_transaction)?;
            match (before, users) {
                (_, EarlierUsers::Ended) => return Ok(()),
                _ if nowait => {
                    let name = open.catalog.table(table).map(|table| table.name.as_str()).unwrap_or_default();
                    let message = format!("could not obtain lock on relation \"{name}\"");
                    return Err(SqlError::new(state::LOCK_NOT_AVAILABLE, message));
                }
                // The nodes answer at different moments, so a cycle must be seen twice.
                (EarlierUsers::Deadlocked, EarlierUsers::Deadlocked) => {
                    return Err(SqlError::new(state::DEADLOCK_DETECTED, "deadlock detected"));
                }
                _ => before = users,
            }

            KvTransaction::keep_alive(&mut *open.store).await;
            let step = lock_timeout.step()?;
            database.sleep(step.as_micros() as u64).await;
            self.go_on().await?;
        }
    }
}
