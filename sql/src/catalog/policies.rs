//! Row-level security policies. They need cluster version 6.

use super::{ObjectId, RoleId};
use serde::{Deserialize, Serialize};

/// The row-level security of a table.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct RowSecurity {
    pub(crate) is_enabled: bool,
    /// The policies apply to the table's owner too.
    pub(crate) is_forced: bool,
    /// Sorted by name.
    pub(crate) policies: Vec<Policy>,
}

/// The statements that a policy applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PolicyCommand {
    All,
    Select,
    Insert,
    Update,
    Delete,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Policy {
    pub(crate) id: ObjectId,
    pub(crate) name: String,
    pub(crate) command: PolicyCommand,
    /// A row must pass all restrictive policies, and one of the others.
    pub(crate) is_restrictive: bool,
    pub(crate) roles: Vec<RoleId>,
    /// The condition on existing rows, as a stored query: `SELECT condition FROM ONLY table AS name`.
    pub(crate) using: Option<String>,
    /// The condition on new rows, in the same form. None: `using`.
    pub(crate) check: Option<String>,
}

impl Policy {
    pub(crate) fn queries_mut(&mut self) -> impl Iterator<Item = &mut String> {
        self.using.iter_mut().chain(&mut self.check)
    }
}
