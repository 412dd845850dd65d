//! Plan operators.

use super::compressed::CompressedScan;
use super::dml::{Locking, run_part, run_query};
use super::gather::Each;
use super::groups::Groups;
use super::join::JoinState;
use super::project::{Project, SideBySide};
use super::pushdown::{Pipeline, all_portable, portable};
use super::rank_limit::{Bound, FirstRows, bounds_of};
use super::recursive::Recursive;
use super::scan::ScanState;
use super::sets::{Distinct, Set};
use super::sort::{Merge, Sorted, sort};
use super::spill::{RowsInMemory, Shared, SpilledRows};
use super::system_scan::{Breadth, SystemScan};
use super::traverse::Traverse;
use super::volatile_cte::{CteReader, VolatileCte};
use super::window::Windows;
use super::{BATCH, Exec, Outer, place_of_node};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_api::{Immediate, boxed};
use trandb_sql_expr::functions::variables::TransitionRows;
use trandb_sql_expr::plan::{Expr, Kind, Plan};
use trandb_sql_expr::pushdown::{RuntimeFilter, Step};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Row, Value};

/// A running plan node.
pub struct Operator<'p> {
    /// The address of its plan.
    place: usize,
    has_begun: bool,
    /// See [`Self::evaluate_on_demand`]. It is passed on to the inputs that begin later.
    is_deferred: Option<fn(&Expr) -> bool>,
    /// For a sort: the rows that its consumer uses, if not all.
    first_rows: Option<Box<FirstRows<'p>>>,
    outer: Outer,
    state: State<'p>,
}

enum State<'p> {
    /// The operator's rows have not been computed yet.
    Waiting(&'p Plan),
    /// The rows are in memory.
    Rows(std::vec::IntoIter<Row>),
    /// The rows are in memory, and charged to the statement.
    InMemory(RowsInMemory),
    /// The rows are in memory, and shared with other readers.
    Shared(Arc<Vec<Row>>, usize),
    /// Set-returning functions produce the rows on demand.
    Made(SideBySide),
    /// The rows are on disk.
    Spilled(SpilledRows),
    /// A transition table, and the number of its next batch.
    Transition(Arc<dyn TransitionRows>, usize),
    /// The rows of a `VALUES` list, which are evaluated one at a time.
    Values(std::slice::Iter<'p, Vec<Expr>>),
    VolatileCte(CteReader),
    Recursive(Box<Recursive<'p>>),
    Traverse(Box<Traverse<'p>>),
    System(SystemScan<'p>),
    Scan(Box<ScanState<'p>>),
    Compressed(Box<CompressedScan<'p>>),
    Filter(Box<Operator<'p>>, &'p Expr),
    Project(Box<Project<'p>>),
    Join(Box<JoinState<'p>>),
    Groups(Box<Groups<'p>>),
    Windows(Box<Windows<'p>>),
    Merge(Merge<'p>),
    Distinct(Box<Distinct<'p>>),
    Set(Box<Set<'p>>),
    Lock(Box<Locking<'p>>),
    /// Returns the rows of its input one at a time.
    Singly(Box<Operator<'p>>, std::vec::IntoIter<Row>),
    /// The current input, and the one that follows it.
    Append(Box<Operator<'p>>, Option<&'p Plan>),
    Limit {
        input: Box<Operator<'p>>,
        plan: (&'p Option<Expr>, &'p Option<Expr>),
        left: Option<(usize, usize)>,
    },
}

impl<'p> Operator<'p> {
    /// Starts a plan with these enclosing rows.
    pub fn new(plan: &'p Plan, outer: Outer) -> Self {
        let input = |plan: &'p Plan| Box::new(Self::new(plan, outer.clone()));
        let state = match plan {
            Plan::Scan(scan) if scan.table.compression().is_some() => {
                State::Compressed(Box::new(CompressedScan::new(scan, outer.clone())))
            }
            Plan::Scan(scan) => State::Scan(Box::new(ScanState::new(scan, outer.clone()))),
            Plan::System(table) => State::System(SystemScan::new(table)),
            Plan::Filter { input: below, condition } => {
                let mut input = input(below);
                if let State::System(scan) = &mut input.state {
                    scan.condition = Some(condition);
                }
                if input.ends_in_window() {
                    bounds_of(condition).for_each(|bound| input.limit_ranks(bound));
                }
                State::Filter(input, condition)
            }
            Plan::Project { input, exprs } => {
                let mut input = Self::new(input, outer.clone());
                if let State::Scan(scan) = &mut input.state {
                    scan.use_only(exprs);
                }
                State::Project(Box::new(Project::new(input, exprs)))
            }
            Plan::Join(join) => State::Join(Box::new(JoinState::new(join, outer.clone()))),
            Plan::Aggregate(grouping) => State::Groups(Box::new(Groups::new(grouping, outer.clone()))),
            Plan::Window { input, calls } => {
                State::Windows(Box::new(Windows::new(input, calls, outer.clone())))
            }
            Plan::Distinct { input, on } => {
                let mut distinct = Distinct::new(input, on, outer.clone());
                distinct.input.use_only(FirstRows::Distinct(on));
                State::Distinct(Box::new(distinct))
            }
            Plan::Set { operation, all, counts } => {
                State::Set(Box::new(Set::new(*operation, *all, counts, outer.clone())))
            }
            Plan::Recursive { id, start, step, all } => {
                State::Recursive(Box::new(Recursive::new(*id, (start, step), *all, outer.clone())))
            }
            Plan::Traverse(traversal) => State::Traverse(Box::new(Traverse::new(traversal, outer.clone()))),
            Plan::Append { first, second } => State::Append(input(first), Some(second)),
            Plan::Limit { input: below, count, skip } => {
                let mut input = input(below);
                input.evaluate_lazily();
                State::Limit { input, plan: (count, skip), left: None }
            }
            Plan::Lock { input, tables, recheck, .. } => {
                State::Lock(Box::new(Locking::new(input, tables, recheck, outer.clone())))
            }
            other => State::Waiting(other),
        };
        let mut operator = Self {
            place: place_of_node(plan),
            has_begun: false,
            is_deferred: None,
            first_rows: None,
            outer,
            state,
        };
        if let Some((input, exprs)) = operator.row_expressions()
            && exprs.iter().any(Expr::observes_effects)
        {
            input.evaluate_on_demand(Expr::has_effects);
        }
        operator
    }

    /// Runs the scan that `plan` is, with keys other than its own.
    pub(super) fn of_scan(plan: &'p Plan, scan: ScanState<'p>, outer: Outer) -> Self {
        Self {
            place: place_of_node(plan),
            has_begun: false,
            is_deferred: None,
            first_rows: None,
            outer,
            state: State::Scan(Box::new(scan)),
        }
    }

    /// The input of a filter or projection, and the expressions that it evaluates for each row.
    fn row_expressions(&mut self) -> Option<(&mut Self, &'p [Expr])> {
        match &mut self.state {
            State::Filter(input, condition) => Some((&mut **input, std::slice::from_ref(*condition))),
            State::Project(project) => Some((&mut project.input, project.exprs)),
            _ => None,
        }
    }

    /// Below a `LIMIT` or `EXISTS`: subqueries and functions with effects must not run for rows that are never requested.
    pub(super) fn evaluate_lazily(&mut self) {
        self.evaluate_on_demand(|expr| expr.needs_database() || expr.has_effects());
    }

    /// Evaluates the expressions that `is_deferred` selects for one row at a time, when its consumer asks for that row.
    pub(super) fn evaluate_on_demand(&mut self, is_deferred: fn(&Expr) -> bool) {
        self.is_deferred = Some(is_deferred);
        match &mut self.state {
            State::Singly(input, _) | State::Append(input, _) => input.evaluate_on_demand(is_deferred),
            State::Join(join) => join.evaluate_on_demand(),
            State::Lock(locking) => locking.input.evaluate_on_demand(is_deferred),
            State::Distinct(distinct) => distinct.input.evaluate_on_demand(is_deferred),
            State::Recursive(recursive) => recursive.evaluate_on_demand(is_deferred),
            State::Waiting(Plan::Values(rows)) if rows.iter().flatten().any(is_deferred) => {
                self.state = State::Values(rows.iter());
            }
            _ => {}
        }

        let Some((input, exprs)) = self.row_expressions() else { return };
        input.evaluate_on_demand(is_deferred);
        if !matches!(input.state, State::Singly(..) | State::Waiting(Plan::Nothing))
            && exprs.iter().any(is_deferred)
        {
            let nothing = Self::new(&Plan::Nothing, input.outer.clone());
            let rows = std::mem::replace(input, nothing);
            input.state = State::Singly(Box::new(rows), Vec::new().into_iter());
        }
    }

    fn ends_in_window(&self) -> bool {
        match &self.state {
            State::Project(project) => project.input.ends_in_window(),
            state => matches!(state, State::Windows(_)),
        }
    }

    /// Below a filter: announces that rows beyond a bound will be discarded.
    fn limit_ranks(&mut self, mut bound: Bound<'p>) {
        match &mut self.state {
            State::Project(project) if !project.exprs.iter().any(Expr::has_effects) => {
                let Some(column) = project.exprs.get(bound.column).and_then(Expr::as_column) else { return };
                bound.column = column;
                project.input.limit_ranks(bound);
            }
            State::Windows(windows) => {
                let position = bound.column.checked_sub(windows.plan.width());
                if let Some(first) =
                    position.and_then(|position| FirstRows::of_window(windows.calls, position, bound))
                {
                    windows.input.use_only(first);
                }
            }
            _ => {}
        }
    }

    fn use_only(&mut self, first: FirstRows<'p>) {
        if matches!(self.state, State::Waiting(Plan::Sort { .. })) {
            self.first_rows = Some(Box::new(first));
        }
    }

    /// Below a `LIMIT`: announces how many more rows will be requested.
    pub(super) fn expect_rows(&mut self, count: usize) {
        match &mut self.state {
            State::Lock(locking) => locking.wanted = Some(count),
            State::Project(project) => project.expect_rows(count),
            State::Scan(scan) => scan.expect_rows(count),
            State::Singly(input, _) => input.expect_rows(count),
            _ => {}
        }
    }

    /// Starts an input of this plan.
    fn begin_input(&self, plan: &'p Plan) -> Self {
        let mut input = Self::new(plan, self.outer.clone());
        self.is_deferred.into_iter().for_each(|is_deferred| input.evaluate_on_demand(is_deferred));
        input
    }

    /// Adds a runtime filter on this column: later rows that fail it may be skipped. The filter is created only if a long
    /// scan can use it.
    pub(super) fn add_runtime_filter(&mut self, column: usize, make: &dyn Fn() -> Option<RuntimeFilter>) {
        match &mut self.state {
            State::Scan(scan) => scan.add_runtime_filter(column, make),
            State::Join(join) => join.add_runtime_filter(column, make),
            State::Filter(input, condition) if condition.is_movable() => {
                input.add_runtime_filter(column, make)
            }
            State::Project(project) if project.exprs.iter().all(Expr::is_movable) => {
                if let Kind::Column { level: 0, index } = project.exprs[column].kind {
                    project.input.add_runtime_filter(index, make);
                }
            }
            _ => {}
        }
    }

    /// See [`ScanState::add_late_filter`].
    fn add_late_filter(&mut self, condition: &Expr, exec: &Exec<'_>) {
        match &mut self.state {
            State::Scan(scan) => scan.add_late_filter(condition, exec),
            State::Singly(input, rows) if rows.len() == 0 => input.add_late_filter(condition, exec),
            _ => {}
        }
    }

    /// The scan of a system table that a column comes from, and the column there. It must not have begun, and may skip the rows that the
    /// caller discards because of that column.
    pub(super) fn system_scan(&mut self, column: usize) -> Option<(&mut SystemScan<'p>, usize)> {
        match &mut self.state {
            State::System(scan) => Some((scan, column)),
            State::Filter(input, condition) if !condition.is_volatile() => input.system_scan(column),
            State::Project(project) if project.exprs.iter().all(Expr::is_movable) => {
                let column = project.exprs[column].as_column()?;
                project.input.system_scan(column)
            }
            State::Singly(input, _) => input.system_scan(column),
            State::Join(join) => join.system_scan(column),
            _ => None,
        }
    }

    pub(super) fn breadth(&self) -> Breadth {
        match &self.state {
            State::System(scan) => scan.breadth(),
            State::Filter(input, _) | State::Singly(input, _) => input.breadth(),
            State::Project(project) => project.input.breadth(),
            State::Join(join) => join.breadth(),
            _ => Breadth::Unknown,
        }
    }

    /// Returns a pipeline that gives the same rows, if it has returned none yet. Its joins build their hash tables for that.
    pub(super) fn pipeline<'a>(
        &'a mut self,
        exec: &'a mut Exec<'_>,
    ) -> BoxFuture<'a, Result<Option<Pipeline<'p>>>> {
        boxed(|| async move {
            let place = self.place;
            let (input, step) = match &mut self.state {
                State::Scan(scan) => return Ok(scan.pipeline(exec)),
                State::Compressed(scan) => return scan.pipeline(exec).await,
                State::Join(join) => {
                    return Ok(join.pipeline(exec).await?.map(|pipeline| pipeline.ending_at(place)));
                }
                State::Filter(input, condition) => (&mut **input, portable(condition, exec).map(Step::Keep)),
                State::Project(project) => {
                    (&mut project.input, all_portable(project.exprs, exec).map(Step::Make))
                }
                _ => return Ok(None),
            };
            let Some(step) = step else { return Ok(None) };
            Ok(input.pipeline(exec).await?.map(|pipeline| pipeline.then(step).ending_at(place)))
        })
    }

    /// Starts again if it is only a scan. Returns whether it is.
    pub(super) fn rewind_scan(&mut self) -> bool {
        let State::Scan(scan) = &mut self.state else { return false };
        scan.rewind();
        self.has_begun = false;
        true
    }

    /// Whether it has no further rows for certain.
    fn has_ended(&self) -> bool {
        match &self.state {
            State::Scan(scan) => scan.has_ended(),
            State::Project(project) => project.is_idle() && project.input.has_ended(),
            State::Groups(groups) => groups.has_ended(),
            State::Limit { left, .. } => matches!(left, Some((_, 0))),
            _ => false,
        }
    }

    /// Returns the next batch, which is never empty, or `None` at the end.
    ///
    /// # Errors
    /// Expression and database errors.
    pub fn next<'a>(&'a mut self, exec: &'a mut Exec<'_>) -> Immediate<'a, Result<Option<Vec<Row>>>> {
        if self.has_ended() && exec.measured.is_none() {
            return Immediate::ready(Ok(None));
        }
        Immediate::waiting(|| async move {
            let began = exec.measuring_time();
            loop {
                // Large futures are boxed separately, because this one is created several times for each small query.
                let rows = match &mut self.state {
                    State::Waiting(plan) => {
                        let plan = *plan;
                        self.state = boxed(|| self.gather(plan, exec)).await?;
                        continue;
                    }
                    State::System(scan) => {
                        self.state = State::Rows(boxed(|| scan.rows(&self.outer, exec)).await?.into_iter());
                        continue;
                    }
                    State::Rows(rows) => {
                        let batch: Vec<Row> = rows.take(BATCH).collect();
                        if batch.is_empty() { None } else { Some(batch) }
                    }
                    State::Values(rows) => match rows.next() {
                        Some(exprs) => Some(vec![boxed(|| exec.compute_all(exprs, &[], &self.outer)).await?]),
                        None => None,
                    },
                    State::Made(functions) => functions.next(exec)?,
                    State::InMemory(held) => held.next(exec),
                    State::Shared(rows, next) => {
                        let end = (*next + BATCH).min(rows.len());
                        let batch = rows[*next..end].to_vec();
                        *next = end;
                        if batch.is_empty() { None } else { Some(batch) }
                    }
                    State::Spilled(kept) => kept.next(exec).await?,
                    State::Transition(rows, next) => {
                        *next += 1;
                        rows.batch(*next - 1).await?
                    }
                    State::VolatileCte(reader) => boxed(|| reader.next(self.is_deferred, exec)).await?,
                    State::Recursive(recursive) => boxed(|| recursive.next(exec)).await?,
                    State::Traverse(traverse) => boxed(|| traverse.next(exec)).await?,
                    State::Scan(scan) => scan.next(exec).await?,
                    State::Compressed(scan) => boxed(|| scan.next(exec)).await?,
                    State::Filter(input, condition) => {
                        input.add_late_filter(condition, exec);
                        match input.next(exec).await? {
                            Some(rows) => Some(filter(rows, condition, &self.outer, exec).await?),
                            None => None,
                        }
                    }
                    State::Project(project) => project.next(&self.outer, exec).await?,
                    State::Join(join) => boxed(|| join.next(exec)).await?,
                    State::Groups(groups) => boxed(|| groups.next(exec)).await?,
                    State::Windows(windows) => boxed(|| windows.next(exec)).await?,
                    State::Merge(merge) => merge.next(exec).await?,
                    State::Distinct(distinct) => distinct.next(exec).await?,
                    State::Set(set) => set.next(exec).await?,
                    State::Lock(locking) => boxed(|| locking.next(&self.outer, exec)).await?,
                    State::Singly(input, rows) => {
                        if rows.len() == 0 {
                            *rows = input.next(exec).await?.unwrap_or_default().into_iter();
                        }
                        rows.next().map(|row| vec![row])
                    }
                    State::Append(input, next) => match (input.next(exec).await?, next.take()) {
                        (None, Some(second)) => {
                            self.state = State::Append(Box::new(self.begin_input(second)), None);
                            continue;
                        }
                        (rows, second) => {
                            *next = second;
                            rows
                        }
                    },
                    State::Limit { input, plan, left } => {
                        let (mut skip, mut count) = match left {
                            Some(left) => *left,
                            None => limits(*plan, &self.outer, exec).await?,
                        };
                        if plan.0.is_some() {
                            input.expect_rows(skip.saturating_add(count));
                        }
                        let mut rows = if count == 0 { None } else { input.next(exec).await? };
                        if let Some(rows) = &mut rows {
                            let skipped = skip.min(rows.len());
                            rows.drain(..skipped);
                            rows.truncate(count);
                            (skip, count) = (skip - skipped, count - rows.len());
                        }
                        *left = Some((skip, count));
                        rows
                    }
                };
                exec.pause(rows.as_ref().map_or(0, Vec::len)).await?;
                if rows.as_ref().is_none_or(|rows| !rows.is_empty()) {
                    if let Some(began) = began {
                        let (took, count) = (exec.database.now() - began, rows.as_ref().map_or(0, Vec::len));
                        let is_first = !std::mem::replace(&mut self.has_begun, true);
                        exec.note(self.place, |part| {
                            part.runs += u64::from(is_first);
                            part.rows += count as u64;
                            part.time += took;
                        });
                    }
                    return Ok(rows);
                }
            }
        })
    }

    /// Computes all rows of a plan that cannot stream them.
    async fn gather(&self, plan: &'p Plan, exec: &mut Exec<'_>) -> Result<State<'p>> {
        let outer = &self.outer;
        let rows = match plan {
            Plan::Nothing => vec![Vec::new()],
            Plan::Values(list) => {
                let mut rows = Vec::with_capacity(list.len());
                for exprs in list {
                    rows.push(exec.compute_all(exprs, &[], outer).await?);
                }
                rows
            }
            Plan::Sequence(sequence) => {
                let position = boxed(|| exec.sequences.position(sequence, &*exec.database)).await?;
                vec![vec![Value::Int(position.last_value), Value::Int(0), Value::Bool(position.is_called)]]
            }
            Plan::Rows { calls, with_number } => {
                return SideBySide::of_tables(calls, *with_number, outer, exec).await.map(State::Made);
            }
            Plan::Sort { input, keys, limit, presorted } => {
                match sort(input, keys, (*limit, *presorted), self.first_rows.as_deref(), outer, exec).await?
                {
                    Sorted::Here(held) => return Ok(State::InMemory(held)),
                    Sorted::Merged(merge) => return Ok(State::Merge(merge)),
                }
            }
            Plan::With { rows, runs_last, .. }
                if exec.written.is_none() && (*runs_last || !rows.changes().is_empty()) =>
            {
                boxed(|| run_query(plan, outer, exec)).await?
            }
            Plan::With { input, runs_last: true, .. } => return Ok(self.begin_input(input).state),
            Plan::With { id, rows, input, .. } => {
                if rows.reaches(1) {
                    exec.forget_subqueries(input);
                }
                match VolatileCte::of(rows, outer, exec) {
                    Some(cte) => _ = exec.caches.volatile_ctes.insert(*id, cte),
                    None => exec.name_rows_of(*id, rows, outer).await?,
                }
                return Ok(self.begin_input(input).state);
            }
            Plan::Named { id, .. } if exec.caches.volatile_ctes.contains_key(id) => {
                return Ok(State::VolatileCte(CteReader::new(*id)));
            }
            Plan::Named { id, .. } => {
                let transition = exec.environment.frame.transitions.as_ref().and_then(|all| all.rows_of(*id));
                return match exec.caches.named.get(id).cloned() {
                    Some(Shared::Here(rows)) => Ok(State::Shared(rows, 0)),
                    Some(Shared::Disk(rows)) => Ok(State::Spilled(rows)),
                    None if let Some(rows) = transition => Ok(State::Transition(rows, 0)),
                    None => Err(SqlError::internal("a CTE was not executed")),
                };
            }
            Plan::Partitioned(scan) => return Ok(self.begin_input(scan.of_all(exec.environment)?).state),
            Plan::Change(change) => {
                let returned = run_part(change, exec).await?.rows;
                let Some(mut kept) = returned.kept else {
                    return Ok(State::InMemory(RowsInMemory::new(returned.rows, returned.bytes)));
                };
                kept.close(exec).await?;
                return Ok(State::Spilled(kept));
            }
            Plan::Scan(_)
            | Plan::System(_)
            | Plan::Lock { .. }
            | Plan::Filter { .. }
            | Plan::Project { .. }
            | Plan::Join(_)
            | Plan::Aggregate(_)
            | Plan::Window { .. }
            | Plan::Distinct { .. }
            | Plan::Set { .. }
            | Plan::Append { .. }
            | Plan::Recursive { .. }
            | Plan::Traverse(_)
            | Plan::Limit { .. } => {
                unreachable!("they hand their rows on")
            }
        };
        Ok(State::Rows(rows.into_iter()))
    }
}

async fn filter(rows: Vec<Row>, condition: &Expr, outer: &Outer, exec: &mut Exec<'_>) -> Result<Vec<Row>> {
    let condition = Each::new([condition]);
    let mut kept = Vec::with_capacity(rows.len());
    for row in rows {
        if condition.hold(&row, outer, exec).await? {
            kept.push(row);
        }
        if exec.is_turn_over() {
            exec.pause(0).await?;
        }
    }
    Ok(kept)
}

async fn limits(
    (count, skip): (&Option<Expr>, &Option<Expr>),
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<(usize, usize)> {
    let mut numbers = [0, usize::MAX];
    let errors = [
        (state::INVALID_ROW_COUNT_IN_OFFSET, "OFFSET must not be negative"),
        (state::INVALID_ROW_COUNT_IN_LIMIT, "LIMIT must not be negative"),
    ];
    for ((number, expr), (state, message)) in numbers.iter_mut().zip([skip, count]).zip(errors) {
        if let Some(expr) = expr
            && let Value::Int(wanted) = exec.compute(expr, &[], outer).await?
        {
            *number = usize::try_from(wanted).map_err(|_| SqlError::new(state, message))?;
        }
    }
    Ok((numbers[0], numbers[1]))
}
