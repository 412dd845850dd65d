//! The names and columns of system tables. `trandb_sql_exec::system` computes their rows.

use super::ObjectId;
use trandb_sql_types::types::Type;

/// A table whose rows are computed.
pub struct SystemTable {
    /// PostgreSQL's number for it, where it has a fixed one.
    pub id: ObjectId,
    /// The schema that it is in.
    pub schema: ObjectId,
    /// Its name.
    pub name: &'static str,
    /// Its columns.
    pub columns: &'static [(&'static str, Type)],
}

impl std::fmt::Debug for SystemTable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

impl PartialEq for SystemTable {
    fn eq(&self, other: &Self) -> bool {
        (self.schema, self.name) == (other.schema, other.name)
    }
}
