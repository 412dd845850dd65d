//! Evaluates one window function over each row's frame.
//!
//! Frames only move forward. So the search for each edge resumes where it stopped, and an aggregate continues while its frame only grows.

use super::gather::Each;
use super::groups::keeps_all;
use super::window::{Members, Order};
use super::{Exec, Outer};
use std::cmp::Ordering;
use std::ops::Range;
use trandb_sql_expr::eval::{Accumulator, order};
use trandb_sql_expr::plan::{Expr, FrameBound, FrameUnit, WindowCall, WindowFunction};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::FrameExclusion;
use trandb_sql_types::value::{Decimal, Row, Value};

/// A peer group: the rows of a partition that have equal sort keys.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Peers {
    pub(super) first: usize,
    /// The exclusive end.
    pub(super) end: usize,
    /// The number of preceding peer groups.
    pub(super) group: usize,
}

/// A row's position in its partition.
pub(super) struct At<'a> {
    pub(super) place: usize,
    pub(super) peers: Peers,
    /// The start of each peer group, if a frame is in `GROUPS` mode.
    pub(super) groups: &'a [usize],
    pub(super) members: &'a mut Members,
}

/// A window function and its state in the current partition.
pub(super) struct Column<'p> {
    call: &'p WindowCall,
    args: Each<'p>,
    filter: Each<'p>,
    /// The offsets of the frame's start and end, in rows or groups.
    offsets: [usize; 2],
    /// The start and end of the previous row's frame, for bounds with a `RANGE` offset.
    edges: [usize; 2],
    sum: Option<Sum>,
}

struct Sum {
    accumulator: Accumulator,
    start: usize,
    end: usize,
    /// The statement memory charged for it.
    bytes: usize,
}

impl<'p> Column<'p> {
    pub(super) fn new(call: &'p WindowCall) -> Self {
        let filter = match &call.function {
            WindowFunction::Aggregate { filter, .. } => filter.as_deref(),
            _ => None,
        };
        Self {
            call,
            args: Each::new(&call.args),
            filter: Each::new(filter),
            offsets: [0; 2],
            edges: [0; 2],
            sum: None,
        }
    }

    /// Resets the state for a new partition.
    pub(super) async fn begin(&mut self, outer: &Outer, exec: &mut Exec<'_>) -> Result<()> {
        self.edges = [0; 2];
        self.drop_sum(exec);
        for (offset, bound) in self.offsets.iter_mut().zip([&self.call.frame.start, &self.call.frame.end]) {
            if let FrameBound::Preceding(by) | FrameBound::Following(by) = bound {
                *offset = frame_offset(by, outer, exec).await?.as_int().unwrap_or(0) as usize;
            }
        }
        for distance in &self.call.frame.distances {
            frame_offset(distance, outer, exec).await?;
        }
        Ok(())
    }

    fn drop_sum(&mut self, exec: &mut Exec<'_>) {
        exec.release(self.sum.take().map_or(0, |sum| sum.bytes));
    }

    pub(super) async fn value(
        &mut self,
        at: &mut At<'_>,
        order: &Order<'_>,
        outer: &Outer,
        exec: &mut Exec<'_>,
    ) -> Result<Value> {
        let (place, count) = (at.place, at.members.len());
        let Peers { first, end, group } = at.peers;
        Ok(match &self.call.function {
            WindowFunction::RowNumber => Value::Int(place as i64 + 1),
            WindowFunction::Rank => Value::Int(first as i64 + 1),
            WindowFunction::DenseRank => Value::Int(group as i64 + 1),
            WindowFunction::PercentRank => {
                Value::Float(if count == 1 { 0.0 } else { first as f64 / (count - 1) as f64 })
            }
            WindowFunction::CumeDist => Value::Float(end as f64 / count as f64),
            WindowFunction::Ntile => match self.arg(0, place, at.members, outer, exec).await? {
                Value::Int(buckets @ 1..) => Value::Int(bucket(place as i64, count as i64, buckets)),
                Value::Null => Value::Null,
                _ => return Err(SqlError::new("22014", "argument of ntile must be greater than zero")),
            },
            WindowFunction::Shift(forward) => {
                let by = match self.call.args.len() {
                    1 => 1,
                    _ => match self.arg(1, place, at.members, outer, exec).await? {
                        Value::Int(by) => by,
                        _ => return Ok(Value::Null),
                    },
                };
                let to =
                    if *forward { (place as i64).checked_add(by) } else { (place as i64).checked_sub(by) };
                match to.and_then(|to| usize::try_from(to).ok()).filter(|to| *to < count) {
                    Some(to) => self.arg(0, to, at.members, outer, exec).await?,
                    None => self.arg(2, place, at.members, outer, exec).await?,
                }
            }
            WindowFunction::First | WindowFunction::Last | WindowFunction::Nth => {
                let frame = self.frame(at, order, outer, exec).await?;
                let [before, own, after] = at.without_excluded(frame, self.call.frame.exclusion);
                let mut rows = before.chain(own).chain(after);
                let place = match &self.call.function {
                    WindowFunction::First => rows.next(),
                    WindowFunction::Last => rows.next_back(),
                    _ => match self.arg(1, place, at.members, outer, exec).await? {
                        Value::Int(number @ 1..) => rows.nth(number as usize - 1),
                        Value::Null => None,
                        _ => {
                            let message = "argument of nth_value must be greater than zero";
                            return Err(SqlError::new("22016", message));
                        }
                    },
                };
                match place {
                    Some(place) => self.arg(0, place, at.members, outer, exec).await?,
                    None => Value::Null,
                }
            }
            WindowFunction::Aggregate { .. } => {
                let frame = self.frame(at, order, outer, exec).await?;
                self.aggregate(at.without_excluded(frame, self.call.frame.exclusion), at.members, outer, exec)
                    .await?
            }
        })
    }

    /// Evaluates an argument for the row at a position. An omitted argument is NULL.
    async fn arg(
        &self,
        number: usize,
        place: usize,
        members: &mut Members,
        outer: &Outer,
        exec: &mut Exec<'_>,
    ) -> Result<Value> {
        let Some(arg) = self.call.args.get(number) else { return Ok(Value::Null) };
        match members.from(place, exec).await?.first() {
            Some(row) => exec.value(arg, row, outer),
            None => Ok(Value::Null),
        }
    }

    /// The aggregate over the parts of a frame.
    async fn aggregate(
        &mut self,
        parts: [Range<usize>; 3],
        members: &mut Members,
        outer: &Outer,
        exec: &mut Exec<'_>,
    ) -> Result<Value> {
        let WindowFunction::Aggregate { kind, ty, .. } = &self.call.function else {
            return Err(SqlError::internal("a window function is not an aggregate"));
        };
        let (Range { start, end }, has_gaps) =
            (parts[0].clone(), self.call.frame.exclusion != FrameExclusion::NoOthers);
        if has_gaps || self.sum.as_ref().is_none_or(|sum| sum.start != start || sum.end > end) {
            // Rows that were also in the previous frame are read again.
            let again = self.sum.as_ref().map_or(start, |sum| sum.end);
            if let Members::Disk(pages) = &*members
                && !pages.can_hold(start, again)
            {
                return Err(exec.too_large_for_memory("The frame of a window function"));
            }
            self.drop_sum(exec);
            let arg = self.call.args.first().map_or(Type::Unknown, |arg| arg.ty);
            let accumulator = Accumulator::new(*kind, *ty, arg);
            self.sum = Some(Sum { accumulator, start, end: start, bytes: 0 });
        }
        let Some(sum) = &mut self.sum else { return Ok(Value::Null) };
        let mut args = Row::new();
        for Range { start, end } in parts {
            sum.end = sum.end.max(start);
            while sum.end < end {
                let rows = members.from(sum.end, exec).await?;
                let rows = &rows[..rows.len().min(end - sum.end)];
                if rows.is_empty() {
                    break;
                }
                for row in rows {
                    if !self.filter.hold(row, outer, exec).await? {
                        continue;
                    }
                    self.args.compute(row, outer, exec, &mut args).await?;
                    if keeps_all(*kind) {
                        let bytes = args.iter().map(Value::weight).sum();
                        exec.charge(bytes)?;
                        sum.bytes += bytes;
                    }
                    sum.accumulator.add(&args)?;
                }
                sum.end += rows.len();
                exec.pause(rows.len()).await?;
            }
        }
        sum.accumulator.finish()
    }

    /// The start and the exclusive end of a row's frame.
    async fn frame(
        &mut self,
        at: &mut At<'_>,
        order: &Order<'_>,
        outer: &Outer,
        exec: &mut Exec<'_>,
    ) -> Result<(usize, usize)> {
        let frame = &self.call.frame;
        let mut found = [0; 2];
        for (is_end, bound) in [(false, &frame.start), (true, &frame.end)] {
            let number = usize::from(is_end);
            found[number] = match bound {
                FrameBound::Edge(edge) => self.edge(edge, is_end, at, order, outer, exec).await?,
                other => at.bound(other, frame.unit, self.offsets[number], is_end),
            };
        }
        Ok(found.into())
    }

    /// The position of a frame bound that has a `RANGE` offset.
    async fn edge(
        &mut self,
        edge: &Expr,
        is_end: bool,
        at: &mut At<'_>,
        by: &Order<'_>,
        outer: &Outer,
        exec: &mut Exec<'_>,
    ) -> Result<usize> {
        let ([key], Some(row)) = (by.keys, at.members.from(at.place, exec).await?.first()) else {
            return Err(SqlError::internal("a frame has no order"));
        };
        // No offset reaches from NULL to another value, so the bound is that of the row's peer group.
        let own = exec.value(&key.expr, row, outer)?;
        if own.is_null() {
            return Ok(if is_end { at.peers.end } else { at.peers.first });
        }
        let edge = [defined_edge(exec.value(edge, row, outer)?, &own, is_end != key.descending)];
        let place = &mut self.edges[usize::from(is_end)];
        loop {
            let rows = at.members.from(*place, exec).await?;
            if rows.is_empty() {
                return Ok(*place);
            }
            for row in rows {
                match order(by.keys, &[exec.value(&key.expr, row, outer)?], &edge) {
                    Ordering::Less => {}
                    Ordering::Equal if is_end => {}
                    _ => return Ok(*place),
                }
                *place += 1;
            }
        }
    }
}

async fn frame_offset(offset: &Expr, outer: &Outer, exec: &mut Exec<'_>) -> Result<Value> {
    let value = exec.compute(offset, &[], outer).await?;
    let is_valid = match &value {
        Value::Int(number) => *number >= 0,
        Value::Float(number) => *number >= 0.0,
        Value::Numeric(number) => number.signum() >= 0 && !number.is_nan(),
        Value::Interval(span) => span.length() >= 0,
        _ => return Err(SqlError::new(state::NULL_VALUE_NOT_ALLOWED, "frame offset must not be null")),
    };
    if is_valid {
        Ok(value)
    } else {
        Err(SqlError::new("22013", "invalid preceding or following size in window function"))
    }
}

/// An infinite offset from an infinite value reaches all numbers, although their difference is NaN.
fn defined_edge(edge: Value, own: &Value, is_upper: bool) -> Value {
    match (&edge, own) {
        (Value::Float(edge), Value::Float(own)) if edge.is_nan() && !own.is_nan() => {
            Value::Float(if is_upper { f64::INFINITY } else { f64::NEG_INFINITY })
        }
        (Value::Numeric(edge), Value::Numeric(own)) if edge.is_nan() && !own.is_nan() => {
            Value::Numeric(if is_upper { Decimal::INFINITY } else { Decimal::NEG_INFINITY })
        }
        _ => edge,
    }
}

impl At<'_> {
    /// The rows of a frame before the excluded ones, the current row if it is exempt, and the rows after them.
    fn without_excluded(&self, (start, end): (usize, usize), exclusion: FrameExclusion) -> [Range<usize>; 3] {
        let (own, peers) = (self.place..self.place + 1, self.peers.first..self.peers.end);
        let (excluded, exempt) = match exclusion {
            FrameExclusion::NoOthers => return [start..end, 0..0, 0..0],
            FrameExclusion::CurrentRow => (own, 0..0),
            FrameExclusion::Group => (peers, 0..0),
            FrameExclusion::Ties => (peers, own),
        };
        [0..excluded.start, exempt, excluded.end..end].map(|part| part.start.max(start)..part.end.min(end))
    }

    /// The position of a frame bound that is defined by rows, groups or peers.
    fn bound(&self, bound: &FrameBound, unit: FrameUnit, by: usize, is_end: bool) -> usize {
        let count = self.members.len();
        let row = self.place + usize::from(is_end);
        let group = self.peers.group + usize::from(is_end);
        let start_of = |group: usize| self.groups.get(group).copied().unwrap_or(count);
        match (bound, unit) {
            (FrameBound::Unbounded, _) => count * usize::from(is_end),
            (FrameBound::Current, FrameUnit::Rows) => row,
            (FrameBound::Current, _) if is_end => self.peers.end,
            (FrameBound::Current | FrameBound::Edge(_), _) => self.peers.first,
            (FrameBound::Preceding(_), FrameUnit::Rows) => row.saturating_sub(by),
            (FrameBound::Following(_), FrameUnit::Rows) => row.saturating_add(by).min(count),
            // The end of a group is the start of the next one.
            (FrameBound::Preceding(_), _) => start_of(group.saturating_sub(by)),
            (FrameBound::Following(_), _) => start_of(group.saturating_add(by)),
        }
    }
}

/// The `ntile` bucket of a row. If the rows do not divide evenly, the first buckets have one more.
fn bucket(place: i64, count: i64, buckets: i64) -> i64 {
    let (size, larger) = (count / buckets, count % buckets);
    let in_larger = larger * (size + 1);
    if place < in_larger { place / (size + 1) + 1 } else { larger + (place - in_larger) / size.max(1) + 1 }
}
