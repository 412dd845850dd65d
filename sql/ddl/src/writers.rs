//! Keeps a statement's scans of existing tables valid beside their writers.

use super::Schema;
use trandb_sql_catalog::definitions::{TEMPORARY, Table};
use trandb_sql_catalog::store::ReadMode;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::LockMode;

/// How a statement coordinates with the writers of a table whose rows it needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Writers {
    /// It locks them out before it reads the rows.
    Excluded,
    /// They keep running, and the statement reads no rows.
    Running {
        /// It has left new indexes and constraints for the session to build and check.
        has_deferred: bool,
        /// It has failed because it cannot do without the rows.
        needs_lock: bool,
    },
    /// They enforce the constraints that it checks.
    Enforcing,
}

impl Schema<'_> {
    /// Whether no other transaction has rows in a table.
    pub(super) fn is_own(&self, table: &Table) -> bool {
        table.schema == TEMPORARY || table.is_partitioned() || self.own.contains(&table.id)
    }

    /// Whether it is left to the session to fill a table's new indexes and to check its new constraints.
    pub(super) fn defers_scan(&mut self, table: &Table) -> bool {
        let is_own = self.is_own(table);
        match &mut self.writers {
            Writers::Running { has_deferred, .. } if !is_own => {
                *has_deferred = true;
                true
            }
            _ => false,
        }
    }

    pub(super) async fn exclude_writers(&mut self, table: &Table, mode: LockMode) -> Result<()> {
        let is_own = self.is_own(table);
        match &mut self.writers {
            _ if is_own => Ok(()),
            Writers::Enforcing => Ok(()),
            Writers::Excluded => self.store.0.exclude_writers(table, mode).await,
            Writers::Running { needs_lock, .. } => {
                *needs_lock = true;
                Err(SqlError::internal("an online schema change needs a table lock"))
            }
        }
    }

    /// Precedes a scan that must see all committed rows, even those that are newer than the transaction's snapshot. Returns how to read
    /// them, which is `own` if no other transaction has rows in the table.
    pub(super) async fn prepare_scan(
        &mut self,
        table: &Table,
        mode: LockMode,
        own: ReadMode,
    ) -> Result<ReadMode> {
        self.exclude_writers(table, mode).await?;
        Ok(match self.store.has_single_snapshot() {
            _ if self.is_own(table) => own,
            true => ReadMode::Current,
            false => ReadMode::Snapshot,
        })
    }

    /// Precedes a pass that updates all rows in place. The transaction would then see those that are newer than its snapshot.
    pub(super) async fn require_unwritten(&mut self, table: &Table) -> Result<()> {
        let rows = table.rows.keyspace.clone();
        self.store.observe(&rows).await?;
        let checked = self.store.forbid_writes(&rows, &[]).await;
        checked.map_err(|error| match error.is_retryable() {
            true => SqlError::new(
                state::SERIALIZATION_FAILURE,
                format!(
                    "could not serialize access: table \"{}\" was written after the transaction's snapshot",
                    table.name
                ),
            )
            .hint("Run LOCK TABLE on it at the start of the transaction."),
            false => error,
        })
    }

    /// Checks the rows against constraints that `before` has as `NOT VALID`. Writers enforce these already, and so need no lock.
    pub(super) async fn check_enforced_rules(&mut self, before: &Table, table: &Table) -> Result<()> {
        if self.defers_scan(table) {
            return Ok(());
        }
        // Writers do not know a constraint that this statement has added.
        let is_added =
            self.environment.catalog.table(table.id).is_none_or(|old| !old.keeps_to_rules_of(table));
        if is_added || self.is_own(table) {
            return self.check_new_rules(before, table, ReadMode::Snapshot).await;
        }
        self.store.0.read_committed_rows().await?;
        let outer = std::mem::replace(&mut self.writers, Writers::Enforcing);
        let checked = self.check_new_rules(before, table, ReadMode::Snapshot).await;
        self.writers = outer;
        checked
    }
}
