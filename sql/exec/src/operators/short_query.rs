//! Fuses the operators of a query with few result rows: lookups by key, small limits, aggregates without groups, and joins of one row.
//!
//! Each row of the scan passes all steps before the next one does. So no step needs a state on the heap or a batch of its own.

use super::colocated::sides;
use super::dml::lock_result_row;
use super::fetch::{fetch_built_key, look_up_all};
use super::groups::plain_argument;
use super::join::has_equal_keys;
use super::local_rows::read_key;
use super::project::{select, selected_width};
use super::pushdown::is_pushed_down;
use super::scan::{ScanState, used_columns};
use super::{Exec, NO_OUTER, Outer, PlanOwner};
use smallvec::SmallVec;
use std::borrow::Cow;
use std::slice::from_ref;
use trandb_api::boxed;
use trandb_sql_catalog::stored::RowReader;
use trandb_sql_expr::eval::Accumulator;
use trandb_sql_expr::plan::{Access, Aggregate, Expr, Join, JoinKind, LockedTable, Plan, Scan, returns_sets};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value, weight};

/// The greatest limit of a short query.
const ROWS_MAX: i64 = 8;

#[derive(Clone, Copy)]
enum Step<'p> {
    Project(&'p [Expr]),
    Filter(&'p Expr),
    Limit(i64),
    Aggregate(&'p [Aggregate]),
    /// The right row is found by a unique key.
    Join(&'p Join, &'p Scan, &'p Access),
}

/// See the [module](self).
#[derive(Default)]
pub struct ShortQuery<'p> {
    /// None without `FROM`.
    scan: Option<&'p Scan>,
    /// The scan's one row is locked.
    locked: Option<&'p LockedTable>,
    /// From the top down.
    steps: Vec<Step<'p>>,
    /// The position of its aggregate among them.
    aggregate: Option<usize>,
    /// Decodes only the columns that the steps use. None if the scan has to filter its rows.
    reader: Option<&'p RowReader>,
    /// The scan finds at most one entry, or there is no scan.
    finds_one_entry: bool,
    /// The only step selects these columns, which need no copy.
    selected: Option<&'p [Expr]>,
    /// The query has an aggregate or a join, whose separate operators can push their work down to the partitions.
    may_push_down: bool,
}

type Fused<'p> = Option<ShortQuery<'p>>;

self_cell::self_cell!(
    /// A plan with its [`ShortQuery`], which all executions share.
    pub struct BoundQuery {
        owner: PlanOwner,
        #[covariant]
        dependent: Fused,
    }
);

impl BoundQuery {
    pub fn of(plan: PlanOwner) -> Self {
        Self::new(plan, |plan| ShortQuery::of((**plan).as_ref()))
    }

    /// None if the plan needs separate operators.
    #[inline]
    pub fn short(&self) -> Option<&ShortQuery<'_>> {
        self.borrow_dependent().as_ref()
    }
}

impl<'p> Step<'p> {
    /// The step of a plan node, and the node's input.
    fn of(plan: &'p Plan) -> Option<(Self, &'p Plan)> {
        Some(match plan {
            Plan::Project { input, exprs } if !returns_sets(exprs) => (Self::Project(exprs), input),
            Plan::Filter { input, condition } => (Self::Filter(condition), input),
            Plan::Limit { input, count: Some(count), skip: None } => {
                (Self::Limit(count.as_const()?.as_int().filter(|count| *count > 0)?), input)
            }
            Plan::Aggregate(grouping)
                if grouping.groups.is_empty()
                    && grouping.sets.is_none()
                    && grouping.aggregates.iter().all(|aggregate| plain_argument(aggregate).is_some()) =>
            {
                (Self::Aggregate(&grouping.aggregates), &grouping.input)
            }
            Plan::Join(join) if matches!(join.kind, JoinKind::Inner | JoinKind::Left) && !join.is_lateral => {
                let (scan, access) = join.unique_lookup()?;
                (Self::Join(join, scan, access), &join.left)
            }
            _ => return None,
        })
    }
}

impl<'p> ShortQuery<'p> {
    /// None if the plan needs separate operators.
    fn of(plan: &'p Plan) -> Option<Self> {
        let mut query = Self::steps_of(plan)?;
        // A row is locked without a snapshot.
        let is_plain = |expr: &Expr| !expr.needs_database() && !expr.is_volatile();
        let suits_lock = |step: &Step<'_>| match step {
            Step::Project(exprs) => exprs.iter().all(is_plain),
            step => matches!(step, Step::Limit(_)),
        };
        if query.locked.is_some() && !query.steps.iter().all(suits_lock) {
            return None;
        }
        query.finds_one_entry = query.scan.is_none_or(|scan| scan.facts().finds_one_entry);
        if query.finds_one_entry {
            // No step returns a second row.
            query.steps.retain(|step| !matches!(step, Step::Limit(_)));
            query.aggregate = query.steps.iter().position(|step| matches!(step, Step::Aggregate(_)));
        }
        query.may_push_down =
            query.steps.iter().any(|step| matches!(step, Step::Aggregate(_) | Step::Join(..)));
        query.reader = query.scan.filter(|_| query.locked.is_none()).and_then(|scan| query.reader(scan));
        if let [Step::Project(exprs)] = query.steps[..]
            && selected_width(exprs)
                .zip(query.reader)
                .is_some_and(|(width, reader)| width <= reader.places.len())
        {
            query.selected = Some(exprs);
        }
        Some(query)
    }

    fn steps_of(mut plan: &'p Plan) -> Option<Self> {
        let mut query = Self::default();
        // The most rows that the steps so far accept. For more than one, joins and subqueries gain by batches.
        let mut rows_max = ROWS_MAX;
        loop {
            plan = match plan {
                Plan::Nothing => return query.locked.is_none().then_some(query),
                Plan::Scan(scan) => {
                    query.scan = Some(scan);
                    let is_short = scan.facts().finds_one_entry || rows_max == i64::MAX;
                    return (is_short && scan.table.compression().is_none()).then_some(query);
                }
                Plan::Lock { input, tables, .. } if query.locked.is_none() && tables.len() == 1 => {
                    query.locked = tables.first();
                    input
                }
                _ => {
                    let (step, input) = Step::of(plan)?;
                    rows_max = match step {
                        Step::Aggregate(_) if query.aggregate.replace(query.steps.len()).is_some() => {
                            return None;
                        }
                        Step::Aggregate(_) => i64::MAX,
                        Step::Limit(count) if count <= rows_max => i64::MAX,
                        Step::Filter(_) | Step::Join(..) => 1,
                        Step::Limit(_) | Step::Project(_) => rows_max,
                    };
                    query.steps.push(step);
                    input
                }
            };
        }
    }

    /// Whether it reads at most one row of each table.
    pub fn reads_one_row(&self) -> bool {
        self.locked.is_none() && self.finds_one_entry
    }

    /// Whether its result has at most one row, so that streaming would save no memory.
    #[inline]
    pub fn returns_one_row(&self) -> bool {
        self.finds_one_entry
            || self.steps.iter().any(|step| matches!(step, Step::Limit(1) | Step::Aggregate(_)))
    }

    /// Whether separate operators would push their work down to the partitions.
    fn is_pushed_down(&self, exec: &Exec<'_>) -> bool {
        self.steps.iter().any(|step| match step {
            Step::Aggregate(_) => self.scan.is_some_and(|scan| is_pushed_down(scan, &NO_OUTER, exec)),
            Step::Join(join, ..) => exec.database.is_distributed() && sides(join).is_some(),
            Step::Limit(_) | Step::Project(_) | Step::Filter(_) => false,
        })
    }

    /// Returns the same as [`Exec::collect`], or none if that has to run the plan. The row may then be locked already.
    ///
    /// # Errors
    /// Expression and database errors.
    #[inline]
    pub async fn run(&self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        exec.check()?;
        // Only separate operators measure each node.
        if exec.measured.is_some() || self.may_push_down && self.is_pushed_down(exec) {
            return Ok(None);
        }
        let (mut rows, mut running, outer) = (Vec::with_capacity(1), None, &*NO_OUTER);
        let by_key = self.scan.zip(self.reader).filter(|_| self.finds_one_entry);
        if let Some((source @ (scan, _), columns)) = by_key.zip(self.selected)
            && read_key(source, (&scan.access, &[]), outer, &mut rows, exec)?.is_some()
        {
            if let [row] = &mut rows[..] {
                *row = select(columns, std::mem::take(row));
            }
            exec.pause(rows.len()).await?;
            return exec.charge(weight(&rows)).map(|()| Some(rows));
        }

        let mut page = std::mem::take(&mut exec.store.spare_rows);
        match (self.scan, self.locked, by_key) {
            (None, ..) => page.extend([Row::new()]),
            (Some(scan), Some(locked), _) => match boxed(|| lock_result_row(scan, locked, exec)).await? {
                Some(row) => page.extend(row),
                None => return Ok(None),
            },
            (Some(scan), _, Some(source))
                if self.selected.is_none()
                    && read_key(source, (&scan.access, &[]), outer, &mut page, exec)?.is_some() => {}
            (Some(scan), _, Some(source)) if scan.access.index.is_none() => {
                boxed(|| fetch_built_key(source, &mut page, exec)).await?;
            }
            (Some(scan), ..) => running = Some(Box::new(ScanState::of_query(scan))),
        }

        // Rows pass the steps `top..bottom` in reverse order. Those above an aggregate are passed last, by its one row.
        let (mut top, mut bottom) = (0, self.steps.len());
        let (mut aggregates, mut accumulators) = (&[][..], Vec::new());
        if let Some(position) = self.aggregate
            && let Step::Aggregate(all) = self.steps[position]
        {
            (top, aggregates, accumulators) = (position + 1, all, all.iter().map(Accumulator::of).collect());
        }
        // The number of rows that have passed each limit, by its position.
        let mut passed = SmallVec::<[i64; 4]>::new();
        loop {
            if let Some(scan) = &mut running {
                boxed(|| scan.next_flat(self.reader, &mut page, exec)).await?;
            }
            let mut has_ended = running.as_ref().is_none_or(|scan| scan.has_ended());
            let mut unread = 0..page.len();
            'rows: while let Some(position) = unread.next() {
                let mut row = Cow::Borrowed(page.row(position));
                for step in (top..bottom).rev() {
                    match self.steps[step] {
                        Step::Project(exprs) => {
                            let mut values = Row::with_capacity(exprs.len());
                            for expr in exprs {
                                values.push(exec.compute(expr, &row, outer).await?);
                            }
                            row = values.into();
                            if exec.is_turn_over() {
                                exec.pause(0).await?;
                            }
                        }
                        Step::Filter(condition) if !exec.compute(condition, &row, outer).await?.is_true() => {
                            continue 'rows;
                        }
                        Step::Filter(_) | Step::Aggregate(_) => {}
                        Step::Limit(1) => (has_ended, unread) = (true, 0..0),
                        Step::Limit(count) => {
                            passed.resize(self.steps.len(), 0);
                            passed[step] += 1;
                            if passed[step] == count {
                                (has_ended, unread) = (true, 0..0);
                            }
                        }
                        Step::Join(join, scan, access) => {
                            match boxed(|| joined(join, (scan, access), row.into_owned(), outer, exec))
                                .await?
                            {
                                Some(pair) => row = pair.into(),
                                None => continue 'rows,
                            }
                        }
                    }
                }
                if top == 0 {
                    rows.push(row.into_owned());
                    continue;
                }
                for (aggregate, accumulator) in aggregates.iter().zip(&mut accumulators) {
                    let column = aggregate.args.first().and_then(Expr::as_column);
                    accumulator.add(column.map_or(&[], |column| &row[column..=column]))?;
                }
            }
            exec.pause(page.len()).await?;
            page.clear();
            if has_ended && top == 0 {
                break;
            } else if has_ended {
                page.append(|row| {
                    accumulators.iter().try_for_each(|one| one.finish().map(|value| row.push(value)))
                })?;
                (running, top, bottom) = (None, 0, top - 1);
            }
        }
        exec.store.spare_rows = page;
        exec.charge(weight(&rows))?;
        Ok(Some(rows))
    }

    fn reader(&self, scan: &'p Scan) -> Option<&'p RowReader> {
        scan.reader_for(|| match self.steps.iter().rfind(|step| !matches!(step, Step::Limit(_)))? {
            Step::Project(exprs) => Some(used_columns(scan, *exprs)),
            Step::Aggregate(aggregates) => {
                Some(used_columns(scan, aggregates.iter().flat_map(|one| &one.args)))
            }
            _ => None,
        })
    }
}

/// The result of a join for one left row.
async fn joined(
    join: &Join,
    path: (&Scan, &Access),
    mut row: Row,
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<Option<Row>> {
    let found = look_up_all(path, from_ref(&row), 1, outer, exec).await?;
    if let Some(right) = found.into_iter().flat_map(|matches| matches.rows).next()
        && has_equal_keys(join, (&row, &right), outer, exec)?
    {
        row.extend(right);
        match &join.on {
            Some(on) if !exec.compute(on, &row, outer).await?.is_true() => row.truncate(join.left_width),
            _ => return Ok(Some(row)),
        }
    }
    row.resize(join.width(), Value::Null);
    Ok((join.kind == JoinKind::Left).then_some(row))
}
