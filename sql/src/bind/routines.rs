//! Binds calls of user-defined functions, and their bodies.

use super::{Binder, Field, object_name};
use crate::catalog::{Catalog, ObjectId, Routine};
use crate::error::{Result, SqlError, state};
use crate::functions::{CastKind, Environment, can_cast, fit_arguments, resolve};
use crate::parse::ast::{self, QualifiedName, Statement};
use crate::plan::{AheadKind, Change, ChangeKind, Expr, Plan, RoutineCall, SharedAccess};
use crate::types::{Modifier, Type};
use std::sync::Arc;

/// The logical plan of a statement in a function.
pub(crate) enum Nested {
    Query(Box<Plan>),
    Change(Box<Change>),
}

pub(crate) struct NestedStatement {
    pub(crate) plan: Nested,
    pub(crate) fields: Vec<Field>,
    pub(crate) access: SharedAccess,
}

/// Binds the statements of a function.
///
/// # Errors
/// Those of the statements. `42P13` unless the last one returns the function's type.
pub(crate) fn bind_body(routine: &Routine, environment: &Environment) -> Result<Vec<NestedStatement>> {
    let (parameters, mut body) = (routine.parameter_types(&environment.catalog), Vec::new());
    for (statement, _) in crate::parse::script(&routine.body, &|_| false)?.statements {
        let binder = Binder { routine: Some(routine), ..Binder::new(environment, parameters.clone()) };
        let (plan, fields) = match &statement {
            Statement::Query(query) => {
                binder.whole_query(query).map(|query| (Nested::Query(Box::new(query.plan)), query.fields))?
            }
            Statement::Dml(dml) => {
                let (change, fields) = binder.change(dml)?;
                change.check()?;
                let fields = if change.returning.is_some() { fields } else { Vec::new() };
                (Nested::Change(Box::new(change)), fields)
            }
            Statement::Unsupported(error) => return Err((**error).clone().into()),
            other => return Err(SqlError::unsupported(format!("{} in a function", other.command()))),
        };
        if let count = binder.params.borrow().len()
            && count > parameters.len()
        {
            return Err(SqlError::new(state::UNDEFINED_PARAMETER, format!("there is no parameter ${count}")));
        }
        body.push(NestedStatement { plan, fields, access: binder.access });
    }

    let returns = routine.result_type(&environment.catalog);
    if let Some(NestedStatement { plan: Nested::Query(plan), .. }) =
        body.last_mut().filter(|_| returns != Type::Void)
    {
        **plan = plan.take().limit(1);
    }
    let detail = match body.last().map_or(&[][..], |last| &last.fields) {
        _ if returns == Type::Void => return Ok(body),
        [field] if can_cast(field.ty, returns).is_some_and(|kind| kind <= CastKind::Assignment) => {
            return Ok(body);
        }
        [field] => format!("Actual return type is {}.", field.ty),
        _ => "The final statement must return exactly one column.".to_owned(),
    };
    let message = format!("return type mismatch in function declared to return {returns}");
    Err(SqlError::new(state::INVALID_FUNCTION_DEFINITION, message).detail(detail))
}

/// Ranks a function for a call: by its exact matches, then by the untyped literals that it takes as text, then by its preferred types.
fn rank(args: &[Type], parameters: &[Type]) -> Option<(usize, usize, usize)> {
    let (exact, preferred) = fit_arguments(args, |at| parameters.get(at).copied())?;
    let texts =
        args.iter().zip(parameters).filter(|(arg, parameter)| **arg == Type::Unknown && parameter.is_text());
    Some((exact, texts.count(), preferred))
}

/// The tables whose rows the referential actions of a table may change, and the table itself.
fn with_cascades(table: ObjectId, catalog: &Catalog) -> Vec<ObjectId> {
    let (mut tables, mut next) = (vec![table], 0);
    while let Some(&parent) = tables.get(next) {
        for (child, key) in catalog.references_to(parent) {
            if (key.on_delete.changes() || key.on_update.changes()) && !tables.contains(&child.id) {
                tables.push(child.id);
            }
        }
        next += 1;
    }
    tables
}

impl<'a> Binder<'a> {
    pub(super) fn note_write(&self, table: ObjectId, kind: &ChangeKind) {
        if !self.environment.catalog.has_routines() {
            return;
        }
        let only_adds = matches!(kind, ChangeKind::Insert { conflict: None, .. });
        let tables = if only_adds { vec![table] } else { with_cascades(table, &self.environment.catalog) };
        self.access.get().writes.extend(tables);
    }

    /// Returns the number of the function's parameter that a name refers to.
    pub(super) fn parameter_named(&self, name: &QualifiedName) -> Option<usize> {
        let routine = self
            .routine
            .filter(|routine| name.qualifier().is_none_or(|qualifier| qualifier == routine.name))?;
        routine
            .parameters
            .iter()
            .position(|(parameter, _)| parameter == name.name())
            .map(|position| position + 1)
    }

    /// Returns the user-defined function that fits a call best, unless a built-in one fits as well.
    pub(super) fn resolve_routine(
        &self,
        call: &ast::Call,
        args: &[Expr],
    ) -> Result<Option<&'a Arc<Routine>>> {
        let may_be_built_in =
            call.name.qualifier().is_none_or(|schema| super::calls::SCHEMAS.contains(&schema));
        let Environment { catalog, path, .. } = self.environment;
        let candidates = if catalog.has_routines() {
            catalog.routines(&object_name(&call.name)?, path)
        } else {
            Vec::new()
        };
        if candidates.is_empty() && may_be_built_in {
            return Ok(None);
        }
        let types: Vec<Type> = args.iter().map(|arg| arg.ty).collect();
        let fit = |routine: &Routine| {
            let parameters = routine.parameter_types(catalog);
            rank(&types, &parameters).filter(|_| parameters.len() == types.len())
        };
        let best = candidates.iter().filter_map(|routine| fit(routine)).max();

        let built_in = resolve(call.name.name(), &types)
            .ok()
            .filter(|_| may_be_built_in)
            .map(|function| rank(&types, &function.types(&types).0));
        let position = |schema: &str| path.iter().position(|listed| listed == schema);
        let precedes_built_in = |routine: &&Arc<Routine>| {
            fit(routine) == best
                && position("pg_catalog")
                    .is_some_and(|last| position(&catalog.schema_name(routine.schema)) < Some(last))
        };
        let prefers_built_in = built_in.is_some_and(|built_in| {
            // A stored definition keeps the function that it was created with.
            self.is_stored.get()
                || call.name.qualifier().is_none()
                    && (built_in > best || built_in == best && !candidates.iter().any(precedes_built_in))
        });
        if may_be_built_in && (best.is_none() || prefers_built_in) {
            return Ok(None);
        }
        let signature = || {
            let types: Vec<String> = types.iter().map(ToString::to_string).collect();
            format!("function {}({})", super::dotted(&call.name), types.join(", "))
        };
        let mut fitting = candidates.into_iter().filter(|routine| best.is_some() && fit(routine) == best);
        match (fitting.next(), fitting.next()) {
            (None, _) => {
                Err(SqlError::new(state::UNDEFINED_FUNCTION, format!("{} does not exist", signature())))
            }
            (_, Some(_)) => {
                Err(SqlError::new(state::AMBIGUOUS_FUNCTION, format!("{} is not unique", signature())))
            }
            (routine, None) => Ok(routine),
        }
    }

    pub(super) fn routine_call(
        &self,
        routine: &Arc<Routine>,
        call: &ast::Call,
        args: Vec<Expr>,
    ) -> Result<Expr> {
        if self.is_stored.get() {
            return Err(SqlError::unsupported(
                "a user-defined function in a view, default, constraint or index",
            ));
        }
        if !call.arg_names.is_empty() {
            return Err(SqlError::unsupported(format!("{} with named arguments", routine.name)));
        }
        if call.is_star
            || call.is_distinct
            || call.filter.is_some()
            || call.over.is_some()
            || !call.order_by.is_empty()
        {
            let message = format!("{} is not an aggregate or window function", routine.name);
            return Err(SqlError::new(state::WRONG_OBJECT_TYPE, message));
        }
        let catalog = &self.environment.catalog;
        let args =
            args.into_iter().zip(routine.parameter_types(catalog)).map(|(arg, ty)| self.implicit(arg, ty));
        let call = RoutineCall {
            routine: routine.clone(),
            args: args.collect::<Result<_>>()?,
            caller: self.access.clone(),
        };
        Ok(self.ahead(AheadKind::Routine(call), routine.result_type(catalog), Modifier::NONE))
    }
}
