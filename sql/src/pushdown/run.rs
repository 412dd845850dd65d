//! Runs a fragment on stored rows: in vectors where its expressions allow that, and row by row for the rest.

use super::join::{Cursor, covered, parent_key};
use super::top::Top;
use super::{Count, Fragment, Parent, Step};
use crate::effort::{Allowance, TURN, reserve, spend};
use crate::error::Result;
use crate::eval::{Accumulator, Context, Slot, eval};
use crate::functions::Environment;
use crate::hashing::{ByHash, hash};
use crate::plan::{Aggregate, Expr};
use crate::store::{Page, Range, Reading};
use crate::value::zone::within;
use crate::value::{Row, Value, equal};
use crate::vector::{self, Batch};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The number of groups at which partial results are returned early.
const GROUPS_MAX: usize = 16_384;

/// The same for the bytes of their keys and arguments.
const GROUP_BYTES_MAX: usize = 4 << 20;

struct Group {
    key: Row,
    aggregates: Vec<Accumulator>,
    /// Another group with the same hash.
    next: Option<usize>,
}

/// The steps that the vectorized filters of a batch left for row-wise evaluation.
struct Residual<'a> {
    predicates: Vec<&'a Expr>,
    steps: &'a [Step],
}

/// The state of a running fragment.
pub struct Run {
    fragment: Arc<Fragment>,
    environment: Environment,
    groups: Vec<Group>,
    by_hash: ByHash<usize>,
    bytes: usize,
    top: Top,
    count: Count,
}

impl Run {
    /// Starts a fragment.
    pub fn new(fragment: Arc<Fragment>) -> Self {
        let environment = Environment::of_times(fragment.times);
        Self {
            fragment,
            environment,
            groups: Vec::new(),
            by_hash: ByHash::default(),
            bytes: 0,
            top: Top::default(),
            count: Count::default(),
        }
    }

    /// For a join, returns the range of the same partition from which [`Self::take`] needs a page for these entries.
    pub fn parents_of(&self, entries: &[(Bytes, Bytes)], limit: usize) -> Option<Range> {
        let keyspace = self.fragment.joined_keyspace()?.into();
        let ((first, _), (last, _)) = (entries.first()?, entries.last()?);
        let (start, end) = (first.slice_ref(parent_key(first)), [parent_key(last), &[0]].concat());
        Some(Range { keyspace, start, end: Some(end.into()), limit, how: Reading::Snapshot })
    }

    /// Consumes keys and values from the front, as many as one turn and the page of parents allow. Returns the result rows that are ready.
    ///
    /// # Errors
    /// An expression failed, or a stored row is damaged.
    pub fn take(&mut self, entries: &mut &[(Bytes, Bytes)], parents: &Page) -> Result<Vec<Row>> {
        let fragment = self.fragment.clone();
        let mut cursor = Cursor { rest: &parents.entries, decoded: None };
        fragment.date_order.within(|| {
            within(&fragment.zone, || {
                let (mut ready, turn) = (Vec::new(), Allowance::of(TURN));
                while turn.is_left()
                    && let children @ [_, ..] = covered(entries, parents)
                {
                    let batch = Batch::new(&fragment.reader, children);
                    let consumed = self.take_batch(&fragment, batch, &mut cursor, &mut ready)?;
                    self.count.read += consumed as u64;
                    *entries = &entries[consumed..];
                }
                Ok(ready)
            })
        })
    }

    /// Returns the partial groups, or the top rows, of all input since the last call.
    pub fn groups(&mut self) -> Vec<Row> {
        if let Some(Step::Top(keys, limit)) = self.fragment.steps.last() {
            return self.top.take(keys, *limit);
        }
        self.by_hash.clear();
        self.bytes = 0;
        let group = |Group { mut key, aggregates, .. }: Group| {
            key.extend(aggregates.into_iter().map(Accumulator::into_part));
            key
        };
        self.groups.drain(..).map(group).collect()
    }

    /// Returns the row counts since the last call.
    pub fn count(&mut self) -> Count {
        std::mem::take(&mut self.count)
    }

    /// Returns the number of entries consumed, which is less than the batch if row-wise evaluation takes a whole turn.
    fn take_batch<'a>(
        &mut self,
        fragment: &'a Fragment,
        mut batch: Batch<'a>,
        parents: &mut Cursor<'_>,
        ready: &mut Vec<Row>,
    ) -> Result<usize> {
        let entries = batch.entries();
        spend(entries.iter().map(|(key, value)| key.len() + value.len()).sum())?;
        let residual = filter(&fragment.steps, &mut batch);

        let mut passed = Vec::new();
        match (&residual.predicates[..], residual.steps, &fragment.groups) {
            ([], [], Some((keys, aggregates)))
                if let Some(groups) = vector::aggregate(&mut batch, keys, aggregates) =>
            {
                self.count.kept += batch.selection().len() as u64;
                for (number, key) in groups.keys.iter().enumerate() {
                    let position = self.find_group(key, aggregates);
                    for (states, accumulator) in
                        groups.states.iter().zip(&mut self.groups[position].aggregates)
                    {
                        let (count, value) = &states[number];
                        self.bytes += value.text_bytes();
                        accumulator.merge(*count, value, &Value::Null)?;
                    }
                }
                self.flush_if_full(ready)?;
                return Ok(entries.len());
            }
            ([], [Step::Top(keys, _)], None)
                if let (Some(key), Some(threshold)) = (keys.first(), self.top.threshold()) =>
            {
                passed = batch.selection().to_vec();
                batch.filter_sort_key(key, threshold);
            }
            _ => {}
        }

        // Most rows are filtered out or aggregated, so they all use the same memory.
        let (mut row, mut spare, turn) = (Row::new(), Row::new(), Allowance::of(TURN));
        let (mut consumed, kept_before, join) = (entries.len(), self.count.kept, fragment.parent());
        for &position in batch.selection() {
            if !turn.is_left() {
                consumed = position;
                break;
            }
            let (key, value) = &entries[position];
            let parent = match join {
                Some(join) => self.find_parent(join, parents, key, &mut spare)?,
                None => None,
            };
            if parent.is_none() && join.is_some_and(|join| !join.is_optional) {
                continue;
            }
            fragment.reader.read_into(key, value, &mut row)?;
            if self.apply(&residual, &mut row, parent, &mut spare)? {
                self.count.kept += 1;
                self.emit(fragment, &mut row, &mut spare, ready)?;
            }
        }
        // Rows below the top-N threshold have passed the predicates too.
        self.count.kept =
            self.count.kept.max(kept_before + passed.partition_point(|position| *position < consumed) as u64);
        Ok(consumed)
    }

    /// Returns a child's parent row after its steps. It is decoded once for all its children.
    fn find_parent<'c>(
        &self,
        join: &Parent,
        cursor: &'c mut Cursor<'_>,
        child: &[u8],
        spare: &mut Row,
    ) -> Result<Option<&'c [Value]>> {
        let Some((key, value)) = cursor.seek(child) else { return Ok(None) };
        if cursor.decoded.is_none() {
            let mut row = Row::new();
            join.reader.read_into(key, value, &mut row)?;
            let steps = Residual { predicates: Vec::new(), steps: &join.steps };
            cursor.decoded = Some(self.apply(&steps, &mut row, None, spare)?.then_some(row));
        }
        Ok(cursor.decoded.as_ref().and_then(Option::as_deref))
    }

    /// Applies the residual steps to a row. Returns false if it is filtered out.
    fn apply(
        &self,
        residual: &Residual<'_>,
        row: &mut Row,
        parent: Option<&[Value]>,
        spare: &mut Row,
    ) -> Result<bool> {
        let context = context(&self.environment);
        for predicate in &residual.predicates {
            if !eval(predicate, row, context)?.is_true() {
                return Ok(false);
            }
        }
        for step in residual.steps {
            match step {
                Step::Keep(predicate) if eval(predicate, row, context)?.is_true() => {}
                Step::RuntimeFilter(column, filter)
                    if row
                        .get(*column)
                        .and_then(Value::as_int)
                        .is_none_or(|number| filter.passes(number)) => {}
                Step::Keep(_) | Step::RuntimeFilter(..) => return Ok(false),
                Step::Top(..) => {}
                Step::Join(join) => {
                    join.combine(row, parent, spare);
                    if let (Some(on), Some(_)) = (&join.on, parent)
                        && !eval(on, spare, context)?.is_true()
                    {
                        if !join.is_optional {
                            return Ok(false);
                        }
                        join.combine(row, None, spare);
                    }
                    std::mem::swap(row, spare);
                }
                Step::Make(exprs) => {
                    eval_into(exprs, row, context, spare)?;
                    std::mem::swap(row, spare);
                }
            }
        }
        Ok(true)
    }

    /// Passes a row to the aggregates, the top-N heap or the output.
    fn emit(
        &mut self,
        fragment: &Fragment,
        row: &mut Row,
        spare: &mut Row,
        ready: &mut Vec<Row>,
    ) -> Result<()> {
        match (&fragment.groups, fragment.steps.last()) {
            (Some((keys, aggregates)), _) => {
                self.accumulate(keys, aggregates, row, spare)?;
                self.flush_if_full(ready)?;
            }
            (None, Some(Step::Top(keys, limit))) => {
                eval_into(keys.iter().map(|key| &key.expr), row, context(&self.environment), spare)?;
                ready.append(&mut self.top.add(keys, *limit, spare, row)?);
            }
            (None, _) => {
                reserve(row.iter().map(Value::weight).sum())?;
                ready.push(std::mem::take(row));
            }
        }
        Ok(())
    }

    fn accumulate(
        &mut self,
        keys: &[Expr],
        aggregates: &[Aggregate],
        row: &[Value],
        spare: &mut Row,
    ) -> Result<()> {
        eval_into(keys, row, context(&self.environment), spare)?;
        let position = self.find_group(spare, aggregates);
        let (context, args) = (context(&self.environment), spare);
        for (aggregate, accumulator) in aggregates.iter().zip(&mut self.groups[position].aggregates) {
            if let Some(filter) = &aggregate.filter
                && !eval(filter, row, context)?.is_true()
            {
                continue;
            }
            eval_into(&aggregate.args, row, context, args)?;
            self.bytes += args.iter().map(|arg| arg.weight() - size_of::<Value>()).sum::<usize>();
            accumulator.add(args)?;
        }
        Ok(())
    }

    /// Returns the position of a group, creating it if necessary.
    fn find_group(&mut self, key: &[Value], aggregates: &[Aggregate]) -> usize {
        let hash = hash(key);
        let mut position = self.by_hash.get(&hash).copied();
        while let Some(candidate) = position
            && !equal(&self.groups[candidate].key, key)
        {
            position = self.groups[candidate].next;
        }
        position.unwrap_or_else(|| {
            let next = self.by_hash.insert(hash, self.groups.len());
            self.bytes += key.iter().map(Value::weight).sum::<usize>();
            let aggregates = aggregates.iter().map(Accumulator::of).collect();
            self.groups.push(Group { key: key.to_vec(), aggregates, next });
            self.groups.len() - 1
        })
    }

    fn flush_if_full(&mut self, ready: &mut Vec<Row>) -> Result<()> {
        if self.groups.len() >= GROUPS_MAX || self.bytes >= GROUP_BYTES_MAX {
            reserve(self.bytes)?;
            ready.append(&mut self.groups());
        }
        Ok(())
    }
}

/// Applies the leading filters to a batch, as far as they can be vectorized.
fn filter<'a>(mut steps: &'a [Step], batch: &mut Batch<'a>) -> Residual<'a> {
    let mut predicates = Vec::new();
    while let [step, rest @ ..] = steps {
        match step {
            Step::Keep(predicate) => {
                let conjuncts = Expr::conjuncts_of(Some(predicate)).into_iter();
                predicates.extend(conjuncts.filter(|conjunct| batch.filter(conjunct).is_none()));
            }
            Step::RuntimeFilter(column, filter)
                if batch.filter_integers(*column, |number| filter.passes(number)).is_some() => {}
            _ => break,
        }
        steps = rest;
    }
    Residual { predicates, steps }
}

fn context(environment: &Environment) -> Context<'_> {
    static NO_SLOTS: BTreeMap<usize, Slot> = BTreeMap::new();
    Context { params: &[], outer: &[], slots: &NO_SLOTS, environment }
}

fn eval_into<'a>(
    exprs: impl IntoIterator<Item = &'a Expr>,
    row: &[Value],
    context: Context<'_>,
    values: &mut Row,
) -> Result<()> {
    values.clear();
    for expr in exprs {
        values.push(eval(expr, row, context)?);
    }
    Ok(())
}
