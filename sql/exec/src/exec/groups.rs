//! Groups and their aggregates.

use super::gather::{Each, compare_all, uncollate};
use super::pushdown::send_groups;
use super::sent::Sent;
use super::spill::Kept;
use super::{BATCH, Exec, Operator, Outer};
use trandb_sql_expr::eval::{Accumulator, order, ordered_set};
use trandb_sql_expr::plan::{Aggregate, AggregateKind, Expr, Grouping, Kind};
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::error::Result;
use trandb_sql_types::hashing::{ByHash, hash};

use std::borrow::Cow;
use trandb_sql_types::value::{Row, Value, equal};

/// A group while rows come in.
struct Group {
    by: Row,
    aggregates: Vec<Gathered>,
    /// Another group with the same hash.
    next: Option<usize>,
}

/// An aggregate while rows come in: what must be sorted, or counted once, waits for the end.
struct Gathered {
    accumulator: Accumulator,
    waiting: Vec<(Row, Row)>,
}

fn waits(aggregate: &Aggregate) -> bool {
    aggregate.distinct || !aggregate.order.is_empty()
}

/// Whether it grows with each row.
pub(super) fn keeps_all(kind: AggregateKind) -> bool {
    use AggregateKind::{Collect, Join, JsonArray, JsonObject};
    matches!(kind, Collect | Join | JsonArray | JsonObject)
}

/// What an aggregate wants to know of each row.
struct Input<'p> {
    filter: Each<'p>,
    args: Each<'p>,
    order: Each<'p>,
}

impl<'p> Input<'p> {
    fn new(aggregate: &'p Aggregate) -> Self {
        Self {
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

/// How often a row is put off at the most. After that, its group has to fit.
const DEPTH_MAX: u32 = 8;

/// Lists of rows whose groups have no room. Each has the groups of a part of all hashes.
const LISTS: usize = 16;

/// The groups of a plan. Where they do not all fit into memory, rows of those that are left are kept on disk until the others are done.
pub(super) struct Groups<'p> {
    grouping: &'p Grouping,
    outer: Outer,
    has_begun: bool,
    /// What comes in are groups of some rows, each with what its aggregates have gathered.
    in_parts: bool,
    /// Rows that were put off, and how often.
    waiting: Vec<(Kept, u32)>,
    /// Groups that are done.
    rows: std::vec::IntoIter<Row>,
    /// What they have taken of the statement's memory.
    bytes: usize,
}

/// Where rows come from.
enum Source<'p> {
    Plan(Operator<'p>),
    Disk(Kept),
    Sent(Sent<'p>),
}

impl<'p> Groups<'p> {
    pub(super) fn new(grouping: &'p Grouping, outer: Outer) -> Self {
        let rows = Vec::new().into_iter();
        Self { grouping, outer, has_begun: false, in_parts: false, waiting: Vec::new(), rows, bytes: 0 }
    }

    /// The next ones; none at the end.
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

    /// Has groups made where the rows lie, if there are many.
    async fn begin(&mut self, exec: &mut Exec<'_>) -> Result<Source<'p>> {
        let mut input = Operator::new(&self.grouping.input, self.outer.clone());
        let sent = send_groups(self.grouping, &mut input, &self.outer, exec).await?;
        self.in_parts = sent.is_some();
        Ok(sent.map_or(Source::Plan(input), Source::Sent))
    }

    async fn gather(&mut self, mut source: Source<'p>, depth: u32, exec: &mut Exec<'_>) -> Result<Vec<Row>> {
        let (grouping, outer) = (self.grouping, &self.outer);
        let mut put_off: Vec<Kept> = Vec::new();
        let sets = match &grouping.sets {
            Some(sets) => sets.clone(),
            None => vec![(0..grouping.groups.len()).collect()],
        };
        let by = Each::new(&grouping.groups);
        // Where the first columns make groups as they are, they are only copied for new groups.
        let is_first =
            |(at, expr): (usize, &Expr)| matches!(expr.kind, Kind::Column { level: 0, index } if index == at);
        let by_first =
            self.in_parts || grouping.sets.is_none() && grouping.groups.iter().enumerate().all(is_first);
        let inputs: Vec<Input<'_>> = grouping.aggregates.iter().map(Input::new).collect();
        let mut groups: Vec<Group> = Vec::new();
        let mut by_hash: Vec<ByHash<usize>> = sets.iter().map(|_| ByHash::default()).collect();
        // What is made anew for each row.
        let (mut all, mut args, mut order) = (Row::new(), Row::new(), Row::new());
        let mut of_row = Vec::with_capacity(sets.len());
        loop {
            let rows = match &mut source {
                Source::Plan(running) => running.next(exec).await?,
                Source::Disk(kept) => kept.next(exec).await?,
                Source::Sent(sent) => sent.next(exec).await?,
            };
            let Some(rows) = rows else { break };
            'rows: for mut row in rows {
                let mut becomes_group = false;
                if !by_first {
                    by.compute(&row, outer, exec, &mut all).await?;
                }
                of_row.clear();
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
                    let is_full = !put_off.is_empty() || !exec.has_room(bytes);
                    // Rows that make several groups stay together.
                    let may_wait = grouping.sets.is_none() && depth < DEPTH_MAX;
                    if is_full && may_wait && exec.may_keep(self.bytes) {
                        put_off.resize_with(LISTS, Kept::default);
                        // The lowest bits tell the groups of a list apart.
                        let list = (hash >> (24 + depth * LISTS.ilog2())) as usize % LISTS;
                        put_off[list].push(&row, exec).await?;
                        continue 'rows;
                    }
                    exec.charge(bytes)?;
                    self.bytes += bytes;
                    // A row with hardly any other columns is not copied.
                    becomes_group = by_first && row.len() <= by.len() + 1;
                    let mut own = Row::new();
                    if !becomes_group {
                        // The results of its aggregates come behind.
                        own.reserve_exact(by.len() + grouping.aggregates.len());
                        own.extend_from_slice(&by);
                    }
                    let next = by_hash.insert(hash, groups.len());
                    of_row.push(groups.len());
                    groups.push(Group { next, ..new_group(own, set, &grouping.aggregates) });
                }
                if self.in_parts {
                    let parts = &row[grouping.groups.len()..];
                    for &group in &of_row {
                        let gathered = groups[group].aggregates.iter_mut().zip(parts);
                        for (gathered, part) in gathered {
                            gathered.accumulator.add_part(part)?;
                        }
                    }
                }
                // Parts have seen the rows themselves.
                let inputs = if self.in_parts { &[][..] } else { &inputs };
                for (at, (aggregate, input)) in grouping.aggregates.iter().zip(inputs).enumerate() {
                    if !input.filter.hold(&row, outer, exec).await? {
                        continue;
                    }
                    input.args.compute(&row, outer, exec, &mut args).await?;
                    input.order.compute(&row, outer, exec, &mut order).await?;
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
        for mut rows in put_off {
            rows.close(exec).await?;
            if !rows.is_empty() {
                self.waiting.push((rows, depth + 1));
            }
        }
        // Where nothing is grouped there is one row, even if none came in.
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
