//! Joins: by index lookups, with a hash table, or as a nested loop.

mod catalog;
mod method;
mod spill;

use super::fetch::Matches;
use super::running_fragment::RunningFragment;
use super::spatial::JoinTree;
use super::spill::SpilledRows;
use super::{Exec, Operator, Outer, computed_weight, within};
use std::sync::Arc;
use trandb_api::boxed;
use trandb_sql_catalog::encoding::is_exact;
use trandb_sql_catalog::index::spatial::RTree;
use trandb_sql_expr::plan::{Expr, Join, JoinKind, Kind, SpatialJoinKey};
use trandb_sql_expr::pushdown::{HashTable, RuntimeFilter, Step};
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value, equal, weight};

/// The pairs in one batch, and the pairs that are tested between two cancellation checks.
const BATCH: usize = 4096;

/// The most rows with an equal key that a spatial join tests without its R-tree.
const TESTED_MAX: usize = 8;

enum Left<'p> {
    Plan(Operator<'p>),
    Disk(SpilledRows),
}

impl Left<'_> {
    async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        match self {
            Self::Plan(running) => running.next(exec).await,
            Self::Disk(kept) => kept.next(exec).await,
        }
    }
}

/// A spill partition: the left and right rows on disk that can match each other.
#[derive(Default)]
struct Part {
    left: SpilledRows,
    right: SpilledRows,
    /// Some of its right rows have been joined already.
    has_begun: bool,
}

pub(super) struct JoinState<'p> {
    join: &'p Join,
    outer: Outer,
    left: Left<'p>,
    has_begun: bool,
    /// The join has built its hash table, or decided against one.
    has_method: bool,
    /// The right rows until they are read. None for a lateral join.
    unread: Option<Operator<'p>>,
    /// The spill partitions that remain to be joined.
    parts: Vec<Part>,
    /// The left rows will be read again for further right rows.
    rereads_left: bool,
    /// By position, whether each left row matched in an earlier pass. Only tracked if unmatched left rows are returned.
    had_pair: Vec<bool>,
    /// The number of left rows read in this pass.
    count: usize,
    /// The left rows that remain to be processed.
    lefts: std::vec::IntoIter<Row>,
    /// The right rows of each, if they were looked up together.
    found: std::vec::IntoIter<Matches<'p>>,
    current: Option<Current<'p>>,
    /// None for rows that are looked up.
    right: Option<Right>,
    is_over: bool,
    /// The join evaluates volatile expressions, and its consumer wants their effects row by row.
    is_lazy: bool,
    /// The runtime filters of joins above, if this one may be co-located.
    runtime_filters: Vec<Step>,
    /// The results, if the partition leaders run the join.
    sent: Option<RunningFragment<'p>>,
}

struct Current<'p> {
    left: Row,
    number: usize,
    others: RightCandidates<'p>,
    /// The number of candidates tested so far.
    tried: usize,
    has_pair: bool,
    /// The memory charged for it.
    bytes: usize,
}

/// The candidate right rows of a left row.
enum RightCandidates<'p> {
    LookedUp(Matches<'p>),
    /// All right rows, with their number.
    All(usize),
    /// The right rows at these positions.
    Some(Vec<usize>),
}

/// All right rows.
struct Right {
    table: Arc<HashTable>,
    tree: Option<Box<JoinTree>>,
    /// Whether each row has matched, if unmatched right rows are returned too.
    met: Vec<bool>,
    /// The statement memory charged for the rows.
    bytes: usize,
}

/// Whether a row that an index has found matches in all keys, of which the index may have only some.
pub(super) fn has_equal_keys(
    join: &Join,
    (left, right): (&Row, &Row),
    outer: &Outer,
    exec: &Exec<'_>,
) -> Result<bool> {
    let is_by_box = join.lookup.as_ref().is_some_and(|lookup| lookup.access.spatial.is_some());
    if !is_by_box && matches!(&join.keys[..], [(key, _)] if is_exact(key.ty)) {
        return Ok(true);
    }
    for (of_left, of_right) in &join.keys {
        let values = [exec.value(of_left, left, outer)?, exec.value(of_right, right, outer)?];
        if values[0].is_null() || !equal(&values[..1], &values[1..]) {
            return Ok(false);
        }
    }
    Ok(true)
}

impl<'p> JoinState<'p> {
    pub(super) fn new(join: &'p Join, outer: Outer) -> Self {
        let left = Left::Plan(Operator::new(&join.left, outer.clone()));
        Self {
            join,
            left,
            has_begun: false,
            has_method: false,
            unread: (!join.is_lateral).then(|| Operator::new(&join.right, outer.clone())),
            parts: Vec::new(),
            rereads_left: false,
            had_pair: Vec::new(),
            count: 0,
            lefts: Vec::new().into_iter(),
            found: Vec::new().into_iter(),
            current: None,
            outer,
            right: None,
            is_over: false,
            is_lazy: false,
            runtime_filters: Vec::new(),
            sent: None,
        }
    }

    /// Reads the right rows, or splits both sides if these are too many.
    async fn gather_right(&mut self, mut running: Operator<'p>, exec: &mut Exec<'_>) -> Result<()> {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while let Some(more) = running.next(exec).await? {
            let added = weight(&more);
            let is_full = !exec.fits_in_memory(added);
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
        if !self.join.kind.preserves_left() {
            self.restrict_left(&right.table);
        }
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

    /// See [`Operator::add_runtime_filter`].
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

    /// Finishes a left row after it has been tested against all right rows of this pass.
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
        if current.has_pair && self.rereads_left {
            let more = (current.number + 1).saturating_sub(self.had_pair.len());
            exec.charge(more)?;
            self.had_pair.resize(self.had_pair.len() + more, false);
            self.had_pair[current.number] = true;
        }
        let is_returned = match self.join.kind {
            JoinKind::Semi => current.has_pair,
            _ => !current.has_pair && !self.rereads_left,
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

        let mut tree = None;
        if self.join.is_spatial
            && let Some(key) = SpatialJoinKey::of(self.join)
        {
            exec.charge(rows.len() * RTree::REGION_BYTES)?;
            bytes += rows.len() * RTree::REGION_BYTES;
            tree = Some(Box::new(JoinTree::new(key, &rows, &self.outer, exec)));
        }
        Ok(Right { table: Arc::new(HashTable::new(rows, keys)), tree, met, bytes })
    }

    /// See [`Operator::evaluate_on_demand`]. A join with effects returns the pairs of each left row before it reads the next one.
    pub(super) fn evaluate_on_demand(&mut self) {
        if let Left::Plan(left) = &mut self.left {
            left.evaluate_on_demand(Expr::has_effects);
        }
        self.is_lazy = self.join.has_ordered_effects();
    }

    /// Returns the next batch, which may be empty, or `None` at the end.
    pub(super) async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        if self.is_over {
            return Ok(None);
        }
        if !std::mem::replace(&mut self.has_begun, true) {
            boxed(|| self.begin(exec)).await?;
        }
        if let Some(sent) = &mut self.sent {
            return Box::pin(sent.next(exec)).await;
        }
        let (mut pairs, allowance) = (Vec::new(), exec.batch_allowance());
        while pairs.len() < BATCH && allowance.is_left() {
            if self.current.is_none() {
                if self.right.is_none() && self.found.len() == 0 && self.lefts.len() > 0 {
                    boxed(|| self.look_up_lefts(exec)).await?;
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
                    None => RightCandidates::LookedUp(match self.found.next() {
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
            if self.is_lazy && !pairs.is_empty() {
                break;
            }
        }
        Ok(Some(pairs))
    }

    /// Joins the current left row with its next matches. Returns the number of candidates tested.
    async fn pair(&mut self, pairs: &mut Vec<Row>, exec: &mut Exec<'_>) -> Result<usize> {
        let Some(mut current) = self.current.take() else { return Ok(0) };
        let needs = self.join.on.as_ref().is_some_and(Expr::needs_database);
        for tried in 0..BATCH {
            if let RightCandidates::LookedUp(Matches { rows, rest }) = &mut current.others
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
                (RightCandidates::LookedUp(matches), _) => (matches.rows.get(current.tried), None),
                (RightCandidates::All(count), Some(right)) => (
                    right.table.rows.get(current.tried).filter(|_| current.tried < *count),
                    Some(current.tried),
                ),
                (RightCandidates::Some(places), Some(right)) => {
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
            if place.is_none() && !has_equal_keys(self.join, (&current.left, other), &self.outer, exec)? {
                continue;
            }
            spend((current.left.len() + other.len()) * STEP)?;
            let mut pair = Vec::with_capacity(current.left.len() + other.len());
            pair.extend_from_slice(&current.left);
            pair.extend_from_slice(other);
            let holds = match &self.join.on {
                None => true,
                Some(on) if needs => exec.compute(on, &pair, &self.outer).await?.is_true(),
                Some(on) => exec.value(on, &pair, &self.outer)?.is_true(),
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

    fn candidates(&self, right: &Right, left: &Row, exec: &Exec<'_>) -> Result<RightCandidates<'p>> {
        if self.join.keys.is_empty() {
            return Ok(match &right.tree {
                Some(tree) => RightCandidates::Some(tree.candidates(left, &self.outer, exec)),
                None => RightCandidates::All(right.table.rows.len()),
            });
        }
        let key = self
            .join
            .keys
            .iter()
            .map(|(expr, _)| exec.value(expr, left, &self.outer))
            .collect::<Result<Row>>()?;
        if let Some(tree) =
            right.tree.as_ref().filter(|_| right.table.matches(&key).nth(TESTED_MAX).is_some())
        {
            let mut candidates = tree.candidates(left, &self.outer, exec);
            candidates.retain(|row| right.table.has_key(*row, &key));
            return Ok(RightCandidates::Some(candidates));
        }
        let needed = if self.join.kind.returns_right() || self.join.on.is_some() { usize::MAX } else { 1 };
        Ok(RightCandidates::Some(right.table.matches(&key).take(needed).collect()))
    }

    /// The unmatched right rows, if the join returns them.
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
