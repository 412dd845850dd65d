//! Rewrites a query that groups by `time_bucket_gapfill` into ordinary plan nodes, which can all spill to disk.
//!
//! ```text
//! groups ─┬──────────────────────────────────┬─▶ first row of each series and bucket ─▶ windows for locf and interpolate
//!         └─▶ distinct series × all buckets ─┘
//! ```
//!
//! A series is a combination of the other grouping columns. An additional last column is true in real groups, and NULL in gaps.

use super::Binder;
use super::window_plan::plan_windows;
use std::sync::Arc;
use trandb_sql_expr::functions::Function;
use trandb_sql_expr::functions::time::gapfill::{GAPFILL, INTERPOLATE, LINEAR, LOCF, SERIES, misplaced};
use trandb_sql_expr::plan::{
    AggregateKind, Expr, Frame, Grouping, Kind, Plan, RowsCall, RowsSource, SortKey, WindowCall,
    WindowFunction, pass_through,
};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Comparison, Value};

/// The arguments of a call of this marker.
fn marked<'e>(expr: &'e Expr, marker: &Function) -> Option<&'e [Expr; 3]> {
    match &expr.kind {
        Kind::Call { function, args } if *function == marker => args.first_chunk(),
        _ => None,
    }
}

fn is_filler(expr: &Expr) -> bool {
    marked(expr, &LOCF).or(marked(expr, &INTERPOLATE)).is_some()
}

fn refuse_markers<'e>(mut exprs: impl Iterator<Item = &'e Expr>) -> Result<()> {
    let has_marker =
        exprs.any(|expr| expr.any(&mut |part| is_filler(part) || marked(part, &GAPFILL).is_some()));
    if has_marker { Err(misplaced()) } else { Ok(()) }
}

fn record(fields: Vec<Expr>) -> Expr {
    Expr::new(Kind::Row(fields), Type::Record)
}

fn truth(value: bool) -> Expr {
    Expr::value(Value::Bool(value), Type::Bool)
}

fn case(condition: &Expr, then: Expr, otherwise: Option<Expr>) -> Expr {
    let ty = then.ty;
    Expr::new(
        Kind::Case { branches: vec![(condition.clone(), then)], otherwise: otherwise.map(Box::new) },
        ty,
    )
}

/// Whether it has one value for all rows of the query.
fn is_fixed(expr: &Expr) -> bool {
    let mut has_column = false;
    expr.columns(0, &mut |_| has_column = true);
    !has_column && !expr.is_volatile()
}

/// Removes an implicit cast.
fn without_widening(expr: &Expr) -> &Expr {
    match &expr.kind {
        Kind::Cast { expr: inner, is_explicit: false } => inner,
        _ => expr,
    }
}

/// Reads a condition as a lower or an upper bound of `time`. Also tells whether the boundary lies just after that value.
fn bound_in<'e>(condition: &'e Expr, time: &Expr, is_lower: bool) -> Option<(&'e Expr, bool)> {
    let Kind::Compare { op, left, right } = &condition.kind else { return None };
    let is_bound =
        |own: &Expr, other: &Expr| without_widening(own) == without_widening(time) && is_fixed(other);
    let (less, greater) = match op {
        Comparison::Less | Comparison::LessOrEqual => (left, right),
        Comparison::Equal if is_bound(left, right) != is_lower => (left, right),
        Comparison::NotEqual => return None,
        _ => (right, left),
    };
    let (own, other) = if is_lower { (greater, less) } else { (less, greater) };
    let is_strict = matches!(op, Comparison::Less | Comparison::Greater);
    is_bound(own, other).then_some((other, is_strict == is_lower))
}

/// The columns of the rows after grouping.
struct Layout {
    series: Vec<Expr>,
    bucket: Expr,
    is_real: Expr,
}

impl Layout {
    fn key(&self) -> impl Iterator<Item = Expr> {
        self.series.iter().chain([&self.bucket]).cloned()
    }

    /// A value of the nearest earlier or later row of the series that meets a condition.
    fn nearest(&self, value: Expr, condition: &Expr, is_earlier: bool) -> Expr {
        let (ty, filter) = (value.ty, Some(Box::new(condition.clone())));
        let call = WindowCall {
            function: WindowFunction::Aggregate {
                kind: AggregateKind::ByTime { latest: is_earlier },
                ty,
                filter,
            },
            args: vec![case(condition, value, None), self.bucket.clone()],
            partition: self.series.clone(),
            order: vec![SortKey { descending: !is_earlier, ..SortKey::ascending(self.bucket.clone()) }],
            frame: Frame::DEFAULT,
        };
        Expr::new(Kind::Window(Box::new(call)), ty)
    }

    fn locf(&self, [value, previous, skips_nulls]: [Expr; 3]) -> Expr {
        let is_null = Expr::new(Kind::IsNull(Box::new(value.clone())), Type::Bool);
        let is_known =
            case(&self.is_real, case(&skips_nulls, super::expr::not(is_null), Some(truth(true))), None);
        let has_earlier = self.nearest(truth(true), &is_known, true);
        let carried = case(&has_earlier, self.nearest(value.clone(), &is_known, true), Some(previous));
        case(&is_known, value, Some(carried))
    }
}

impl Binder<'_> {
    /// Fills the gaps of a query's groups, if it asks for that, and makes `exprs` refer to the result. Returns the new number of columns.
    pub(super) fn fill_gaps(
        &self,
        plan: &mut Plan,
        exprs: &mut [&mut Expr],
        grouped: Option<usize>,
    ) -> Result<Option<usize>> {
        let is_gapfill = |group: &Expr| marked(group, &GAPFILL).is_some();
        let found = grouped
            .and_then(|_| grouping_of(plan))
            .and_then(|grouping| Some((grouping.groups.iter().position(is_gapfill)?, grouping)));
        let (Some((at, grouping)), Some(width)) = (found, grouped) else {
            return refuse_markers(exprs.iter().map(|expr| &**expr)).map(|()| grouped);
        };
        if grouping.sets.is_some() || grouping.groups[at + 1..].iter().any(is_gapfill) {
            return Err(SqlError::unsupported(
                "time_bucket_gapfill with grouping sets or with a second time_bucket_gapfill",
            ));
        }
        let [bucket, start, finish] =
            marked(&grouping.groups[at], &GAPFILL).cloned().ok_or_else(misplaced)?;
        let buckets = self.all_buckets(&bucket, [start, finish], &grouping.input)?;
        grouping.groups[at] = bucket;
        refuse_markers(grouping.groups.iter().chain(grouping.aggregates.iter().flat_map(|call| &call.args)))?;

        let column = |(index, group): (usize, &Expr)| Expr::column(index, group.ty, group.modifier);
        let mut series: Vec<Expr> = grouping.groups.iter().enumerate().map(column).collect();
        let layout = Layout {
            bucket: series.remove(at),
            series,
            is_real: Expr::column(width, Type::Bool, Modifier::NONE),
        };

        let mut gap: Vec<Expr> = layout.series.iter().enumerate().map(column).collect();
        gap.insert(at, buckets);
        let types = grouping.aggregates.iter().map(|call| call.ty).chain([Type::Bool]);
        gap.extend(types.map(|ty| Expr::value(Value::Null, ty)));
        *plan = self.with_gaps(plan.take(), gap, &layout);
        self.plan_fillers(plan, exprs, &layout).map(Some)
    }

    /// The set-returning call that generates the buckets. A bound that is not an argument comes from the `WHERE` clause.
    fn all_buckets(&self, bucket: &Expr, given: [Expr; 2], input: &Plan) -> Result<Expr> {
        let mut args: Vec<Expr> = bucket.children().into_iter().cloned().collect();
        let time = args.remove(1);
        args.insert(0, Expr::value(Value::Int(bucket.ty.oid().into()), Type::Oid));
        if !args.iter().chain(&given).all(is_fixed) {
            return Err(SqlError::unsupported(
                "a width, zone, start or finish of time_bucket_gapfill that varies between rows",
            ));
        }

        let conditions = Expr::conjuncts_of(if let Plan::Filter { condition, .. } = input {
            Some(condition)
        } else {
            None
        });
        for (given, (name, is_lower)) in given.into_iter().zip([("start", true), ("finish", false)]) {
            let inferred = |condition: &&Expr| {
                let (bound, is_after) = bound_in(condition, &time, is_lower)?;
                Some(record(vec![self.gapfill_bound(bound.clone(), bucket.ty).ok()?, truth(is_after)]))
            };
            let bounds = match given.as_const() {
                Some(Value::Null) => conditions.iter().filter_map(inferred).collect(),
                _ => vec![record(vec![given, truth(false)])],
            };
            if bounds.is_empty() {
                let message =
                    format!("missing time_bucket_gapfill argument: could not infer {name} from WHERE clause");
                return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, message)
                    .hint("Specify start and finish as arguments or in the WHERE clause."));
            }
            args.push(record(bounds));
        }
        Ok(Expr::new(Kind::Rows(Box::new(RowsCall::new(RowsSource::BuiltIn(&SERIES), args))), bucket.ty))
    }

    /// Adds the missing rows. `gap` computes a row for each bucket from the columns of a series.
    fn with_gaps(&self, groups: Plan, gap: Vec<Expr>, layout: &Layout) -> Plan {
        let (id, width) = (self.number(), groups.width());
        let series = match layout.series.clone() {
            none if none.is_empty() => Plan::Nothing,
            groups => Plan::Aggregate(Box::new(Grouping {
                input: Plan::Named { id, width },
                groups,
                sets: None,
                aggregates: Vec::new(),
            })),
        };
        let real = Plan::Named { id, width }.project([pass_through(0..width), vec![truth(true)]].concat());
        let all = Plan::Append { first: Box::new(real), second: Box::new(series.project(gap)) };
        let sorted = all.sort(layout.key().chain([layout.is_real.clone()]).map(SortKey::ascending).collect());
        let filled = Plan::Distinct { input: Box::new(sorted), on: layout.key().collect() };
        Plan::With {
            id,
            rows: Arc::new(groups),
            input: Box::new(filled),
            is_materialized: false,
            runs_last: false,
        }
    }

    /// Computes each call of `locf` and `interpolate` in a column of its own, so that window functions can use it.
    fn plan_fillers(&self, plan: &mut Plan, exprs: &mut [&mut Expr], layout: &Layout) -> Result<usize> {
        let (width, mut calls) = (plan.width(), Vec::new());
        for expr in exprs.iter_mut() {
            expr.replace(0, &mut |part, depth| {
                (depth == 0 && is_filler(part)).then(|| {
                    let at = calls.iter().position(|known| known == part).unwrap_or(calls.len());
                    calls.extend((at == calls.len()).then(|| part.clone()));
                    Expr::column(width + at, part.ty, part.modifier)
                })
            });
        }
        refuse_markers(exprs.iter().map(|expr| &**expr))?;
        if calls.is_empty() {
            return Ok(width);
        }

        let mut filled = calls.iter().map(|call| self.filler(call, layout)).collect::<Result<Vec<_>>>()?;
        plan_windows(plan, &mut Vec::from_iter(&mut filled), width)?;
        let order = layout.key().map(SortKey::ascending).collect();
        *plan = plan.take().sort(order).project([pass_through(0..width), filled].concat());
        Ok(plan.width())
    }

    fn filler(&self, call: &Expr, layout: &Layout) -> Result<Expr> {
        let args = call.children().into_iter().map(|arg| self.copy(arg)).collect::<Result<Vec<_>>>()?;
        refuse_markers(args.iter())?;
        super::select::refuse_aggregates(&args, "locf or interpolate")?;
        let args: [Expr; 3] = args.try_into().map_err(|_| misplaced())?;
        if args[0].any(&mut |part| matches!(part.kind, Kind::Call { function, .. } if function.is_volatile()))
        {
            return Err(SqlError::unsupported("a volatile function in the value of locf or interpolate"));
        }
        if marked(call, &LOCF).is_some() {
            return Ok(layout.locf(args));
        }

        let ([value, previous, next], Layout { bucket, is_real, .. }) = (args, layout);
        let point = Type::record(
            [("time", bucket.ty), ("value", value.ty)]
                .map(|(name, ty)| (name.to_owned(), ty, Modifier::NONE)),
        );
        let mut args = vec![bucket.clone()];
        for (outside, is_earlier) in [(previous, true), (next, false)] {
            let nearest = layout.nearest(record(vec![bucket.clone(), value.clone()]), is_real, is_earlier);
            args.push(Expr::new(Kind::Coalesce(vec![nearest, self.explicit(outside, point)?]), point));
        }
        let exact =
            if matches!(value.ty, Type::Float4 | Type::Float8) { Type::Float8 } else { Type::Numeric };
        let between = self.explicit(Expr::new(Kind::Call { function: &LINEAR, args }, exact), value.ty)?;
        Ok(case(is_real, value, Some(between)))
    }
}

/// The grouping below a query's sort, its projections and its `HAVING` clause.
pub(super) fn grouping_of(plan: &mut Plan) -> Option<&mut Grouping> {
    match plan {
        Plan::Filter { input, .. } | Plan::Project { input, .. } | Plan::Sort { input, .. } => {
            grouping_of(input)
        }
        Plan::Aggregate(grouping) => Some(grouping),
        _ => None,
    }
}
