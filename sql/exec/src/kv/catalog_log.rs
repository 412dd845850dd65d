//! The log of catalog changes. It lets a node read only the records that have changed since its copy.
//!
//! The commit of a version also writes the OIDs of its records, to one of a fixed number of keys. Entries are chained by random tags, because
//! a restore or a standby can continue the version numbers with another history. The log is only a hint: if an entry is missing, the node reads
//! the whole catalog.

use super::{Database, SqlTransaction};
use bytes::{Buf, BufMut, Bytes};
use futures_util::future::BoxFuture;
use std::collections::BTreeSet;
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_catalog::definitions::{Catalog, ObjectId};
use trandb_sql_catalog::store::{CATALOG, ReadMode};
use trandb_sql_types::error::Result;

/// Entries of the log. A copy that is further behind is read again.
const ENTRIES: i64 = 256;

/// A version that changes more records has no entry.
const CHANGED_MAX: usize = 4096;

struct Entry {
    version: i64,
    tag: u64,
    /// The tag of the previous version; zero if it had none.
    previous: u64,
    changed: Vec<ObjectId>,
}

impl Entry {
    fn encode(&self) -> Bytes {
        let mut bytes = Vec::new();
        bytes.put_i64(self.version);
        bytes.put_u64(self.tag);
        bytes.put_u64(self.previous);
        self.changed.iter().for_each(|id| bytes.put_u32(*id));
        bytes.into()
    }

    fn decode(mut bytes: Bytes) -> Option<Self> {
        let (version, tag, previous) =
            (bytes.try_get_i64().ok()?, bytes.try_get_u64().ok()?, bytes.try_get_u64().ok()?);
        let changed = std::iter::from_fn(|| bytes.try_get_u32().ok()).collect();
        Some(Self { version, tag, previous, changed })
    }
}

fn key_of(version: i64) -> Bytes {
    format!("change/{}", version.rem_euclid(ENTRIES)).into()
}

/// Writes the entry of the version after `base`. Returns the value of [`Catalog::tagged`] for that version.
///
/// # Errors
/// The write failed.
pub fn log_change<'f>(
    store: &'f mut SqlTransaction,
    database: &dyn Database,
    base: &Catalog,
    mut changed: Vec<ObjectId>,
) -> BoxFuture<'f, Result<Option<(i64, u64)>>> {
    if is_planted(Planted::CatalogLogOmitsChanges) {
        changed.retain(|id| base.object(*id).is_none());
    }
    let entry = (changed.len() <= CHANGED_MAX).then(|| Entry {
        version: base.version + 1,
        tag: database.random().max(1),
        previous: base.tag().unwrap_or(0),
        changed,
    });
    Box::pin(async move {
        let Some(entry) = entry else { return Ok(None) };
        store.write(&CATALOG.into(), key_of(entry.version), Some(entry.encode())).await?;
        Ok(Some((entry.version, entry.tag)))
    })
}

/// Returns the tag of the transaction's version, and the records that have changed since an earlier catalog if the log has all of them.
pub(super) async fn changes_since(
    store: &mut SqlTransaction,
    earlier: &Catalog,
    version: i64,
) -> Result<(Option<u64>, Option<BTreeSet<ObjectId>>)> {
    let known = earlier.tag().filter(|_| (0..ENTRIES - 1).contains(&(version - earlier.version)));
    let first = if known.is_some() { earlier.version } else { version };
    let keys: Vec<Bytes> = (first..=version + 1).map(key_of).collect();
    let values = store.get_all(&CATALOG.into(), &keys, ReadMode::Snapshot).await?;
    Ok(follow(known, first, values.into_iter().map(|value| Entry::decode(value?)).collect()))
}

/// `entries` are in the keys of the versions from `first` to the one after the present version.
fn follow(
    known: Option<u64>,
    first: i64,
    mut entries: Vec<Option<Entry>>,
) -> (Option<u64>, Option<BTreeSet<ObjectId>>) {
    let following = entries.pop().flatten();
    let version = first + entries.len() as i64 - 1;
    // A standby may number its versions differently from the primary whose log it has.
    let is_latest = following.is_none_or(|entry| entry.version < version);
    let last = entries.last().and_then(Option::as_ref).filter(|entry| is_latest && entry.version == version);
    let Some(tag) = last.map(|entry| entry.tag) else { return (None, None) };

    let (mut reached, mut changed) = (known, BTreeSet::new());
    for (number, entry) in (first..).zip(entries).skip(1) {
        let next = entry.filter(|entry| entry.version == number && Some(entry.previous) == reached);
        reached = next.as_ref().map(|entry| entry.tag);
        changed.extend(next.into_iter().flat_map(|entry| entry.changed));
    }
    (Some(tag), (reached == Some(tag) && changed.len() <= CHANGED_MAX).then_some(changed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unbroken_chain_from_the_known_version_is_followed() {
        let entry = |version, previous, tag| {
            Entry::decode(Entry { version, tag, previous, changed: vec![version as ObjectId] }.encode())
        };
        let chain = |following| vec![entry(5, 40, 50), entry(6, 50, 60), entry(7, 60, 70), following];
        assert_eq!(follow(Some(50), 5, chain(None)), (Some(70), Some(BTreeSet::from([6, 7]))));
        assert_eq!(follow(Some(51), 5, chain(None)), (Some(70), None), "another history");
        assert_eq!(follow(Some(50), 5, chain(entry(8, 70, 80))), (None, None), "shifted version numbers");
        assert_eq!(
            follow(Some(50), 5, vec![entry(5, 40, 50), None, entry(7, 0, 70), None]),
            (Some(70), None)
        );
        assert_eq!(follow(Some(50), 5, vec![entry(5, 40, 50), None, None]), (None, None));
        assert_eq!(follow(Some(50), 5, vec![entry(5, 40, 50), None]), (Some(50), Some(BTreeSet::new())));
        assert_eq!(follow(None, 5, vec![entry(5, 40, 50), None]), (Some(50), None));
    }
}
