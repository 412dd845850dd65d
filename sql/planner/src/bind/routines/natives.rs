//! Finds the built-in routines that the session runs.

use crate::bind::Binder;
use std::sync::Arc;
use trandb_sql_catalog::catalog::Routine;
use trandb_sql_types::parse::ast;

impl Binder<'_> {
    /// The native routines with the name of a call.
    pub(super) fn natives(&self, call: &ast::Call) -> Vec<&'static Arc<Routine>> {
        self.environment.calls.natives.iter().filter(|native| native.name == call.name.name()).collect()
    }
}
