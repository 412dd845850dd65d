//! The variables of a running function, as the binder sees them.

use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{ObjectId, Routine};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::Dialect;
use trandb_sql_types::parse::ast::QualifiedName;
use trandb_sql_types::parse::plpgsql::{Conflict, Name};
use trandb_sql_types::value::{Row, Value};

/// A type with its length or domain.
pub type Declared = (Type, Modifier);

/// The names that a statement in a function may use. A variable is the statement's parameter with the number of its slot.
#[derive(Debug, Clone)]
pub struct Variables {
    /// The innermost first.
    pub names: Vec<(Name, Declared)>,
    pub conflict: Conflict,
    /// The values of all slots, for a statement that takes no parameters.
    pub constants: Option<Vec<Value>>,
    /// The function has a SQL-standard body, whose calls were resolved when it was created.
    pub is_stored: bool,
    /// See [`Routine::has_release_names`].
    pub has_release_names: bool,
    /// See [`Routine::dialect`].
    pub dialect: Dialect,
    pub collations: VariableCollations,
}

/// The collations of variables that do not have their type's.
#[derive(Debug, Default, Clone)]
pub struct VariableCollations {
    /// That of the call's arguments, which applies to every variable that declares none.
    pub input: Option<ObjectId>,
    /// By slot.
    pub declared: Vec<(usize, DeclaredCollation)>,
}

#[derive(Debug, Clone)]
pub enum DeclaredCollation {
    /// `COLLATE name`
    Named(QualifiedName),
    /// `table.column%TYPE`
    OfColumn(QualifiedName),
}

/// The rows of one transition table, which may be on disk.
pub trait TransitionRows: std::fmt::Debug + Send + Sync {
    /// Reads a batch by its number. None after the last one.
    fn batch(&self, number: usize) -> BoxFuture<'_, Result<Option<Vec<Row>>>>;
}

/// The rows that the statement which fired a trigger has changed.
#[derive(Debug)]
pub struct TransitionTables {
    pub row_type: Type,
    pub tables: Vec<(String, Arc<dyn TransitionRows>)>,
}

impl TransitionTables {
    /// The number by which plans refer to a table's rows. The binder counts up from zero, and DML down from the maximum.
    pub fn id(position: usize) -> usize {
        usize::MAX / 2 + position
    }

    /// The rows of the table with this [number](Self::id).
    pub fn rows_of(&self, id: usize) -> Option<Arc<dyn TransitionRows>> {
        self.tables.get(id.checked_sub(Self::id(0))?).map(|(_, rows)| rows.clone())
    }
}

/// The function in which a statement runs.
#[derive(Debug, Default, Clone)]
pub struct Frame {
    /// The number of running functions.
    pub depth: usize,
    pub trigger_depth: i64,
    pub variables: Option<Arc<Variables>>,
    pub transitions: Option<Arc<TransitionTables>>,
    /// For `WHERE CURRENT OF`: the table that the cursor scans, and the key and version of its current row.
    pub cursor_row: Option<(Option<ObjectId>, Value)>,
}

/// The names and numbers by which a SQL function refers to its inputs.
pub fn parameter_names(routine: &Routine) -> Vec<Name> {
    let inputs =
        routine.all_parameters().into_iter().enumerate().filter(|(_, parameter)| parameter.mode.is_input());
    let names = inputs
        .zip(1..)
        .flat_map(|((slot, input), number)| [(slot, input.name), (slot, format!("${number}"))]);
    names.map(|(slot, name)| Name { label: Some(routine.name.clone()), name, slot }).collect()
}
