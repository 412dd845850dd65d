//! The before-images of one [view](super::views). They continue on disk, as [sorted runs](crate::spill::sorted_runs).
//!
//! A key can get another image after a spill, so the oldest run that has it counts.

use super::SessionResources;
use crate::kv::spill_bytes;
use crate::lazy::LazyMap;
use crate::spill::sorted_runs::{Entries, File, Run, Window, bytes_of};
use bytes::Bytes;
use trandb_memory::{Account, Charge, Kind};
use trandb_sql_catalog::store::{KeyspaceName, Page, Range, page_bounds};
use trandb_sql_types::error::{Result, SqlError, state};

/// The images that correct one page. The page ends before any further one.
const PAGE_BYTES_MAX: usize = 4 << 20;

#[derive(Default)]
struct OfKeyspace {
    /// Oldest first.
    runs: Vec<Run>,
    recent: Entries,
}

/// See the [module](self).
#[derive(Default)]
pub(super) struct BeforeImages {
    keyspaces: LazyMap<KeyspaceName, OfKeyspace>,
    /// The size of the recent images.
    bytes: usize,
    charge: Option<Box<Charge>>,
    file: Option<File>,
}

impl BeforeImages {
    /// Records that a keyspace is written to, before the images are known.
    pub(super) fn note_keyspace(&mut self, keyspace: &KeyspaceName) {
        if !self.has_keyspace(keyspace) {
            self.keyspaces.insert(keyspace.clone(), OfKeyspace::default());
        }
    }

    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.keyspaces.is_empty()
    }

    pub(super) fn has_keyspace(&self, keyspace: &str) -> bool {
        self.keyspaces.contains_key(keyspace)
    }

    pub(super) fn has_in_memory(&self, keyspace: &str, key: &Bytes) -> bool {
        self.keyspaces.get(keyspace).is_some_and(|images| images.recent.contains_key(key))
    }

    /// Adds the image of a key that has none in memory.
    pub(super) fn insert(&mut self, keyspace: &KeyspaceName, key: Bytes, value: Option<Bytes>) {
        self.bytes += bytes_of(&key, value.as_ref());
        self.keyspaces.entry(keyspace.clone()).or_default().recent.insert(key, value);
    }

    /// Moves the images to disk if they are many.
    pub(super) async fn settle(&mut self, resources: &dyn SessionResources, account: &Account) -> Result<()> {
        let charge = self.charge.get_or_insert_with(|| Box::new(account.charge(Kind::Statement)));
        charge.set(self.bytes);
        if self.bytes <= spill_bytes(resources.statement_bytes_max(), charge, resources.database()) / 2 {
            return Ok(());
        }
        self.file = self.file.take().or_else(|| resources.database().scratch().map(File::new));
        let Some(file) = &self.file else {
            if self.bytes <= resources.statement_bytes_max() {
                return Ok(());
            }
            return Err(SqlError::new(state::OUT_OF_MEMORY, "out of memory")
                .detail("The earlier versions of the rows that the statement changes exceed postgres.statement_bytes_max."));
        };

        for images in self.keyspaces.values_mut().filter(|images| !images.recent.is_empty()) {
            // A function may catch the error of a full disk, and the statement then still needs its images.
            let mut run = Run::new(file.clone());
            run.append(&images.recent).await?;
            images.runs.push(run);
            images.recent.clear();
        }
        self.bytes = 0;
        charge.set(0);
        Ok(())
    }

    /// The image of a key, if it has one.
    pub(super) async fn get(&self, keyspace: &str, key: &Bytes) -> Result<Option<Option<Bytes>>> {
        let Some(OfKeyspace { runs, recent }) = self.keyspaces.get(keyspace) else { return Ok(None) };
        for run in runs {
            if let Some(image) = run.get(key).await? {
                return Ok(Some(image));
            }
        }
        Ok(recent.get(key).cloned())
    }

    /// Corrects a page of a range, which may shorten it.
    pub(super) async fn correct(&self, mut page: Page, range: &Range, is_reverse: bool) -> Result<Page> {
        let Some(OfKeyspace { runs, recent }) = self.keyspaces.get(&range.keyspace) else { return Ok(page) };
        let mut window =
            Window::new(page_bounds(&page, range, is_reverse), is_reverse, usize::MAX, PAGE_BYTES_MAX);
        for run in runs {
            window.add_run(run).await?;
        }
        window.add_entries(recent);

        if let Some(next) = window.next() {
            page.entries.retain(|(key, _)| window.overlaps(key, key));
            page.next = Some(next);
        }
        Ok(page.overlaid(window.entries.into_iter(), is_reverse))
    }
}
