//! The advisor's decisions in the record of a table. They change together with the indexes, and contain no values.

use super::{Index, IndexColumn, Table};
use serde::{Deserialize, Serialize};

/// The most decisions about removed indexes that a table keeps. Beyond it the oldest is forgotten, a revert last.
const HISTORY_MAX: usize = 32;

/// A key column of an automatic index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KeyColumn {
    pub column: u32,
    pub descending: bool,
}

/// Identifies an automatic index within its table. Unlike an OID, it survives a restore.
pub type Key = Vec<KeyColumn>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    Building,
    /// Queries read it, and its effect is not measured yet.
    Verifying,
    Kept,
    Removed(Reason),
}

/// Why an automatic index was removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reason {
    Regressed,
    Oversized,
    WriteCost,
    Unused,
    Redundant,
    OverBudget,
    Disabled,
    Stalled,
    BulkWrite,
}

impl Reason {
    /// Whether the index is never built again.
    pub(crate) fn is_final(self) -> bool {
        matches!(self, Self::Regressed | Self::Oversized)
    }
}

/// The estimates for an index. Costs are in the planner's unit, for all recent executions together.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct Evidence {
    /// The `queryid` of the statements that gain most.
    pub queries: Vec<i64>,
    pub calls: f64,
    pub cost_before: f64,
    pub cost_after: f64,
    pub write_cost: f64,
}

/// The typical execution time of the statements that read an index, without and with it.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Measurement {
    pub before_ms: f64,
    pub after_ms: f64,
}

/// The latest decision about one automatic index. Times are microseconds since 2000.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Decision {
    pub key: Key,
    pub state: State,
    pub since: i64,
    /// A recent use. It is updated seldom, because that changes the catalog.
    pub used_at: i64,
    pub evidence: Evidence,
    pub measured: Option<Measurement>,
}

impl Index {
    /// A B-tree without an OID, a name or a keyspace.
    pub fn automatic(key: &[KeyColumn]) -> Self {
        let part = |&KeyColumn { column, descending }: &KeyColumn| IndexColumn {
            descending,
            ..IndexColumn::ascending(column)
        };
        Self { columns: key.iter().map(part).collect(), is_automatic: true, ..Self::default() }
    }

    pub fn key_columns(&self) -> Key {
        self.columns
            .iter()
            .map(|part| KeyColumn { column: part.column, descending: part.descending })
            .collect()
    }
}

impl Table {
    pub fn automatic_indexes(&self) -> impl Iterator<Item = &Index> {
        self.indexes.iter().filter(|index| index.is_automatic)
    }

    pub fn automatic_index(&self, key: &[KeyColumn]) -> Option<&Index> {
        self.automatic_indexes().find(|index| index.key_columns() == key)
    }

    pub fn index_decision(&self, key: &[KeyColumn]) -> Option<&Decision> {
        self.index_decisions.iter().find(|decision| decision.key == key)
    }

    pub(crate) fn has_automatic_indexes_of(&self, other: &Self) -> bool {
        self.automatic_indexes().eq(other.automatic_indexes())
            && self.index_decisions == other.index_decisions
    }

    /// Stores a decision in place of an earlier one about the same key.
    pub fn record_decision(&mut self, decision: Decision) {
        self.index_decisions.retain(|other| other.key != decision.key);
        self.index_decisions.push(decision);

        let removed =
            self.index_decisions.iter().enumerate().filter_map(|(at, decision)| match decision.state {
                State::Removed(reason) => Some((reason.is_final(), at)),
                _ => None,
            });
        if removed.clone().count() > HISTORY_MAX
            && let Some((_, oldest)) = removed.min()
        {
            self.index_decisions.remove(oldest);
        }
    }

    /// Removes the automatic indexes with these keys and the decisions about them. Returns the indexes.
    pub fn forget_automatic_indexes(&mut self, is_meant: impl Fn(&Key) -> bool) -> Vec<Index> {
        self.index_decisions.retain(|decision| !is_meant(&decision.key));
        self.indexes.extract_if(.., |index| index.is_automatic && is_meant(&index.key_columns())).collect()
    }
}
