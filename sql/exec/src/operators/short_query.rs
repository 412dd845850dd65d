//! Fuses the operators of a query with few result rows: lookups by key, small limits, aggregates without groups, and joins of one row.
//!
//! Each row of the scan passes all steps before the next one does. So no step needs a state on the heap or a batch of its own.

use super::colocated::sides;
use super::dml::lock_result_row;
use super::fetch::{fetch_built_key, look_up_all};
use super::groups::plain_argument;
use super::join::has_equal_keys;
use super::local_rows::read_key;
use super::pushdown::is_pushed_down;
use super::scan::{ScanState, used_columns};
use super::{Exec, NO_OUTER, Outer};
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
    /// The rows that may still pass.
    Limit(i64),
    Aggregate(&'p [Aggregate]),
    /// The right row is found by a unique key.
    Join(&'p Join, &'p Scan, &'p Access),
}

/// See the [module](self).
pub struct ShortQuery<'p> {
    /// None without `FROM`.
    scan: Option<&'p Scan>,
    /// The scan's one row is locked.
    locked: Option<&'p LockedTable>,
    /// From the top down.
    steps: SmallVec<[Step<'p>; 4]>,
    /// The position of its aggregate among them.
    aggregate: Option<usize>,
}

impl<'p> Step<'p> {
    /// The step of a plan node, and the node's input.
    #[inline]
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
    #[inline]
    pub fn of(mut plan: &'p Plan) -> Option<Self> {
        let mut query = Self { scan: None, locked: None, steps: SmallVec::new(), aggregate: None };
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
        self.locked.is_none() && self.scan.is_none_or(|scan| scan.facts().finds_one_entry)
    }

    /// Whether its result has at most one row, so that streaming would save no memory.
    pub fn returns_one_row(&self) -> bool {
        self.scan.is_none_or(|scan| scan.facts().finds_one_entry)
            || self.steps.iter().any(|step| matches!(step, Step::Limit(1) | Step::Aggregate(_)))
    }

    /// Whether it is as fast as separate operators, which can push their work down to the partitions. These also measure each node.
    fn applies(&self, exec: &Exec<'_>) -> bool {
        let is_plain = |expr: &Expr| !expr.needs_database() && !expr.is_volatile();
        let applies = |step: &Step<'_>| match (step, self.locked) {
            (Step::Limit(_), _) | (Step::Project(_) | Step::Filter(_), None) => true,
            (Step::Aggregate(_), None) => self.scan.is_none_or(|scan| !is_pushed_down(scan, &NO_OUTER, exec)),
            (Step::Join(join, ..), None) => !exec.database.is_distributed() || sides(join).is_none(),
            // The row is locked without a snapshot.
            (Step::Project(exprs), Some(_)) => exprs.iter().all(is_plain),
            (_, Some(_)) => false,
        };
        exec.measured.is_none() && self.steps.iter().all(applies)
    }

    /// Returns the same as [`Exec::collect`], or none if that has to run the plan. The row may then be locked already.
    ///
    /// # Errors
    /// Expression and database errors.
    pub async fn run(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        exec.check()?;
        if !self.applies(exec) {
            return Ok(None);
        }
        let (mut page, outer) = (std::mem::take(&mut exec.store.spare_rows), &*NO_OUTER);
        let (mut running, mut reader) = (None, None);
        match (self.scan, self.locked) {
            (None, _) => page.extend([Row::new()]),
            (Some(scan), Some(locked)) => match boxed(|| lock_result_row(scan, locked, exec)).await? {
                Some(row) => page.extend(row),
                None => return Ok(None),
            },
            (Some(scan), None) => {
                reader = self.reader(scan);
                match reader.filter(|_| scan.facts().finds_one_entry).map(|reader| (scan, reader)) {
                    Some(source)
                        if read_key(source, (&scan.access, &[]), outer, &mut page, exec)?.is_some() => {}
                    Some(source) if scan.access.index.is_none() => {
                        boxed(|| fetch_built_key(source, &mut page, exec)).await?;
                    }
                    _ => running = Some(Box::new(ScanState::of_query(scan))),
                }
            }
        }

        // Rows pass the steps `top..bottom` in reverse order. Those above an aggregate are passed last, by its one row.
        let (mut rows, mut top, mut bottom) = (Vec::with_capacity(1), 0, self.steps.len());
        let (mut aggregates, mut accumulators) = (&[][..], Vec::new());
        if let Some(position) = self.aggregate
            && let Step::Aggregate(all) = self.steps[position]
        {
            (top, aggregates, accumulators) = (position + 1, all, all.iter().map(Accumulator::of).collect());
        }
        loop {
            if let Some(scan) = &mut running {
                boxed(|| scan.next_flat(reader, &mut page, exec)).await?;
            }
            let mut has_ended = running.as_ref().is_none_or(|scan| scan.has_ended());
            let mut unread = 0..page.len();
            'rows: while let Some(position) = unread.next() {
                let mut row = Cow::Borrowed(page.row(position));
                for step in self.steps[top..bottom].iter_mut().rev() {
                    match step {
                        Step::Project(exprs) => {
                            let mut values = Row::with_capacity(exprs.len());
                            for expr in *exprs {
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
                        Step::Limit(left) => *left -= 1,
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
                page.extend([accumulators.iter().map(Accumulator::finish).collect::<Result<Row>>()?]);
                (running, top, bottom) = (None, 0, top - 1);
            }
        }
        exec.store.spare_rows = page;
        exec.charge(weight(&rows))?;
        Ok(Some(rows))
    }

    /// Decodes only the columns that the steps use. None if the scan has to filter its rows.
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
