//! Runs the statements of a user-defined function within an expression.
//!
//! **Caveat:** the store cannot hide a transaction's later writes from a statement that is still running, as PostgreSQL does. So a nested
//! statement is refused if it would write a table that an enclosing one uses, or read one that an enclosing one writes.

use super::{Exec, Outer, Running, dml};
use crate::bind::{Nested, NestedStatement, bind_body};
use crate::catalog::{ObjectId, Routine, Volatility};
use crate::error::{Result, SqlError, state};
use crate::functions::cast;
use crate::optimize::{Optimizer, Options};
use crate::plan::{RoutineCall, TableAccess};
use crate::types::{Modifier, Type};
use crate::value::{Row, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The deepest nesting of calls.
const DEPTH_MAX: usize = 200;

/// The state of a statement's function calls.
#[derive(Default)]
pub(super) struct Calls {
    depth: usize,
    /// The tables that the enclosing statements use.
    enclosing: TableAccess,
    /// The tables that the functions which this statement has called have written.
    written: BTreeSet<ObjectId>,
    /// The tables that functions have written since the snapshot of an enclosing stable function.
    changed_since_snapshot: BTreeSet<ObjectId>,
    /// Each function's plans, for the whole outermost statement.
    plans: BTreeMap<ObjectId, Arc<[NestedStatement]>>,
}

impl Exec<'_> {
    pub(super) async fn call(&mut self, call: &RoutineCall, args: &[Value]) -> Result<Value> {
        let routine = &*call.routine;
        if routine.is_strict && args.iter().any(Value::is_null) {
            return Ok(Value::Null);
        }
        if self.calls.depth == DEPTH_MAX {
            let message = format!("function calls are nested more than {DEPTH_MAX} deep");
            return Err(SqlError::new(state::STATEMENT_TOO_COMPLEX, message));
        }
        let result = self.run_body(call, args).await;
        result.map_err(|error| error.in_function(&routine.name))
    }

    async fn run_body(&mut self, call: &RoutineCall, args: &[Value]) -> Result<Value> {
        let (routine, caller) = (&*call.routine, call.caller.get().clone());
        let enclosing = TableAccess {
            reads: &self.calls.enclosing.reads | &caller.reads,
            writes: &self.calls.enclosing.writes | &caller.writes,
        };
        let is_volatile = routine.volatility == Volatility::Volatile;
        let stale = if is_volatile {
            BTreeSet::new()
        } else {
            &self.calls.changed_since_snapshot | &self.calls.written
        };

        let (body, returns) = (self.plans_of(routine)?, routine.result_type(&self.environment.catalog));
        let mut result = Value::Null;
        for (position, statement) in body.iter().enumerate() {
            self.check_nested(routine, statement, &enclosing, &stale)?;
            // A new snapshot would also change the rows of the enclosing statements.
            if is_volatile && enclosing.reads.is_empty() {
                self.store.begin_statement().await?;
            }
            let calls = Calls {
                depth: self.calls.depth + 1,
                enclosing: enclosing.clone(),
                written: statement.access.get().writes.clone(),
                changed_since_snapshot: stale.clone(),
                plans: std::mem::take(&mut self.calls.plans),
            };
            let is_result = position + 1 == body.len() && returns != Type::Void;
            let row = Box::pin(self.run_nested(&statement.plan, args, calls)).await?;
            if let Some(value) = row.and_then(|mut row| row.pop()).filter(|_| is_result) {
                result = cast(
                    value,
                    statement.fields[0].ty,
                    returns,
                    Modifier::NONE,
                    false,
                    Some(self.environment),
                )?;
            }
        }
        Ok(result)
    }

    fn plans_of(&mut self, routine: &Routine) -> Result<Arc<[NestedStatement]>> {
        if let Some(plans) = self.calls.plans.get(&routine.id) {
            return Ok(plans.clone());
        }
        let (can_scan_backward, is_distributed) =
            (self.database.is_upgraded(), self.database.is_distributed());
        let optimizer = Optimizer::new(
            self.environment,
            Options { can_scan_backward, is_distributed, ..Options::default() },
        );
        let mut body = bind_body(routine, self.environment)?;
        for statement in &mut body {
            match &mut statement.plan {
                Nested::Query(plan) => optimizer.query(plan),
                Nested::Change(change) => optimizer.change(change),
            }
        }
        crate::effort::check_refused()?;
        Ok(self.calls.plans.entry(routine.id).or_insert(body.into()).clone())
    }

    fn check_nested(
        &self,
        routine: &Routine,
        statement: &NestedStatement,
        enclosing: &TableAccess,
        stale: &BTreeSet<ObjectId>,
    ) -> Result<()> {
        let TableAccess { reads, writes } = &*statement.access.get();
        if !writes.is_empty() || matches!(&statement.plan, Nested::Query(plan) if plan.locks_rows()) {
            if routine.volatility != Volatility::Volatile {
                let message = "a non-volatile function cannot modify or lock rows";
                return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
            }
            if self.environment.modes.read_only {
                let message = "cannot modify or lock rows in a read-only transaction";
                return Err(SqlError::new(state::READ_ONLY_SQL_TRANSACTION, message));
            }
        }
        let mut overlaps =
            writes.intersection(&enclosing.reads).chain(writes.intersection(&enclosing.writes));
        let overlap = overlaps
            .next()
            .or_else(|| reads.iter().find(|id| enclosing.writes.contains(id) || stale.contains(id)));
        match overlap.and_then(|id| self.environment.catalog.table(*id)) {
            Some(table) => Err(SqlError::unsupported(format!(
                "using \"{}\" both in a function and elsewhere in the calling statement, if either modifies it,",
                table.name
            ))),
            None => Ok(()),
        }
    }

    /// Returns the statement's first row.
    async fn run_nested(&mut self, plan: &Nested, args: &[Value], calls: Calls) -> Result<Option<Row>> {
        let (memory_max, outer): (_, Outer) = (self.memory_max.saturating_sub(self.memory), Arc::from([]));
        let Self { store, database, environment, sequences, given, locks, is_cancelled, stayed, .. } = self;
        let mut exec = Exec::new(
            *store,
            *database,
            environment,
            args,
            sequences,
            given,
            locks,
            is_cancelled,
            memory_max,
        );
        (exec.calls, exec.stayed) = (calls, *stayed);
        let first = match plan {
            Nested::Change(change) => dml::run(change, &mut exec).await?.rows.into_iter().next(),
            Nested::Query(plan) => {
                let (mut running, mut first) = (Running::new(plan, outer), None);
                while let Some(rows) = running.next(&mut exec).await? {
                    first = first.or(rows.into_iter().next());
                }
                first
            }
        };

        let Exec { calls: Calls { plans, written, .. }, stayed, .. } = exec;
        (self.calls.plans, self.stayed) = (plans, stayed);
        self.calls.written.extend(written);
        self.pause(1).await?;
        Ok(first)
    }
}
