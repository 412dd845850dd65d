//! User-defined aggregates. Each is a [`Routine`](super::Routine) without a body.

use super::ObjectId;
use serde::{Deserialize, Serialize};

/// The clauses of `CREATE AGGREGATE`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct AggregateDefinition {
    /// The OID of `STYPE`.
    pub state: u32,
    /// `INITCOND`
    pub initial: Option<String>,
    /// `SFUNC`
    pub transition: Support,
    /// `FINALFUNC`
    pub finish: Option<Support>,
}

/// A function that an aggregate calls.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Support {
    BuiltIn(String),
    Routine(ObjectId),
}

impl AggregateDefinition {
    pub fn ids_mut(&mut self) -> impl Iterator<Item = &mut u32> {
        let functions = std::iter::once(&mut self.transition).chain(&mut self.finish);
        functions
            .filter_map(|function| if let Support::Routine(id) = function { Some(id) } else { None })
            .chain([&mut self.state])
    }
}
