//! Window functions. The input is sorted by partition, and each partition is buffered and evaluated in turn. A partition that exceeds
//! memory stays on disk while its functions are computed.

use super::frame::{At, Column, Peers};
use super::gather::Each;
use super::spill::{Pages, RowCollector, RowsInMemory};
use super::{BATCH, Exec, Operator, Outer};
use trandb_sql_expr::eval::order;
use trandb_sql_expr::plan::{FrameBound, FrameUnit, Plan, SortKey, WindowCall};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value, equal, weight};

/// The rows of a partition in their order.
pub(super) enum Members {
    Here(Vec<Row>),
    Disk(Pages),
}

impl Members {
    pub(super) fn len(&self) -> usize {
        match self {
            Self::Here(rows) => rows.len(),
            Self::Disk(pages) => pages.len(),
        }
    }

    /// Takes the rows that are in memory.
    fn take(&mut self) -> Vec<Row> {
        if let Self::Here(rows) = self { std::mem::take(rows) } else { Vec::new() }
    }

    /// Returns some rows from a position on, or none beyond the last row.
    pub(super) async fn from(&mut self, place: usize, exec: &mut Exec<'_>) -> Result<&[Row]> {
        match self {
            Self::Here(rows) => Ok(rows.get(place..).unwrap_or_default()),
            Self::Disk(pages) => pages.from(place, exec).await,
        }
    }
}

/// The operator for functions that share one window.
pub(super) struct Windows<'p> {
    /// The plan of its input.
    pub(super) plan: &'p Plan,
    pub(super) calls: &'p [WindowCall],
    pub(super) input: Operator<'p>,
    outer: Outer,
    partition: Each<'p>,
    order: Order<'p>,
    columns: Vec<Column<'p>>,
    /// Whether a frame is in `GROUPS` mode.
    counts_groups: bool,
    /// Rows of later partitions that have already been read.
    ahead: std::vec::IntoIter<Row>,
    open: Option<Open>,
    done: RowsInMemory,
}

/// The sort keys within a partition.
pub(super) struct Order<'p> {
    pub(super) keys: &'p [SortKey],
    by: Each<'p>,
    /// The keys' columns, if all keys are columns. Rows are then compared in place.
    columns: Option<Vec<usize>>,
}

/// The current partition.
struct Open {
    members: Members,
    /// The number of rows returned so far.
    done: usize,
    /// The peer group of the last processed row.
    peers: Peers,
    /// The start of each peer group, if a frame needs them.
    groups: Vec<usize>,
    /// The statement memory charged for it.
    bytes: usize,
}

impl<'p> Windows<'p> {
    pub(super) fn new(input: &'p Plan, calls: &'p [WindowCall], outer: Outer) -> Self {
        let (partition, keys) = match calls {
            [first, ..] => (&first.partition[..], &first.order[..]),
            [] => (&[][..], &[][..]),
        };
        let is_offset =
            |bound: &FrameBound| matches!(bound, FrameBound::Preceding(_) | FrameBound::Following(_));
        let counts_groups = |call: &WindowCall| {
            call.frame.unit == FrameUnit::Groups
                && (is_offset(&call.frame.start) || is_offset(&call.frame.end))
        };
        Self {
            plan: input,
            calls,
            input: Operator::new(input, outer.clone()),
            partition: Each::new(partition),
            order: Order {
                keys,
                by: Each::of_keys(keys),
                columns: keys.iter().map(|key| key.expr.as_column()).collect(),
            },
            columns: calls.iter().map(Column::new).collect(),
            counts_groups: calls.iter().any(counts_groups),
            ahead: Vec::new().into_iter(),
            open: None,
            done: RowsInMemory::default(),
            outer,
        }
    }

    /// Returns the next batch, or `None` at the end.
    pub(super) async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        loop {
            if let Some(rows) = self.done.next(exec) {
                return Ok(Some(rows));
            }
            // Small partitions share a batch.
            let (mut rows, mut bytes, allowance) = (Vec::new(), 0, exec.batch_allowance());
            while rows.len() < BATCH && (rows.is_empty() || allowance.is_left()) {
                if self.open.is_none() {
                    self.open = self.gather(exec).await?;
                }
                let Some(mut open) = self.open.take() else { break };
                rows.append(&mut self.answer(&mut open, exec).await?);
                if open.done < open.members.len() {
                    self.open = Some(open);
                } else {
                    bytes += open.bytes;
                }
            }
            if rows.is_empty() {
                return Ok(None);
            }
            self.done = RowsInMemory::new(rows, bytes);
        }
    }

    /// Reads the next partition.
    async fn gather(&mut self, exec: &mut Exec<'_>) -> Result<Option<Open>> {
        let mut rows = RowCollector::default();
        let (mut first, mut values) = (None, Row::new());
        loop {
            if self.ahead.len() == 0 {
                match self.input.next(exec).await? {
                    Some(rows) => self.ahead = rows.into_iter(),
                    None => break,
                }
            }
            let mut count = 0;
            for row in self.ahead.as_slice() {
                self.partition.compute(row, &self.outer, exec, &mut values).await?;
                if !equal(first.get_or_insert_with(|| values.clone()), &values) {
                    break;
                }
                count += 1;
            }
            let added = weight(&self.ahead.as_slice()[..count]);
            rows.add(self.ahead.by_ref().take(count), added, exec).await?;
            if self.ahead.len() > 0 {
                break;
            }
        }
        if first.is_none() {
            return Ok(None);
        }
        let members = match rows.kept {
            Some(kept) => Members::Disk(kept.into_pages(exec).await?),
            None => Members::Here(rows.rows),
        };
        let (peers, groups) = Default::default();
        let mut open = Open { members, done: 0, peers, groups, bytes: rows.bytes };
        if self.counts_groups {
            self.find_groups(&mut open, exec).await?;
        }
        for column in &mut self.columns {
            column.begin(&self.outer, exec).await?;
        }
        Ok(Some(open))
    }

    async fn find_groups(&self, open: &mut Open, exec: &mut Exec<'_>) -> Result<()> {
        let mut peers = Peers::default();
        while peers.end < open.members.len() {
            peers = self.order.next_peers(peers, &mut open.members, &self.outer, exec).await?;
            exec.charge(size_of::<usize>())?;
            open.bytes += size_of::<usize>();
            open.groups.push(peers.first);
        }
        Ok(())
    }

    /// Returns rows of a partition with the results of all functions: the whole partition, or one page of a spilled one.
    async fn answer(&mut self, open: &mut Open, exec: &mut Exec<'_>) -> Result<Vec<Row>> {
        let from_disk = match &mut open.members {
            Members::Here(_) => None,
            Members::Disk(pages) => {
                let rows = pages.from(open.done, exec).await?;
                Some(rows[..rows.len().min(BATCH)].to_vec())
            }
        };
        let count = from_disk.as_ref().map_or(open.members.len(), Vec::len);
        let mut peers = Vec::with_capacity(count);
        while peers.len() < count {
            let place = open.done + peers.len();
            if place == open.peers.end {
                open.peers = self.order.next_peers(open.peers, &mut open.members, &self.outer, exec).await?;
            }
            let same = (open.peers.end - place).min(count - peers.len());
            peers.extend(std::iter::repeat_n(open.peers, same));
        }
        let mut results = Vec::with_capacity(self.columns.len());
        for column in &mut self.columns {
            let mut values: Vec<Value> = Vec::with_capacity(count);
            for (place, peers) in (open.done..).zip(&peers) {
                let mut at = At { place, peers: *peers, groups: &open.groups, members: &mut open.members };
                values.push(column.value(&mut at, &self.order, &self.outer, exec).await?);
            }
            results.push(values);
        }
        open.done += count;
        let mut rows = from_disk.unwrap_or_else(|| open.members.take());
        rows.iter_mut().for_each(|row| row.reserve_exact(results.len()));
        for values in results {
            rows.iter_mut().zip(values).for_each(|(row, value)| row.push(value));
        }
        Ok(rows)
    }
}

impl Order<'_> {
    /// The peer group that follows `last`.
    async fn next_peers(
        &self,
        last: Peers,
        members: &mut Members,
        outer: &Outer,
        exec: &mut Exec<'_>,
    ) -> Result<Peers> {
        let mut peers =
            Peers { first: last.end, end: last.end, group: last.group + usize::from(last.end > 0) };
        if self.keys.is_empty() {
            peers.end = members.len();
            return Ok(peers);
        }
        if let (Members::Here(rows), Some(columns)) = (&*members, &self.columns)
            && let [first, rest @ ..] = &rows[peers.first..]
        {
            let is_peer = |row: &&Row| {
                columns.iter().zip(self.keys).all(|(&at, key)| {
                    order(std::slice::from_ref(key), &first[at..=at], &row[at..=at]).is_eq()
                })
            };
            peers.end += 1 + rest.iter().take_while(is_peer).count();
            return Ok(peers);
        }
        let (mut first, mut values) = (None, Row::new());
        loop {
            let rows = members.from(peers.end, exec).await?;
            if rows.is_empty() {
                return Ok(peers);
            }
            for row in rows {
                self.by.compute(row, outer, exec, &mut values).await?;
                let first = first.get_or_insert_with(|| values.clone());
                if order(self.keys, first, &values).is_ne() {
                    return Ok(peers);
                }
                peers.end += 1;
            }
        }
    }
}
