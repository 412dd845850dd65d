//! Finds the built-in routines that the session runs.

use super::calls::may_be_built_in;
use crate::bind::{Binder, Field};
use std::sync::Arc;
use trandb_sql_catalog::definitions::Routine;
use trandb_sql_expr::functions::built_in::substitutes;
use trandb_sql_expr::functions::definitions::dump::TRIGGER_DEFINITION;
use trandb_sql_expr::plan::{Expr, Kind, SubplanKind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast;

/// The routine that counts the bytes of the change log between two LSNs.
pub const LOG_BYTES: &str = "trandb_log_bytes";

fn is_current_lsn(expr: &Expr) -> bool {
    let Kind::Subplan(subplan) = &expr.kind else { return false };
    matches!(&subplan.what, SubplanKind::Routine(call) if call.routine.is_native() && call.routine.name.starts_with("pg_current_wal_"))
}

impl Binder<'_> {
    /// Monitoring queries subtract the positions of slots and the current LSN from each other, and expect bytes. None for any other call.
    pub(in crate::bind) fn backlog(&self, name: &str, args: &[Expr]) -> Result<Option<Expr>> {
        let [left, right] = args else { return Ok(None) };
        let is_position =
            |expr: &Expr| expr.any(&mut |part| matches!(part.kind, Kind::Column { .. } | Kind::Subplan(_)));
        let is_backlog = [left.ty, right.ty] == [Type::PgLsn; 2]
            && matches!(name, "-" | "pg_wal_lsn_diff")
            && (self.reads_slots.get() || left.any(&mut is_current_lsn) || right.any(&mut is_current_lsn))
            && is_position(left)
            && is_position(right);
        let natives = &self.environment.calls.natives;
        let Some(routine) =
            is_backlog.then(|| natives.iter().find(|native| native.name == LOG_BYTES)).flatten()
        else {
            return Ok(None);
        };
        let call = self.call_of(routine, args.to_vec())?;
        Ok(Some(self.subplan(SubplanKind::Routine(call), Type::Numeric, Modifier::NONE)))
    }

    /// The functions that a call may mean if no other one fits.
    pub(in crate::bind) fn substitutes(&self, call: &ast::Call) -> Vec<&'static Arc<Routine>> {
        let mut found = substitutes(call.name.name());
        found.retain(|_| may_be_built_in(call, &self.environment.catalog));
        found
    }

    /// Calls the best of them. None if none fits.
    pub(in crate::bind) fn substitute_call(
        &self,
        substitutes: Vec<&'static Arc<Routine>>,
        call: &ast::Call,
        args: &[Expr],
        columns: Option<&[Field]>,
    ) -> Result<Option<Expr>> {
        let Some(candidate) = self.best_of(substitutes, call, args)? else { return Ok(None) };
        if candidate.routine.body.is_empty() && self.record.borrow().is_some() {
            return Err(SqlError::unsupported(format!("function {}", candidate.routine.name)));
        }
        self.function_call(&candidate, call, args, columns).map(Some)
    }

    /// The native routines with the name of a call.
    pub(super) fn natives(&self, call: &ast::Call) -> Vec<&'static Arc<Routine>> {
        let name = call.name.name();
        if name == TRIGGER_DEFINITION && !self.environment.is_dump() {
            return Vec::new();
        }
        self.environment.calls.natives.iter().filter(|native| native.name == name).collect()
    }
}
