//! Statement-level visibility: a running statement does not see the writes that its transaction makes meanwhile.
//!
//! The store keeps only the newest value of a written key. So before a key is overwritten, each statement that is still reading gets
//! the value that it sees, its before-image. Its snapshot reads are then corrected by these.

use super::Shared;
use super::before_images::BeforeImages;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_catalog::store::{Amendment, Page, Range, Reading};
use trandb_sql_exec::kv::KvTransaction;
use trandb_sql_types::error::Result;

/// What one running statement sees.
#[derive(Default)]
pub(super) struct View {
    /// It reads no table, so it needs neither before-images nor its snapshot.
    pub(super) reads_nothing: bool,
    /// It reads one key and nothing else.
    pub(super) reads_one_key: bool,
    pub(super) hides_own_writes: bool,
    /// It has finished its scans.
    pub(super) shows_writes: bool,
    /// See [`Amendment::Snapshot`].
    snapshot: usize,
    images: BeforeImages,
    /// Keys whose writes are still buffered. The store has their before-images until the flush.
    pending: BTreeMap<Arc<str>, BTreeSet<Bytes>>,
}

impl View {
    fn is_reading(&self) -> bool {
        !self.reads_nothing && !self.shows_writes
    }
}

/// The views of the innermost statement and of those that wait for a volatile function.
#[derive(Default)]
pub(super) struct Views {
    pub(super) current: View,
    enclosing: Vec<View>,
}

impl Views {
    /// Begins or ends the innermost statement.
    pub(super) fn reset(&mut self) {
        self.current = View { snapshot: self.current.snapshot, ..View::default() };
    }

    pub(super) async fn enter(&mut self, store: &mut dyn KvTransaction) -> Result<()> {
        let is_reading = self.current.is_reading();
        let snapshot = self.current.snapshot + usize::from(is_reading);
        self.enclosing.push(std::mem::replace(&mut self.current, View { snapshot, ..View::default() }));
        if is_reading { store.amend(Amendment::Snapshot(snapshot)).await } else { Ok(()) }
    }

    pub(super) async fn leave(&mut self, store: &mut dyn KvTransaction) -> Result<()> {
        self.current = self.enclosing.pop().unwrap_or_default();
        if self.current.is_reading() {
            store.amend(Amendment::Snapshot(self.current.snapshot)).await
        } else {
            Ok(())
        }
    }

    pub(super) fn is_in_function(&self) -> bool {
        !self.enclosing.is_empty()
    }

    /// Records that a key is about to be written. `buffered` is its value in the write buffer.
    pub(super) fn note_write(&mut self, keyspace: &Arc<str>, key: &Bytes, buffered: Option<&Option<Bytes>>) {
        let own = Some(&mut self.current).filter(|view| view.hides_own_writes);
        for view in self.enclosing.iter_mut().chain(own).filter(|view| view.is_reading()) {
            view.images.note_keyspace(keyspace);
            let pending = view.pending.entry(keyspace.clone()).or_default();
            match buffered {
                _ if view.images.has_in_memory(keyspace, key) || pending.contains(key) => {}
                Some(value) => view.images.insert(keyspace, key.clone(), value.clone()),
                None => drop(pending.insert(key.clone())),
            }
        }
    }

    pub(super) fn has_pending(&self) -> bool {
        self.enclosing.iter().chain([&self.current]).any(|view| view.is_reading() && !view.pending.is_empty())
    }

    /// Reads the pending before-images, each at its statement's snapshot.
    pub(super) async fn read_pending(
        &mut self,
        store: &mut dyn KvTransaction,
        shared: &Shared,
    ) -> Result<()> {
        let innermost = self.current.snapshot;
        for view in self.enclosing.iter_mut().chain([&mut self.current]).filter(|view| view.is_reading()) {
            for (keyspace, keys) in view.pending.iter().filter(|(_, keys)| !keys.is_empty()) {
                store.amend(Amendment::Snapshot(view.snapshot)).await?;
                let values = store.get_all(keyspace, keys.iter().cloned().collect(), Reading::Snapshot).await;
                store.amend(Amendment::Snapshot(innermost)).await?;
                for (key, value) in keys.iter().zip(values?) {
                    view.images.insert(keyspace, key.clone(), value);
                }
            }
            view.pending.clear();
            view.images.settle(&*shared.database, shared.statement_bytes_max).await?;
        }
        Ok(())
    }

    /// Whether a read must apply before-images.
    pub(super) fn has_images(&self, keyspace: &str, how: Reading) -> bool {
        self.current.images.has_keyspace(keyspace) && how == Reading::Snapshot && !self.current.shows_writes
    }

    /// Corrects the values of keys for which [`Self::has_images`] holds.
    pub(super) async fn correct_values(
        &mut self,
        keyspace: &str,
        keys: &[Bytes],
        values: &mut [Option<Bytes>],
    ) -> Result<()> {
        for (key, value) in keys.iter().zip(values) {
            if let Some(image) = self.current.images.get(keyspace, key).await? {
                *value = image;
            }
        }
        Ok(())
    }

    /// Corrects a page of a range.
    pub(super) async fn correct(&mut self, page: Page, range: &Range, is_reverse: bool) -> Result<Page> {
        match self.has_images(&range.keyspace, range.how) {
            true => Box::pin(self.current.images.correct(page, range, is_reverse)).await,
            false => Ok(page),
        }
    }
}
