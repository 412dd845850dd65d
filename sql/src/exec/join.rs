//! Joins: each left row with its right ones, which are looked up for it, found by equal values, or tried one after the other.
//!
//! A join that may use either index lookups or a hash table changes its method when the number of left rows proves the estimate wrong.
//!
//! Right rows that do not fit into memory go to disk, and so do the left ones. Both are split by the hash of the values that must be equal, and
//! each part is joined for itself; without such values all rows are in one part. If the right rows of a part still do not fit, as many are taken
//! as do, and the left ones are read again for the others.

use super::fetch::{Matches, look_up_all};
use super::keys::keys_of;
use super::pushdown::{Pipeline, all_portable, driving_scan};
use super::scan::ScanState;
use super::sent::Sent;
use super::spill::Kept;
use super::{Exec, Outer, Running, computed_weight, place_of, within};
use crate::effort::{STEP, spend};
use crate::error::Result;
use crate::hashing::hash;
use crate::plan::{Expr, Join, JoinKind, Kind, Plan};
use crate::pushdown::{HashJoin, HashTable, RuntimeFilter, Step};
use crate::store::is_exact;
use crate::value::{Row, Value, equal, weight};
use std::sync::Arc;

/// Pairs of one batch, and pairs that are tried before the statement may be stopped.
const BATCH: usize = 4096;

/// Parts that rows on disk are split into.
const PARTS: usize = 32;

/// The most left rows that are read ahead to see whether a hash table is needed.
const PEEKED_MAX: usize = 256;

/// The most keys that replace the scan of the left side.
const LEFT_KEYS_MAX: usize = 50_000;

/// The largest hash table that is sent to other nodes, by its size in memory.
const BROADCAST_BYTES_MAX: usize = 4 << 20;

/// The entries of each range that a batch of lookups reads. A semi or anti join mostly needs one.
const LOOKUP_PAGE: usize = 64;
const EXISTENCE_PAGE: usize = 4;

/// Where left rows come from.
enum Left<'p> {
    Plan(Running<'p>),
    Disk(Kept),
}

impl Left<'_> {
    async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        match self {
            Self::Plan(running) => running.next(exec).await,
            Self::Disk(kept) => kept.next(exec).await,
        }
    }
}

/// Left and right rows on disk that belong together.
#[derive(Default)]
struct Part {
    left: Kept,
    right: Kept,
    /// Some of its right rows were joined before.
    has_begun: bool,
}

/// A join that has begun.
pub(super) struct JoinState<'p> {
    join: &'p Join,
    outer: Outer,
    left: Left<'p>,
    has_begun: bool,
    /// It has built its hash table, or decided against one.
    has_method: bool,
    /// The right rows until they are read. None for a lateral join.
    unread: Option<Running<'p>>,
    /// Rows that are still to be joined.
    parts: Vec<Part>,
    /// The left rows come again for other right ones.
    comes_again: bool,
    /// Left rows that had a partner when they came before, by their numbers. Known where left rows without a partner stay.
    had_pair: Vec<bool>,
    /// How many left rows came in this turn.
    count: usize,
    /// Left rows whose turn is still to come.
    lefts: std::vec::IntoIter<Row>,
    /// The right rows of each, if they were looked up together.
    found: std::vec::IntoIter<Matches<'p>>,
    current: Option<Current<'p>>,
    /// None for rows that are looked up.
    right: Option<Right>,
    is_over: bool,
    /// Those of joins above, if this one may be co-located.
    runtime_filters: Vec<Step>,
    /// The results, if the partition leaders run the join.
    sent: Option<Sent<'p>>,
}

/// The left row whose turn it is.
struct Current<'p> {
    left: Row,
    number: usize,
    others: Others<'p>,
    /// How many of the others have been tried.
    tried: usize,
    has_pair: bool,
    /// Bytes that were gathered for it.
    bytes: usize,
}

/// What may be its partner.
enum Others<'p> {
    LookedUp(Matches<'p>),
    /// So many right rows.
    All(usize),
    /// Right rows in these places.
    Some(Vec<usize>),
}

/// All right rows.
struct Right {
    table: Arc<HashTable>,
    /// Those that have been in a pair, where others stay as well.
    met: Vec<bool>,
    /// What they take of the statement's memory.
    bytes: usize,
}

impl<'p> JoinState<'p> {
    pub(super) fn new(join: &'p Join, outer: Outer) -> Self {
        let left = Left::Plan(Running::new(&join.left, outer.clone()));
        Self {
            join,
            left,
            has_begun: false,
            has_method: false,
            unread: (!join.is_lateral).then(|| Running::new(&join.right, outer.clone())),
            parts: Vec::new(),
            comes_again: false,
            had_pair: Vec::new(),
            count: 0,
            lefts: Vec::new().into_iter(),
            found: Vec::new().into_iter(),
            current: None,
            outer,
            right: None,
            is_over: false,
            runtime_filters: Vec::new(),
            sent: None,
        }
    }

    /// See [`Running::pipeline`].
    pub(super) async fn pipeline(&mut self, exec: &mut Exec<'_>) -> Result<Option<Pipeline<'p>>> {
        let join = self.join;
        if let Some(mut pipeline) = Pipeline::of_colocated(join, exec) {
            pipeline.steps.extend_from_slice(&self.runtime_filters);
            return Ok(Some(pipeline));
        }
        let is_large = driving_scan(&join.left)
            .is_some_and(|scan| scan.table.statistics.is_some() && scan.first_page.is_none());
        if !is_large || join.keys.is_empty() || join.is_lateral || join.kind.preserves_right() {
            return Ok(None);
        }
        let (keys, on) =
            (all_portable(join.keys.iter().map(|(key, _)| key), exec), all_portable(&join.on, exec));
        let (Some(keys), Some(mut on)) = (keys, on) else { return Ok(None) };

        self.choose_method(exec).await?;
        let (Left::Plan(left), Some(Right { table, bytes, .. })) = (&mut self.left, &self.right) else {
            return Ok(None);
        };
        let needs_one_match = !join.kind.returns_right() && join.on.is_none() || table.is_unique();
        if !needs_one_match || self.lefts.len() > 0 {
            return Ok(None);
        }
        let bytes_max = if exec.database.is_distributed() { BROADCAST_BYTES_MAX } else { usize::MAX };
        let fits = |pipeline: &Pipeline<'_>| pipeline.bytes + bytes <= bytes_max;
        let Some(mut pipeline) = left.pipeline(exec).await?.filter(fits) else { return Ok(None) };
        pipeline.bytes += bytes;
        let step =
            HashJoin { kind: join.kind, keys, table: table.clone(), width: join.right_width, on: on.pop() };
        Ok(Some(pipeline.then(Step::HashJoin(Box::new(step)))))
    }

    async fn begin(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        // Without an aggregate above, a broadcast would only send wider rows over the network.
        if (!exec.database.is_distributed() || super::colocated::sides(self.join).is_some())
            && let Some(pipeline) = self.pipeline(exec).await?
        {
            self.sent = Sent::new(pipeline, None, &self.outer, exec).await?;
        }
        if self.sent.is_none() { self.choose_method(exec).await } else { Ok(()) }
    }

    /// Builds the hash table, unless lookups are expected or seen to be cheaper.
    async fn choose_method(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        if std::mem::replace(&mut self.has_method, true) {
            return Ok(());
        }
        match self.join.lookup.as_ref().filter(|lookup| !lookup.is_of_left) {
            Some(lookup) if lookup.is_preferred => return Ok(()),
            Some(lookup)
                if self.has_few_lefts(lookup.break_even.unwrap_or(0).min(PEEKED_MAX), exec).await? =>
            {
                exec.note(place_of(self.join), |join| join.has_switched = true);
                return Ok(());
            }
            _ => {}
        }
        match self.unread.take() {
            Some(right) => self.gather_right(right, exec).await,
            None => Ok(()),
        }
    }

    /// Reads ahead to see whether there are no more left rows than this.
    async fn has_few_lefts(&mut self, few: usize, exec: &mut Exec<'_>) -> Result<bool> {
        // Another join would start its scans before this one has given them a runtime filter.
        let mut below = &self.join.left;
        while let Plan::Project { input, .. } | Plan::Filter { input, .. } = below {
            below = input;
        }
        let is_hash_join = matches!(below, Plan::Join(join) if !join.lookup.as_ref().is_some_and(|lookup| lookup.is_preferred));
        let (Left::Plan(left), false) = (&mut self.left, is_hash_join) else { return Ok(false) };
        let mut rows = Vec::new();
        while rows.len() <= few {
            match left.next(exec).await? {
                Some(more) => rows.extend(more),
                None => {
                    self.left = Left::Disk(Kept::default());
                    break;
                }
            }
        }
        // Only a scan that has not begun can be pushed down with the join.
        if let (Left::Plan(left), Plan::Scan(scan)) = (&mut self.left, &self.join.left)
            && scan.is_long()
            && !scan.filter.as_ref().is_some_and(Expr::is_volatile)
            && scan.estimate.is_some_and(|estimate| estimate.rows > 8.0 * rows.len() as f64)
            && left.rewind_scan()
        {
            return Ok(false);
        }
        self.lefts = rows.into_iter();
        Ok(self.lefts.len() <= few)
    }

    /// Looks up the matches of the next left rows, or switches to a hash table if there have been too many.
    async fn look_up_lefts(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        let (Some(lookup), Plan::Scan(scan)) = (&self.join.lookup, &self.join.right) else { return Ok(()) };
        if lookup.break_even.is_some_and(|rows| self.count + self.lefts.len() > rows)
            && let Some(right) = self.unread.take()
        {
            exec.note(place_of(self.join), |join| join.has_switched = true);
            return self.gather_right(right, exec).await;
        }
        let page = if self.join.kind.returns_right() || scan.filter.is_some() {
            LOOKUP_PAGE
        } else {
            EXISTENCE_PAGE
        };
        let found =
            look_up_all((scan, &lookup.access), self.lefts.as_slice(), page, &self.outer, exec).await?;
        exec.note(place_of(&self.join.right), |part| {
            part.runs += found.len() as u64;
            part.rows += found.iter().map(|matches| matches.rows.len() as u64).sum::<u64>();
        });
        self.found = found.into_iter();
        Ok(())
    }

    /// Replaces the scan of the left side by lookups of the right rows, if these are few.
    async fn look_up_rights(&mut self, rights: &[Row], exec: &mut Exec<'_>) -> Result<()> {
        let (Some(lookup), Plan::Scan(scan)) = (&self.join.lookup, &self.join.left) else { return Ok(()) };
        if !lookup.is_of_left || lookup.break_even.is_none_or(|rows| rights.len() > rows / 4) {
            return Ok(());
        }
        let mut keys = Vec::new();
        for right in rights {
            keys.extend(keys_of(&scan.table, &lookup.access, right, &self.outer, exec).await?);
            if keys.len() > LEFT_KEYS_MAX {
                return Ok(());
            }
        }
        keys.sort_unstable();
        keys.dedup();
        exec.note(place_of(self.join), |join| join.has_switched = true);
        let scan = ScanState::of_keys(scan, &lookup.access, keys, self.outer.clone());
        self.left = Left::Plan(Running::of_scan(&self.join.left, scan, self.outer.clone()));
        Ok(())
    }

    /// Whether a row that an index has found matches in all keys, of which the index may have only some.
    fn has_equal_keys(&self, left: &Row, right: &Row, exec: &Exec<'_>) -> Result<bool> {
        if matches!(&self.join.keys[..], [(key, _)] if is_exact(key.ty)) {
            return Ok(true);
        }
        for (of_left, of_right) in &self.join.keys {
            let values = [exec.value(of_left, left, &self.outer)?, exec.value(of_right, right, &self.outer)?];
            if values[0].is_null() || !equal(&values[..1], &values[1..]) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Reads the right rows, or splits both sides if these are too many.
    async fn gather_right(&mut self, mut running: Running<'p>, exec: &mut Exec<'_>) -> Result<()> {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while let Some(more) = running.next(exec).await? {
            let added = weight(&more);
            // Half of the memory is for others.
            let is_full = !exec.has_room(added + exec.memory_max / 2);
            if is_full && exec.may_keep(bytes + added) {
                rows.extend(more);
                self.split(rows, running, exec).await?;
                exec.release(bytes);
                return self.next_part(exec).await.map(drop);
            }
            exec.charge(added)?;
            bytes += added;
            rows.extend(more);
        }
        let right = self.indexed(rows, bytes, exec)?;
        self.look_up_rights(&right.table.rows, exec).await?;
        if let (Left::Plan(left), false) = (&mut self.left, self.join.kind.preserves_left()) {
            for (number, (key, _)) in self.join.keys.iter().enumerate() {
                if let Kind::Column { level: 0, index } = key.kind {
                    left.add_runtime_filter(index, &|| {
                        RuntimeFilter::of(right.table.keys.iter().skip(number).step_by(self.join.keys.len()))
                    });
                }
            }
        }
        self.right = Some(right);
        Ok(())
    }

    /// See [`Running::add_runtime_filter`].
    pub(super) fn add_runtime_filter(&mut self, column: usize, make: &dyn Fn() -> Option<RuntimeFilter>) {
        let (Left::Plan(left), false) = (&mut self.left, self.join.kind.preserves_right()) else {
            return;
        };
        if super::colocated::sides(self.join).is_some() {
            self.runtime_filters.extend(make().map(|filter| Step::RuntimeFilter(column, filter)));
        }
        match (column.checked_sub(self.join.left_width), &mut self.unread) {
            (None, _) => left.add_runtime_filter(column, make),
            (Some(column), Some(right)) if self.join.kind == JoinKind::Inner => {
                right.add_runtime_filter(column, make)
            }
            (Some(_), _) => {}
        }
    }

    /// Puts all rows of both sides on disk, those that may be partners into the same part.
    async fn split(&mut self, rights: Vec<Row>, mut rest: Running<'p>, exec: &mut Exec<'_>) -> Result<()> {
        self.parts.resize_with(PARTS, Default::default);
        let mut next = Some(rights);
        while let Some(rows) = next {
            for row in rows {
                let part = self.part_of(&row, true, exec)?;
                self.parts[part].right.push(&row, exec).await?;
            }
            next = rest.next(exec).await?;
        }
        let mut left = std::mem::replace(&mut self.left, Left::Disk(Kept::default()));
        let mut next = Some(self.lefts.by_ref().collect::<Vec<_>>());
        while let Some(rows) = next {
            for row in rows {
                let part = self.part_of(&row, false, exec)?;
                self.parts[part].left.push(&row, exec).await?;
            }
            next = left.next(exec).await?;
        }
        for part in &mut self.parts {
            part.left.close(exec).await?;
            part.right.close(exec).await?;
        }
        Ok(())
    }

    fn part_of(&self, row: &[Value], is_right: bool, exec: &Exec<'_>) -> Result<usize> {
        let key = |(left, right)| exec.value(if is_right { right } else { left }, row, &self.outer);
        let keys = self.join.keys.iter().map(|(left, right)| key((left, right))).collect::<Result<Row>>()?;
        // The lowest bits tell the rows of a part apart.
        Ok((hash(&keys) >> 32) as usize % PARTS)
    }

    /// Goes on with the next part, or with more right rows of the same one, if there are any.
    async fn next_part(&mut self, exec: &mut Exec<'_>) -> Result<bool> {
        let Some(mut part) = self.parts.pop() else { return Ok(false) };
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while let Some(more) = part.right.next(exec).await? {
            let added = weight(&more);
            exec.charge(added)?;
            bytes += added;
            rows.extend(more);
            // Half of the memory is for others.
            if !exec.has_room(added + exec.memory_max / 2) {
                break;
            }
        }
        self.right = Some(self.indexed(rows, bytes, exec)?);
        if !part.has_begun {
            exec.release(self.had_pair.len());
            self.had_pair.clear();
        }
        self.count = 0;
        self.left = Left::Disk(part.left.clone());
        self.comes_again = !part.right.is_empty();
        if self.comes_again {
            self.parts.push(Part { has_begun: true, ..part });
        }
        Ok(true)
    }

    /// A left row has been held against all right ones that there are in this turn.
    fn end_left(
        &mut self,
        mut current: Current<'p>,
        pairs: &mut Vec<Row>,
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        exec.release(current.bytes);
        if matches!(self.join.kind, JoinKind::Inner | JoinKind::Right) {
            return Ok(());
        }
        let had_pair = self.had_pair.get(current.number).is_some_and(|had_pair| *had_pair);
        if current.has_pair && self.comes_again {
            let more = (current.number + 1).saturating_sub(self.had_pair.len());
            exec.charge(more)?;
            self.had_pair.resize(self.had_pair.len() + more, false);
            self.had_pair[current.number] = true;
        }
        let is_returned = match self.join.kind {
            JoinKind::Semi => current.has_pair,
            _ => !current.has_pair && !self.comes_again,
        };
        if is_returned && !had_pair {
            current.left.resize(self.join.width(), Value::Null);
            pairs.push(current.left);
        }
        Ok(())
    }

    fn indexed(&self, rows: Vec<Row>, mut bytes: usize, exec: &mut Exec<'_>) -> Result<Right> {
        let met = vec![false; rows.len()];

        let mut keys = Vec::with_capacity(rows.len() * self.join.keys.len());
        for row in &rows {
            for (_, right) in &self.join.keys {
                let key = exec.value(right, row, &self.outer)?;
                let more = computed_weight(std::iter::once(right), std::slice::from_ref(&key));
                exec.charge(more)?;
                bytes += more;
                keys.push(key);
            }
        }
        Ok(Right { table: Arc::new(HashTable::new(rows, keys)), met, bytes })
    }

    /// The next pairs; none at the end. There may be no pairs in a batch.
    pub(super) async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        if self.is_over {
            return Ok(None);
        }
        if !std::mem::replace(&mut self.has_begun, true) {
            Box::pin(self.begin(exec)).await?;
        }
        if let Some(sent) = &mut self.sent {
            return Box::pin(sent.next(exec)).await;
        }
        let (mut pairs, room) = (Vec::new(), exec.batch_room());
        while pairs.len() < BATCH && room.is_left() {
            if self.current.is_none() {
                if self.right.is_none() && self.found.len() == 0 && self.lefts.len() > 0 {
                    Box::pin(self.look_up_lefts(exec)).await?;
                }
                let Some(left) = self.lefts.next() else {
                    // A consumer with a limit may need no more.
                    if !pairs.is_empty() && self.right.is_none() {
                        break;
                    }
                    match self.left.next(exec).await? {
                        Some(lefts) => self.lefts = lefts.into_iter(),
                        None => {
                            exec.release(self.right.as_ref().map_or(0, |right| right.bytes));
                            pairs.extend(self.rest());
                            self.is_over = !self.next_part(exec).await?;
                            break;
                        }
                    }
                    continue;
                };
                let before = exec.memory;
                let others = match &self.right {
                    None => Others::LookedUp(match self.found.next() {
                        Some(found) => found,
                        None => Matches {
                            rows: exec.collect(&self.join.right, &within(&self.outer, &left)).await?,
                            rest: None,
                        },
                    }),
                    Some(right) => self.candidates(right, &left, exec)?,
                };
                let bytes = exec.memory.saturating_sub(before);
                let number = self.count;
                self.count += 1;
                self.current = Some(Current { left, number, others, tried: 0, has_pair: false, bytes });
            }
            let tried = self.pair(&mut pairs, exec).await?;
            exec.pause(tried).await?;
        }
        Ok(Some(pairs))
    }

    /// Pairs the current left row with its next partners, and answers how many it has tried.
    async fn pair(&mut self, pairs: &mut Vec<Row>, exec: &mut Exec<'_>) -> Result<usize> {
        let Some(mut current) = self.current.take() else { return Ok(0) };
        let needs = self.join.on.as_ref().is_some_and(Expr::needs_database);
        for tried in 0..BATCH {
            if let Others::LookedUp(Matches { rows, rest }) = &mut current.others
                && current.tried == rows.len()
                && let Some(scan) = rest
            {
                match Box::pin(scan.next(exec)).await? {
                    Some(more) => (*rows, current.tried) = (more, 0),
                    None => *rest = None,
                }
                self.current = Some(current);
                return Ok(tried);
            }
            let (other, place) = match (&current.others, &self.right) {
                (Others::LookedUp(matches), _) => (matches.rows.get(current.tried), None),
                (Others::All(count), Some(right)) => (
                    right.table.rows.get(current.tried).filter(|_| current.tried < *count),
                    Some(current.tried),
                ),
                (Others::Some(places), Some(right)) => {
                    let place = places.get(current.tried).copied();
                    (place.and_then(|place| right.table.rows.get(place)), place)
                }
                (_, None) => (None, None),
            };
            let Some(other) = other else {
                self.end_left(current, pairs, exec)?;
                return Ok(tried);
            };
            current.tried += 1;
            if place.is_none() && !self.has_equal_keys(&current.left, other, exec)? {
                continue;
            }
            spend((current.left.len() + other.len()) * STEP)?;
            let mut pair = Vec::with_capacity(current.left.len() + other.len());
            pair.extend_from_slice(&current.left);
            pair.extend_from_slice(other);
            let holds = match &self.join.on {
                None => true,
                Some(on) => {
                    if needs {
                        exec.prepare(on, &pair, &self.outer).await?;
                    }
                    exec.value(on, &pair, &self.outer)?.is_true()
                }
            };
            if holds {
                current.has_pair = true;
                if !self.join.kind.returns_right() {
                    self.end_left(current, pairs, exec)?;
                    return Ok(tried);
                }
                pairs.push(pair);
                if let (Some(right), Some(place)) = (&mut self.right, place) {
                    right.met[place] = true;
                }
            }
        }
        self.current = Some(current);
        Ok(BATCH)
    }

    fn candidates(&self, right: &Right, left: &Row, exec: &Exec<'_>) -> Result<Others<'p>> {
        if self.join.keys.is_empty() {
            return Ok(Others::All(right.table.rows.len()));
        }
        let key = self
            .join
            .keys
            .iter()
            .map(|(expr, _)| exec.value(expr, left, &self.outer))
            .collect::<Result<Row>>()?;
        let needed = if self.join.kind.returns_right() || self.join.on.is_some() { usize::MAX } else { 1 };
        Ok(Others::Some(right.table.matches(&key).take(needed).collect()))
    }

    /// Right rows that have no partner, where these stay.
    fn rest(&mut self) -> Vec<Row> {
        let Some(right) = self.right.take().filter(|_| self.join.kind.preserves_right()) else {
            return Vec::new();
        };
        let alone = right.table.rows.iter().zip(right.met).filter(|(_, met)| !met);
        let width = self.join.left_width;
        alone
            .map(|(row, _)| std::iter::repeat_n(Value::Null, width).chain(row.iter().cloned()).collect())
            .collect()
    }
}
