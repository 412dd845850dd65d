//! Triggers. They are part of the record of their table or view.

use super::{Catalog, Deferral, Object, ObjectId, View};
use serde::{Deserialize, Serialize};

/// A trigger.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct Trigger {
    pub id: ObjectId,
    pub name: String,
    pub timing: TriggerTiming,
    /// Sorted.
    pub events: Vec<TriggerEvent>,
    /// The column numbers of `UPDATE OF`.
    pub columns: Vec<u32>,
    pub is_per_row: bool,
    /// The text of `WHEN`, over `old` and `new`.
    pub condition: Option<String>,
    /// A user-defined function, or a built-in one.
    pub function: ObjectId,
    pub arguments: Vec<String>,
    /// The names of its transition tables.
    pub old_table: Option<String>,
    pub new_table: Option<String>,
    /// Set for a constraint trigger.
    pub deferral: Option<Deferral>,
    /// The table after `FROM` of a constraint trigger.
    pub referenced: Option<ObjectId>,
    pub mode: TriggerMode,
    /// The trigger of the partitioned table that it is a clone of.
    pub parent: Option<ObjectId>,
    pub comment: Option<String>,
}

/// When a trigger fires, relative to its event.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TriggerTiming {
    Before,
    #[default]
    After,
    InsteadOf,
}

/// The operations that fire triggers, in the order in which a definition lists them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TriggerEvent {
    Insert,
    Delete,
    Update,
    Truncate,
}

/// The values of `session_replication_role` under which a trigger fires.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TriggerMode {
    #[default]
    Origin,
    Replica,
    Always,
    Disabled,
}

/// A trigger function that is part of `pg_catalog`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BuiltInTrigger {
    pub id: ObjectId,
    pub name: &'static str,
}

impl BuiltInTrigger {
    pub const SUPPRESS_REDUNDANT_UPDATES: Self =
        Self { id: 1291, name: "suppress_redundant_updates_trigger" };
    pub const ALL: [Self; 3] = [
        Self::SUPPRESS_REDUNDANT_UPDATES,
        Self { id: 3752, name: "tsvector_update_trigger" },
        Self { id: 3753, name: "tsvector_update_trigger_column" },
    ];

    pub fn with_id(id: ObjectId) -> Option<Self> {
        Self::ALL.into_iter().find(|function| function.id == id)
    }
}

impl TriggerTiming {
    pub fn keyword(self) -> &'static str {
        match self {
            Self::Before => "BEFORE",
            Self::After => "AFTER",
            Self::InsteadOf => "INSTEAD OF",
        }
    }
}

impl TriggerEvent {
    pub fn keyword(self) -> &'static str {
        match self {
            Self::Insert => "INSERT",
            Self::Delete => "DELETE",
            Self::Update => "UPDATE",
            Self::Truncate => "TRUNCATE",
        }
    }
}

impl Trigger {
    pub fn is_enabled(&self, is_replica: bool) -> bool {
        match self.mode {
            TriggerMode::Origin => !is_replica,
            TriggerMode::Replica => is_replica,
            TriggerMode::Always => true,
            TriggerMode::Disabled => false,
        }
    }

    pub fn level(&self) -> &'static str {
        if self.is_per_row { "ROW" } else { "STATEMENT" }
    }

    pub fn has_transition_tables(&self) -> bool {
        self.old_table.is_some() || self.new_table.is_some()
    }
}

impl View {
    pub fn has_instead_trigger(&self, event: TriggerEvent) -> bool {
        self.triggers
            .iter()
            .any(|trigger| trigger.timing == TriggerTiming::InsteadOf && trigger.events.contains(&event))
    }
}

impl Object {
    /// The triggers of a table or view, sorted by name.
    pub fn triggers(&self) -> &[Trigger] {
        match self {
            Self::Table(table) => &table.triggers,
            Self::View(view) => &view.triggers,
            _ => &[],
        }
    }
}

impl Catalog {
    /// The trigger with this OID, and its relation.
    pub fn trigger(&self, id: ObjectId) -> Option<(&Object, &Trigger)> {
        let object = self.owner_of_part(id)?;
        Some((object, object.triggers().iter().find(|trigger| trigger.id == id)?))
    }
}
