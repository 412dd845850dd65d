//! The changes of a transaction that has given a table a new keyspace: a truncation, a rewrite or a bulk load.
//!
//! They are a delete for each old row, and then a put for each new one. Both are read from snapshots, because bulk ingest writes rows before
//! their commit. The keyspace of a position's key tells which of the two it is in.

use super::row_changes::size;
use super::{ChangeFeeds, FEED_PAGE_BYTES, start_over};
use trandb_backend::{RequestContext, TableRows};
use trandb_cluster::feed::{FeedChange, FeedPosition};
use trandb_cluster::history::KeyVersion;
use trandb_cluster::keyspace::SQL_LARGE_VALUES;
use trandb_cluster::{EncodedKey, Error, KeyspaceId, Timestamp};

impl ChangeFeeds<'_> {
    /// The next page of the transaction that follows the position's last complete one, and the position after the page.
    pub(super) async fn replaced_rows(
        self,
        [old, new]: [(&dyn TableRows, KeyspaceId); 2],
        from: &FeedPosition,
        context: &RequestContext,
    ) -> Result<(Vec<FeedChange>, FeedPosition), Error> {
        let at = from.resolved().plus(1);
        let is_put = from.key.as_ref().is_some_and(|key| key.keyspace() == new.1);
        let ((rows, keyspace), snapshot) = if is_put { (new, at) } else { (old, from.resolved()) };
        let end = EncodedKey::from_parts(keyspace, SQL_LARGE_VALUES);
        let mut next = Some(match &from.key {
            None => EncodedKey::from_parts(keyspace, b""),
            Some(key) if key.keyspace() == keyspace && *key < end => key.successor(),
            Some(_) => return Err(start_over(Error::invalid("the position is not in this table"))),
        });

        let (mut changes, mut bytes, mut last) = (Vec::new(), 0, None);
        while let Some(start) = next {
            let (versions, rest) =
                self.read_versions_at((start, end.clone()), (None, snapshot), context).await?;
            for version in versions {
                let Some(change) = self.replaced_row(rows, &version, (at, is_put), context).await? else {
                    continue;
                };
                bytes += version.weight() + size(&change);
                if bytes > FEED_PAGE_BYTES && last.is_some() {
                    return Ok((changes, FeedPosition { at, key: last }));
                }
                changes.push(change);
                last = Some(version.key);
            }
            next = rest;
        }
        // No row has an empty key.
        Ok((changes, FeedPosition { at, key: (!is_put).then(|| EncodedKey::from_parts(new.1, b"")) }))
    }

    async fn replaced_row(
        self,
        rows: &dyn TableRows,
        stored: &KeyVersion,
        (at, is_put): (Timestamp, bool),
        context: &RequestContext,
    ) -> Result<Option<FeedChange>, Error> {
        let Some(row) = &stored.value else { return Ok(None) };
        let version = KeyVersion { timestamp: at, ..stored.clone() };
        let key = rows.key_json(&stored.key.user_key(), Some(row.clone())).map_err(start_over)?;
        if !is_put {
            return Ok(Some(FeedChange::new(&version, key, None)));
        }
        let large = self.large_values(rows, &version, context).await?;
        let json = rows.row_json(stored.key.user_key(), row.clone(), &large).map_err(start_over)?;
        Ok(Some(FeedChange::new(&version, key, Some(json))))
    }
}
