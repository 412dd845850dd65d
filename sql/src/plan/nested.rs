//! Calls of functions that run statements of their own.

use super::Expr;
use crate::catalog::Routine;
use crate::functions::routines::CallSignature;
use std::sync::Arc;

/// A call of a user-defined function.
#[derive(Debug, Clone, PartialEq)]
pub struct RoutineCall {
    pub(crate) routine: Arc<Routine>,
    /// One for each input parameter.
    pub(crate) args: Vec<Expr>,
    pub(crate) types: Arc<CallSignature>,
}
