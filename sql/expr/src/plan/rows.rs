//! Calls of set-returning functions.

use super::{Expr, RoutineCall};
use crate::functions::RowsFunction;
use trandb_sql_catalog::definitions::Volatility;
use trandb_sql_types::data_types::Type;

/// A call that returns a set of rows.
#[derive(Debug, Clone, PartialEq)]
pub struct RowsCall {
    /// The function.
    pub source: RowsSource,
    /// Its arguments.
    pub args: Vec<Expr>,
    /// In `FROM`: each result is a record, which is cast from the first type to the second and expanded into columns.
    pub expansion: Option<(Type, Type)>,
}

/// The kinds of function in a [`RowsCall`].
#[derive(Debug, Clone, PartialEq)]
pub enum RowsSource {
    /// A built-in function.
    BuiltIn(&'static RowsFunction),
    /// A user-defined function. Its arguments are those of the [`RowsCall`].
    Routine(RoutineCall),
    /// A scalar function of this name in `FROM`. The only argument is its call.
    Scalar(String),
}

impl RowsCall {
    pub fn new(source: RowsSource, args: Vec<Expr>) -> Self {
        Self { source, args, expansion: None }
    }

    pub fn name(&self) -> &str {
        match &self.source {
            RowsSource::BuiltIn(function) => function.name,
            RowsSource::Routine(call) => &call.routine.name,
            RowsSource::Scalar(name) => name,
        }
    }

    /// Whether it may run statements.
    pub(crate) fn is_routine(&self) -> bool {
        matches!(self.source, RowsSource::Routine(_))
    }

    pub fn is_volatile(&self) -> bool {
        matches!(&self.source, RowsSource::Routine(call) if call.routine.volatility == Volatility::Volatile)
    }
}
