//! Runs a fragment on stored rows: in vectors where its expressions allow that, and row by row for the rest.

use super::batches::{self, Residual};
use super::distinct::Distinct;
use super::join::Cursor;
use super::ranks::Ranks;
use super::top::Top;
use super::{Count, Fragment, HashJoin, Incomplete, PackedPage, Parent, Step};
use crate::eval::{Accumulator, Context, Slot, eval};
use crate::functions::Environment;
use crate::plan::{Aggregate, Expr};
use crate::vectorized::{self, Batch};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::store::{Range, ReadMode};
use trandb_sql_catalog::stored::Entry;
use trandb_sql_types::budget::{Allowance, TURN, reserve, spend};
use trandb_sql_types::error::Result;
use trandb_sql_types::hashing::{ByHash, hash};
use trandb_sql_types::value::zone::within;
use trandb_sql_types::value::{Row, Value, equal};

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

/// The state of a running fragment.
pub struct Run {
    pub(super) fragment: Arc<Fragment>,
    environment: Arc<Environment>,
    groups: Vec<Group>,
    by_hash: ByHash<usize>,
    bytes: usize,
    distinct: Distinct,
    top: Top,
    ranks: Ranks,
    pub(super) count: Count,
    /// The key at which the scan of the current page began, if parents are counted.
    page_start: Bytes,
    /// The limit on the rows of the next page. Lookups are wasted on rows that a step does not get to.
    pub(super) page_rows: usize,
}

impl Run {
    /// Starts a fragment.
    pub fn new(fragment: Arc<Fragment>) -> Self {
        let environment = Arc::new(Environment {
            known_semantics: fragment.semantics.into(),
            ..Environment::of_times(fragment.times)
        });
        Self {
            fragment,
            environment,
            groups: Vec::new(),
            by_hash: ByHash::default(),
            bytes: 0,
            distinct: Distinct::default(),
            top: Top::default(),
            ranks: Ranks::default(),
            count: Count::default(),
            page_start: Bytes::new(),
            page_rows: usize::MAX,
        }
    }

    /// None if a page of the scan, or one of parents, is ready for [`Self::take`].
    ///
    /// # Errors
    /// A stored row is damaged.
    pub fn incomplete(&mut self, page: &PackedPage, has_parents: bool) -> Result<Option<Incomplete>> {
        let fragment = &*self.fragment;
        let (reader, steps) = match fragment.parent().filter(|_| has_parents) {
            Some(parent) => (&parent.reader, &parent.steps[..]),
            None => (&fragment.reader, &fragment.steps[..]),
        };
        let steps = if fragment.counts_steps { &[][..] } else { steps };

        let _clock = trandb_sql_types::value::zone::Clock::set(fragment.times.0);
        let find = || Incomplete::of(page, reader, steps, context(&self.environment));
        let Some((incomplete, rejected)) = fragment.date_order.within(|| within(&fragment.zone, find))?
        else {
            return Ok(None);
        };
        if !has_parents {
            self.count.read += rejected;
        }
        Ok(Some(incomplete))
    }

    /// For a join, returns the range of the same partition from which [`Self::take`] needs a page. `page` is the first one of `scanned`.
    pub(super) fn parents_of(&mut self, page: &PackedPage, scanned: &Range) -> Option<Range> {
        let join = self.fragment.parent()?;
        let (keyspace, limit) = (join.keyspace.as_str().into(), scanned.limit);
        if self.fragment.counts_steps {
            // Parents without children are counted too.
            self.page_start = scanned.start.clone();
            let first = page.entries().next().map(|(key, _)| join.key_of(key));
            let start = first.map_or(&scanned.start[..], |first| first.min(&scanned.start[..]));
            let (start, end) =
                (Bytes::copy_from_slice(start), page.next.clone().or_else(|| scanned.end.clone()));
            return Some(Range { keyspace, start, end, limit, read_mode: ReadMode::Snapshot });
        }
        let ((first, _), (last, _)) = (page.entries().next()?, page.entries().next_back()?);
        let (start, end) = (Bytes::copy_from_slice(join.key_of(first)), [join.key_of(last), &[0]].concat());
        Some(Range { keyspace, start, end: Some(end.into()), limit, read_mode: ReadMode::Snapshot })
    }

    /// Consumes as much of a page as one turn and the page of parents allow. Returns the result rows that are ready, and the key from
    /// which the scan continues.
    ///
    /// # Errors
    /// An expression failed, or a stored row is damaged.
    pub fn take(&mut self, page: &PackedPage, parents: &PackedPage) -> Result<(Vec<Row>, Option<Bytes>)> {
        let _clock = trandb_sql_types::value::zone::Clock::set(self.fragment.times.0);
        let (fragment, environment) = (self.fragment.clone(), self.environment.clone());
        let [all, parent_entries] = [page, parents].map(|page| page.entries().collect::<Vec<_>>());
        let (mut entries, mut cursor) =
            (&all[..], Cursor { page: &parents.bytes, rest: &parent_entries, decoded: None });
        fragment.date_order.within(|| {
            within(&fragment.zone, || {
                let (mut ready, turn) = (Vec::new(), Allowance::of(TURN));
                while turn.is_left()
                    && let children @ [_, ..] =
                        fragment.parent().map_or(entries, |join| join.covered(entries, parents))
                {
                    let batch = Batch::new(&fragment.reader, children, &environment);
                    let consumed =
                        self.take_batch(&fragment, (batch, &page.bytes), &mut cursor, &mut ready)?;
                    self.count.read += consumed as u64;
                    entries = &entries[consumed..];
                }

                let mut next =
                    entries.first().map(|(key, _)| Bytes::copy_from_slice(key)).or_else(|| page.next.clone());
                if let Some(join) = fragment.parent().filter(|_| fragment.counts_steps) {
                    // The scan must not skip parents that are still unread, nor repeat the children of the last parent.
                    let consumed = all[..all.len() - entries.len()].last();
                    let after_consumed = consumed.map(|(key, _)| Bytes::from([*key, &[0]].concat()));
                    let unread =
                        parents.next.clone().map(|unread| unread.max(after_consumed.unwrap_or_default()));
                    next = next.into_iter().chain(unread).min();

                    let position = |bound: &[u8]| parent_entries.partition_point(|(key, _)| *key < bound);
                    let end = next.as_deref().map_or(parent_entries.len(), position);
                    let start = position(&self.page_start).min(end);
                    self.count_parents(join, &parent_entries[start..end], &parents.bytes)?;
                }
                Ok((ready, next))
            })
        })
    }

    /// Returns the partial groups, or the top rows, of all input since the last call.
    pub fn groups(&mut self) -> Vec<Row> {
        match self.fragment.steps.last() {
            Some(Step::Top(keys, limit)) => return self.top.take(keys, *limit),
            Some(Step::Ranks(limit)) => return self.ranks.take(limit),
            _ => {}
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
        (mut batch, page): (Batch<'a>, &Bytes),
        parents: &mut Cursor<'a>,
        ready: &mut Vec<Row>,
    ) -> Result<usize> {
        let entries = batch.entries();
        spend(entries.iter().map(|(key, value)| key.len() + value.len()).sum())?;
        if let Some((first, _)) = entries.first() {
            parents.seek(first);
        }
        let residual = batches::apply(&fragment.steps, &mut batch, parents.rest, fragment.counts_steps);

        let (mut passed, needs_whole_tokens) = (Vec::new(), fragment.needs_whole_tokens());
        match (&residual.predicates[..], &fragment.steps[residual.passed..], &fragment.groups) {
            ([], [], Some((keys, aggregates)))
                if !needs_whole_tokens
                    && let Some(groups) = vectorized::aggregate(&mut batch, keys, aggregates) =>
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
                if fragment.counts_steps {
                    self.count.steps.add_batch(&residual.selections, entries.len());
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
            let entry @ (key, _) = entries[position];
            let parent = match join {
                Some(join) => self.find_parent(join, parents, key, &mut spare)?,
                None => None,
            };
            if parent.is_none() && join.is_some_and(|join| !join.is_optional) && !fragment.counts_steps {
                continue;
            }
            fragment.reader.read_into(entry, page, &mut row)?;
            let steps_passed = self.apply((&fragment.steps, &residual), &mut row, parent, &mut spare)?;
            if fragment.counts_steps {
                self.count.steps.add_row(residual.selections.len(), steps_passed);
            }
            if steps_passed == fragment.steps.len() {
                self.count.kept += 1;
                if needs_whole_tokens {
                    self.distinct.begin_row(key);
                }
                self.emit(fragment, &mut row, &mut spare, ready)?;
            }
        }
        // Rows below the top-N threshold have passed the predicates too.
        self.count.kept =
            self.count.kept.max(kept_before + passed.partition_point(|position| *position < consumed) as u64);
        if fragment.counts_steps {
            self.count.steps.add_batch(&residual.selections, consumed);
        }
        Ok(consumed)
    }

    /// Counts the parents that pass each of their steps. The join itself only evaluates those that have children.
    fn count_parents(&mut self, join: &Parent, mut entries: &[Entry<'_>], page: &Bytes) -> Result<()> {
        let (environment, mut row, mut spare) = (self.environment.clone(), Row::new(), Row::new());
        while !entries.is_empty() {
            let mut batch = Batch::new(&join.reader, entries, &environment);
            let residual = batches::apply(&join.steps, &mut batch, &[], true);
            let (vectorized, consumed) = (residual.selections.len(), batch.entries().len());
            if vectorized < join.steps.len() {
                for &position in batch.selection() {
                    join.reader.read_into(entries[position], page, &mut row)?;
                    let passed = self.apply((&join.steps, &residual), &mut row, None, &mut spare)?;
                    self.count.parent_steps.add_row(vectorized, passed);
                }
            }
            self.count.parent_steps.add_batch(&residual.selections, consumed);
            entries = &entries[consumed..];
        }
        Ok(())
    }

    /// Returns a child's parent row after its steps. It is decoded once for all its children.
    fn find_parent<'c>(
        &self,
        join: &Parent,
        cursor: &'c mut Cursor<'_>,
        child: &[u8],
        spare: &mut Row,
    ) -> Result<Option<&'c [Value]>> {
        let Some(&entry) = cursor.seek(child) else { return Ok(None) };
        if cursor.decoded.is_none() {
            let mut row = Row::new();
            join.reader.read_into(entry, cursor.page, &mut row)?;
            let steps = (&join.steps[..], &Residual::default());
            let is_kept = self.apply(steps, &mut row, None, spare)? == join.steps.len();
            cursor.decoded = Some(is_kept.then_some(row));
        }
        Ok(cursor.decoded.as_ref().and_then(Option::as_deref))
    }

    /// Applies steps to a row, without the filters that it has passed. Returns the position of the step that removes it, or else the number of steps.
    fn apply(
        &self,
        (steps, residual): (&[Step], &Residual<'_>),
        row: &mut Row,
        parent: Option<&[Value]>,
        spare: &mut Row,
    ) -> Result<usize> {
        let context = context(&self.environment);
        for (position, step) in steps.iter().enumerate() {
            match step {
                Step::Keep(_) | Step::RuntimeFilter(..) if position < residual.passed => {
                    for (_, predicate) in residual.predicates.iter().filter(|(step, _)| *step == position) {
                        if !eval(predicate, row, context)?.is_true() {
                            return Ok(position);
                        }
                    }
                }
                Step::Keep(predicate) if eval(predicate, row, context)?.is_true() => {}
                Step::RuntimeFilter(column, filter)
                    if row
                        .get(*column)
                        .and_then(Value::as_int)
                        .is_none_or(|number| filter.passes(number)) => {}
                Step::Keep(_) | Step::RuntimeFilter(..) => return Ok(position),
                Step::Top(..) | Step::Ranks(_) => {}
                Step::Join(join) if join.only_filters => {
                    let has_match = match (&join.on, parent) {
                        (Some(on), Some(_)) => {
                            join.combine(row, parent, spare);
                            eval(on, spare, context)?.is_true()
                        }
                        _ => parent.is_some(),
                    };
                    if has_match == join.is_optional {
                        return Ok(position);
                    }
                }
                Step::Join(join) if parent.is_none() && !join.is_optional => return Ok(position),
                Step::Join(join) => {
                    join.combine(row, parent, spare);
                    if let (Some(on), Some(_)) = (&join.on, parent)
                        && !eval(on, spare, context)?.is_true()
                    {
                        if !join.is_optional {
                            return Ok(position);
                        }
                        join.combine(row, None, spare);
                    }
                    std::mem::swap(row, spare);
                }
                Step::HashJoin(join) if probe(join, row, context, spare)? => {}
                Step::HashJoin(_) => return Ok(position),
                Step::Make(exprs) => {
                    eval_into(exprs, row, context, spare)?;
                    std::mem::swap(row, spare);
                }
            }
        }
        Ok(steps.len())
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
            (None, Some(Step::Ranks(limit))) => {
                eval_into(limit.keys.iter().map(|key| &key.expr), row, context(&self.environment), spare)?;
                ready.append(&mut self.ranks.add(limit, (std::mem::take(spare), std::mem::take(row)))?);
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
        let Group { key, aggregates: accumulators, .. } = &mut self.groups[position];
        for (number, (aggregate, accumulator)) in aggregates.iter().zip(accumulators).enumerate() {
            if let Some(filter) = &aggregate.filter
                && !eval(filter, row, context)?.is_true()
            {
                continue;
            }
            eval_into(&aggregate.args, row, context, args)?;
            if aggregate.distinct && !self.distinct.insert(number, key, args)? {
                continue;
            }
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

/// Appends a row's match. Returns false if the join does not return the row.
fn probe(join: &HashJoin, row: &mut Row, context: Context<'_>, key: &mut Row) -> Result<bool> {
    eval_into(&join.keys, row, context, key)?;
    let (width, mut is_matched) = (row.len(), false);
    if let Some(position) = join.table.matches(key).next() {
        row.extend_from_slice(&join.table.rows[position]);
        is_matched =
            join.on.as_ref().map_or(Ok(true), |on| eval(on, row, context).map(|holds| holds.is_true()))?;
    }
    if !is_matched || !join.kind.returns_right() {
        row.truncate(width);
    }
    if join.kind.returns_right() {
        row.resize(width + join.width, Value::Null);
    }
    Ok(join.returns_matched().is_none_or(|wanted| wanted == is_matched))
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
