//! Finds the built-in routines that the session runs.

use crate::bind::Binder;
use crate::catalog::{ObjectId, Routine};
use crate::parse::ast;
use std::ops::Range;
use std::sync::Arc;

/// Their OIDs, which are never stored.
pub(crate) const NATIVE_IDS: Range<ObjectId> = 15_000..16_000;

impl Routine {
    /// Whether it is a built-in routine that the session runs.
    pub(crate) fn is_native(&self) -> bool {
        NATIVE_IDS.contains(&self.id)
    }
}

impl Binder<'_> {
    /// The native routines with the name of a call.
    pub(super) fn natives(&self, call: &ast::Call) -> Vec<&'static Arc<Routine>> {
        self.environment.calls.natives.iter().filter(|native| native.name == call.name.name()).collect()
    }
}
