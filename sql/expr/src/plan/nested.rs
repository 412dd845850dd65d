//! Calls of functions that run statements of their own.

use super::Expr;
use crate::functions::routines::CallSignature;
use std::sync::Arc;
use trandb_sql_catalog::definitions::Routine;

/// A call of a user-defined function.
#[derive(Debug, Clone, PartialEq)]
pub struct RoutineCall {
    pub routine: Arc<Routine>,
    /// One for each input parameter.
    pub args: Vec<Expr>,
    pub types: Arc<CallSignature>,
}
