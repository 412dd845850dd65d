//! Calls: of functions, aggregates and sequences.

use super::collation::Purpose;
use super::{Binder, Field, Scope};
use trandb_sql_catalog::definitions::SequenceFunction;
use trandb_sql_catalog::store::Signal;
use trandb_sql_expr::functions::{self, CastKind};
use trandb_sql_expr::plan::{Expr, Kind, LockFunction, SortKey, SubplanKind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, CallSyntax, SortBy};
use trandb_sql_types::value::Value;

/// The schemas of the built-in functions.
pub(super) const SCHEMAS: [&str; 3] = ["pg_catalog", "information_schema", "public"];

fn varies(expr: &Expr) -> bool {
    matches!(expr.kind, Kind::Column { .. } | Kind::Subplan(_))
}

impl Binder<'_> {
    pub(super) fn call(&self, function: &ast::Call, scope: &Scope<'_>) -> Result<Expr> {
        let args = function.args.iter().map(|expr| self.expr(expr, scope)).collect::<Result<_>>()?;
        self.call_with(function, args, None, scope)
    }

    /// A call whose arguments are bound. `columns` is its column definition list.
    pub(super) fn call_with(
        &self,
        function: &ast::Call,
        args: Vec<Expr>,
        columns: Option<&[Field]>,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        // JDBC passes an output parameter as a parameter of type `void`.
        let is_output = |arg: &Expr| arg.ty == Type::Void && matches!(arg.kind, Kind::Param(_));
        if args.iter().any(is_output) && function.arg_names.is_empty() && function.within_group.is_empty() {
            let (written, args) =
                function.args.iter().cloned().zip(args).filter(|(_, arg)| !is_output(arg)).unzip();
            return self.call_with(&ast::Call { args: written, ..function.clone() }, args, columns, scope);
        }
        match function.syntax {
            CallSyntax::Json(clauses) => return self.json_constructor(function, clauses, args, scope),
            CallSyntax::IsJson(test) => return self.json_test(test, args),
            _ => {}
        }
        let substitutes = self.substitutes(function);
        let spare = (!substitutes.is_empty()).then(|| args.clone());
        match (self.implemented_call(function, args, columns, scope), spare) {
            (Err(error), Some(args)) if error.state() == state::UNDEFINED_FUNCTION => {
                self.substitute_call(substitutes, function, &args, columns)?.ok_or(error)
            }
            (result, _) => result,
        }
    }

    fn implemented_call(
        &self,
        function: &ast::Call,
        mut args: Vec<Expr>,
        columns: Option<&[Field]>,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        self.check_database(&function.name)?;
        let name = function.name.name();
        let has_id = super::function_ids::id_in(&function.name).is_some();
        let user_schema = function.name.qualifier().filter(|schema| !has_id && !SCHEMAS.contains(schema));
        if let Some(schema) = user_schema.filter(|schema| self.environment.catalog.schema(schema).is_none()) {
            return Err(SqlError::new(
                state::INVALID_SCHEMA_NAME,
                format!("schema \"{schema}\" does not exist"),
            ));
        }
        if !function.within_group.is_empty() {
            return self.ordered_set(function, args, scope);
        }
        if let Some(call) = self.user_aggregate(function, &args, scope)? {
            return Ok(call);
        }
        let user_call = self.user_call(function, &args, columns);
        if !matches!(user_call, Ok(Some(_)))
            && let Some(call) =
                self.range_constructor(function, &args).or_else(|| self.cast_call(function, &args))
        {
            return call;
        }
        if let Some(call) = user_call? {
            return Ok(call);
        }
        if let Some(call) = self.aggregate(function, &args, scope)? {
            return Ok(call);
        }
        if let Some(call) = self.window_function(function, &args, scope)? {
            return Ok(call);
        }
        if function.syntax == CallSyntax::Position {
            args.reverse();
            return self.call_bound("strpos", args);
        }
        if name == "xmlagg" {
            return Err(SqlError::unsupported("type xml"));
        }
        if name == "grouping" {
            return self.grouping(args);
        }
        if function.filter.is_some() || function.is_distinct || !function.order_by.is_empty() {
            if !functions::exists(name) {
                return Err(super::aggregates::undefined(name, &args));
            }
            let message =
                format!("DISTINCT, FILTER or ORDER BY specified, but {name} is not an aggregate function");
            return Err(SqlError::new(state::WRONG_OBJECT_TYPE, message));
        }
        if function.is_star && self.plain_call(name, Vec::new()).is_ok() {
            let message = format!("{name}(*) specified, but {name} is not an aggregate function");
            self.refuse_if_strict(state::WRONG_OBJECT_TYPE, message)?;
        }
        if let Some(call) = self.json_call(function, &args, columns)? {
            return Ok(call);
        }
        if function.is_variadic
            && args.last().is_some_and(|last| last.ty.element().is_some())
            && function.arg_names.is_empty()
        {
            return self.spread(name, args);
        }
        if function.is_variadic {
            return Err(SqlError::new(state::DATATYPE_MISMATCH, "VARIADIC argument must be an array"));
        }
        if let Some(call) = self.time_series_call(function, &args) {
            return call;
        }
        if self.record.borrow().is_some() && self.cast_target(function, &args).is_some() {
            self.mention_type(&ast::TypeName::named(function.name.clone()));
        }
        let call = self.plain_call(name, self.positional(function, args)?)?;
        if let (Kind::Subplan(subplan), Some(written)) = (&call.kind, function.args.first())
            && let SubplanKind::Sequence { args, .. } = &subplan.what
            && let Some(sequence) = args.first()
        {
            self.mention_value(written, sequence, false);
        }
        Ok(call)
    }

    /// The type that a call such as `app.positive(5)` casts to, if a stored definition must qualify it.
    pub(super) fn cast_target(&self, call: &ast::Call, args: &[Expr]) -> Option<(Type, Modifier)> {
        let written = (call.is_plain() && args.len() == 1 && !functions::exists(call.name.name()))
            .then(|| ast::TypeName::named(call.name.clone()))?;
        let (ty, modifier) = self.data_type(&written).ok()?;
        let is_users = self.environment.catalog.type_definer(modifier.type_oid(ty)).is_some();
        (!ty.is_record() && is_users || ty.needs_version_11()).then_some((ty, modifier))
    }

    /// `plain_call` takes such a cast without a schema, after the aggregates.
    fn cast_call(&self, call: &ast::Call, args: &[Expr]) -> Option<Result<Expr>> {
        let (ty, modifier) = call.name.qualifier().and_then(|_| self.cast_target(call, args))?;
        self.mention_type(&ast::TypeName::named(call.name.clone()));
        Some(self.coerce(args[0].clone(), ty, modifier, CastKind::Explicit))
    }

    /// A call whose last argument is `VARIADIC array`. It is resolved as if it had one element.
    fn spread(&self, name: &str, mut args: Vec<Expr>) -> Result<Expr> {
        let types: Vec<Type> = args.iter().map(|arg| arg.ty).collect();
        let last = args.len() - 1;
        let array = std::mem::replace(
            &mut args[last],
            Expr::value(Value::Null, types[last].element().unwrap_or(Type::Text)),
        );
        let call = self.call_bound(name, args)?;
        let (function, mut args) = match call.kind {
            Kind::Call { function, args } if function.variadic => (function, args),
            _ => return Err(trandb_sql_expr::plan::no_such_function(name, &types)),
        };
        args[last] = self.coerce(
            array,
            args[last].ty.array().unwrap_or(types[last]),
            Modifier::NONE,
            CastKind::Explicit,
        )?;
        Ok(Expr::new(Kind::Spread { function, args }, call.ty))
    }

    fn plain_call(&self, name: &str, mut args: Vec<Expr>) -> Result<Expr> {
        let regclass =
            |binder: &Self, arg: Expr| binder.coerce(arg, Type::Regclass, Modifier::NONE, CastKind::Explicit);
        let sequence = |function, args| {
            Ok(self.subplan(SubplanKind::Sequence { function, args }, Type::Int8, Modifier::NONE))
        };
        match (name, args.len()) {
            ("coalesce", 1..) => {
                if args.iter().any(super::select::has_set) {
                    self.refuse_if_strict(
                        state::FEATURE_NOT_SUPPORTED,
                        "set-returning functions are not allowed in COALESCE",
                    )?;
                }
                let (args, ty) = self.unify(args, "COALESCE")?;
                Ok(Expr::new(Kind::Coalesce(args), ty))
            }
            ("greatest" | "least", 1..) => {
                let (exprs, ty) = self.unify(args, &name.to_uppercase())?;
                Ok(Expr::new(Kind::Extreme { greatest: name == "greatest", exprs }, ty))
            }
            ("timestamp" | "timestamptz", 1) => {
                let ty = if name == "timestamp" { Type::Timestamp } else { Type::Timestamptz };
                self.coerce(args.remove(0), ty, Modifier::NONE, CastKind::Explicit)
            }
            ("nullif", 2) => {
                let first = args[0].ty;
                let (mut pair, common) = self.unify_for_comparison(args)?;
                // The type of the left operand of `=`. Integers of different widths are compared without a cast.
                let ty = match first {
                    Type::Unknown => common,
                    first if first.is_number() && !common.is_integer() => common,
                    Type::Text | Type::Varchar | Type::Char if common != Type::Char => Type::Text,
                    Type::Text | Type::Varchar => common,
                    first => first,
                };
                match (pair.pop(), pair.pop()) {
                    (Some(right), Some(left)) => {
                        let result = Expr::new(Kind::NullIf(Box::new(left), Box::new(right)), common);
                        self.coerce(result, ty, Modifier::NONE, CastKind::Explicit)
                    }
                    _ => unreachable!("two went in"),
                }
            }

            ("nextval", 1) => sequence(SequenceFunction::Next, vec![regclass(self, args.remove(0))?]),
            ("currval", 1) => sequence(SequenceFunction::Current, vec![regclass(self, args.remove(0))?]),
            ("lastval", 0) => sequence(SequenceFunction::Last, Vec::new()),
            ("setval", 2 | 3) => {
                let first = regclass(self, args.remove(0))?;
                let number = self.implicit(args.remove(0), Type::Int8)?;
                let is_called = args.pop().map(|arg| self.boolean(arg, "setval")).transpose()?;
                sequence(SequenceFunction::Set, [first, number].into_iter().chain(is_called).collect())
            }
            (name, 0..=2) if let Some(function) = LockFunction::named(name) => {
                let Some((wanted, ty)) = function.signature(args.len()) else {
                    let message = format!("function {name} has other arguments");
                    return Err(SqlError::new(state::UNDEFINED_FUNCTION, message));
                };
                let args = args.into_iter().zip(wanted);
                let args = args.map(|(arg, wanted)| self.implicit(arg, wanted)).collect::<Result<_>>()?;
                Ok(self.subplan(SubplanKind::Lock { function, args }, ty, Modifier::NONE))
            }
            ("pg_cancel_backend" | "pg_terminate_backend", 1) => {
                let signal = if name == "pg_cancel_backend" { Signal::Cancel } else { Signal::Terminate };
                let args = vec![self.implicit(args.remove(0), Type::Int4)?];
                Ok(self.subplan(SubplanKind::Signal { signal, args }, Type::Bool, Modifier::NONE))
            }
            ("pg_export_snapshot", 0) => Ok(self.subplan(SubplanKind::Snapshot, Type::Text, Modifier::NONE)),
            ("pg_sleep", 1) => {
                let args = vec![self.implicit(args.remove(0), Type::Float8)?];
                Ok(self.subplan(SubplanKind::Sleep { args }, Type::Void, Modifier::NONE))
            }
            ("current_time", 0) => {
                self.call_bound("current_time", vec![Expr::value(Value::Int(6), Type::Int4)])
            }
            ("pg_sleep_for", 1) => {
                let span = self.implicit(args.remove(0), Type::Interval)?;
                self.plain_call(
                    "pg_sleep",
                    vec![self.call_bound("date_part", vec![super::unknown("epoch"), span])?],
                )
            }
            // The value of a `real` does not tell how many of its digits to show.
            ("concat" | "concat_ws" | "format", _) => {
                let shown = |arg: Expr| match arg.ty.element().unwrap_or(arg.ty) {
                    Type::Float4 => self.coerce(arg, Type::Text, Modifier::NONE, CastKind::Explicit),
                    _ => Ok(arg),
                };
                self.call_bound(name, args.into_iter().map(shown).collect::<Result<_>>()?)
            }
            ("quote_literal" | "quote_nullable", 1) => self.call_bound(
                name,
                vec![self.coerce(args.remove(0), Type::Text, Modifier::NONE, CastKind::Explicit)?],
            ),
            ("pg_collation_for", 1) if args[0].ty == Type::Unknown && !args[0].collation.is_explicit() => {
                Ok(Expr::value(Value::Null, Type::Text))
            }
            ("pg_collation_for", 1) => self.call_bound(name, vec![self.settled(args.remove(0))?]),
            // A tool passes the ID of its last visit, to find the catalog rows that are no older. See `age` in the registry.
            ("age", 1) if args[0].ty == Type::Xid && args[0].is_movable() && !args[0].any(&mut varies) => {
                let zero = self.call_bound(name, vec![Expr::value(Value::Int(0), Type::Xid)])?;
                let is_known = super::expr::not(super::records::is_null(args.remove(0)));
                Ok(Expr::new(Kind::Case { branches: vec![(is_known, zero)], otherwise: None }, Type::Int4))
            }
            ("pg_typeof", 1) => {
                Ok(Expr::value(Value::Int(args[0].modifier.type_oid(args[0].ty).into()), Type::Regtype))
            }

            _ => {
                if functions::rows_named(name).next().is_some() {
                    self.add_citext_flag(name, &mut args)?;
                }
                if let Some(call) = self.rows_call(name, &args)? {
                    return Ok(call);
                }
                // `field(record)` selects a field.
                if let [record] = &args[..]
                    && functions::resolve(name, &[record.ty]).is_err()
                    && let Some(field) = self.named_field(record, name)
                {
                    return Ok(field);
                }
                // `text(5)` is a cast.
                if args.len() == 1
                    && !functions::exists(name)
                    && let Some(oid) = self.environment.catalog.type_oid_named(
                        &trandb_sql_catalog::definitions::Name { schema: None, name: name.to_string() },
                        &self.environment.path,
                    )
                    && let Some((ty, modifier)) = self.environment.catalog.declared_type(oid)
                    && !ty.is_record()
                {
                    return self.coerce(args.remove(0), ty, modifier, CastKind::Explicit);
                }
                self.built_in_call(name, args)
            }
        }
    }

    /// Binds sort keys.
    pub(super) fn order_keys(&self, order: &[SortBy], scope: &Scope<'_>) -> Result<Vec<SortKey>> {
        order.iter().map(|key| self.sort_key(key, self.expr(&key.expr, scope)?)).collect()
    }

    pub(super) fn sort_key(&self, key: &SortBy, expr: Expr) -> Result<SortKey> {
        let descending = key.descending;
        let expr = self.settled(expr)?;
        expr.ty.check_ordering()?;
        let expr = self.collated_key(expr, Purpose::Order)?;
        Ok(SortKey { expr, descending, nulls_first: key.nulls_first.unwrap_or(descending) })
    }

    /// Binds the SQL text of a default for a column of this type.
    ///
    /// # Errors
    /// See [`Self::expr`].
    pub fn default(&self, expression: &str, ty: Type, modifier: Modifier) -> Result<Expr> {
        let parsed = trandb_sql_types::parse::stored_expression(expression)?;
        self.elsewhere(|| {
            let mut bound = self.expr(&parsed, &Scope::default())?;
            super::privileges::mark_default(&mut bound);
            self.coerce(bound, ty, modifier, CastKind::Assignment)
        })
    }
}
