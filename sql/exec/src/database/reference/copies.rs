//! A node's copies. Statements only look them up; the node checks and loads them in the background.

use super::copy::KeyspaceCopy;
use super::window::{Announced, end_of, window_key};
use crate::database::{CatalogEpoch, Database, counter_value};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use trandb_sql_catalog::store::{CATALOG, KeyspaceName, ReadScope, table_of_keyspace};
use trandb_sql_types::error::Result;

/// The limit on the size of all copies.
const BYTES_MAX: u64 = 256 << 20;

/// They also take at most this fraction of `memory.limit`.
const NODE_SHARE: u64 = 16;

/// The limit on their number.
const KEYSPACES_MAX: usize = 1024;

/// A copy that no statement has asked for in this time is dropped.
const UNUSED_MS: u64 = 600_000;

/// The pause before another attempt to load a keyspace that did not fit.
const TOO_LARGE_PAUSE_MS: u64 = 60_000;

/// A keyspace that statements have asked for. Times are the node's uptime.
struct Entry {
    /// A restore gives a name another ID.
    keyspace_id: u32,
    used_ms: u64,
    load_from_ms: u64,
    loaded: Option<Loaded>,
}

struct Loaded {
    copy: Arc<KeyspaceCopy>,
    /// The end of the table's write window, which preceded the load.
    window: i64,
    /// When the window was last found unchanged.
    verified: CatalogEpoch,
}

/// The result of [`ReferenceCopies::load_missing`].
#[derive(Debug, Default)]
pub struct LoadOutcome {
    /// The size of all copies.
    pub bytes: usize,
    /// The keyspaces that did not fit.
    pub too_large: Vec<KeyspaceName>,
}

/// See the [module](self).
#[derive(Default)]
pub struct ReferenceCopies {
    entries: Mutex<BTreeMap<KeyspaceName, Entry>>,
    pub(super) announced: Announced,
}

/// On a single node copies gain nothing. A standby's data changes without write windows.
fn may_use_copies(database: &dyn Database) -> bool {
    database.is_distributed() && !database.is_in_recovery()
}

fn key_of(keyspace: &str) -> Bytes {
    window_key(table_of_keyspace(keyspace).unwrap_or_default())
}

impl ReferenceCopies {
    fn entries(&self) -> MutexGuard<'_, BTreeMap<KeyspaceName, Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A copy that equals a keyspace at every timestamp from its load until `now`. Without one, the keyspace will be loaded.
    pub(crate) fn current(
        &self,
        database: &dyn Database,
        keyspace: &KeyspaceName,
        now: CatalogEpoch,
    ) -> Option<Arc<KeyspaceCopy>> {
        let keyspace_id = database.keyspace_id(keyspace).filter(|_| may_use_copies(database))?;
        let mut entries = self.entries();
        if let Some(entry) = entries.get_mut(keyspace).filter(|entry| entry.keyspace_id == keyspace_id) {
            entry.used_ms = now.at_ms;
            let loaded = entry.loaded.as_ref().filter(|loaded| loaded.verified.covers(now))?;
            return Some(loaded.copy.clone());
        }
        if entries.len() < KEYSPACES_MAX {
            let wanted = Entry { keyspace_id, used_ms: now.at_ms, load_from_ms: 0, loaded: None };
            entries.insert(keyspace.clone(), wanted);
        }
        None
    }

    /// Drops the copies that are outdated or unwanted, and extends the validity of the others.
    ///
    /// # Errors
    /// Database errors.
    pub fn verify<'f>(&'f self, database: &'f dyn Database) -> BoxFuture<'f, Result<()>> {
        Box::pin(async move {
            let epoch = database.catalog_epoch();
            let copies = self.prune(database, epoch.at_ms);
            if copies.is_empty() {
                return Ok(());
            }
            let keys: Vec<Bytes> = copies.iter().map(|(keyspace, _)| key_of(keyspace)).collect();
            let windows = database.reader(ReadScope::Key, None)?.get_all(CATALOG, &keys).await?;

            let mut entries = self.entries();
            for ((keyspace, copy), window) in copies.into_iter().zip(windows) {
                let (window, Some(entry)) = (counter_value(window.as_deref())?, entries.get_mut(&keyspace))
                else {
                    continue;
                };
                match entry.loaded.as_mut().filter(|loaded| Arc::ptr_eq(&loaded.copy, &copy)) {
                    Some(loaded) if loaded.window == window => loaded.verified = epoch,
                    Some(_) => entry.loaded = None,
                    None => {}
                }
            }
            Ok(())
        })
    }

    /// Drops all copies, once nothing verifies them any more.
    pub fn clear(&self) {
        self.entries().clear();
    }

    /// Returns the copies that remain.
    fn prune(&self, database: &dyn Database, now_ms: u64) -> Vec<(KeyspaceName, Arc<KeyspaceCopy>)> {
        let mut entries = self.entries();
        entries.retain(|keyspace, entry| {
            now_ms < entry.used_ms + UNUSED_MS
                && database.keyspace_id(keyspace) == Some(entry.keyspace_id)
                && may_use_copies(database)
                && database.has_memory_for(0)
        });
        let copy = |(keyspace, entry): (&KeyspaceName, &Entry)| {
            Some((keyspace.clone(), entry.loaded.as_ref()?.copy.clone()))
        };
        entries.iter().filter_map(copy).collect()
    }

    fn bytes(&self) -> usize {
        self.entries()
            .values()
            .filter_map(|entry| entry.loaded.as_ref())
            .map(|loaded| loaded.copy.bytes)
            .sum()
    }

    /// Loads the keyspaces that statements have asked for, if their write windows have ended. One call may run at a time.
    pub fn load_missing<'f>(&'f self, database: &'f dyn Database) -> BoxFuture<'f, LoadOutcome> {
        Box::pin(async move {
            let now_ms = database.catalog_epoch().at_ms;
            let is_due =
                |(_, entry): &(&KeyspaceName, &Entry)| entry.loaded.is_none() && now_ms >= entry.load_from_ms;
            let due: Vec<(KeyspaceName, u32)> = self
                .entries()
                .iter()
                .filter(is_due)
                .map(|(name, entry)| (name.clone(), entry.keyspace_id))
                .collect();

            let mut too_large = Vec::new();
            for (keyspace, id) in due {
                match self.load(database, &keyspace, id).await {
                    Ok(true) => {}
                    Ok(false) => too_large.push(keyspace),
                    Err(error) => tracing::debug!(%keyspace, %error, "cannot load a reference table"),
                }
            }
            LoadOutcome { bytes: self.bytes(), too_large }
        })
    }

    /// Returns false if the keyspace does not fit.
    async fn load(&self, database: &dyn Database, keyspace: &KeyspaceName, id: u32) -> Result<bool> {
        let verified = database.catalog_epoch();
        let window = database.number(key_of(keyspace)).await?;
        let at = database.fresh_timestamp().await?;
        if at < end_of(window) {
            return Ok(true);
        }
        let limit = database.memory_limit().map_or(BYTES_MAX, |limit| BYTES_MAX.min(limit / NODE_SHARE));
        let copy =
            KeyspaceCopy::load(database, keyspace, at, (limit as usize).saturating_sub(self.bytes())).await?;

        let fits = copy.is_some();
        if let Some(entry) = self.entries().get_mut(keyspace).filter(|entry| entry.keyspace_id == id) {
            entry.loaded = copy.map(|copy| Loaded { copy: Arc::new(copy), window, verified });
            entry.load_from_ms = if fits { 0 } else { verified.at_ms + TOO_LARGE_PAUSE_MS };
        }
        Ok(fits)
    }
}
