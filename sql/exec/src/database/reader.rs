//! Reads of committed data at one timestamp, which need no coordinator.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_api::Timestamp;
use trandb_api::txn::{LocalKeys, VisitValue};
use trandb_sql_catalog::store::{KeyspaceName, PackedEntries, Page, Range, TokenPrefix, Values};
use trandb_sql_expr::pushdown::{Fragment, FragmentResults};
use trandb_sql_types::error::Result;

/// After so many bytes from one node, each further page of [`SnapshotReader::scan_all`] has a single entry.
pub const NODE_BYTES_MAX: usize = 16 << 20;

/// The size of a page's keys and values.
pub fn page_bytes(page: &Page) -> usize {
    page.entries.iter().map(|(key, value)| key.len() + value.len()).sum()
}

/// Reads from the partitions' leaders. Unless it was given a timestamp, its first read takes one.
pub trait SnapshotReader: Send + Sync {
    /// Its timestamp. The read of a single key may have none.
    fn read_at(&self) -> Option<Timestamp>;
    /// Promises, before the first read, that its caller's result depends only on keys with these prefixes. Their leader may then choose
    /// the timestamp, which can lack acknowledged writes to other keys.
    fn limit_to(&mut self, _prefixes: Vec<TokenPrefix>) {}
    /// Its timestamp, which is taken now if it has none.
    fn snapshot(&mut self) -> BoxFuture<'_, Result<Timestamp>>;
    /// [`Self::get_all`] without a future or a copy, if this node has the keys at once. The visits count only if it succeeds.
    fn read_local(
        &mut self,
        _keyspace: &KeyspaceName,
        _keys: LocalKeys<'_, '_>,
        _visit: VisitValue<'_>,
    ) -> Option<()> {
        None
    }
    /// The same for [`Self::scan`] of a range that has its [stored end](trandb_sql_catalog::store::stored_end).
    fn scan_local(&mut self, _range: &Range, _is_reverse: bool) -> Option<PackedEntries> {
        None
    }
    /// A key's value.
    fn get<'a>(&'a mut self, keyspace: &'a str, key: &'a Bytes) -> BoxFuture<'a, Result<Option<Bytes>>>;
    /// The values of several keys.
    fn get_all<'a>(&'a mut self, keyspace: &'a str, keys: &'a [Bytes]) -> BoxFuture<'a, Result<Values>>;
    /// The first page of a range, or its last one.
    fn scan(&mut self, range: Range, is_reverse: bool) -> BoxFuture<'_, Result<Page>>;
    /// The first page of each range.
    fn scan_all(&mut self, ranges: Vec<Range>) -> BoxFuture<'_, Result<Vec<Page>>>;
    /// Runs a fragment at the leaders of a range. None if the caller must scan the range itself.
    fn push_down(
        &mut self,
        range: Range,
        fragment: Arc<Fragment>,
    ) -> BoxFuture<'_, Result<Option<Box<dyn FragmentResults>>>>;
}
