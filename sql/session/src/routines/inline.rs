//! Evaluates a SQL function whose body is one expression in its caller's environment, without a snapshot, an executor or a frame.
//!
//! The body may use built-in functions without effects, and other such SQL functions. Plans still show the call, and it checks the same
//! privilege and reports the same errors as any other.

use super::activation::{STEP_UNITS, find_or_add};
use super::code::{Body, Code};
use super::invoke::DEPTH_MAX;
use super::sql::is_assignable;
use super::{Nesting, convert};
use crate::Session;
use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};
use trandb_sql_catalog::definitions::Routine;
use trandb_sql_catalog::definitions::routines::Language;
use trandb_sql_catalog::privileges::Privileges;
use trandb_sql_exec::operators::place_of;
use trandb_sql_expr::eval::{Context, eval, eval_calling};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::variables::Declared;
use trandb_sql_expr::plan::{Expr, Kind, RoutineCall, SubplanKind};
use trandb_sql_types::budget::spend;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::plpgsql::Sql;
use trandb_sql_types::value::Value;

/// The calls that one expression may inline, at all levels together. With more, as in a recursion, it is evaluated by an executor.
const CALLS_MAX: usize = 16;

/// The functions of an expression, by the [address](place_of) of each call.
#[derive(Default)]
pub(super) struct InlinedCalls(Vec<(usize, InlinedFunction)>);

/// A function's body, bound for one signature.
pub(super) struct InlinedFunction {
    routine: Arc<Routine>,
    title: Arc<str>,
    returns: Declared,
    body: Expr,
    calls: InlinedCalls,
}

impl InlinedCalls {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Evaluates the expression that these are the calls of.
    pub(super) fn eval(&self, expr: &Expr, params: &[Value], environment: &Environment) -> Result<Value> {
        let context = Context { params, outer: &[], slots: &BTreeMap::new(), environment };
        if self.is_empty() {
            return eval(expr, &[], context);
        }
        eval_calling(expr, context, &|call, args| match self
            .0
            .iter()
            .find(|(place, _)| *place == place_of(call))
        {
            Some((_, function)) => function.call(args, environment),
            None => Err(SqlError::internal("a function was not inlined")),
        })
    }
}

impl InlinedFunction {
    pub(super) fn call(&self, args: &[Value], environment: &Environment) -> Result<Value> {
        environment.authority.require(self.routine.id, Privileges::EXECUTE, &environment.catalog)?;
        if self.routine.is_strict && args.iter().any(Value::is_null) {
            return Ok(Value::Null);
        }
        spend(STEP_UNITS)
            .and_then(|()| self.calls.eval(&self.body, args, environment))
            .and_then(|value| convert((value, self.body.ty), self.returns, environment))
            .map_err(|error| error.in_function(&self.title))
    }
}

/// Whether it may leave work in the environment for the session.
fn has_session_effect(expr: &Expr) -> bool {
    matches!(&expr.kind, Kind::Call { function, .. } if function.is_volatile() && !["random", "clock_timestamp", "gen_random_uuid"].contains(&function.name))
}

/// The only statement of a function, if that is an expression.
fn only_expression(code: &Code) -> Option<&Sql> {
    let Body::Sql(statements) = &code.body else { return None };
    let [sql] = &statements[..] else { return None };
    (sql.expr.is_some() && code.modes.iter().all(|mode| mode.is_input())).then_some(sql)
}

/// Near the limit of nesting, calls are made one by one, so that the right one fails.
pub(super) fn may_inline(nesting: &Nesting) -> bool {
    nesting.frame.depth + CALLS_MAX <= DEPTH_MAX
}

/// Inlines all calls in an expression without subqueries. None if it needs an executor.
pub(super) fn inline_calls(
    session: &mut Session,
    expr: &Expr,
    environment: &Environment,
) -> Option<InlinedCalls> {
    Inliner { session, environment, calls_left: CALLS_MAX }.expression(expr)
}

/// The inlined form of a function that a statement calls, if it has one.
pub(super) fn inlined_function(
    session: &mut Session,
    call: &RoutineCall,
    caller: &Environment,
) -> Option<Arc<InlinedFunction>> {
    let code = inlinable_code(session, call, caller)?;
    let authority = session.authority();
    let shares_environment = caller.setting_changes() == 0
        && session.is_unchanged_since(caller)
        && Arc::ptr_eq(&authority, &caller.authority);
    if !shares_environment || !may_inline(&session.nesting) {
        return None;
    }

    let generation = code.plans.generation(session, &authority, &caller.catalog);
    let variant = find_or_add(
        &mut generation.inlined.lock().unwrap_or_else(PoisonError::into_inner),
        |(types, _)| *types == call.types,
        || {
            let environment = session.environment_as(authority, caller.catalog.clone());
            let mut inliner = Inliner { session, environment: &environment, calls_left: CALLS_MAX };
            (call.types.clone(), inliner.function(call).map(Arc::new))
        },
    );
    variant.1.clone()
}

/// The code of a function that returns one scalar expression, and runs with its caller's role and settings.
fn inlinable_code(session: &mut Session, call: &RoutineCall, caller: &Environment) -> Option<Arc<Code>> {
    let (routine, (returns, _)) = (&call.routine, call.types.returns);
    let needs_frame = routine.language == Language::PlPgSql
        || routine.is_native()
        || routine.is_trigger()
        || routine.returns_set
        || routine.is_security_definer
        || !routine.settings.is_empty()
        || returns == Type::Void
        || returns.is_record();
    if needs_frame {
        return None;
    }
    let code = session
        .routines
        .cache
        .get(routine, call.types.collation, caller)
        .ok()
        .filter(|code| only_expression(code).is_some())?;
    let acting = caller.authority.for_call(routine.id, false, &caller.catalog);
    acting.is_none_or(|acting| Arc::ptr_eq(&acting, &caller.authority)).then_some(code)
}

struct Inliner<'a> {
    session: &'a mut Session,
    environment: &'a Environment,
    calls_left: usize,
}

impl Inliner<'_> {
    fn function(&mut self, call: &RoutineCall) -> Option<InlinedFunction> {
        self.calls_left = self.calls_left.checked_sub(1)?;
        let (code, returns) = (inlinable_code(self.session, call, self.environment)?, call.types.returns);
        let body = code.bind_expression(only_expression(&code)?, &call.types.parameters, self.environment)?;
        if !is_assignable(body.ty, returns.0) {
            return None;
        }
        let calls = self.expression(&body)?;
        Some(InlinedFunction {
            routine: call.routine.clone(),
            title: code.title.clone(),
            returns,
            body,
            calls,
        })
    }

    fn expression(&mut self, expr: &Expr) -> Option<InlinedCalls> {
        if expr.any(&mut has_session_effect) {
            return None;
        }
        let mut calls = InlinedCalls::default();
        self.add_calls(expr, &mut calls).map(|()| calls)
    }

    /// Accepts a call only below nodes whose operands [`eval_calling`] evaluates in the same cases as the executor.
    fn add_calls(&mut self, expr: &Expr, calls: &mut InlinedCalls) -> Option<()> {
        match &expr.kind {
            _ if !expr.needs_database() => return Some(()),
            Kind::Subplan(subplan) if let SubplanKind::Routine(call) = &subplan.what => {
                calls.0.push((place_of(call), self.function(call)?));
            }
            Kind::Compare { left, .. } if !left.ty.is_record() => {}
            Kind::Call { .. }
            | Kind::Cast { .. }
            | Kind::And(_)
            | Kind::Or(_)
            | Kind::Not(_)
            | Kind::IsNull(_)
            | Kind::Case { .. }
            | Kind::Coalesce(_) => {}
            _ => return None,
        }
        expr.children().into_iter().try_for_each(|child| self.add_calls(child, calls))
    }
}
