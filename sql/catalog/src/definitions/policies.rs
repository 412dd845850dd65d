//! Row-level security policies.

use super::{ObjectId, RoleId};
use serde::{Deserialize, Serialize};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, Alias, QueryBody, SelectItem, TableRef};

/// The row-level security of a table.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct RowSecurity {
    pub is_enabled: bool,
    /// The policies apply to the table's owner too.
    pub is_forced: bool,
    /// Sorted by name.
    pub policies: Vec<Policy>,
}

/// The statements that a policy applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PolicyCommand {
    All,
    Select,
    Insert,
    Update,
    Delete,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Policy {
    pub id: ObjectId,
    pub name: String,
    pub command: PolicyCommand,
    /// A row must pass all restrictive policies, and one of the others.
    pub is_restrictive: bool,
    pub roles: Vec<RoleId>,
    /// The condition on existing rows, as a stored query: `SELECT condition FROM ONLY table AS name`.
    pub using: Option<String>,
    /// The condition on new rows, in the same form. None: `using`.
    pub check: Option<String>,
}

impl Policy {
    pub(crate) fn queries_mut(&mut self) -> impl Iterator<Item = &mut String> {
        self.using.iter_mut().chain(&mut self.check)
    }
}

impl Policy {
    /// The condition in one of its stored queries, and the names under which that knows the table and its columns.
    pub fn parse(text: &str) -> Result<(ast::Expr, Option<Alias>)> {
        if let QueryBody::Select(select) = &trandb_sql_types::parse::stored_query(text)?.body
            && let ([SelectItem::Expr { expr, .. }], [from]) = (&select.items[..], &select.from[..])
            && let TableRef::Table { alias, .. } = &from.first
        {
            return Ok((expr.clone(), alias.clone()));
        }
        Err(SqlError::new(state::DATA_CORRUPTED, "the condition of a policy cannot be read"))
    }
}
