//! Moves the locks of a query's tables above its joins and filters, and turns these into the steps of a [`Recheck`].
//!
//! A subquery that is locked or lateral passes the columns of its relations on, so that its own steps can run on the joined row.
//! As in PostgreSQL, any other relation keeps its part of the row: a function, a CTE, or a subquery with an aggregate or a `LIMIT`.

use std::ops::Range;
use trandb_sql_expr::plan::{
    Expr, Join, JoinKind, Kind, LockedTable, Plan, Recheck, pass_through, returns_sets,
};
use trandb_sql_types::data_types::Type;

/// The locks that were taken out of a plan.
pub(super) struct Hoisted {
    pub(super) tables: Vec<LockedTable>,
    pub(super) steps: Vec<Recheck>,
    /// The new position of each column that the plan had.
    pub(super) places: Vec<usize>,
}

impl Hoisted {
    /// Of a relation whose row stays as it is.
    fn fixed(width: usize) -> Self {
        let steps = if width == 0 { Vec::new() } else { vec![Recheck::Exists(0..width)] };
        Self { tables: Vec::new(), steps, places: (0..width).collect() }
    }

    fn shift(&mut self, count: usize) {
        self.tables.iter_mut().for_each(|table| table.place += count);
        self.steps.iter_mut().for_each(|step| step.shift(count));
        self.places.iter_mut().for_each(|place| *place += count);
    }

    /// Makes it the nullable side of a join with this condition.
    fn make_nullable(&mut self, columns: Range<usize>, on: Vec<Recheck>) {
        self.tables.iter_mut().for_each(|table| table.is_nullable = true);
        self.steps.extend(on);
        self.steps = vec![Recheck::Nullable(columns, std::mem::take(&mut self.steps))];
    }
}

/// Removes the inherited locks from a plan, which may get more columns. None if no lock can change its rows.
pub(super) fn hoist_locks(plan: &mut Plan) -> Option<Hoisted> {
    match plan {
        Plan::Lock { input, tables, recheck, is_inherited: true } => {
            let (tables, steps) = (std::mem::take(tables), std::mem::take(recheck));
            *plan = input.take();
            Some(Hoisted { tables, steps, places: (0..plan.width()).collect() })
        }
        Plan::Limit { input, count: None, skip: None } => hoist_locks(input),
        Plan::Filter { input, condition } => {
            let mut hoisted = hoist_input(input, condition.reaches(1))?;
            *condition = condition.moved(&|column| hoisted.places[column]);
            // A row stays in its sample.
            if !matches!(condition.kind, Kind::Call { function, .. } if function.name == "::tablesample") {
                hoisted.steps.extend(Recheck::requiring(Some(&*condition)));
            }
            Some(hoisted)
        }
        Plan::Project { input, exprs } if !returns_sets(exprs) && !exprs.iter().any(Expr::is_volatile) => {
            let hoisted = hoist_input(input, exprs.iter().any(|expr| expr.reaches(1)))?;
            Some(through_projection(hoisted, input.width(), exprs))
        }
        Plan::Values(rows) => {
            let [row] = &rows[..] else { return None };
            (row.iter().any(|expr| expr.reaches(1)) && !row.iter().any(Expr::is_volatile)).then(|| Hoisted {
                steps: row
                    .iter()
                    .cloned()
                    .enumerate()
                    .map(|(place, expr)| Recheck::Compute(place, expr))
                    .collect(),
                ..Hoisted::fixed(row.len())
            })
        }
        Plan::Join(join) if join.kind.returns_right() => through_join(join),
        _ => None,
    }
}

/// The same for the input of a node, which needs steps in any case if it `is_lateral`.
fn hoist_input(input: &mut Plan, is_lateral: bool) -> Option<Hoisted> {
    hoist_locks(input).or_else(|| is_lateral.then(|| Hoisted::fixed(input.width())))
}

/// Appends the input's columns to a projection, unless it ends with them as that of `USING` does.
fn through_projection(mut hoisted: Hoisted, input_width: usize, exprs: &mut Vec<Expr>) -> Hoisted {
    exprs.iter_mut().for_each(|expr| *expr = expr.moved(&|column| hoisted.places[column]));
    let width = exprs.len();
    let is_input = |start: &usize| exprs[*start..].iter().map(Expr::as_column).eq((0..input_width).map(Some));
    let start = width.checked_sub(input_width).filter(is_input).unwrap_or(width);
    if start == width {
        exprs.extend(pass_through(0..input_width));
    }

    hoisted.shift(start);
    let compute =
        |(place, expr): (usize, &Expr)| Recheck::Compute(place, expr.moved(&|column| start + column));
    hoisted.steps.extend(exprs[..start].iter().enumerate().map(compute));
    Hoisted { places: (0..width).collect(), ..hoisted }
}

fn through_join(join: &mut Join) -> Option<Hoisted> {
    let left = hoist_locks(&mut join.left);
    if let Some(left) = left.as_ref().filter(|_| join.is_lateral) {
        join.right.replace(1, &mut |expr, depth| match expr.kind {
            Kind::Column { level, index } if level == depth => {
                Some(Expr { kind: Kind::Column { level, index: left.places[index] }, ..*expr })
            }
            _ => None,
        });
    }
    let right = hoist_locks(&mut join.right);
    if left.is_none() && right.is_none() && !join.on.as_ref().is_some_and(|on| on.reaches(1)) {
        return None;
    }
    let mut left = left.unwrap_or_else(|| Hoisted::fixed(join.left_width));
    let mut right = right.unwrap_or_else(|| Hoisted::fixed(join.right_width));

    (join.left_width, join.right_width) = (join.left.width(), join.right.width());
    right.shift(join.left_width);
    if join.is_lateral {
        // The enclosing row of the right side is the start of the joined row.
        right.steps.iter_mut().flat_map(Recheck::exprs_mut).for_each(|expr| expr.shift_levels(1, -1));
    }
    let places = [&left.places[..], &right.places[..]].concat();
    join.on = join.on.take().map(|on| on.moved(&|column| places[column]));

    let (left_columns, right_columns) = (0..join.left_width, join.left_width..join.width());
    let on = Recheck::requiring(join.on.as_ref());
    match join.kind {
        JoinKind::Left => right.make_nullable(right_columns, on),
        JoinKind::Right => {
            left.make_nullable(left_columns, on);
            std::mem::swap(&mut left, &mut right);
        }
        JoinKind::Full => {
            let unless_alone =
                |on: Expr| Expr::new(Kind::Or(vec![is_absent(left_columns.clone()), on]), Type::Bool);
            let on = join.on.clone().map(unless_alone);
            left.make_nullable(left_columns, Vec::new());
            right.make_nullable(right_columns, Recheck::requiring(on.as_ref()));
            let has_side = Kind::Not(Box::new(is_absent(0..join.width())));
            right.steps.push(Recheck::Require(Expr::new(has_side, Type::Bool)));
        }
        JoinKind::Inner | JoinKind::Semi | JoinKind::Anti => right.steps.extend(on),
    }
    left.tables.extend(right.tables);
    left.tables.sort_by_key(|table| table.place);
    left.steps.extend(right.steps);
    Some(Hoisted { places, ..left })
}

fn is_absent(columns: Range<usize>) -> Expr {
    let is_null = |column| Expr::new(Kind::IsNull(Box::new(column)), Type::Bool);
    Expr::new(Kind::And(pass_through(columns).into_iter().map(is_null).collect()), Type::Bool)
}
