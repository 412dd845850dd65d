//! Calls of aggregates.

use super::expr::not;
use super::select::refuse_aggregates;
use super::{Binder, Scope};
use trandb_sql_expr::plan::{
    Aggregate, AggregateKind, Expr, Fold, Kind, Ranking, SubplanKind, WindowFunction, no_such_function,
};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast;
use trandb_sql_types::value::Value;

/// The error for a call that matches no function.
pub(super) fn undefined<'a>(name: &str, args: impl IntoIterator<Item = &'a Expr>) -> SqlError {
    no_such_function(name, &args.into_iter().map(|arg| arg.ty).collect::<Vec<_>>())
}

impl Binder<'_> {
    /// A built-in aggregate, with or without `OVER`. None if there is none of that name.
    pub(super) fn aggregate(
        &self,
        call: &ast::Call,
        args: &[Expr],
        scope: &Scope<'_>,
    ) -> Result<Option<Expr>> {
        let name = call.name.name();
        if let [arg] = args
            && let Some(folded) = self.operator_aggregate(call, arg, scope)?
        {
            return Ok(Some(folded));
        }
        match (name, args) {
            ("first" | "last", [value, time]) if call.arg_names.is_empty() && !call.is_variadic => {
                let (value, time) = (self.settled(value.clone())?, self.settled(time.clone())?);
                time.ty.check_ordering()?;
                let kind = AggregateKind::ByTime { latest: name == "last" };
                return self.with_clauses(call, (kind, value.ty), vec![value, time], scope).map(Some);
            }
            // This is `first`, with a time that is NULL for a NULL value and the same for all others.
            ("any_value", [value]) if call.arg_names.is_empty() && !call.is_variadic => {
                let value = self.settled(value.clone())?;
                let is_known = not(Expr::new(Kind::IsNull(Box::new(self.copy(&value)?)), Type::Bool));
                let branches = vec![(is_known, Expr::value(Value::Int(0), Type::Int4))];
                let time = Expr::new(Kind::Case { branches, otherwise: None }, Type::Int4);
                let kind = AggregateKind::ByTime { latest: false };
                return self.with_clauses(call, (kind, value.ty), vec![value, time], scope).map(Some);
            }
            (_, [arg]) if let Some(finished) = self.array_aggregate(call, arg, scope)? => {
                return Ok(Some(finished));
            }
            _ => {}
        }
        let first = args.first().map(|first| match (first.ty, name, args) {
            (Type::Unknown, "min" | "max", _) => Type::Text,
            (Type::Unknown, "string_agg", [_, separator]) if separator.ty == Type::Bytea => Type::Bytea,
            (ty, ..) => ty,
        });
        let Some((kind, ty)) = AggregateKind::named(name, first).transpose()? else { return Ok(None) };
        if kind == AggregateKind::CountRows && !call.is_star && (call.over.is_none() || self.is_strict()) {
            let message = "count(*) must be used to call a parameterless aggregate function";
            return Err(SqlError::new(state::WRONG_OBJECT_TYPE, message));
        }
        if args.len() != kind.arity() || call.is_variadic {
            return Err(undefined(name, args));
        }

        let mut args = args.to_vec();
        // `DISTINCT` compares the original values, so their JSON comes beside them.
        if kind == AggregateKind::JsonArray {
            args.push(self.copy(&args[0])?);
        }
        let cast = |(place, arg): (usize, Expr)| match kind {
            AggregateKind::JsonArray | AggregateKind::JsonObject if place == 1 => self.json_of(arg, ty),
            AggregateKind::Join | AggregateKind::All | AggregateKind::Any | AggregateKind::Spread { .. } => {
                self.implicit(arg, ty)
            }
            AggregateKind::Statistic(_) => self.implicit(arg, Type::Float8),
            _ => self.settled(arg),
        };
        let args = args.into_iter().enumerate().map(cast).collect::<Result<_>>()?;
        self.with_clauses(call, (kind, ty), args, scope).map(Some)
    }

    /// An aggregate that is the function `::aggregate NAME` of an array of its inputs.
    fn array_aggregate(&self, call: &ast::Call, arg: &Expr, scope: &Scope<'_>) -> Result<Option<Expr>> {
        let name = format!("::aggregate {}", call.name.name());
        if !trandb_sql_expr::functions::exists(&name)
            || arg.ty.element().is_some()
            || !call.arg_names.is_empty()
        {
            return Ok(None);
        }
        let array = trandb_sql_expr::functions::resolve(&name, &[Type::Unknown])?.args[0];
        let input = self
            .implicit(arg.clone(), array.element().unwrap_or(array))
            .map_err(|_| undefined(call.name.name(), [arg]))?;
        if call.name.name() == "st_extent"
            && call.order_by.is_empty()
            && call.filter.is_none()
            && !input.is_volatile()
        {
            return self.extent(call, &input, scope).map(Some);
        }
        let inputs = self.with_clauses(call, (AggregateKind::Collect, array), vec![input], scope)?;
        self.call_bound(&name, vec![inputs]).map(Some)
    }

    /// `ST_Extent` as four aggregates, which have a constant size and can be pushed down.
    fn extent(&self, call: &ast::Call, input: &Expr, scope: &Scope<'_>) -> Result<Expr> {
        use AggregateKind::{Max, Min};
        let edges =
            [(Min, "st_xmin"), (Min, "st_ymin"), (Max, "st_xmax"), (Max, "st_ymax")].map(|(kind, edge)| {
                self.with_clauses(
                    call,
                    (kind, Type::Float8),
                    vec![self.call_bound(edge, vec![self.copy(input)?])?],
                    scope,
                )
            });
        self.call_bound("::extent", edges.into_iter().collect::<Result<_>>()?)
    }

    /// Applies `DISTINCT`, `ORDER BY`, `FILTER` and `OVER`.
    pub(super) fn with_clauses(
        &self,
        call: &ast::Call,
        (kind, ty): (AggregateKind, Type),
        args: Vec<Expr>,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let filter = self.aggregate_filter(call, scope)?;
        if let Some(over) = &call.over {
            if call.is_distinct || !call.order_by.is_empty() {
                return Err(SqlError::unsupported("DISTINCT or ORDER BY in a window function"));
            }
            return self.window((WindowFunction::Aggregate { kind, ty, filter }, args, ty), over, scope);
        }
        let order = self.order_keys(&call.order_by, scope)?;
        if call.is_distinct
            && !call
                .order_by
                .iter()
                .zip(&order)
                .all(|(written, key)| is_argument((&written.expr, &key.expr), call, &args))
        {
            let message = "in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list";
            self.refuse_if_strict(state::INVALID_COLUMN_REFERENCE, message)?;
        }
        // The arguments of `json_agg` have been converted to JSON by now.
        if call.is_distinct && ty != Type::Json {
            self.require_equality(&args)?;
        }
        checked(Aggregate { kind, args, distinct: call.is_distinct, filter, order, ty })
    }

    fn aggregate_filter(&self, call: &ast::Call, scope: &Scope<'_>) -> Result<Option<Box<Expr>>> {
        let filter = call
            .filter
            .as_ref()
            .map(|filter| self.boolean(self.expr(filter, scope)?, "FILTER"))
            .transpose()?;
        if call.over.is_none() {
            refuse_aggregates(filter.as_slice(), "FILTER")?;
        }
        Ok(filter.map(Box::new))
    }

    /// The aggregates of ranges and bit strings, which repeat an operator.
    fn operator_aggregate(&self, call: &ast::Call, arg: &Expr, scope: &Scope<'_>) -> Result<Option<Expr>> {
        let (operator, ty) = match (call.name.name(), arg.ty) {
            ("range_agg", Type::Range(of) | Type::Multirange(of)) => ("+", Type::Multirange(of)),
            ("range_intersect_agg", Type::Range(_) | Type::Multirange(_)) => ("*", arg.ty),
            ("bit_and", Type::Bit | Type::Varbit) => ("&", Type::Bit),
            ("bit_or", Type::Bit | Type::Varbit) => ("|", Type::Bit),
            ("bit_xor", Type::Bit | Type::Varbit) => ("#", Type::Bit),
            _ => return Ok(None),
        };
        let arg =
            self.coerce(arg.clone(), ty, Modifier::NONE, trandb_sql_expr::functions::CastKind::Explicit)?;
        let step =
            self.binary(operator, Expr::column(0, ty, Modifier::NONE), Expr::column(1, ty, Modifier::NONE))?;
        self.fold(call, vec![arg], (Expr::value(Value::Null, ty), step, true), scope).map(Some)
    }

    /// An aggregate of an initial state and a transition. See [`Fold`].
    pub(super) fn fold(
        &self,
        call: &ast::Call,
        args: Vec<Expr>,
        (mut initial, mut step, is_strict): (Expr, Expr, bool),
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let args = args.into_iter().map(|arg| self.derived(arg)).collect::<Result<Vec<_>>>()?;
        let collation = self.common_collation(&args)?;
        step.replace(0, &mut |part, _| {
            (part.as_column().is_some() && part.ty.is_collatable())
                .then(|| Expr { collation, ..part.clone() })
        });
        self.derive_collations(&mut step)?;
        if initial.ty.is_collatable() {
            initial.collation = collation;
        }

        let (row, ty) = (Expr::new(Kind::Row(args), Type::Record), initial.ty);
        let inputs =
            self.with_clauses(call, (AggregateKind::Collect, Type::Array(&Type::Record)), vec![row], scope)?;
        Ok(self.subplan(
            SubplanKind::Fold(Fold { args: vec![inputs, initial], step: Box::new(step), is_strict }),
            ty,
            Modifier::NONE,
        ))
    }

    /// A call with `WITHIN GROUP`. Its arguments are the direct ones.
    pub(super) fn ordered_set(
        &self,
        call: &ast::Call,
        mut args: Vec<Expr>,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let name = call.name.name();
        if call.over.is_some() {
            return Err(SqlError::unsupported(format!("OVER for the ordered-set aggregate {name}")));
        }
        if call.is_distinct || !call.order_by.is_empty() {
            return Err(SqlError::new(
                state::SYNTAX_ERROR,
                "cannot use DISTINCT or ORDER BY with WITHIN GROUP",
            ));
        }

        let mut order = self.order_keys(&call.within_group, scope)?;
        let (kind, ty) = match (name, &mut args[..], &mut order[..]) {
            ("mode", [], [key]) => (AggregateKind::Mode, key.expr.ty),
            ("percentile_cont" | "percentile_disc", [fraction], [key]) => {
                let (between, is_array) = (name == "percentile_cont", fraction.ty.element().is_some());
                if between && key.expr.ty != Type::Interval {
                    key.expr = self.implicit(key.expr.clone(), Type::Float8)?;
                }
                *fraction = self.implicit(
                    fraction.clone(),
                    if is_array { Type::Array(&Type::Float8) } else { Type::Float8 },
                )?;
                let ty = if is_array { key.expr.ty.array() } else { Some(key.expr.ty) };
                (AggregateKind::Percentile { between }, ty.ok_or_else(|| undefined(name, [&key.expr]))?)
            }
            (_, args, keys)
                if args.len() == keys.len()
                    && let Some((ranking, ty)) = Ranking::named(name) =>
            {
                for (arg, key) in args.iter_mut().zip(keys) {
                    let (mut pair, _) =
                        self.unify(vec![key.expr.uncollated().clone(), arg.clone()], "WITHIN GROUP")?;
                    (key.expr, *arg) = (pair.remove(0), pair.remove(0));
                }
                (AggregateKind::Hypothetical(ranking), ty)
            }
            (_, [], [key]) if AggregateKind::named(name, Some(key.expr.ty)).is_some() => {
                return Err(SqlError::new(
                    state::WRONG_OBJECT_TYPE,
                    format!("{name} is not an ordered-set aggregate"),
                ));
            }
            _ => return Err(undefined(name, args.iter().chain(order.iter().map(|key| &key.expr)))),
        };
        let aggregate =
            Aggregate { kind, args, distinct: false, filter: self.aggregate_filter(call, scope)?, order, ty };
        let level = checked(Aggregate { args: Vec::new(), ..aggregate.clone() })?.aggregate_level();
        let call = checked(aggregate)?;
        if call.aggregate_level() < level {
            return Err(SqlError::new(
                state::GROUPING_ERROR,
                "outer-level aggregate cannot contain a lower-level variable in its direct arguments",
            ));
        }
        Ok(call)
    }

    /// `grouping`: one bit for each argument, which is set if the grouping set omits it. The last argument has the lowest bit.
    pub(super) fn grouping(&self, args: Vec<Expr>) -> Result<Expr> {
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
}

/// Whether a sort key is one of an aggregate's arguments. The bound arguments may have implicit casts, so the written ones count too.
fn is_argument((written, key): (&ast::Expr, &Expr), call: &ast::Call, args: &[Expr]) -> bool {
    let is_written = |arg: &ast::Expr| match (arg.without_parens(), written.without_parens()) {
        (ast::Expr::Column(arg), ast::Expr::Column(key))
            if arg.qualifier().is_none() || key.qualifier().is_none() =>
        {
            arg.name() == key.name()
        }
        (arg, key) => arg.to_string() == key.to_string(),
    };
    let is_bound = |arg: &Expr| {
        arg.kind == key.kind
            || matches!(&arg.kind, Kind::Cast { expr, is_explicit: false } if expr.kind == key.kind)
    };
    args.iter().any(is_bound) || call.args.iter().any(is_written)
}

fn checked(aggregate: Aggregate) -> Result<Expr> {
    let ty = aggregate.ty;
    let call = Expr::new(Kind::Aggregate(Box::new(aggregate)), ty);
    if call.any(&mut |part| matches!(part.kind, Kind::Window(_))) {
        return Err(SqlError::new(
            state::GROUPING_ERROR,
            "aggregate function calls cannot contain window function calls",
        ));
    }
    if call.any(&mut |part| matches!(part.kind, Kind::Rows(_))) {
        return Err(SqlError::unsupported("a set-returning function in an aggregate"));
    }
    Ok(call)
}
