//! The large objects that a transaction has opened.
//!
//! A descriptor that was opened only for reading shows the contents as of that moment. While the object keeps its version, it reads
//! in the session's transaction, and afterwards in a historical one.

use super::objects::{Requirement, find_large_object, open_storage, with_new_version};
use super::storage::{Storage, missing};
use crate::{Open, Session};
use trandb_sql_catalog::definitions::{LargeObjectStore, Privileges};
use trandb_sql_catalog::large_objects::{LargeObject, PRIVILEGES};
use trandb_sql_catalog::store::{Begin, ReadAt, Snapshot};
use trandb_sql_exec::kv::SqlTransaction;
use trandb_sql_exec::lazy::LazyMap;
use trandb_sql_types::error::{Result, SqlError, state};

/// Opening more descriptors in one transaction fails with `54000`. JDBC keeps one open for each `Blob` that it has read.
const DESCRIPTORS_MAX: usize = 250_000;

#[derive(Clone)]
pub(super) struct Descriptor {
    pub(super) store: LargeObjectStore,
    pub(super) position: i64,
    /// The object when it was opened.
    opened: LargeObject,
    /// Set if it was opened only for reading. An error matters only once the object has changed.
    snapshot: Option<Result<Snapshot>>,
    /// Orders it among savepoints, like a cursor.
    number: u64,
}

impl Descriptor {
    /// Its privileges were checked for one object, and not for a later one with the same OID.
    fn same_object(&self, found: Option<LargeObject>) -> Result<LargeObject> {
        found.filter(|found| found.identity == self.opened.identity).ok_or_else(|| missing(self.opened.id))
    }

    /// Returns None if the transaction does not see the version that was opened.
    async fn read_opened(&self, transaction: &mut SqlTransaction, length: i64) -> Result<Option<Vec<u8>>> {
        let mut storage = Storage::new(transaction, &self.store);
        if storage.get(self.opened.id).await?.is_none_or(|found| found.version != self.opened.version) {
            return Ok(None);
        }
        storage.read(&self.opened, self.position, length).await.map(Some)
    }
}

#[derive(Default)]
pub(crate) struct Descriptors(LazyMap<i64, Descriptor>);

fn invalid_descriptor(fd: i64) -> SqlError {
    SqlError::new(state::UNDEFINED_OBJECT, format!("invalid large-object descriptor: {fd}"))
}

impl Descriptors {
    /// Returns the lowest number that was free.
    fn add(&mut self, descriptor: Descriptor) -> Result<i64> {
        if self.0.len() >= DESCRIPTORS_MAX {
            let message = format!("a transaction can have at most {DESCRIPTORS_MAX} open large objects");
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let count = self.0.len() as i64;
        let fd = match self.0.range(count..).next() {
            Some(_) => (0..).zip(self.0.keys()).take_while(|(fd, used)| fd == *used).count() as i64,
            None => count,
        };
        self.0.insert(fd, descriptor);
        Ok(fd)
    }

    pub(super) fn close(&mut self, fd: i64) -> Result<()> {
        self.0.remove(&fd).map(drop).ok_or_else(|| invalid_descriptor(fd))
    }

    pub(super) fn close_object(&mut self, id: u32) {
        self.0.retain(|_, descriptor| descriptor.opened.id != id);
    }

    /// Closes those that were opened after a savepoint.
    pub(crate) fn back_to(&mut self, cursors_opened: u64) {
        self.0.retain(|_, descriptor| descriptor.number < cursors_opened);
    }
}

pub(super) fn find_descriptor(open: &mut Open, fd: i64) -> Result<&mut Descriptor> {
    open.descriptors.0.get_mut(&fd).ok_or_else(|| invalid_descriptor(fd))
}

pub(super) async fn open_descriptor(session: &mut Session, id: u32, is_writable: bool) -> Result<i64> {
    let needs = Requirement::Privileges(if is_writable { PRIVILEGES } else { Privileges::SELECT });
    let (store, opened) = find_large_object(session, id, needs).await?;
    let snapshot = if is_writable { None } else { Some(session.transaction().store.snapshot().await) };

    let number = session.cursors.opened;
    session.cursors.opened += 1;
    session.transaction().descriptors.add(Descriptor { store, position: 0, opened, snapshot, number })
}

/// The metadata that a descriptor shows.
pub(super) async fn described_object(open: &mut Open, descriptor: &Descriptor) -> Result<LargeObject> {
    match descriptor.snapshot {
        Some(_) => Ok(descriptor.opened.clone()),
        None => {
            descriptor.same_object(open_storage(open, &descriptor.store).get(descriptor.opened.id).await?)
        }
    }
}

/// Reads from the position of a descriptor.
pub(super) async fn read_descriptor(
    session: &mut Session,
    descriptor: &Descriptor,
    length: i64,
) -> Result<Vec<u8>> {
    let Some(snapshot) = descriptor.snapshot.clone() else {
        let object = described_object(session.transaction(), descriptor).await?;
        return open_storage(session.transaction(), &descriptor.store)
            .read(&object, descriptor.position, length)
            .await;
    };
    if let Some(bytes) = descriptor.read_opened(&mut session.transaction().store, length).await? {
        return Ok(bytes);
    }

    let begin = Begin { read_only: true, at: Some(ReadAt::Snapshot(snapshot?)), ..Begin::default() };
    let mut past = session.shared.database.begin(begin).await?;
    let bytes = descriptor.read_opened(&mut past, length).await;
    past.abort().await;

    // History has no version that this transaction has both written and replaced, and a retry would not change that.
    let has_written = session.transaction().store.has_written(&descriptor.store.metadata);
    bytes?.ok_or_else(|| {
        let state =
            if has_written { state::OBJECT_NOT_IN_PREREQUISITE_STATE } else { state::SERIALIZATION_FAILURE };
        let message =
            format!("large object {} was modified after it was opened for reading", descriptor.opened.id);
        SqlError::new(state, message).hint("Open it again.")
    })
}

/// Locks the object of a descriptor, and gives it the version for its new contents.
pub(super) async fn lock_descriptor(session: &mut Session, fd: i64) -> Result<(Descriptor, LargeObject)> {
    let descriptor = find_descriptor(session.transaction(), fd)?.clone();
    if descriptor.snapshot.is_some() {
        let message = format!("large object descriptor {fd} was not opened for writing");
        return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    let object = descriptor.same_object(
        open_storage(session.transaction(), &descriptor.store).lock(descriptor.opened.id).await?,
    )?;
    Ok((descriptor, with_new_version(&session.shared, object)))
}
