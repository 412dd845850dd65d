//! Calls: of functions, aggregates and sequences.

use super::{Binder, Scope};
use crate::catalog::SequenceFunction;
use crate::error::{Result, SqlError, state};
use crate::functions::{self, CastKind, can_cast, rows_named};
use crate::parse::ast::{self, CallSyntax, Ident, SortBy};
use crate::plan::{Aggregate, AggregateKind, AheadKind, Expr, Kind, LockFunction, RowsCall, SortKey};
use crate::store::Signal;
use crate::types::{Modifier, Type};
use crate::value::Value;

/// Schemas whose functions are all here.
pub(super) const SCHEMAS: [&str; 3] = ["pg_catalog", "information_schema", "public"];

/// Functions whose arguments have names, and are 0 where they are left out.
const WITH_DEFAULTS: [(&str, &[&str]); 1] =
    [("make_interval", &["years", "months", "weeks", "days", "hours", "mins", "secs"])];

/// The arguments in the order of a function's own `names`; the last of those given have the names of `given`.
fn with_defaults(names: &[&str], args: Vec<Expr>, given: &[Ident]) -> Result<Vec<Expr>> {
    let refused = |what: String| SqlError::new(state::UNDEFINED_FUNCTION, what);
    let unnamed = args.len() - given.len();
    if unnamed > names.len() {
        return Err(refused(format!("expected at most {} arguments, got {}", names.len(), args.len())));
    }
    let mut all: Vec<Expr> = names.iter().map(|_| Expr::value(Value::Int(0), Type::Int4)).collect();
    for (at, arg) in args.into_iter().enumerate() {
        let place = match at.checked_sub(unnamed).map(|at| &given[at].name) {
            None => at,
            Some(name) => names[unnamed..]
                .iter()
                .position(|known| known == name)
                .map(|place| place + unnamed)
                .ok_or_else(|| refused(format!("there is no argument {name}, or it is given twice")))?,
        };
        all[place] = arg;
    }
    Ok(all)
}

impl Binder<'_> {
    pub(super) fn call(&self, function: &ast::Call, scope: &Scope<'_>) -> Result<Expr> {
        let name = function.name.name();
        let user_schema = function.name.qualifier().filter(|schema| !SCHEMAS.contains(schema));
        if let Some(schema) = user_schema.filter(|schema| self.environment.catalog.schema(schema).is_none()) {
            return Err(SqlError::new(
                state::INVALID_SCHEMA_NAME,
                format!("schema \"{schema}\" does not exist"),
            ));
        }
        if !function.within_group.is_empty() {
            return self.within_group(name, function, scope);
        }
        let mut args = function.args.iter().map(|expr| self.expr(expr, scope)).collect::<Result<Vec<_>>>()?;
        if let Some(routine) = self.resolve_routine(function, &args)? {
            return self.routine_call(routine, function, args);
        }
        let filter = function
            .filter
            .as_ref()
            .map(|filter| self.boolean(self.expr(filter, scope)?, "FILTER"))
            .transpose()?;
        if function.over.is_none() {
            super::select::refuse_aggregates(filter.as_slice(), "FILTER")?;
        }
        let filter = filter.map(Box::new);
        if let Some(over) = &function.over {
            if function.is_distinct || !function.order_by.is_empty() {
                return Err(SqlError::unsupported("DISTINCT or ORDER BY in a window function"));
            }
            return self.window(name, args, filter, over, scope);
        }
        if let Some(found) = AggregateKind::named(name, args.first().map(|first| first.ty)) {
            let (kind, ty) = found?;
            if kind == AggregateKind::CountRows && !function.is_star {
                let message = "count(*) must be used to call a parameterless aggregate function";
                return Err(SqlError::new(state::WRONG_OBJECT_TYPE, message));
            }
            let args = self.aggregate_args(kind, ty, args)?;
            let order = self.order_keys(&function.order_by, scope)?;
            let aggregate = Aggregate { kind, args, distinct: function.is_distinct, filter, order, ty };
            return Ok(Expr::new(Kind::Aggregate(Box::new(aggregate)), ty));
        }
        if function.syntax == CallSyntax::Position {
            args.reverse();
            return self.call_bound("strpos", args);
        }
        if name == "grouping" {
            return self.grouping(args);
        }
        if filter.is_some() || function.is_distinct || !function.order_by.is_empty() {
            let message =
                format!("DISTINCT, FILTER or ORDER BY specified, but {name} is not an aggregate function");
            return Err(SqlError::new(state::WRONG_OBJECT_TYPE, message));
        }
        if let Some((_, names)) = WITH_DEFAULTS.iter().find(|(function, _)| *function == name) {
            args = with_defaults(names, args, &function.arg_names)?;
        } else if !function.arg_names.is_empty() {
            return Err(SqlError::unsupported(format!("{name} with named arguments")));
        }
        let call = self.plain_call(name, args)?;
        if let (Kind::Ahead(ahead), Some(written)) = (&call.kind, function.args.first())
            && let AheadKind::Sequence { args, .. } = &ahead.what
            && let Some(sequence) = args.first()
        {
            self.mention_value(written, sequence, false);
        }
        Ok(call)
    }

    /// For each argument a bit that says whether it makes the group; the last one's is the lowest.
    fn grouping(&self, args: Vec<Expr>) -> Result<Expr> {
        let absent = |arg: Expr| {
            let aggregate = Aggregate {
                kind: AggregateKind::Absent(0),
                args: vec![arg],
                distinct: false,
                filter: None,
                order: Vec::new(),
                ty: Type::Int4,
            };
            Expr::new(Kind::Aggregate(Box::new(aggregate)), Type::Int4)
        };
        let two = || Expr::value(Value::Int(2), Type::Int4);
        let mut bits = args.into_iter().map(absent);
        let first =
            bits.next().ok_or_else(|| SqlError::new(state::SYNTAX_ERROR, "GROUPING needs arguments"))?;
        bits.try_fold(first, |bits, bit| {
            let before = self.call_bound("*", vec![bits, two()])?;
            self.call_bound("+", vec![before, bit])
        })
    }

    /// An aggregate of values in order.
    fn within_group(&self, name: &str, function: &ast::Call, scope: &Scope<'_>) -> Result<Expr> {
        if function.over.is_some() {
            return Err(SqlError::unsupported(format!("{name} WITHIN GROUP with OVER")));
        }
        let order = self.order_keys(&function.within_group, scope)?;
        let given = &function.args;
        let (kind, [value], wanted) = (
            match name {
                "percentile_cont" => AggregateKind::Percentile { between: true },
                "percentile_disc" => AggregateKind::Percentile { between: false },
                "mode" => AggregateKind::Mode,
                _ => return Err(SqlError::unsupported(format!("{name} WITHIN GROUP"))),
            },
            &order[..],
            usize::from(name != "mode"),
        ) else {
            return Err(SqlError::unsupported(format!("{name} WITHIN GROUP of several columns")));
        };
        if given.len() != wanted {
            let message = format!("{name} takes {wanted} arguments, not {}", given.len());
            return Err(SqlError::new(state::UNDEFINED_FUNCTION, message));
        }
        let mut args = vec![match (kind, value.expr.ty) {
            (AggregateKind::Percentile { between: true }, ty) if ty != Type::Interval => {
                self.implicit(value.expr.clone(), Type::Float8)?
            }
            _ => value.expr.clone(),
        }];
        let ty = args[0].ty;
        for fraction in given {
            args.push(self.implicit(self.expr(fraction, scope)?, Type::Float8)?);
        }
        let filter = function.filter.as_ref();
        let filter = filter.map(|filter| self.boolean(self.expr(filter, scope)?, "FILTER")).transpose()?;
        let aggregate = Aggregate { kind, args, distinct: false, filter: filter.map(Box::new), order, ty };
        Ok(Expr::new(Kind::Aggregate(Box::new(aggregate)), ty))
    }

    fn plain_call(&self, name: &str, mut args: Vec<Expr>) -> Result<Expr> {
        let regclass =
            |binder: &Self, arg: Expr| binder.coerce(arg, Type::Regclass, Modifier::NONE, CastKind::Explicit);
        let sequence = |function, args| {
            Ok(self.ahead(AheadKind::Sequence { function, args }, Type::Int8, Modifier::NONE))
        };
        match (name, args.len()) {
            ("coalesce", 1..) => {
                let (mut args, ty) = self.unify(args, "COALESCE")?;
                self.fix_conditions(&mut args, std::iter::empty());
                Ok(Expr::new(Kind::Coalesce(args), ty))
            }
            ("greatest" | "least", 1..) => {
                let (exprs, ty) = self.unify(args, &name.to_uppercase())?;
                Ok(Expr::new(Kind::Extreme { greatest: name == "greatest", exprs }, ty))
            }
            ("nullif", 2) => {
                let first = args[0].ty;
                let (mut pair, common) = self.unify_for_comparison(args)?;
                // The type that `=` takes on its left: small whole numbers are compared with large ones as they are.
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
                let wanted = if args.len() == 2 { Type::Int4 } else { Type::Int8 };
                let fits = args.is_empty() == (function == LockFunction::GiveAllBack);
                if !fits {
                    return Err(SqlError::new(
                        state::UNDEFINED_FUNCTION,
                        format!("function {name} has other arguments"),
                    ));
                }
                let args = args.into_iter().map(|arg| self.implicit(arg, wanted)).collect::<Result<_>>()?;
                let ty = if function.answers() { Type::Bool } else { Type::Void };
                Ok(self.ahead(AheadKind::Lock { function, args }, ty, Modifier::NONE))
            }
            ("pg_cancel_backend" | "pg_terminate_backend", 1) => {
                let signal = if name == "pg_cancel_backend" { Signal::Cancel } else { Signal::Terminate };
                let args = vec![self.implicit(args.remove(0), Type::Int4)?];
                Ok(self.ahead(AheadKind::Signal { signal, args }, Type::Bool, Modifier::NONE))
            }
            ("pg_export_snapshot", 0) => Ok(self.ahead(AheadKind::Snapshot, Type::Text, Modifier::NONE)),
            ("pg_sleep", 1) => {
                let args = vec![self.implicit(args.remove(0), Type::Float8)?];
                Ok(self.ahead(AheadKind::Sleep { args }, Type::Void, Modifier::NONE))
            }
            ("pg_typeof", 1) => Ok(Expr::value(Value::Int(args[0].ty.oid().into()), Type::Regtype)),
            ("current_timestamp", _) => self.call_bound("now", Vec::new()),
            ("localtime", _) => self.call_bound("current_time", Vec::new()),
            _ => {
                if let Some(call) = self.rows_call(name, &args)? {
                    let ty = match call.function.columns {
                        [(_, ty)] => element_type(*ty, &call),
                        _ => Type::Record,
                    };
                    return Ok(Expr::new(Kind::Rows(Box::new(call)), ty));
                }
                // `text(5)` is a cast.
                if args.len() == 1
                    && !functions::exists(name)
                    && let Some(ty) = self.environment.catalog.type_named(
                        &crate::catalog::Name { schema: None, name: name.to_string() },
                        &self.environment.path,
                    )
                {
                    return self.coerce(args.remove(0), ty, Modifier::NONE, CastKind::Explicit);
                }
                self.call_bound(name, args)
            }
        }
    }

    /// A function that answers rows, if there is one of that name.
    pub(super) fn rows_call(&self, name: &str, args: &[Expr]) -> Result<Option<RowsCall>> {
        let fits = |function: &&'static functions::RowsFunction| {
            let count = function.args.len();
            let is_count = (count - function.optional..=count).contains(&args.len());
            is_count
                && args.iter().zip(function.args).all(|(arg, &wanted)| match wanted {
                    Type::Array(&Type::Unknown) => arg.ty == Type::Unknown || arg.ty.element().is_some(),
                    wanted => can_cast(arg.ty, wanted) == Some(CastKind::Implicit),
                })
        };
        let Some(function) = rows_named(name).find(fits) else {
            if rows_named(name).next().is_some() {
                let types: Vec<String> = args.iter().map(|arg| arg.ty.to_string()).collect();
                let message = format!("function {name}({}) does not exist", types.join(", "));
                return Err(SqlError::new(state::UNDEFINED_FUNCTION, message));
            }
            return Ok(None);
        };
        let cast = |(arg, &wanted): (&Expr, &Type)| match wanted {
            Type::Array(&Type::Unknown) if arg.ty == Type::Unknown => {
                self.implicit(arg.clone(), Type::Array(&Type::Text))
            }
            Type::Array(&Type::Unknown) => Ok(arg.clone()),
            wanted => self.implicit(arg.clone(), wanted),
        };
        let args = args.iter().zip(function.args).map(cast).collect::<Result<_>>()?;
        Ok(Some(RowsCall { function, args }))
    }

    pub(super) fn aggregate_args(
        &self,
        kind: AggregateKind,
        ty: Type,
        mut args: Vec<Expr>,
    ) -> Result<Vec<Expr>> {
        let wanted = match kind {
            AggregateKind::Join | AggregateKind::JsonObject => 2,
            AggregateKind::CountRows => 0,
            _ => 1,
        };
        if args.len() != wanted {
            return Err(SqlError::new(
                state::UNDEFINED_FUNCTION,
                format!("an aggregate takes {wanted} arguments here, not {}", args.len()),
            ));
        }
        // `DISTINCT` compares the original values, so their JSON comes beside them.
        if kind == AggregateKind::JsonArray {
            args.push(self.copy(&args[0])?);
        }
        let cast = |(place, arg): (usize, Expr)| match kind {
            AggregateKind::JsonArray | AggregateKind::JsonObject if place == 1 => self.json_of(arg, ty),
            AggregateKind::Join if arg.ty != Type::Bytea => self.implicit(arg, Type::Text),
            AggregateKind::All | AggregateKind::Any => self.boolean(arg, "an aggregate"),
            AggregateKind::Spread { .. } if arg.ty.is_integer() => self.implicit(arg, Type::Numeric),
            AggregateKind::Spread { .. } if arg.ty == Type::Float4 => self.implicit(arg, Type::Float8),
            _ => self.settled(arg),
        };
        args.into_iter().enumerate().map(cast).collect()
    }

    /// `ARRAY(SELECT …)`
    pub(super) fn array_of(&self, subquery: &ast::Query, scope: &Scope<'_>) -> Result<Expr> {
        let query = self.subquery(subquery, scope)?;
        let [field] = &query.fields[..] else {
            return Err(SqlError::new(state::SYNTAX_ERROR, "subquery must return only one column"));
        };
        let ty = field
            .ty
            .array()
            .ok_or_else(|| SqlError::unsupported(format!("an array of type {}", field.ty)))?;
        Ok(self.ahead(AheadKind::Array(query.plan), ty, field.modifier))
    }

    /// What rows are sorted by.
    pub(super) fn order_keys(&self, order: &[SortBy], scope: &Scope<'_>) -> Result<Vec<SortKey>> {
        order.iter().map(|key| self.sort_key(key, self.expr(&key.expr, scope)?)).collect()
    }

    pub(super) fn sort_key(&self, key: &SortBy, expr: Expr) -> Result<SortKey> {
        let descending = key.descending;
        let expr = self.settled(expr)?;
        if matches!(expr.ty, Type::Json) {
            return Err(SqlError::new(
                state::UNDEFINED_FUNCTION,
                "could not identify an ordering operator for type json",
            ));
        }
        Ok(SortKey { expr, descending, nulls_first: key.nulls_first.unwrap_or(descending) })
    }

    /// The default of a column of that type: a text as a statement would write it.
    ///
    /// # Errors
    /// As of [`Self::expr`].
    pub fn default(&self, expression: &str, ty: Type, modifier: Modifier) -> Result<Expr> {
        let parsed = crate::parse::stored_expression(expression)?;
        let mut bound = self.elsewhere(|| self.expr(&parsed, &Scope::default()))?;
        super::privileges::mark_default(&mut bound);
        self.coerce(bound, ty, modifier, CastKind::Assignment)
    }
}

/// The type of a column that a function answers.
pub(super) fn element_type(ty: Type, call: &RowsCall) -> Type {
    match ty {
        Type::Unknown => call.args.first().and_then(|arg| arg.ty.element()).unwrap_or(Type::Text),
        ty => ty,
    }
}
