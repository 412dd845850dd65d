//! Hash aggregation.

use super::gather::{Each, compare_all, uncollate};
use super::pushdown::send_groups;
use super::running_fragment::RunningFragment;
use super::spill::SpilledRows;
use super::{BATCH, Exec, Operator, Outer};
use trandb_sql_expr::eval::{Accumulator, order, ordered_set};
use trandb_sql_expr::plan::{Aggregate, AggregateKind, Expr, Grouping, Kind};
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::error::Result;
use trandb_sql_types::hashing::{ByHash, hash};

use smallvec::{SmallVec, smallvec};
use std::borrow::Cow;
use trandb_sql_types::value::{Row, Value, equal};

/// The state of a group during aggregation.
struct Group {
    by: Row,
    aggregates: Vec<Gathered>,
    /// Another group with the same hash.
    next: Option<usize>,
}

/// The state of an aggregate. Inputs that need sorting or `DISTINCT` are buffered until the end.
struct Gathered {
    accumulator: Accumulator,
    waiting: Vec<(Row, Row)>,
}

fn waits(aggregate: &Aggregate) -> bool {
    aggregate.distinct || !aggregate.order.is_empty()
}

/// Whether the state of an aggregate grows with each row.
pub(super) fn keeps_all(kind: AggregateKind) -> bool {
    use AggregateKind::{Collect, Join, JsonArray, JsonObject};
    matches!(kind, Collect | Join | JsonArray | JsonObject)
}

/// For an aggregate that accumulates all rows in constant memory: the column that is its argument, or none for `count(*)`.
#[inline]
pub(super) fn plain_argument(aggregate: &Aggregate) -> Option<Option<usize>> {
    match &aggregate.args[..] {
        _ if aggregate.filter.is_some() || waits(aggregate) || keeps_all(aggregate.kind) => None,
        [] if aggregate.kind == AggregateKind::CountRows => Some(None),
        [arg] => arg.as_column().map(Some),
        _ => None,
    }
}

/// The expressions that an aggregate evaluates for each row.
struct Input<'p> {
    /// Set if it only accumulates the values of this column.
    column: Option<usize>,
    filter: Each<'p>,
    args: Each<'p>,
    order: Each<'p>,
}

impl<'p> Input<'p> {
    fn new(aggregate: &'p Aggregate) -> Self {
        Self {
            column: plain_argument(aggregate).flatten(),
            filter: Each::new(aggregate.filter.as_deref()),
            args: Each::new(&aggregate.args),
            order: Each::of_keys(&aggregate.order),
        }
    }
}

fn new_group(by: Row, set: &[usize], aggregates: &[Aggregate]) -> Group {
    let gathered =
        |aggregate| Gathered { accumulator: Accumulator::of(aggregate).of_set(set), waiting: Vec::new() };
    Group { by, aggregates: aggregates.iter().map(gathered).collect(), next: None }
}

/// The limit on how often a row is spilled. After that, its group must fit in memory.
const DEPTH_MAX: u32 = 8;

/// The number of spill partitions, by hash, for the rows whose groups do not fit in memory.
const LISTS: usize = 16;

/// The hash aggregation operator. If the groups exceed memory, the rows of further groups spill to disk for a later pass.
pub(super) struct Groups<'p> {
    grouping: &'p Grouping,
    outer: Outer,
    has_begun: bool,
    /// The input consists of partial groups with their aggregate states.
    is_partial: bool,
    /// The spilled rows, each list with its spill depth.
    waiting: Vec<(SpilledRows, u32)>,
    rows: std::vec::IntoIter<Row>,
    /// The statement memory charged for them.
    bytes: usize,
}

enum Source<'p> {
    Plan(Operator<'p>),
    Disk(SpilledRows),
    RunningFragment(RunningFragment<'p>),
}

impl<'p> Groups<'p> {
    pub(super) fn new(grouping: &'p Grouping, outer: Outer) -> Self {
        let rows = Vec::new().into_iter();
        Self { grouping, outer, has_begun: false, is_partial: false, waiting: Vec::new(), rows, bytes: 0 }
    }

    /// Whether it has returned all rows, and holds no memory.
    pub(super) fn has_ended(&self) -> bool {
        self.has_begun && self.rows.len() == 0 && self.waiting.is_empty() && self.bytes == 0
    }

    pub(super) async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        loop {
            let batch: Vec<Row> = self.rows.by_ref().take(BATCH).collect();
            if !batch.is_empty() {
                return Ok(Some(batch));
            }
            exec.release(std::mem::take(&mut self.bytes));
            let (source, depth) = if !std::mem::replace(&mut self.has_begun, true) {
                (self.begin(exec).await?, 0)
            } else if let Some((rows, depth)) = self.waiting.pop() {
                (Source::Disk(rows), depth)
            } else {
                return Ok(None);
            };
            self.rows = self.gather(source, depth, exec).await?.into_iter();
        }
    }

    /// Opens the input. Partial aggregation is pushed down to the partition leaders if the input is large.
    async fn begin(&mut self, exec: &mut Exec<'_>) -> Result<Source<'p>> {
        let mut input = Operator::new(&self.grouping.input, self.outer.clone());
        let sent = send_groups(self.grouping, &mut input, &self.outer, exec).await?;
        self.is_partial = sent.is_some();
        Ok(sent.map_or(Source::Plan(input), Source::RunningFragment))
    }

    async fn gather(&mut self, mut source: Source<'p>, depth: u32, exec: &mut Exec<'_>) -> Result<Vec<Row>> {
        let (grouping, outer) = (self.grouping, &self.outer);
        let mut spilled_rows: Vec<SpilledRows> = Vec::new();
        let is_one_group = grouping.groups.is_empty() && grouping.sets.is_none();
        let sets = match &grouping.sets {
            Some(sets) => sets.clone(),
            None if is_one_group => Vec::new(),
            None => vec![(0..grouping.groups.len()).collect()],
        };
        let by = Each::new(&grouping.groups);
        // If the grouping keys are the leading columns, they are copied only for new groups.
        let is_first =
            |(at, expr): (usize, &Expr)| matches!(expr.kind, Kind::Column { level: 0, index } if index == at);
        let by_first =
            self.is_partial || grouping.sets.is_none() && grouping.groups.iter().enumerate().all(is_first);
        let inputs: Vec<Input<'_>> = grouping.aggregates.iter().map(Input::new).collect();
        let mut groups =
            Vec::from_iter(is_one_group.then(|| new_group(Row::new(), &[], &grouping.aggregates)));
        let mut by_hash: Vec<ByHash<usize>> = sets.iter().map(|_| ByHash::default()).collect();
        // Buffers that are reused for each row.
        let (mut all, mut args, mut order) = (Row::new(), Row::new(), Row::new());
        let mut of_row: SmallVec<[usize; 4]> = smallvec![0];
        loop {
            let rows = match &mut source {
                Source::Plan(running) => running.next(exec).await?,
                Source::Disk(kept) => kept.next(exec).await?,
                Source::RunningFragment(sent) => sent.next(exec).await?,
            };
            let Some(rows) = rows else { break };
            'rows: for mut row in rows {
                let mut becomes_group = false;
                if !by_first {
                    by.compute(&row, outer, exec, &mut all).await?;
                }
                of_row.truncate(usize::from(is_one_group));
                for (set, by_hash) in sets.iter().zip(&mut by_hash) {
                    let in_set = |(at, value): (usize, &Value)| {
                        if set.contains(&at) { value.clone() } else { Value::Null }
                    };
                    let by: Cow<'_, [Value]> = match &grouping.sets {
                        None if by_first => Cow::Borrowed(&row[..grouping.groups.len()]),
                        None => Cow::Borrowed(&all),
                        Some(_) => all.iter().enumerate().map(in_set).collect(),
                    };
                    let hash = hash(&by);
                    let mut same = by_hash.get(&hash).copied();
                    while let Some(at) = same
                        && !equal(&groups[at].by, &by)
                    {
                        same = groups[at].next;
                    }
                    if let Some(at) = same {
                        of_row.push(at);
                        continue;
                    }
                    let of_aggregates = 200 * grouping.aggregates.len() + 100;
                    let bytes = by.iter().map(Value::weight).sum::<usize>() + of_aggregates;
                    let is_full = !spilled_rows.is_empty() || !exec.fits_in_memory(bytes);
                    // With grouping sets a row belongs to several groups, so it is never spilled.
                    let may_wait = grouping.sets.is_none() && depth < DEPTH_MAX;
                    if is_full && may_wait && exec.may_keep(self.bytes) {
                        spilled_rows.resize_with(LISTS, SpilledRows::default);
                        // The lowest bits are left for the hash table of each spill partition.
                        let list = (hash >> (24 + depth * LISTS.ilog2())) as usize % LISTS;
                        spilled_rows[list].push(&row, exec).await?;
                        continue 'rows;
                    }
                    exec.charge(bytes)?;
                    self.bytes += bytes;
                    // A row with at most one other column is reused as the group's row.
                    becomes_group = by_first && row.len() <= by.len() + 1;
                    let mut own = Row::new();
                    if !becomes_group {
                        // The aggregate results are appended later.
                        own.reserve_exact(by.len() + grouping.aggregates.len());
                        own.extend_from_slice(&by);
                    }
                    let next = by_hash.insert(hash, groups.len());
                    of_row.push(groups.len());
                    groups.push(Group { next, ..new_group(own, set, &grouping.aggregates) });
                }
                if self.is_partial {
                    let parts = &row[grouping.groups.len()..];
                    for &group in &of_row {
                        let gathered = groups[group].aggregates.iter_mut().zip(parts);
                        for (gathered, part) in gathered {
                            gathered.accumulator.add_part(part)?;
                        }
                    }
                }
                // For partial groups, the fragment has already evaluated the aggregate inputs.
                let inputs = if self.is_partial { &[][..] } else { &inputs };
                for (at, (aggregate, input)) in grouping.aggregates.iter().zip(inputs).enumerate() {
                    if let (Some(column), &[group]) = (input.column, &of_row[..]) {
                        groups[group].aggregates[at].accumulator.add(&row[column..=column])?;
                        continue;
                    }
                    if aggregate.filter.is_some() && !input.filter.hold(&row, outer, exec).await? {
                        continue;
                    }
                    input.args.compute(&row, outer, exec, &mut args).await?;
                    order.clear();
                    if !aggregate.order.is_empty() {
                        input.order.compute(&row, outer, exec, &mut order).await?;
                    }
                    for &group in &of_row {
                        let gathered = &mut groups[group].aggregates[at];
                        if waits(aggregate) || keeps_all(aggregate.kind) {
                            let bytes = args.iter().chain(&order).map(Value::weight).sum();
                            exec.charge(bytes)?;
                            self.bytes += bytes;
                        }
                        if waits(aggregate) {
                            gathered.waiting.push((args.clone(), order.clone()));
                        } else {
                            gathered.accumulator.add(&args)?;
                        }
                    }
                }
                if becomes_group && let Some(group) = groups.last_mut() {
                    row.truncate(grouping.groups.len());
                    group.by = row;
                }
            }
        }
        for mut rows in spilled_rows {
            rows.close(exec).await?;
            if !rows.is_empty() {
                self.waiting.push((rows, depth + 1));
            }
        }
        // An empty grouping set has one result row, even for empty input.
        if groups.is_empty() {
            let nothing = || new_group(vec![Value::Null; grouping.groups.len()], &[], &grouping.aggregates);
            groups.extend(sets.iter().filter(|set| set.is_empty()).map(|_| nothing()));
        }
        let mut rows = Vec::with_capacity(groups.len());
        for group in groups {
            let mut row = group.by;
            for (mut gathered, aggregate) in group.aggregates.into_iter().zip(&grouping.aggregates) {
                // A grouping set may have replaced a direct argument by NULL.
                for (at, arg) in aggregate.direct_args().iter().enumerate() {
                    if let Some(key) = grouping.groups.iter().position(|group| group == arg) {
                        gathered.waiting.iter_mut().for_each(|(args, _)| args[at] = row[key].clone());
                    }
                }
                row.push(if waits(aggregate) {
                    finish_waiting(&mut gathered, aggregate)?
                } else {
                    gathered.accumulator.finish()?
                });
            }
            rows.push(row);
        }
        Ok(rows)
    }
}

fn finish_waiting(gathered: &mut Gathered, aggregate: &Aggregate) -> Result<Value> {
    let mut waiting = std::mem::take(&mut gathered.waiting);
    spend(waiting.len() * waiting.len().max(1).ilog2() as usize * STEP)?;
    if aggregate.distinct {
        waiting.sort_by(|(left, _), (right, _)| compare_all(left, right));
        waiting.dedup_by(|(left, _), (right, _)| equal(left, right));
        waiting.iter_mut().for_each(|(args, _)| uncollate(args));
    }
    if !aggregate.order.is_empty() {
        waiting.sort_by(|(_, left), (_, right)| order(&aggregate.order, left, right));
    }
    if aggregate.kind.is_ordered_set() {
        return ordered_set(aggregate, &waiting);
    }
    waiting.iter().try_for_each(|(args, _)| gathered.accumulator.add(args))?;
    gathered.accumulator.finish()
}
