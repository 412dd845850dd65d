//! Reads and writes the rows of large objects. Pages that are missing or short read as zeros, up to the object's size.

use bytes::Bytes;
use std::slice::from_ref;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{LargeObjectStore, Table};
use trandb_sql_catalog::large_objects::{LargeObject, PAGE_BYTES};
use trandb_sql_catalog::store::{Lock, LockMode, Range, ReadMode};
use trandb_sql_catalog::stored::{read_row, row_key, row_value};
use trandb_sql_exec::kv::SqlTransaction;
use trandb_sql_expr::functions::invalid;
use trandb_sql_types::budget::spend;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Value, size};

/// Page numbers are of type `integer`. A position beyond this fails with `22023`.
const OBJECT_BYTES_MAX: i64 = i32::MAX as i64 * PAGE_BYTES;

/// The rows of one request.
const ROWS_PER_REQUEST: usize = 512;

/// `purpose` is PostgreSQL's word for the operation.
pub(super) fn check_position(position: i64, purpose: &str) -> Result<i64> {
    match position {
        0..=OBJECT_BYTES_MAX => Ok(position),
        _ => Err(invalid(format!("invalid large object {purpose} target: {position}"))),
    }
}

pub(super) fn missing(id: u32) -> SqlError {
    SqlError::new(state::UNDEFINED_OBJECT, format!("large object {id} does not exist"))
}

/// The numbers of the pages that hold the bytes from `start` up to `end`.
fn pages_of(start: i64, end: i64) -> std::ops::Range<i64> {
    if start < end { start / PAGE_BYTES..(end - 1) / PAGE_BYTES + 1 } else { 0..0 }
}

/// The large objects of one database, as one transaction sees them.
pub(super) struct Storage<'a> {
    transaction: &'a mut SqlTransaction,
    metadata: Table,
    pages: Table,
}

impl<'a> Storage<'a> {
    pub(super) fn new(transaction: &'a mut SqlTransaction, store: &LargeObjectStore) -> Self {
        Self { transaction, metadata: store.metadata_table(), pages: store.pages_table() }
    }

    fn key(&self, id: u32) -> Bytes {
        row_key(&self.metadata, &[Value::Int(id.into())])
    }

    fn page_key(&self, id: u32, page: i64) -> Bytes {
        row_key(&self.pages, &[Value::Int(id.into()), Value::Int(page)])
    }

    fn decode(&self, key: Bytes, value: Bytes) -> Result<LargeObject> {
        Ok(LargeObject::from_row(&read_row(&self.metadata, key, value)?.values))
    }

    pub(super) async fn get(&mut self, id: u32) -> Result<Option<LargeObject>> {
        let key = self.key(id);
        let value = self.transaction.get(&self.metadata.rows.keyspace, &key, ReadMode::Snapshot).await?;
        value.map(|value| self.decode(key, value)).transpose()
    }

    /// Returns the objects from a key on, and the key at which to continue.
    pub(super) async fn list(&mut self, start: Bytes) -> Result<(Vec<LargeObject>, Option<Bytes>)> {
        let keyspace = self.metadata.rows.keyspace.clone();
        let range =
            Range { keyspace, start, end: None, limit: ROWS_PER_REQUEST, read_mode: ReadMode::Snapshot };
        let page = self.transaction.scan(range).await?;
        let objects = page.entries.into_iter().map(|(key, value)| self.decode(key, value));
        Ok((objects.collect::<Result<_>>()?, page.next))
    }

    /// Locks an object. Later reads see the pages of its previous writer.
    pub(super) async fn lock(&mut self, id: u32) -> Result<Option<LargeObject>> {
        let (key, lock) = (self.key(id), Lock::Present(LockMode::Exclusive));
        let value =
            self.transaction.lock(&self.metadata.rows.keyspace, from_ref(&key), lock).await?.pop().flatten();
        let latest = value.map(|value| self.decode(key, value)).transpose()?;
        if !self.transaction.has_single_snapshot() {
            self.transaction.begin_statement();
        } else if self.get(id).await? != latest {
            let message = "could not serialize access due to concurrent update";
            return Err(SqlError::new(state::SERIALIZATION_FAILURE, message));
        }
        Ok(latest)
    }

    /// Locks an OID for a new object. Returns false if it is taken.
    pub(super) async fn reserve(&mut self, id: u32) -> Result<bool> {
        let keys = [self.key(id)];
        Ok(self
            .transaction
            .lock(&self.metadata.rows.keyspace, &keys, Lock::Absent)
            .await?
            .pop()
            .flatten()
            .is_none())
    }

    pub(super) async fn put(&mut self, object: &LargeObject) -> Result<()> {
        let (key, value) = (self.key(object.id), row_value(&self.metadata, &object.to_row(), &[])?);
        self.transaction.write(&self.metadata.rows.keyspace, key, Some(value)).await
    }

    pub(super) async fn remove(&mut self, object: &LargeObject) -> Result<()> {
        self.remove_pages(object, 0).await?;
        let key = self.key(object.id);
        self.transaction.write(&self.metadata.rows.keyspace, key, None).await
    }

    /// Returns up to `length` bytes.
    pub(super) async fn read(&mut self, object: &LargeObject, start: i64, length: i64) -> Result<Vec<u8>> {
        let end = start.saturating_add(length).min(object.size).max(start);
        size::announce((end - start) as usize)?;

        let (pages, mut bytes) = (pages_of(start, end), Vec::with_capacity((end - start) as usize));
        for first in pages.clone().step_by(ROWS_PER_REQUEST) {
            let keys: Vec<Bytes> = (first..pages.end)
                .take(ROWS_PER_REQUEST)
                .map(|page| self.page_key(object.id, page))
                .collect();
            let values =
                self.transaction.get_all(&self.pages.rows.keyspace, &keys, ReadMode::Snapshot).await?;
            for (page, (key, value)) in (first..).zip(keys.into_iter().zip(values)) {
                let offset = page * PAGE_BYTES;
                let data = self.decode_page(key, value)?;
                let requested = (start - offset).max(0) as usize..data.len().min((end - offset) as usize);
                bytes.extend_from_slice(data.get(requested).unwrap_or_default());
                bytes.resize((end.min(offset + PAGE_BYTES) - start) as usize, 0);
            }
        }
        Ok(bytes)
    }

    /// Writes to a locked object, and stores its metadata.
    pub(super) async fn write(&mut self, mut object: LargeObject, start: i64, bytes: &[u8]) -> Result<()> {
        let end = check_position(check_position(start, "seek")? + bytes.len() as i64, "write")?;
        for page in pages_of(start, end) {
            let offset = page * PAGE_BYTES;
            let (from, to) = (start.max(offset), end.min(offset + PAGE_BYTES));
            let mut data = if to - from < PAGE_BYTES { self.page(&object, page).await? } else { Vec::new() };
            data.resize(data.len().max((to - offset) as usize), 0);
            data[(from - offset) as usize..(to - offset) as usize]
                .copy_from_slice(&bytes[(from - start) as usize..(to - start) as usize]);
            self.put_page(object.id, page, data).await?;
            object.size = object.size.max(to);
        }
        self.put(&object).await
    }

    /// Shortens or extends a locked object, and stores its metadata.
    pub(super) async fn truncate(&mut self, object: LargeObject, size: i64) -> Result<()> {
        let last = check_position(size, "truncation")? / PAGE_BYTES;
        let mut data = self.page(&object, last).await?;
        data.resize((size % PAGE_BYTES) as usize, 0);
        self.remove_pages(&object, last + 1).await?;
        self.put_page(object.id, last, data).await?;
        self.put(&LargeObject { size, ..object }).await
    }

    fn decode_page(&self, key: Bytes, value: Option<Bytes>) -> Result<Arc<[u8]>> {
        let Some(value) = value else { return Ok(Arc::default()) };
        match read_row(&self.pages, key, value)?.values.pop() {
            Some(Value::Bytes(data)) => Ok(data),
            _ => Err(SqlError::new(state::DATA_CORRUPTED, "a page of a large object has no data")),
        }
    }

    /// The stored bytes of a page, without padding.
    async fn page(&mut self, object: &LargeObject, page: i64) -> Result<Vec<u8>> {
        if page * PAGE_BYTES >= object.size {
            return Ok(Vec::new());
        }
        let key = self.page_key(object.id, page);
        let value = self.transaction.get(&self.pages.rows.keyspace, &key, ReadMode::Snapshot).await?;
        Ok(self.decode_page(key, value)?.to_vec())
    }

    async fn put_page(&mut self, id: u32, page: i64, data: Vec<u8>) -> Result<()> {
        spend(data.len())?;
        let row = [Value::Int(id.into()), Value::Int(page), Value::Bytes(data.into())];
        let (key, value) = (row_key(&self.pages, &row), row_value(&self.pages, &row, &[])?);
        self.transaction.write(&self.pages.rows.keyspace, key, Some(value)).await
    }

    /// The pages are scanned, because a sparse object may have very few for its size.
    async fn remove_pages(&mut self, object: &LargeObject, first: i64) -> Result<()> {
        let end = self.page_key(object.id, object.size / PAGE_BYTES + 1);
        let mut next = Some(self.page_key(object.id, first));
        while let Some(start) = next.filter(|start| *start < end) {
            let keyspace = self.pages.rows.keyspace.clone();
            let range = Range {
                keyspace,
                start,
                end: Some(end.clone()),
                limit: ROWS_PER_REQUEST,
                read_mode: ReadMode::Snapshot,
            };
            let found = self.transaction.scan(range).await?;
            for (key, value) in found.entries {
                spend(value.len())?;
                // A slice would keep the whole response in memory.
                self.transaction.write(&self.pages.rows.keyspace, Bytes::copy_from_slice(&key), None).await?;
            }
            next = found.next;
        }
        Ok(())
    }
}
