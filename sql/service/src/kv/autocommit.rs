//! An autocommit query. It reads at a single timestamp, and so needs no transaction coordinator.

use super::errors::translated;
use super::store::{REQUEST_MAX, Source};
use super::transaction::{page_of, reverse_page_of, scan_of};
use super::{batch_scan, pushdown};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::slice::from_ref;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use trandb_cluster::wire::{self, KeyOp, KeyResult, ScanRequest, Versioned};
use trandb_cluster::{EncodedKey, Error, KeyspaceId, Timestamp};
use trandb_runtime::telemetry::{WaitMeter, metered};
use trandb_sql::kv::KvTransaction;
use trandb_sql::pushdown::{Answers, Fragment};
use trandb_sql::store::{Amendment, Lock, Once, Page, Put, Range, Reading, Snapshot, Values};
use trandb_sql::{Result, SqlError};

/// See the [module](self).
pub(crate) struct Autocommit {
    source: Source,
    once: Once,
    /// The read timestamp, set by the first read.
    at: Option<Timestamp>,
    ahead: Option<Ahead>,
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

impl Autocommit {
    pub(crate) fn new(source: Source, once: Once, at: Option<Timestamp>) -> Self {
        let mut new = Self { source, once, at: None, ahead: None, lease: None };
        at.into_iter().for_each(|at| _ = new.read_from(at));
        new
    }

    fn read_from(&mut self, at: Timestamp) -> Timestamp {
        if self.lease.is_none() && self.once != Once::Key {
            self.lease = Some(self.source.backend.hold_snapshot(at));
        }
        *self.at.insert(at)
    }

    async fn read(source: Source, scan: ScanRequest) -> Result<wire::Page, Error> {
        source.ask(REQUEST_MAX, |context| source.backend.scan(scan.clone(), context)).await
    }

    async fn moment(&mut self) -> Result<Option<Timestamp>> {
        if self.at.is_none() && self.once == Once::More {
            self.read_from(self.source.fresh_timestamp().await?);
        }
        Ok(self.at)
    }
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
    let found = source.ask(REQUEST_MAX, read).await.map_err(translated)?.into_iter();
    found
        .map(|result| match result {
            KeyResult::Value(found) => Ok(found),
            other => Err(SqlError::internal(format!("unexpected response to a get: {other:?}"))),
        })
        .collect()
}

fn only_reads<T>() -> Result<T> {
    Err(SqlError::internal("a read-only query attempted an operation other than a read"))
}

impl KvTransaction for Autocommit {
    fn begin_statement(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(std::future::ready(Ok(())))
    }

    fn read_at(&self) -> u64 {
        self.at.map_or(0, |at| at.0)
    }

    /// A single-key query has no snapshot before this call.
    fn snapshot(&mut self) -> BoxFuture<'_, Result<Snapshot>> {
        Box::pin(async move {
            self.once = Once::More;
            Ok(Snapshot(self.moment().await?.map_or(0, |at| at.0)))
        })
    }

    fn has_single_snapshot(&self) -> bool {
        true
    }

    fn get<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        key: Bytes,
        how: Reading,
    ) -> BoxFuture<'a, Result<Option<Bytes>>> {
        Box::pin(async move {
            if how != Reading::Snapshot {
                return only_reads();
            }
            let at = self.moment().await?;
            Ok(read_key(&self.source, keyspace, &key, at).await?.map(|found| found.value))
        })
    }

    fn get_all<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: Vec<Bytes>,
        how: Reading,
    ) -> BoxFuture<'a, Result<Vec<Option<Bytes>>>> {
        Box::pin(async move {
            if how != Reading::Snapshot {
                return only_reads();
            }
            let at = self.moment().await?;
            if let [key] = &keys[..] {
                return Ok(vec![read_key(&self.source, keyspace, key, at).await?.map(|found| found.value)]);
            }
            let keyspace = self.source.backend.keyspace(Some(keyspace)).map_err(translated)?;
            let found = read_keys(&self.source, keyspace, &keys, at).await?;
            Ok(found.into_iter().map(|found| found.map(|found| found.value)).collect())
        })
    }

    fn scan(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        Box::pin(async move {
            let (keyspace, end) = (range.keyspace.clone(), range.end.clone());
            let (mut scan, _) = scan_of(range);
            scan.at = self.at;
            let page = match self.ahead.take().filter(|ahead| ahead.scan == scan) {
                Some(mut ahead) => {
                    (&mut ahead.page).await.unwrap_or_else(|error| Err(Error::internal(error.to_string())))
                }
                None => Self::read(self.source.clone(), scan.clone()).await,
            };
            let page = page.map_err(translated)?;
            self.read_from(page.at);
            let page = page_of(page);
            if scan.limit >= AHEAD_FROM
                && self.once != Once::Key
                && let Some(start) = &page.next
            {
                let next = Range {
                    keyspace: keyspace.clone(),
                    start: start.clone(),
                    end,
                    limit: scan.limit as usize,
                    how: Reading::Snapshot,
                };
                let next = ScanRequest { at: self.at, ..scan_of(next).0 };
                let read = Box::pin(Self::read(self.source.clone(), next.clone()));
                let page = tokio::spawn(metered(WaitMeter::nested(), read));
                self.ahead = Some(Ahead { scan: next, page });
            }
            Ok(page)
        })
    }

    fn scan_reverse(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        Box::pin(async move {
            let scan = ScanRequest { at: self.at, ..scan_of(range).0 }.reversed();
            let page = Self::read(self.source.clone(), scan).await.map_err(translated)?;
            self.read_from(page.at);
            Ok(reverse_page_of(page))
        })
    }

    fn scan_all(&mut self, ranges: Vec<Range>) -> BoxFuture<'_, Result<Vec<Page>>> {
        Box::pin(async move {
            let at = match self.at {
                Some(at) => at,
                None => self.read_from(self.source.fresh_timestamp().await?),
            };
            batch_scan::scan_all(&self.source, ranges, at).await
        })
    }

    fn send(
        &mut self,
        range: Range,
        fragment: Arc<Fragment>,
    ) -> BoxFuture<'_, Result<Option<Box<dyn Answers>>>> {
        Box::pin(async move {
            let Some(at) = self.moment().await? else { return Ok(None) };
            pushdown::send(&self.source, range, fragment, at)
        })
    }

    fn try_lock<'a>(
        &'a mut self,
        _: &'a Arc<str>,
        _: &'a [Bytes],
        _: Lock,
        _: Duration,
    ) -> BoxFuture<'a, Result<Option<Values>>> {
        Box::pin(std::future::ready(only_reads()))
    }

    fn amend(&mut self, _: Amendment) -> BoxFuture<'_, Result<()>> {
        Box::pin(std::future::ready(only_reads()))
    }

    fn written(&mut self, _: Range) -> BoxFuture<'_, Result<Page>> {
        Box::pin(std::future::ready(only_reads()))
    }

    fn write_all(&mut self, _: Vec<Put>) -> BoxFuture<'_, Result<usize>> {
        Box::pin(std::future::ready(only_reads()))
    }

    fn commit(self: Box<Self>) -> BoxFuture<'static, Result<()>> {
        Box::pin(std::future::ready(Ok(())))
    }

    fn abort(self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }
}
