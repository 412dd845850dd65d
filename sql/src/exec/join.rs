//! Joins: each left row with its right ones, which are looked up for it, found by equal values, or tried one after the other.
//!
//! Right rows that do not fit into memory go to disk, and so do the left ones. Both are split by the hash of the values that must be equal, and
//! each part is joined for itself; without such values all rows are in one part. If the right rows of a part still do not fit, as many are taken
//! as do, and the left ones are read again for the others.

use super::hashing::{HashIndex, hash};
use super::kept::Kept;
use super::{Exec, Outer, Row, Running, computed_weight, needs_database, place_of, weight, within};
use crate::effort::{STEP, spend};
use crate::errand::Sieve;
use crate::error::Result;
use crate::expr::Kind;
use crate::plan::{Join, JoinKind, Plan};
use crate::value::{Value, equal};

/// Pairs of one batch, and pairs that are tried before the statement may be stopped.
const BATCH: usize = 4096;

/// Parts that rows on disk are split into.
const PARTS: usize = 32;

/// Where left rows come from.
enum Left<'p> {
    Plan(Running<'p>),
    Disk(Kept),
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
    /// The right rows until they are read. None as well for rows that are looked up.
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
    found: std::vec::IntoIter<Vec<Row>>,
    current: Option<Current>,
    /// None for rows that are looked up.
    right: Option<Right>,
    is_over: bool,
}

/// The left row whose turn it is.
struct Current {
    left: Row,
    number: usize,
    others: Others,
    /// How many of the others have been tried.
    tried: usize,
    has_pair: bool,
    /// Bytes that were gathered for it.
    bytes: usize,
}

/// What may be its partner.
enum Others {
    LookedUp(Vec<Row>),
    /// So many right rows.
    All(usize),
    /// Right rows in these places.
    Some(Vec<usize>),
}

/// All right rows.
struct Right {
    rows: Vec<Row>,
    /// Those that have been in a pair, where others stay as well.
    met: Vec<bool>,
    /// By the values that pairs are found by.
    by_key: Option<HashIndex>,
    /// These values, row after row.
    keys: Vec<Value>,
    /// What they take of the statement's memory.
    bytes: usize,
}

impl<'p> JoinState<'p> {
    pub(super) fn new(join: &'p Join, outer: Outer) -> Self {
        let left = Left::Plan(Running::new(&join.left, outer.clone()));
        Self {
            join,
            left,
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
        }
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
        if let (Left::Plan(left), JoinKind::Inner | JoinKind::Right) = (&mut self.left, self.join.kind) {
            for (number, (key, _)) in self.join.keys.iter().enumerate() {
                if let Kind::Column { level: 0, index } = key.kind {
                    left.sieve(index, &|| {
                        Sieve::of(right.keys.iter().skip(number).step_by(self.join.keys.len()))
                    });
                }
            }
        }
        self.right = Some(right);
        Ok(())
    }

    /// See [`Running::sieve`].
    pub(super) fn sieve(&mut self, column: usize, make: &dyn Fn() -> Option<Sieve>) {
        let (Left::Plan(left), JoinKind::Inner | JoinKind::Left) = (&mut self.left, self.join.kind) else {
            return;
        };
        match (column.checked_sub(self.join.left_width), &mut self.unread) {
            (None, _) => left.sieve(column, make),
            (Some(column), Some(right)) if self.join.kind == JoinKind::Inner => right.sieve(column, make),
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
        if let Left::Plan(mut left) = std::mem::replace(&mut self.left, Left::Disk(Kept::default())) {
            while let Some(rows) = left.next(exec).await? {
                for row in rows {
                    let part = self.part_of(&row, false, exec)?;
                    self.parts[part].left.push(&row, exec).await?;
                }
            }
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
    fn end_left(&mut self, mut current: Current, pairs: &mut Vec<Row>, exec: &mut Exec<'_>) -> Result<()> {
        exec.release(current.bytes);
        if !matches!(self.join.kind, JoinKind::Left | JoinKind::Full) {
            return Ok(());
        }
        if current.has_pair && self.comes_again {
            let more = (current.number + 1).saturating_sub(self.had_pair.len());
            exec.charge(more)?;
            self.had_pair.resize(self.had_pair.len() + more, false);
            self.had_pair[current.number] = true;
        }
        let had_pair = self.had_pair.get(current.number).is_some_and(|had_pair| *had_pair);
        if !current.has_pair && !had_pair && !self.comes_again {
            current.left.resize(current.left.len() + self.join.right_width, Value::Null);
            pairs.push(current.left);
        }
        Ok(())
    }

    fn indexed(&self, rows: Vec<Row>, mut bytes: usize, exec: &mut Exec<'_>) -> Result<Right> {
        let met = vec![false; rows.len()];
        if self.join.keys.is_empty() {
            return Ok(Right { rows, met, by_key: None, keys: Vec::new(), bytes });
        }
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
        let by_key = HashIndex::new(keys.chunks(self.join.keys.len()).map(hash));
        Ok(Right { rows, met, by_key: Some(by_key), keys, bytes })
    }

    /// The next pairs; none at the end. There may be no pairs in a batch.
    pub(super) async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        if self.is_over {
            return Ok(None);
        }
        if let Some(right) = self.unread.take() {
            self.gather_right(right, exec).await?;
        }
        let (mut pairs, room) = (Vec::new(), exec.batch_room());
        while pairs.len() < BATCH && room.is_left() {
            if self.current.is_none() {
                let Some(left) = self.lefts.next() else {
                    let lefts = match &mut self.left {
                        Left::Plan(left) => left.next(exec).await?,
                        Left::Disk(left) => left.next(exec).await?,
                    };
                    match lefts {
                        Some(lefts) => {
                            if let Plan::Scan(scan) = &self.join.right
                                && self.join.is_lateral
                                && scan.reads_one_key()
                            {
                                let found = exec.read_for_each(scan, &lefts, &self.outer).await?;
                                exec.note(place_of(&self.join.right), |part| {
                                    part.runs += lefts.len() as u64;
                                    part.rows += found.iter().map(Vec::len).sum::<usize>() as u64;
                                });
                                self.found = found.into_iter();
                            }
                            self.lefts = lefts.into_iter();
                        }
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
                        None => exec.collect(&self.join.right, &within(&self.outer, &left)).await?,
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
        let needs = self.join.on.as_ref().is_some_and(needs_database);
        for tried in 0..BATCH {
            let (other, place) = match (&current.others, &self.right) {
                (Others::LookedUp(rows), _) => (rows.get(current.tried), None),
                (Others::All(count), Some(right)) => {
                    (right.rows.get(current.tried).filter(|_| current.tried < *count), Some(current.tried))
                }
                (Others::Some(places), Some(right)) => {
                    let place = places.get(current.tried).copied();
                    (place.and_then(|place| right.rows.get(place)), place)
                }
                (_, None) => (None, None),
            };
            let Some(other) = other else {
                self.end_left(current, pairs, exec)?;
                return Ok(tried);
            };
            current.tried += 1;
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
                pairs.push(pair);
                if let (Some(right), Some(place)) = (&mut self.right, place) {
                    right.met[place] = true;
                }
            }
        }
        self.current = Some(current);
        Ok(BATCH)
    }

    fn candidates(&self, right: &Right, left: &Row, exec: &Exec<'_>) -> Result<Others> {
        let Some(by_key) = &right.by_key else { return Ok(Others::All(right.rows.len())) };
        let key = self
            .join
            .keys
            .iter()
            .map(|(expr, _)| exec.value(expr, left, &self.outer))
            .collect::<Result<Row>>()?;
        if key.iter().any(Value::is_null) {
            return Ok(Others::Some(Vec::new()));
        }
        let is_same = |at: &usize| equal(&right.keys[at * key.len()..][..key.len()], &key);
        Ok(Others::Some(by_key.places(&key).filter(is_same).collect()))
    }

    /// Right rows that have no partner, where these stay.
    fn rest(&mut self) -> Vec<Row> {
        let stays = matches!(self.join.kind, JoinKind::Right | JoinKind::Full);
        let Some(right) = self.right.take().filter(|_| stays) else { return Vec::new() };
        let alone = right.rows.into_iter().zip(right.met).filter(|(_, met)| !met);
        let width = self.join.left_width;
        alone.map(|(row, _)| std::iter::repeat_n(Value::Null, width).chain(row).collect()).collect()
    }
}
