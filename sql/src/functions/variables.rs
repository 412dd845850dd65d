//! The variables of a running function, as the binder sees them.

use crate::catalog::Routine;
use crate::parse::plpgsql::{Conflict, Name};
use crate::types::{Modifier, Type};
use crate::value::{Row, Value};
use std::sync::Arc;

/// A type with its length or domain.
pub(crate) type Declared = (Type, Modifier);

/// The names that a statement in a function may use. A variable is the statement's parameter with the number of its slot.
#[derive(Debug, Clone)]
pub(crate) struct Variables {
    /// The innermost first.
    pub(crate) names: Vec<(Name, Declared)>,
    pub(crate) conflict: Conflict,
    /// The values of all slots, for a statement that takes no parameters.
    pub(crate) constants: Option<Vec<Value>>,
}

/// The rows that the statement which fired a trigger has changed.
#[derive(Debug)]
pub(crate) struct TransitionTables {
    pub(crate) row_type: Type,
    pub(crate) tables: Vec<(String, Arc<Vec<Row>>)>,
}

impl TransitionTables {
    /// The number by which plans refer to a table's rows. The binder counts up from zero, and DML down from the maximum.
    pub(crate) fn id(position: usize) -> usize {
        usize::MAX / 2 + position
    }
}

/// The function in which a statement runs.
#[derive(Debug, Default, Clone)]
pub struct Frame {
    /// The number of running functions.
    pub(crate) depth: usize,
    pub(crate) trigger_depth: i64,
    pub(crate) variables: Option<Arc<Variables>>,
    pub(crate) transitions: Option<Arc<TransitionTables>>,
    /// For `WHERE CURRENT OF`: the table that the cursor scans, and the key of its current row.
    pub(crate) cursor_row: Option<(Option<crate::catalog::ObjectId>, Value)>,
}

/// The names and numbers by which a SQL function refers to its inputs.
pub(crate) fn parameter_names(routine: &Routine) -> Vec<Name> {
    let inputs =
        routine.all_parameters().into_iter().enumerate().filter(|(_, parameter)| parameter.mode.is_input());
    let names = inputs
        .zip(1..)
        .flat_map(|((slot, input), number)| [(slot, input.name), (slot, format!("${number}"))]);
    names.map(|(slot, name)| Name { label: Some(routine.name.clone()), name, slot }).collect()
}
