//! First-in, first-out queues of a statement that continue on disk.

use super::spill::SpilledRows;
use super::{BATCH, Exec, Operator};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::{Row, Value};

/// The memory of one kind of batch or queue. A statement's own limit may be as large as the node's.
const BATCH_BYTES_MAX: usize = 8 << 20;

/// An item of a [`Queue`]. On disk it is a row.
pub(super) trait Queued: Sized {
    /// The definitions that items refer to. They stay in memory.
    type Shared: Default;

    /// The item's approximate size in memory.
    fn bytes(&self) -> usize;

    fn into_row(self, shared: &mut Self::Shared) -> Row;

    fn from_row(row: Row, shared: &Self::Shared) -> Option<Self>;
}

impl Queued for Row {
    type Shared = ();

    fn bytes(&self) -> usize {
        size_of::<Self>() + values_bytes(self)
    }

    fn into_row(self, (): &mut ()) -> Row {
        self
    }

    fn from_row(row: Row, (): &()) -> Option<Self> {
        Some(row)
    }
}

/// A key.
impl Queued for Bytes {
    type Shared = ();

    fn bytes(&self) -> usize {
        3 * size_of::<Self>() + self.len()
    }

    fn into_row(self, (): &mut ()) -> Row {
        vec![key_value(&self)]
    }

    fn from_row(mut row: Row, (): &()) -> Option<Self> {
        pop_key(&mut row)
    }
}

pub(super) fn values_bytes(values: &[Value]) -> usize {
    values.iter().map(Value::weight).sum()
}

pub(super) fn key_value(key: &[u8]) -> Value {
    Value::Bytes(key.into())
}

/// Removes a [`key_value`] from the end of a row.
pub(super) fn pop_key(row: &mut Row) -> Option<Bytes> {
    if let Value::Bytes(key) = row.pop()? { Some(Bytes::copy_from_slice(&key)) } else { None }
}

pub(super) fn pop_number(row: &mut Row) -> Option<usize> {
    row.pop()?.as_int()?.try_into().ok()
}

/// Removes a record from the end of a row. The inner option is none for NULL.
pub(super) fn pop_record(row: &mut Row) -> Option<Option<Arc<[Value]>>> {
    Some(if let Value::Record(fields) = row.pop()? { Some(fields) } else { None })
}

/// Definitions by their addresses, which a row can hold.
pub(super) struct Definitions<T>(BTreeMap<i64, Arc<T>>);

impl<T> Default for Definitions<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T> Definitions<T> {
    pub(super) fn push(&mut self, definition: Arc<T>, row: &mut Row) {
        let address = Arc::as_ptr(&definition).addr() as i64;
        self.0.entry(address).or_insert(definition);
        row.push(Value::Int(address));
    }

    pub(super) fn pop(&self, row: &mut Row) -> Option<Arc<T>> {
        self.0.get(&row.pop()?.as_int()?).cloned()
    }
}

/// See the [module](self).
pub(super) struct Queue<T: Queued> {
    /// The oldest items.
    spilled: SpilledRows,
    items: VecDeque<T>,
    /// The size of `items`, and how much of it counts against the statement's memory so far.
    bytes: usize,
    charged: usize,
    shared: T::Shared,
}

impl<T: Queued> Default for Queue<T> {
    fn default() -> Self {
        let (spilled, items, shared) = Default::default();
        Self { spilled, items, bytes: 0, charged: 0, shared }
    }
}

impl<T: Queued> Queue<T> {
    /// Returns the item's size. The caller must [settle](Self::settle) the queue from time to time.
    pub(super) fn push(&mut self, item: T) -> usize {
        let bytes = item.bytes();
        self.bytes += bytes;
        self.items.push_back(item);
        bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty() && self.spilled.is_empty()
    }

    /// The queue's size in memory.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// All items, unless some are on disk.
    pub(super) fn in_memory(&self) -> Option<&VecDeque<T>> {
        self.spilled.is_empty().then_some(&self.items)
    }

    /// Moves the items to disk if `is_full` and there is a disk. Otherwise it charges them to the statement.
    pub(super) async fn settle(&mut self, is_full: bool, exec: &mut Exec<'_>) -> Result<()> {
        if is_full && exec.has_scratch() {
            for item in std::mem::take(&mut self.items) {
                self.spilled.push(&item.into_row(&mut self.shared), exec).await?;
            }
            self.spilled.close(exec).await?;
            self.bytes = 0;
            exec.release(std::mem::take(&mut self.charged));
        }
        exec.charge(self.bytes - std::mem::replace(&mut self.charged, self.bytes))
    }

    /// Settles a queue that shares its memory with no other.
    pub(super) async fn bound(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        self.settle(self.bytes > exec.batch_bytes_max(), exec).await
    }

    /// Removes the oldest items. None if it is empty.
    pub(super) async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<T>>> {
        if !self.spilled.is_empty() {
            let rows = Box::pin(self.spilled.next(exec)).await?.unwrap_or_default();
            let items: Option<_> = rows.into_iter().map(|row| T::from_row(row, &self.shared)).collect();
            return items.map(Some).ok_or_else(|| SqlError::internal("a spilled queue cannot be read"));
        }
        let items: Vec<T> = if self.items.len() <= BATCH {
            self.bytes = 0;
            std::mem::take(&mut self.items).into()
        } else {
            let items = Vec::from_iter(self.items.drain(..BATCH));
            self.bytes -= items.iter().map(T::bytes).sum::<usize>();
            items
        };
        exec.release(self.charged.saturating_sub(self.bytes));
        self.charged = self.charged.min(self.bytes);
        Ok(Some(items).filter(|items| !items.is_empty()))
    }
}

impl Queue<Row> {
    /// Runs a plan to its end.
    pub(super) async fn of_rows(running: &mut Operator<'_>, exec: &mut Exec<'_>) -> Result<Self> {
        let mut queue = Self::default();
        while let Some(rows) = running.next(exec).await? {
            rows.into_iter().for_each(|row| _ = queue.push(row));
            queue.bound(exec).await?;
        }
        Ok(queue)
    }
}

impl Exec<'_> {
    /// See [`BATCH_BYTES_MAX`].
    pub(super) fn batch_bytes_max(&self) -> usize {
        BATCH_BYTES_MAX.min(self.memory_max / 16).min(self.charge.spill_bytes() / 2)
    }
}
