//! Chooses among the overloads of a user-defined function or procedure.

use super::arguments::Candidate;
use super::built_ins::built_in_signatures;
use crate::bind::stored::function_ids::id_in;
use crate::bind::{Binder, Field, Scope, dotted};
use std::sync::Arc;
use trandb_sql_catalog::definitions::extensions::extension_of;
use trandb_sql_catalog::definitions::routines::Mode;
use trandb_sql_catalog::definitions::{Catalog, Name, Routine, Volatility};
use trandb_sql_expr::functions::overload::{Polymorphic, choose};
use trandb_sql_expr::functions::routines::CallSignature;
use trandb_sql_expr::functions::{CastKind, Environment};
use trandb_sql_expr::plan::{Expr, Kind, RoutineCall, RowsCall, RowsSource, SubplanKind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, CallSyntax};

/// The function that a call means.
pub(in crate::bind) struct Resolved<'a> {
    pub(in crate::bind) routine: &'a Arc<Routine>,
    /// The type of each argument.
    pub(in crate::bind) types: Vec<(Type, Modifier)>,
    /// The first argument that is an element of a variadic parameter.
    pub(in crate::bind) first_collected: Option<usize>,
}

fn shown(call: &ast::Call, args: &[Expr]) -> String {
    let names = std::iter::repeat_n(String::new(), args.len() - call.arg_names.len())
        .chain(call.arg_names.iter().map(|name| format!("{} => ", name.name)));
    let types: Vec<String> = names.zip(args).map(|(name, arg)| format!("{name}{}", arg.ty)).collect();
    format!("{}({})", dotted(&call.name), types.join(", "))
}

fn undefined(kind: &str, call: &ast::Call, args: &[Expr]) -> SqlError {
    SqlError::new(state::UNDEFINED_FUNCTION, format!("{kind} {} does not exist", shown(call, args)))
}

pub fn is_stable_call(expr: &Expr) -> bool {
    matches!(&expr.kind, Kind::Subplan(subplan) if matches!(&subplan.what, SubplanKind::Routine(call) if call.routine.volatility == Volatility::Stable))
}

pub(super) fn may_be_built_in(call: &ast::Call, catalog: &Catalog) -> bool {
    call.name.qualifier().is_none_or(|schema| {
        crate::bind::calls::SCHEMAS.contains(&schema) || catalog.has_extension_in(schema)
    })
}

/// Whether a call is a construct of the grammar, which no function can overload.
fn is_syntax(call: &ast::Call) -> bool {
    let is_keyword = call.name.qualifier().is_none() && !call.name.last.is_quoted;
    call.syntax != CallSyntax::Plain
        || is_keyword && matches!(call.name.name(), "coalesce" | "greatest" | "grouping" | "least" | "nullif")
}

impl<'a> Binder<'a> {
    /// The user-defined routines that a call may mean.
    fn user_routines(&self, call: &ast::Call) -> Result<Vec<&'a Arc<Routine>>> {
        let Environment { catalog, path, .. } = self.environment;
        // A stored definition qualifies each user-defined function.
        if !catalog.has_routines()
            || is_syntax(call)
            || call.name.qualifier().is_none() && self.has_resolved_calls()
        {
            return Ok(Vec::new());
        }
        Ok(match id_in(&call.name) {
            Some(id) => Vec::from_iter(
                catalog.routine(id).filter(|routine| !catalog.schema_name(routine.schema).is_empty()),
            ),
            None => {
                self.check_database(&call.name)?;
                let schema = call.name.qualifier().map(str::to_owned);
                catalog.routines(&Name { schema, name: call.name.name().to_owned() }, path)
            }
        })
    }

    /// Requires `USAGE` on the schema of a function, unless a stored definition calls it.
    pub(in crate::bind) fn require_schema_of(&self, routine: &Routine, call: &ast::Call) -> Result<()> {
        if call.name.qualifier().is_none() || self.has_resolved_calls() {
            return Ok(());
        }
        let schema = Some(self.environment.catalog.schema_name(routine.schema));
        self.require_schema(&Name { schema, name: routine.name.clone() })
    }

    fn candidates(
        &self,
        routines: Vec<&'a Arc<Routine>>,
        call: &ast::Call,
        count: usize,
    ) -> Result<Vec<Candidate<'a>>> {
        for (at, name) in call.arg_names.iter().enumerate() {
            if call.arg_names[..at].iter().any(|other| other.name == name.name) {
                return Err(SqlError::new(
                    state::SYNTAX_ERROR,
                    format!("argument name \"{}\" used more than once", name.name),
                ));
            }
        }
        let catalog = &self.environment.catalog;
        Ok(routines.into_iter().filter_map(|routine| Candidate::new(routine, call, count, catalog)).collect())
    }

    /// A user-defined routine that fits a call hides the native ones.
    fn best_candidate(&self, call: &ast::Call, args: &[Expr]) -> Result<Option<Candidate<'a>>> {
        if let Some(own) = self.best_of(self.user_routines(call)?, call, args)? {
            return Ok(Some(own));
        }
        let native = self.best_of(self.natives(call), call, args)?;
        Ok(native.filter(|_| may_be_built_in(call, &self.environment.catalog)))
    }

    /// Returns the routine that fits a call best, unless a built-in function fits as well.
    pub(super) fn best_of(
        &self,
        routines: Vec<&'a Arc<Routine>>,
        call: &ast::Call,
        args: &[Expr],
    ) -> Result<Option<Candidate<'a>>> {
        let mut candidates = self.candidates(routines, call, args.len())?;
        if candidates.is_empty() {
            return Ok(None);
        }
        let types: Vec<Type> = args.iter().map(|arg| arg.ty).collect();
        let mut signatures: Vec<Vec<Type>> =
            candidates.iter().map(|candidate| candidate.types.clone()).collect();
        if call.name.qualifier().is_none()
            && call.arg_names.is_empty()
            && !candidates[0].routine.is_built_in()
        {
            signatures.extend(built_in_signatures(call.name.name(), &types, &self.environment.catalog));
        }
        let (mut best, mut built_ins): (Vec<usize>, Vec<usize>) =
            choose(&signatures, &types).into_iter().partition(|at| *at < candidates.len());

        // Of two functions with the same parameters, the search path decides.
        best.retain(|at| {
            let is_same = |other: &usize| signatures[*other] == signatures[*at];
            !built_ins.iter().any(is_same) || self.precedes_built_in(candidates[*at].routine)
        });
        built_ins.retain(|other| best.iter().all(|at| signatures[*other] != signatures[*at]));
        let Some(first) = best.first().map(|at| &candidates[*at]) else { return Ok(None) };

        // Among equal base types: the exact domains, then the earlier schema, then the one that is not variadic.
        if best.iter().all(|at| candidates[*at].types == first.types) {
            let rank = |at: &usize| {
                let Candidate { routine, parameters, positions, collects, .. } = &candidates[*at];
                let exact = positions
                    .iter()
                    .zip(args)
                    .filter(|(at, arg)| parameters[**at].ty == arg.modifier.type_oid(arg.ty));
                (exact.count(), routine.schema == first.routine.schema, !collects)
            };
            let highest = best.iter().map(rank).max();
            best.retain(|at| Some(rank(at)) == highest);
        }
        match best[..] {
            [at] if built_ins.is_empty() => Ok(Some(candidates.swap_remove(at))),
            _ => Err(SqlError::new(
                state::AMBIGUOUS_FUNCTION,
                format!("{} {} is not unique", first.routine.kind_name(), shown(call, args)),
            )),
        }
    }

    /// Whether a routine hides a built-in function with the same parameters. It always hides that of an extension.
    fn precedes_built_in(&self, routine: &Routine) -> bool {
        let Environment { catalog, path, .. } = self.environment;
        let position = |schema: &str| path.iter().position(|listed| listed == schema);
        extension_of(&routine.name).is_some()
            || position("pg_catalog")
                .is_some_and(|own| position(&catalog.schema_name(routine.schema)) < Some(own))
    }

    /// The user-defined function of a call, if it is one.
    pub(in crate::bind) fn resolve_routine(
        &self,
        call: &ast::Call,
        args: &[Expr],
    ) -> Result<Option<&'a Arc<Routine>>> {
        Ok(self.best_candidate(call, args)?.map(|candidate| candidate.routine))
    }

    /// The user-defined function of a call, and the types that its arguments get.
    pub(in crate::bind) fn resolve_parameters(
        &self,
        call: &ast::Call,
        args: &[Expr],
    ) -> Result<Option<Resolved<'a>>> {
        let Some(Candidate { routine, parameters, positions, types, collects }) =
            self.best_candidate(call, args)?
        else {
            return Ok(None);
        };
        let actual = Polymorphic::bind(&types, &args.iter().map(|arg| arg.ty).collect::<Vec<_>>())?;
        let declared =
            |(ty, at): (&Type, &usize)| match self.environment.catalog.declared_type(parameters[*at].ty) {
                Some(declared) if declared.0 == *ty && !ty.is_polymorphic() => Ok(declared),
                _ => Ok((actual.concrete(*ty)?, Modifier::NONE)),
            };
        let types = types.iter().zip(&positions).map(declared).collect::<Result<_>>()?;
        let first_collected =
            positions.iter().position(|at| collects && parameters[*at].mode == Mode::Variadic);
        Ok(Some(Resolved { routine, types, first_collected }))
    }

    /// One expression for each input parameter.
    fn arrange(&self, candidate: &Candidate<'_>, args: &[Expr]) -> Result<Vec<Expr>> {
        let Candidate { parameters, positions, types, collects, .. } = candidate;
        let mut arranged = Vec::new();
        for (position, parameter) in
            parameters.iter().enumerate().filter(|(_, parameter)| parameter.mode.is_input())
        {
            arranged.push(match positions.iter().position(|at| *at == position) {
                Some(first) if *collects && parameter.mode == Mode::Variadic => {
                    let element =
                        Polymorphic::bind(types, &args.iter().map(|arg| arg.ty).collect::<Vec<_>>())?
                            .concrete(types[first])?;
                    self.array(
                        args[first..]
                            .iter()
                            .map(|arg| self.implicit(arg.clone(), element))
                            .collect::<Result<_>>()?,
                    )?
                }
                Some(at) => args[at].clone(),
                None => {
                    let default = trandb_sql_types::parse::stored_expression(
                        parameter.default.as_deref().unwrap_or_default(),
                    )?;
                    self.nested(|| self.elsewhere(|| self.expr(&default, &Scope::default())))?
                }
            });
        }
        Ok(arranged)
    }

    /// Calls a routine with one argument for each input parameter.
    pub fn call_of(&self, routine: &Arc<Routine>, args: Vec<Expr>) -> Result<RoutineCall> {
        let mut types = CallSignature::new(
            routine,
            &args.iter().map(|arg| arg.ty).collect::<Vec<_>>(),
            &self.environment.catalog,
        )?;
        if routine.is_built_in() {
            self.body.calls_native.set(true);
            for ((ty, _), arg) in
                types.parameters.iter_mut().zip(&args).filter(|((ty, _), _)| *ty == Type::Any)
            {
                *ty = if arg.ty == Type::Unknown { Type::Text } else { arg.ty };
            }
        }
        let inputs = routine
            .all_parameters()
            .into_iter()
            .zip(&types.parameters)
            .filter(|(parameter, _)| parameter.mode.is_input());
        let args = inputs
            .zip(args)
            .map(|((_, (ty, modifier)), arg)| self.coerce(arg, *ty, *modifier, CastKind::Assignment));
        self.body.named_objects.borrow_mut().push(routine.id);
        if routine.volatility == Volatility::Stable {
            self.body.calls_stable.set(true);
        }
        Ok(RoutineCall {
            routine: routine.clone(),
            args: args.collect::<Result<_>>()?,
            types: Arc::new(types),
        })
    }

    fn bound_call(&self, candidate: &Candidate<'_>, call: &ast::Call, args: &[Expr]) -> Result<RoutineCall> {
        let routine = candidate.routine;
        if call.is_star
            || call.is_distinct
            || call.filter.is_some()
            || call.over.is_some()
            || !call.order_by.is_empty()
        {
            return Err(SqlError::new(
                state::WRONG_OBJECT_TYPE,
                format!("{} is not an aggregate or window function", routine.name),
            ));
        }
        if routine.aggregate.is_some() {
            return Err(SqlError::new(
                state::WRONG_OBJECT_TYPE,
                format!("the aggregate {} cannot be called here", routine.name),
            ));
        }
        if routine.is_built_in() {
            self.require_schema(&self.environment.catalog.object_name(&call.name)?)?;
            self.mention_built_in(&call.name);
        } else {
            self.require_schema_of(routine, call)?;
            self.mention_function(&call.name, routine.id);
        }
        self.call_of(routine, self.arrange(candidate, args)?)
    }

    /// Binds the call of a user-defined function. None if it is a built-in one. `columns` is a column definition list.
    pub(in crate::bind) fn user_call(
        &self,
        call: &ast::Call,
        args: &[Expr],
        columns: Option<&[Field]>,
    ) -> Result<Option<Expr>> {
        let Some(candidate) = self.best_candidate(call, args)? else {
            let Environment { catalog, path, .. } = self.environment;
            let names_parameters = !call.arg_names.is_empty()
                && !trandb_sql_expr::functions::exists(call.name.name())
                && !self.has_resolved_calls()
                && (!catalog.routines(&self.environment.catalog.object_name(&call.name)?, path).is_empty()
                    || !self.natives(call).is_empty());
            if !may_be_built_in(call, catalog) || names_parameters {
                return Err(undefined("function", call, args));
            }
            if self.record.borrow().is_some()
                && !is_syntax(call)
                && !catalog.has_range_named(call.name.name())
                && self.cast_target(call, args).is_none()
            {
                self.mention_built_in(&call.name);
            }
            return Ok(None);
        };
        if candidate.routine.is_procedure {
            let message = format!("{} is a procedure", shown(call, args));
            return Err(
                SqlError::new(state::WRONG_OBJECT_TYPE, message).hint("To call a procedure, use CALL.")
            );
        }

        self.function_call(&candidate, call, args, columns).map(Some)
    }

    pub(super) fn function_call(
        &self,
        candidate: &Candidate<'_>,
        call: &ast::Call,
        args: &[Expr],
        columns: Option<&[Field]>,
    ) -> Result<Expr> {
        let mut bound = self.bound_call(candidate, call, args)?;
        if let Some(columns) = columns {
            if bound.types.returns.0 != Type::Record {
                let message = "a column definition list is only allowed for functions returning \"record\"";
                return Err(SqlError::new(state::SYNTAX_ERROR, message));
            }
            Arc::make_mut(&mut bound.types).returns.0 =
                Type::record(columns.iter().map(|column| (column.name.clone(), column.ty, column.modifier)));
        }
        let (ty, modifier) = bound.types.returns;
        if !bound.routine.returns_set {
            return Ok(self.subplan(SubplanKind::Routine(bound), ty, modifier));
        }
        let args = std::mem::take(&mut bound.args);
        Ok(Expr::with_modifier(
            Kind::Rows(Box::new(RowsCall::new(RowsSource::Routine(bound), args))),
            ty,
            modifier,
        ))
    }

    /// Binds `CALL`. Also returns the argument of each output parameter, unless it is left out.
    pub fn procedure_call(&self, call: &ast::Call) -> Result<(RoutineCall, Vec<Option<usize>>)> {
        let args =
            call.args.iter().map(|arg| self.expr(arg, &Scope::default())).collect::<Result<Vec<_>>>()?;
        crate::bind::select::refuse_aggregates(&args, "CALL arguments")?;
        if args
            .iter()
            .any(|arg| arg.any(&mut |part| part.subplan().is_some() || matches!(part.kind, Kind::Rows(_))))
        {
            return Err(SqlError::new(
                state::FEATURE_NOT_SUPPORTED,
                "cannot use subquery or set-returning function in CALL argument",
            ));
        }
        let candidate = match self.best_candidate(call, &args)? {
            Some(candidate) if candidate.routine.is_procedure => candidate,
            None if !trandb_sql_expr::functions::exists(call.name.name()) => {
                return Err(undefined("procedure", call, &args));
            }
            _ => {
                let message = format!("{} is not a procedure", shown(call, &args));
                return Err(
                    SqlError::new(state::WRONG_OBJECT_TYPE, message).hint("To call a function, use SELECT.")
                );
            }
        };
        let outputs =
            candidate.parameters.iter().enumerate().filter(|(_, parameter)| parameter.mode.is_output());
        let outputs =
            outputs.map(|(position, _)| candidate.positions.iter().position(|at| *at == position)).collect();
        let mut bound = self.bound_call(&candidate, call, &args)?;
        self.pass_collation(&mut bound.types, &args)?;
        Ok((bound, outputs))
    }
}
