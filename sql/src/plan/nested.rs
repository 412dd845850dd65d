//! Calls of functions that run statements of their own.

use super::Expr;
use crate::catalog::{ObjectId, Routine};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The tables that a statement uses, without those of the functions that it calls.
#[derive(Debug, Default, Clone)]
pub(crate) struct TableAccess {
    pub(crate) reads: BTreeSet<ObjectId>,
    pub(crate) writes: BTreeSet<ObjectId>,
}

/// The [`TableAccess`] of a statement, which is complete once the statement is bound.
#[derive(Debug, Default, Clone)]
pub(crate) struct SharedAccess(Arc<Mutex<TableAccess>>);

impl SharedAccess {
    pub(crate) fn get(&self) -> MutexGuard<'_, TableAccess> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PartialEq for SharedAccess {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

/// A call of a user-defined function.
#[derive(Debug, Clone, PartialEq)]
pub struct RoutineCall {
    pub(crate) routine: Arc<Routine>,
    pub(crate) args: Vec<Expr>,
    pub(crate) caller: SharedAccess,
}
