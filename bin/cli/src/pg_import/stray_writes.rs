//! Notices a write to the target that its subscription has not made, so that a cutover does not rely on an outdated comparison.
//!
//! A temporary slot in TranDB decodes the tables without the transactions that have an origin.

use super::connection::{Connection, Result};
use super::tables::{Table, publication_clause};

/// The statement that drops the publication, which outlasts a failed cutover.
pub(super) fn drop_publication(name: &str) -> String {
    format!("DROP PUBLICATION IF EXISTS {name}_stray")
}

/// Watches the tables until the connection ends.
pub(super) fn watch(name: &str, tables: &[Table], target: &mut Connection) -> Result {
    let create = format!("CREATE PUBLICATION {name}_stray {}", publication_clause(tables));
    target.execute(&format!("{}; {create}", drop_publication(name)))?;
    target.execute(&format!("SELECT pg_create_logical_replication_slot({}, 'pgoutput', true)", slot(name)))
}

/// Whether a stray write has occurred since the last call.
pub(super) fn have_occurred(name: &str, target: &mut Connection) -> Result<bool> {
    target.exists(&format!(
        "pg_logical_slot_get_binary_changes({}, NULL, 1, 'proto_version', '1', 'publication_names', '{name}_stray', 'origin', 'none')",
        slot(name)
    ))
}

/// The slot of a killed command can outlast it.
fn slot(name: &str) -> String {
    format!("'{name}_' || abs(pg_backend_pid())")
}
