//! Statement-level visibility: a running statement does not see the writes that its transaction makes meanwhile.
//!
//! The store keeps only the newest value of a written key. So before a key is overwritten, each statement that is still reading gets
//! the value that it sees, its before-image. Its snapshot reads are then corrected by these.
//!
//! A cursor is such a statement for as long as its query is suspended.

use super::before_images::BeforeImages;
use super::destinations::Destinations;
use super::{Definitions, SessionResources};
use crate::lazy::LazyMap;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use trandb_memory::Account;
use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_catalog::store::{CATALOG, KeyspaceName, Page, Range, ReadMode};
use trandb_sql_types::error::{Result, SqlError};

/// What one running statement sees.
#[derive(Default)]
pub struct View {
    /// It reads no table, so it needs neither before-images nor its snapshot.
    pub reads_nothing: bool,
    /// It reads one key and nothing else.
    pub reads_one_key: bool,
    pub hides_own_writes: bool,
    /// It has finished its scans.
    pub shows_writes: bool,
    /// Those of its statement, or of a function that shares its snapshot. None if it has no plan.
    pub definitions: Option<Definitions>,
    /// The catalog at its snapshot, once a check has needed it.
    pub(super) snapshot_catalog: Option<Arc<Catalog>>,
    /// See `KvTransaction::use_snapshot`.
    snapshot: usize,
    /// Of a cursor: the only keyspaces that it reads, if they are known.
    keyspaces: Option<BTreeSet<KeyspaceName>>,
    images: BeforeImages,
    /// Keys whose writes are still buffered. The store has their before-images until the flush.
    pending: LazyMap<KeyspaceName, BTreeSet<Bytes>>,
}

impl View {
    #[inline]
    fn is_reading(&self) -> bool {
        !self.reads_nothing && !self.shows_writes
    }

    /// A statement gets its definitions from the node's catalog, and not from the catalog's keyspace.
    fn may_read(&self, keyspace: &str) -> bool {
        self.is_reading()
            && keyspace != CATALOG
            && self.keyspaces.as_ref().is_none_or(|keyspaces| keyspaces.contains(keyspace))
    }

    fn unused() -> Self {
        Self { reads_nothing: true, ..Self::default() }
    }

    async fn read_pending(&mut self, store: &mut Destinations) -> Result<()> {
        while let Some((keyspace, keys)) = self.pending.first_key_value() {
            if !keys.is_empty() {
                let values = store
                    .get_all(keyspace, &Vec::from_iter(keys.iter().cloned()), ReadMode::Snapshot)
                    .await?;
                keys.iter()
                    .zip(values)
                    .for_each(|(key, value)| self.images.insert(keyspace, key.clone(), value));
            }
            self.pending.pop_first();
        }
        Ok(())
    }
}

/// Keeps the view of a cursor, in a slot that is also that of its snapshot.
pub struct CursorView(Arc<usize>);

/// Makes a saved snapshot that of a nesting level that no statement uses.
fn enter_snapshot(store: &mut Destinations, level: usize, slot: usize) -> Result<()> {
    store.kv.use_snapshot(level);
    store.kv.restore_snapshot(slot)
}

/// Forgets the snapshot of the current nesting level, and returns to another.
fn leave_snapshot(store: &mut Destinations, level: usize) {
    store.kv.begin_statement();
    store.kv.use_snapshot(level);
}

/// The views of the innermost statement, of those that wait for a volatile function, and of suspended cursors.
#[derive(Default)]
pub struct Views {
    pub current: View,
    enclosing: Vec<View>,
    cursors: Vec<(Weak<usize>, View)>,
}

impl Views {
    /// Begins or ends the innermost statement.
    #[inline]
    pub fn reset(&mut self) {
        let view = &mut self.current;
        if view.images.is_empty() && view.pending.is_empty() && view.keyspaces.is_none() {
            (view.reads_nothing, view.reads_one_key, view.hides_own_writes, view.shows_writes) =
                Default::default();
            (view.definitions, view.snapshot_catalog) = (None, None);
        } else {
            *view = View { snapshot: view.snapshot, ..View::default() };
        }
    }

    pub(super) fn enter(&mut self, store: &mut Destinations) {
        let is_reading = self.current.is_reading();
        let snapshot = self.current.snapshot + usize::from(is_reading);
        self.enclosing.push(std::mem::replace(&mut self.current, View { snapshot, ..View::default() }));
        if is_reading {
            store.kv.use_snapshot(snapshot);
        }
    }

    pub(super) fn leave(&mut self, store: &mut Destinations) {
        self.current = self.enclosing.pop().unwrap_or_default();
        if self.current.is_reading() {
            store.kv.use_snapshot(self.current.snapshot);
        }
    }

    pub(super) fn is_in_function(&self) -> bool {
        !self.enclosing.is_empty()
    }

    fn drop_closed_cursors(&mut self) {
        while self.cursors.pop_if(|(cursor, _)| cursor.strong_count() == 0).is_some() {}
        let closed =
            self.cursors.iter_mut().filter(|(cursor, view)| cursor.strong_count() == 0 && view.is_reading());
        closed.for_each(|(_, view)| *view = View::unused());
    }

    /// Gives a new cursor the view of the running statement. A view that `is_shared` with a calling statement must have no images.
    pub(super) async fn suspend_statement(
        &mut self,
        store: &mut Destinations,
        keyspaces: Option<BTreeSet<KeyspaceName>>,
        is_shared: bool,
    ) -> Result<CursorView> {
        self.drop_closed_cursors();
        let slot = self
            .cursors
            .iter()
            .position(|(cursor, _)| cursor.strong_count() == 0)
            .unwrap_or(self.cursors.len());
        let reads_nothing = keyspaces.as_ref().is_some_and(BTreeSet::is_empty);
        let mut view = View {
            reads_nothing,
            keyspaces,
            definitions: self.current.definitions.clone(),
            ..View::default()
        };
        if !reads_nothing {
            store.kv.save_snapshot(slot).await?;
        }
        if !is_shared {
            view.images = std::mem::take(&mut self.current.images);
            view.pending = std::mem::take(&mut self.current.pending);
        }

        let cursor = Arc::new(slot);
        self.cursors.resize_with(self.cursors.len().max(slot + 1), || (Weak::new(), View::unused()));
        self.cursors[slot] = (Arc::downgrade(&cursor), view);
        Ok(CursorView(cursor))
    }

    /// Makes the view of a cursor the innermost one, until [`Self::suspend_cursor`].
    pub(super) fn resume_cursor(&mut self, store: &mut Destinations, cursor: &CursorView) -> Result<()> {
        let (slot, snapshot) = (*cursor.0, self.current.snapshot + 1);
        let Some((_, view)) =
            self.cursors.get_mut(slot).filter(|(own, _)| own.as_ptr() == Arc::as_ptr(&cursor.0))
        else {
            return Err(SqlError::internal("a cursor has outlived its transaction"));
        };
        let view = View { snapshot, ..std::mem::replace(view, View::unused()) };
        self.enclosing.push(std::mem::replace(&mut self.current, view));
        store.kv.use_snapshot(snapshot);
        if self.current.is_reading() { store.kv.restore_snapshot(slot) } else { Ok(()) }
    }

    pub(super) fn suspend_cursor(&mut self, store: &mut Destinations, cursor: &CursorView) {
        self.cursors[*cursor.0].1 =
            std::mem::replace(&mut self.current, self.enclosing.pop().unwrap_or_default());
        leave_snapshot(store, self.current.snapshot);
    }

    /// Whether a write to a keyspace needs before-images for a cursor or an enclosing statement.
    pub(super) fn needs_before_images(&self, keyspace: &str) -> bool {
        let mut open = self.cursors.iter().filter(|(cursor, _)| cursor.strong_count() > 0);
        open.any(|(_, view)| view.may_read(keyspace))
            || self.enclosing.iter().any(|view| view.may_read(keyspace))
    }

    /// Records that a key is about to be written. `buffered` is its value in the write buffer. Returns whether a view needs its before-image.
    #[inline]
    pub(super) fn note_write(
        &mut self,
        keyspace: &KeyspaceName,
        key: &Bytes,
        buffered: Option<&Option<Bytes>>,
    ) -> bool {
        (!self.cursors.is_empty()
            || self.current.hides_own_writes
            || self.enclosing.iter().any(View::is_reading))
            && self.keep_images(keyspace, key, buffered)
    }

    fn keep_images(
        &mut self,
        keyspace: &KeyspaceName,
        key: &Bytes,
        buffered: Option<&Option<Bytes>>,
    ) -> bool {
        self.drop_closed_cursors();
        let mut is_needed = false;
        let own = Some(&mut self.current).filter(|view| view.hides_own_writes);
        let cursors = self.cursors.iter_mut().map(|(_, view)| view);
        for view in self.enclosing.iter_mut().chain(cursors).chain(own).filter(|view| view.may_read(keyspace))
        {
            is_needed = true;
            view.images.note_keyspace(keyspace);
            let pending = view.pending.entry(keyspace.clone()).or_default();
            match buffered {
                _ if view.images.has_in_memory(keyspace, key) || pending.contains(key) => {}
                Some(value) => view.images.insert(keyspace, key.clone(), value.clone()),
                None => drop(pending.insert(key.clone())),
            }
        }
        is_needed
    }

    pub(super) fn has_pending(&self) -> bool {
        let mut views =
            self.enclosing.iter().chain(self.cursors.iter().map(|(_, view)| view)).chain([&self.current]);
        views.any(|view| view.is_reading() && !view.pending.is_empty())
    }

    /// Reads the pending before-images, each at its statement's snapshot.
    pub(super) async fn read_pending(
        &mut self,
        store: &mut Destinations,
        resources: &dyn SessionResources,
        account: &Account,
    ) -> Result<()> {
        self.drop_closed_cursors();
        let innermost = self.current.snapshot;
        let is_due = |view: &View| view.is_reading() && !view.pending.is_empty();
        for view in self.enclosing.iter_mut().chain([&mut self.current]).filter(|view| is_due(view)) {
            store.kv.use_snapshot(view.snapshot);
            let result = view.read_pending(store).await;
            store.kv.use_snapshot(innermost);
            result?;
            view.images.settle(resources, account).await?;
        }
        for (slot, (_, view)) in self.cursors.iter_mut().enumerate().filter(|(_, (_, view))| is_due(view)) {
            enter_snapshot(store, innermost + 1, slot)?;
            let result = view.read_pending(store).await;
            leave_snapshot(store, innermost);
            result?;
            view.images.settle(resources, account).await?;
        }
        Ok(())
    }

    pub fn has_any_images(&self) -> bool {
        self.current.is_reading() && !self.current.images.is_empty()
    }

    /// Whether a read must apply before-images.
    #[inline]
    pub(super) fn has_images(&self, keyspace: &str, read_mode: ReadMode) -> bool {
        !self.current.images.is_empty()
            && self.current.images.has_keyspace(keyspace)
            && read_mode == ReadMode::Snapshot
            && !self.current.shows_writes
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
        match self.has_images(&range.keyspace, range.read_mode) {
            true => Box::pin(self.current.images.correct(page, range, is_reverse)).await,
            false => Ok(page),
        }
    }
}
