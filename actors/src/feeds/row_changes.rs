//! Converts the versions of a table's rows to the changes of its feed.
//!
//! The stored key of some types, such as `numeric` and `interval`, gives only their order. Their exact values are in the row, so a delete
//! takes its key from the row's previous version.

use super::{ChangeFeeds, FEED_PAGE_BYTES, start_over};
use bytes::Bytes;
use std::collections::BTreeMap;
use trandb_backend::{RequestContext, TableRows};
use trandb_cluster::feed::{FeedChange, FeedPosition};
use trandb_cluster::history::KeyVersion;
use trandb_cluster::keyspace::SQL_LARGE_VALUES;
use trandb_cluster::{EncodedKey, Error, Timestamp};

/// Previous versions that are read at once.
const LOOKUPS_MAX: usize = 64;

/// Their expected size. Large rows are read a few at a time.
const LOOKUP_BYTES: usize = 1 << 20;

/// The changes that one version stands for. `previous` is needed only if the table's stored keys are not exact.
fn changes_of(
    rows: &dyn TableRows,
    version: &KeyVersion,
    previous: Option<Bytes>,
    large: &BTreeMap<Bytes, Bytes>,
) -> Result<Vec<FeedChange>, Error> {
    let stored_key = version.key.user_key();
    let delete = |key| FeedChange::new(version, key, None);
    let old_key = previous.map(|row| rows.key_json(&stored_key, Some(row))).transpose()?;
    let Some(row) = &version.value else {
        // Without a previous version, the transaction has deleted a row that it had inserted.
        let key = if rows.has_exact_keys() { Some(rows.key_json(&stored_key, None)?) } else { old_key };
        return Ok(key.into_iter().map(delete).collect());
    };

    // An update from '1 day' to '24 hours' keeps the stored key, but a reader sees another one.
    let key = rows.key_json(&stored_key, Some(row.clone()))?;
    let replaced = old_key.filter(|old_key| *old_key != key).map(delete);
    let put = FeedChange::new(version, key, Some(rows.row_json(stored_key, row.clone(), large)?));
    Ok(replaced.into_iter().chain([put]).collect())
}

pub(super) fn size(change: &FeedChange) -> usize {
    change.key.len() + change.value.as_ref().map_or(0, Bytes::len)
}

impl ChangeFeeds<'_> {
    /// Returns the changes and the position after them. JSON is larger than stored rows, so the page may end before `end`.
    pub(super) async fn row_changes(
        self,
        rows: &dyn TableRows,
        versions: &[KeyVersion],
        end: FeedPosition,
        context: &RequestContext,
    ) -> Result<(Vec<FeedChange>, FeedPosition), Error> {
        let is_row = |version: &&KeyVersion| !version.key.user_bytes().starts_with(SQL_LARGE_VALUES);
        let versions: Vec<KeyVersion> = versions.iter().filter(is_row).cloned().collect();
        let (mut changes, mut bytes, mut lookups) = (Vec::new(), 0, 1);
        let mut previous = Vec::new().into_iter();
        for (nth, version) in versions.iter().enumerate() {
            if !rows.has_exact_keys() && previous.len() == 0 {
                let found =
                    self.previous_rows(&versions[nth..versions.len().min(nth + lookups)], context).await?;
                let largest = found.iter().flatten().map(Bytes::len).max().unwrap_or(0);
                lookups = (LOOKUP_BYTES / largest.max(1)).clamp(1, LOOKUPS_MAX.min(2 * found.len()));
                previous = found.into_iter();
            }

            let large = self.large_values(rows, version, context).await?;
            let converted =
                changes_of(rows, version, previous.next().flatten(), &large).map_err(start_over)?;
            bytes += version.weight() + converted.iter().map(size).sum::<usize>();
            if let Some(last) = versions[..nth].last().filter(|_| bytes > FEED_PAGE_BYTES) {
                let key = (last.timestamp == version.timestamp).then(|| last.key.clone());
                return Ok((changes, FeedPosition { at: last.timestamp, key }));
            }
            changes.extend(converted);
        }
        Ok((changes, end))
    }

    /// The large values of a row, as of its version.
    pub(super) async fn large_values(
        self,
        rows: &dyn TableRows,
        version: &KeyVersion,
        context: &RequestContext,
    ) -> Result<BTreeMap<Bytes, Bytes>, Error> {
        let mut large = BTreeMap::new();
        let Some(row) = &version.value else { return Ok(large) };
        let (keyspace, at) = (version.key.keyspace(), version.timestamp);
        for keys in rows.value_requests(row).map_err(start_over)? {
            let mut keys: Vec<_> =
                keys.iter().map(|key| (EncodedKey::from_parts(keyspace, key), at)).collect();
            while !keys.is_empty() {
                let values = Box::pin(self.values_at(&keys, context)).await?;
                for ((key, _), value) in keys.drain(..values.len()).zip(values) {
                    large.extend(value.map(|value| (key.user_key(), value)));
                }
            }
        }
        Ok(large)
    }

    /// The rows that the first of these versions have replaced, at least one. A feed's history includes them, because it begins at its cursor.
    async fn previous_rows(
        self,
        versions: &[KeyVersion],
        context: &RequestContext,
    ) -> Result<Vec<Option<Bytes>>, Error> {
        let before = |version: &KeyVersion| (version.key.clone(), Timestamp(version.timestamp.0 - 1));
        let keys: Vec<_> = versions.iter().map(before).collect();
        Box::pin(self.values_at(&keys, context)).await
    }
}
