//! Reads at a single timestamp, which need no transaction coordinator. Autocommit queries consist of these.

use super::store::{REQUEST_MAX, Source};
use super::token_read::scan_in_direction;
use super::{batch_scan, pushdown, token_read};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::slice::from_ref;
use std::sync::Arc;
use tokio::task::JoinHandle;
use trandb_api::txn::{LocalKeys, PackedEntries, VisitValue};
use trandb_api::{KeyspaceName, boxed};
use trandb_cluster::wire::{self, KeyOp, KeyResult, ScanRequest, Versioned};
use trandb_cluster::{EncodedKey, Error, KeyspaceId, Timestamp};
use trandb_coordinator::{page_of, scan_request};
use trandb_runtime::telemetry::{WaitMeter, metered};
use trandb_sql::Result;
use trandb_sql::kv::SnapshotReader;
use trandb_sql::kv::Transactions;
use trandb_sql::kv::translated;
use trandb_sql::pushdown::{Fragment, FragmentResults};
use trandb_sql::store::{Page, Range, ReadMode, ReadScope, TokenPrefix, stored_range};

/// See the [module](self).
pub(crate) struct Reader {
    source: Source,
    read_scope: ReadScope,
    /// The read timestamp, set by the first read.
    at: Option<Timestamp>,
    /// See [`SnapshotReader::limit_to`]. Empty after the first read.
    prefixes: Vec<TokenPrefix>,
    ahead: Option<Box<Ahead>>,
    /// Retains the versions at that timestamp, however long the query runs.
    lease: Option<Box<dyn Send + Sync>>,
}

/// The page size, in entries, from which the next page is prefetched while the caller processes the current one.
const AHEAD_FROM: u32 = 4096;

/// The prefetch of a range's next page.
struct Ahead {
    scan: ScanRequest,
    page: JoinHandle<Result<wire::Page, Error>>,
}

impl Drop for Ahead {
    fn drop(&mut self) {
        self.page.abort();
    }
}

impl Reader {
    pub(crate) fn new(source: Source, read_scope: ReadScope, at: Option<Timestamp>) -> Self {
        let mut new = Self { source, read_scope, at: None, prefixes: Vec::new(), ahead: None, lease: None };
        at.into_iter().for_each(|at| _ = new.read_from(at));
        new
    }

    fn read_from(&mut self, at: Timestamp) -> Timestamp {
        if self.lease.is_none() && self.read_scope != ReadScope::Key {
            self.lease = Some(self.source.backend.hold_snapshot(at));
        }
        *self.at.insert(at)
    }

    async fn read(source: Source, scan: ScanRequest) -> Result<wire::Page, Error> {
        source.with_retries(REQUEST_MAX, |context| source.backend.scan(scan.clone(), context)).await
    }

    /// Has the leader of its prefixes choose the timestamp. Returns the page of `scan` if the leader has read it too.
    async fn begin_token_read(&mut self, scan: Option<ScanRequest>) -> Option<wire::Page> {
        let prefixes = std::mem::take(&mut self.prefixes);
        let (at, page) = token_read::begin(&self.source, &prefixes, scan).await?;
        self.read_from(at);
        page
    }

    /// Its timestamp, unless it has to wait for one.
    fn local_timestamp(&mut self) -> Option<Timestamp> {
        self.at.or_else(|| {
            let now = self.source.backend.timestamp_now()?;
            self.prefixes.clear();
            Some(self.read_from(now))
        })
    }

    async fn read_timestamp(&mut self) -> Result<Option<Timestamp>> {
        if !self.prefixes.is_empty() {
            Box::pin(self.begin_token_read(None)).await;
        }
        if self.at.is_none() && self.read_scope == ReadScope::More {
            self.read_from(self.source.fresh_timestamp().await?);
        }
        Ok(self.at)
    }
}

/// The request for the first page of a range.
pub(super) fn scan_of(range: Range) -> ScanRequest {
    scan_request(&stored_range(range))
}

/// Reads one key at a timestamp, or its latest version.
pub(super) async fn read_key(
    source: &Source,
    keyspace: &str,
    key: &Bytes,
    at: Option<Timestamp>,
) -> Result<Option<Versioned>> {
    let keyspace = source.backend.keyspace(Some(keyspace)).map_err(translated)?;
    match source.backend.get_now(EncodedKey::from_parts(keyspace, key), at, source.user.context(REQUEST_MAX))
    {
        Some(found) => Ok(found),
        None => Ok(Box::pin(read_keys(source, keyspace, from_ref(key), at)).await?.pop().flatten()),
    }
}

async fn read_keys(
    source: &Source,
    keyspace: KeyspaceId,
    keys: &[Bytes],
    at: Option<Timestamp>,
) -> Result<Vec<Option<Versioned>>> {
    let get = |key: &Bytes| KeyOp::Get { key: EncodedKey::from_parts(keyspace, key), at };
    let read = |context| {
        let replies = source.backend.execute(keys.iter().map(get).collect(), context);
        async move { replies.await.into_iter().map(|reply| reply.result).collect::<Result<Vec<_>, Error>>() }
    };
    let found = source.with_retries(REQUEST_MAX, read).await.map_err(translated)?.into_iter();
    found
        .map(|result| match result {
            KeyResult::Value(found) => Ok(found),
            _ => Err(translated(Error::unexpected_response())),
        })
        .collect()
}

impl SnapshotReader for Reader {
    fn read_at(&self) -> Option<Timestamp> {
        self.at
    }

    fn limit_to(&mut self, prefixes: Vec<TokenPrefix>) {
        if self.at.is_none() {
            self.prefixes = prefixes;
        }
    }

    fn read_local(
        &mut self,
        keyspace: &KeyspaceName,
        keys: LocalKeys<'_, '_>,
        visit: VisitValue<'_>,
    ) -> Option<()> {
        let at = match self.read_scope {
            ReadScope::More => Some(self.local_timestamp()?),
            _ => self.at,
        };
        self.source.backend.read_local((keyspace, keys), at, &self.source.immediate_context(), visit)
    }

    fn scan_local(&mut self, range: &Range, is_reverse: bool) -> Option<PackedEntries> {
        // Long scans gain more by prefetching.
        let at = (range.limit < AHEAD_FROM as usize).then(|| self.local_timestamp())??;
        self.source.backend.scan_local(range, is_reverse, at, &self.source.immediate_context())
    }

    /// A single-key query has no snapshot before this call.
    fn snapshot(&mut self) -> BoxFuture<'_, Result<Timestamp>> {
        boxed(|| async move {
            self.read_scope = ReadScope::More;
            Ok(self.read_timestamp().await?.unwrap_or_default())
        })
    }

    fn get<'a>(&'a mut self, keyspace: &'a str, key: &'a Bytes) -> BoxFuture<'a, Result<Option<Bytes>>> {
        boxed(|| async move {
            let at = self.read_timestamp().await?;
            Ok(read_key(&self.source, keyspace, key, at).await?.map(|found| found.value))
        })
    }

    fn get_all<'a>(
        &'a mut self,
        keyspace: &'a str,
        keys: &'a [Bytes],
    ) -> BoxFuture<'a, Result<Vec<Option<Bytes>>>> {
        boxed(|| async move {
            let at = self.read_timestamp().await?;
            if let [key] = keys {
                return Ok(vec![read_key(&self.source, keyspace, key, at).await?.map(|found| found.value)]);
            }
            let keyspace = self.source.backend.keyspace(Some(keyspace)).map_err(translated)?;
            let found = read_keys(&self.source, keyspace, keys, at).await?;
            Ok(found.into_iter().map(|found| found.map(|found| found.value)).collect())
        })
    }

    fn scan(&mut self, range: Range, is_reverse: bool) -> BoxFuture<'_, Result<Page>> {
        boxed(|| async move {
            if !self.prefixes.is_empty()
                && let Some(page) =
                    Box::pin(self.begin_token_read(Some(scan_in_direction(range.clone(), is_reverse)))).await
            {
                return Ok(page_of(page, is_reverse));
            }
            if is_reverse {
                let scan = ScanRequest { at: self.at, ..scan_of(range) }.reversed();
                let page = Self::read(self.source.clone(), scan).await.map_err(translated)?;
                self.read_from(page.at);
                return Ok(page_of(page, true));
            }
            let (keyspace, end) = (range.keyspace.clone(), range.end.clone());
            let mut scan = scan_of(range);
            scan.at = self.at;
            let page = match self.ahead.take().filter(|ahead| ahead.scan == scan) {
                Some(mut ahead) => {
                    (&mut ahead.page).await.unwrap_or_else(|error| Err(Error::internal(error.to_string())))
                }
                None => Self::read(self.source.clone(), scan.clone()).await,
            };
            let page = page.map_err(translated)?;
            self.read_from(page.at);
            let page = page_of(page, false);
            if scan.limit >= AHEAD_FROM
                && self.read_scope != ReadScope::Key
                && let Some(start) = &page.next
            {
                let next = Range {
                    keyspace: keyspace.clone(),
                    start: start.clone(),
                    end,
                    limit: scan.limit as usize,
                    read_mode: ReadMode::Snapshot,
                };
                let next = ScanRequest { at: self.at, ..scan_of(next) };
                let read = Box::pin(Self::read(self.source.clone(), next.clone()));
                let page = tokio::spawn(metered(WaitMeter::nested(), read));
                self.ahead = Some(Box::new(Ahead { scan: next, page }));
            }
            Ok(page)
        })
    }

    fn scan_all(&mut self, ranges: Vec<Range>) -> BoxFuture<'_, Result<Vec<Page>>> {
        boxed(|| async move {
            let at = match self.read_timestamp().await? {
                Some(at) => at,
                None => self.read_from(self.source.fresh_timestamp().await?),
            };
            batch_scan::scan_all(&self.source, ranges, at).await
        })
    }

    fn push_down(
        &mut self,
        range: Range,
        fragment: Arc<Fragment>,
    ) -> BoxFuture<'_, Result<Option<Box<dyn FragmentResults>>>> {
        boxed(|| async move {
            let Some(at) = self.read_timestamp().await? else { return Ok(None) };
            pushdown::push_down(&self.source, range, fragment, at)
        })
    }
}
