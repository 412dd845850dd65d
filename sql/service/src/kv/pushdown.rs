//! Runs plan fragments at the leader of each partition, or for a closed snapshot at its nearest replica, on several processors at once.
//!
//! Each request to another node covers a bounded number of rows of its partitions, so that node keeps no scan state. If it cannot run a
//! fragment, the rows are fetched and processed locally.

use super::reader::scan_of;
use super::store::{REQUEST_MAX, Source};
use super::watch::Limits;
use super::{batch_scan, token_read};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;
use trandb_backend::{Backend, RequestContext};
use trandb_cluster::keyspace::Placement;
use trandb_cluster::wire::{self, KeyOp, KeyResult, ScanRequest};
use trandb_cluster::{EncodedKey, Error, NodeId, PartitionId, Timestamp};
use trandb_coordinator::page_of;
use trandb_runtime::fault::{Planted, is_planted};
use trandb_runtime::telemetry::{WaitMeter, metered};
use trandb_sql::encoding::{Loaded, after, token_prefix};
use trandb_sql::kv::translated;
use trandb_sql::pushdown::{
    Count, Found, Fragment, FragmentResults, PackedPage, PageSource, Progress, Run, rows_from_bytes,
    rows_to_bytes,
};
use trandb_sql::store::{KeyspaceName, Range, ReadMode};
use trandb_sql::value::Row;
use trandb_sql::{Result, SqlError};

/// The rows processed without yielding, which bounds how long other tasks wait for a processor.
const PAGE: usize = 2048;

/// The rows that another node scans for one request. In a debug build, small tables need several requests too.
const ROWS_PER_REQUEST: u64 = if cfg!(debug_assertions) { 1 } else { 32 } * PAGE as u64;

/// The size limit of its response, which the last page may exceed.
const BYTES_PER_REQUEST: usize = 1 << 20;

/// How long a lock request's filter may take. A slower one is left to its session, which can be cancelled.
const FILTER_MAX: std::time::Duration = std::time::Duration::from_millis(100);

/// A broadcast table is sent to a node as seldom as possible: in one request at a time, which is limited by time instead of rows.
const BROADCAST_REQUEST_TIME: std::time::Duration = std::time::Duration::from_secs(1);

/// The partitions that one request names.
const PARTITIONS_PER_REQUEST: usize = 64;

/// The limit on concurrent requests to one node.
const REQUESTS_PER_NODE: usize = 2;

/// The limit on batches of rows queued for the query.
const WAITING_MAX: usize = 4;

/// The rows of one partition that a fragment still has to read.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Rest {
    partition: PartitionId,
    keyspace: String,
    start: Bytes,
    end: Option<Bytes>,
    at: Timestamp,
}

#[derive(Debug, Serialize, Deserialize)]
struct Request {
    #[serde(rename = "errand")]
    fragment: Bytes,
    rest: Rest,
    /// The partitions to continue with. A node may ignore them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    others: Vec<Rest>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Done {
    rows: Bytes,
    count: Count,
    /// How many of [`Request::others`] it has begun. All partitions before the last one begun are finished.
    #[serde(default)]
    others: usize,
    /// The key at which to continue in that one, or `None` at its end.
    next: Option<Bytes>,
}

impl Rest {
    /// Runs a fragment on the next page. Returns the rows that are ready, and whether there are more pages.
    async fn step(&mut self, run: &mut Run, access: Access<'_>) -> Result<(Vec<Row>, bool)> {
        let range = Range {
            keyspace: self.keyspace.as_str().into(),
            start: self.start.clone(),
            end: self.end.clone(),
            limit: PAGE,
            read_mode: ReadMode::Snapshot,
        };
        let mut pages = Pages { access, partition: self.partition, at: self.at };
        let Progress { rows, next, .. } = run.step(range, &mut pages).await?;
        let has_more = next.is_some();
        self.start = next.unwrap_or_default();
        Ok((rows, has_more))
    }
}

/// On whose behalf a fragment reads.
#[derive(Clone, Copy)]
enum Access<'a> {
    /// Another node's request. After an error, that node runs the fragment itself.
    Request(&'a dyn Backend, RequestContext),
    /// A session of this node.
    Session(&'a Source),
}

impl<'a> Access<'a> {
    async fn read<T, F: Future<Output = Result<T, Error>>>(
        self,
        read: impl Fn(&'a dyn Backend, RequestContext) -> F,
    ) -> Result<T> {
        match self {
            Self::Request(backend, context) => read(backend, context).await,
            Self::Session(source) => {
                source.with_retries(REQUEST_MAX, |context| read(&*source.backend, context)).await
            }
        }
        .map_err(translated)
    }
}

/// The pages of one partition. Single keys may be in others, such as those of large values.
struct Pages<'a> {
    access: Access<'a>,
    partition: PartitionId,
    at: Timestamp,
}

impl PageSource for Pages<'_> {
    fn scan(&mut self, range: Range) -> BoxFuture<'_, Result<PackedPage>> {
        let scan = ScanRequest { at: Some(self.at), partition: Some(self.partition), ..scan_of(range) };
        Box::pin(async move {
            tokio::task::yield_now().await;
            self.access.read(|backend, context| read_page(backend, scan.clone(), context)).await
        })
    }

    fn get_all(&mut self, keyspace: KeyspaceName, keys: Vec<Bytes>) -> BoxFuture<'_, Result<Loaded>> {
        let (access, at) = (self.access, self.at);
        Box::pin(async move {
            access.read(|backend, context| read_values(backend, (&keyspace, &keys), at, context)).await
        })
    }
}

async fn read_values(
    backend: &dyn Backend,
    (keyspace, keys): (&str, &[Bytes]),
    at: Timestamp,
    context: RequestContext,
) -> Result<Loaded, Error> {
    let keyspace = backend.keyspace(Some(keyspace))?;
    let get = |key: &Bytes| KeyOp::Get { key: EncodedKey::from_parts(keyspace, key), at: Some(at) };
    let replies = backend.execute(keys.iter().map(get).collect(), context).await;
    let mut loaded = Loaded::new();
    for (key, reply) in keys.iter().zip(replies) {
        if let KeyResult::Value(Some(found)) = reply.result? {
            loaded.insert(key.clone(), found.value);
        }
    }
    Ok(loaded)
}

/// Reads a page of one partition.
async fn read_page(
    backend: &dyn Backend,
    scan: ScanRequest,
    context: RequestContext,
) -> Result<PackedPage, Error> {
    match backend.scan_packed(&scan, context) {
        Some(wire::PackedEntries { bytes, ends, more }) => Ok(PackedPage::new(bytes, ends, more)),
        None => Ok(page_of(backend.scan(scan, context).await?, false).into()),
    }
}

/// Runs a part of another node's fragment.
///
/// # Errors
/// `invalid` if this node cannot decode the fragment or the fragment fails. Database errors are passed on.
pub(crate) async fn run_fragment(
    backend: Arc<dyn Backend>,
    request: &[u8],
    context: RequestContext,
) -> Result<Bytes, Error> {
    let limits = Limits { until: Some(context.deadline), ..Limits::of(&backend) };
    limits.run(Box::pin(run_pages(&*backend, request, context))).await
}

/// See [`SqlService::filter_rows`](trandb_backend::SqlService::filter_rows).
pub(crate) async fn filter_rows(
    backend: Arc<dyn Backend>,
    filter: Bytes,
    rows: Vec<(Bytes, Bytes)>,
) -> Result<Vec<bool>, Error> {
    let results = async {
        let mut run = Run::new(Arc::new(Fragment::from_bytes(&filter)?));
        let passes = |row| {
            let mut page = PackedPage::from(trandb_sql::store::Page { entries: vec![row], next: None });
            // A filter that needs a large value fails, and is left to its session.
            if let Some(incomplete) = run.incomplete(&page, false)? {
                page = incomplete.complete(&Loaded::new())?;
            }
            match run.take(&page, &PackedPage::default())? {
                (found, None) => Ok(!found.is_empty()),
                (_, Some(_)) => Err(SqlError::internal("a filter did not finish its row")),
            }
        };
        rows.into_iter().map(passes).collect::<Result<Vec<bool>>>()
    };
    let limits = Limits { until: Some(Instant::now() + FILTER_MAX), ..Limits::of(&backend) };
    limits.run(Box::pin(results)).await.map_err(|error| Error::invalid(error.to_string()))
}

async fn run_pages(backend: &dyn Backend, request: &[u8], context: RequestContext) -> Result<Bytes, Error> {
    if let Some(request) = request.strip_prefix(batch_scan::MARKER) {
        return batch_scan::serve(backend, request, context).await;
    }
    if let Some(request) = request.strip_prefix(token_read::MARKER) {
        return token_read::serve(backend, request, context).await;
    }
    let failed = |error: SqlError| Error::invalid(error.to_string());
    let Request { fragment, mut rest, others } = wire::generic::decode(request)?;
    backend.note_past(rest.at);
    let fragment = Arc::new(Fragment::from_bytes(&fragment).map_err(failed)?);
    let until = (fragment.broadcast_tables() > 0).then(|| Instant::now() + BROADCAST_REQUEST_TIME);
    let needs_whole_tokens = fragment.needs_whole_tokens() && !is_planted(Planted::FragmentSplitsToken);
    let (mut run, mut rows, mut count) = (Run::new(fragment), Vec::new(), Count::default());

    // Once the request has done enough, `rest` is cut at the end of the current token if that has to be finished.
    let (mut begun, mut cut) = (0, None);
    let next = loop {
        let (found, has_more) =
            rest.step(&mut run, Access::Request(backend, context)).await.map_err(failed)?;
        rows.extend(rows_to_bytes(&found));
        count += run.count();

        let is_enough = rows.len() >= BYTES_PER_REQUEST
            || until.map_or(count.read >= ROWS_PER_REQUEST, |until| Instant::now() >= until);
        match others.get(begun) {
            Some(other) if !has_more && !is_enough => (rest, begun) = (other.clone(), begun + 1),
            _ if !has_more => break cut,
            _ if !is_enough => {}
            _ if !needs_whole_tokens => break Some(rest.start),
            _ => {
                let end = after(token_prefix(&rest.start));
                if let Some(end) = end.filter(|end| rest.end.as_ref().is_none_or(|last| end < last)) {
                    (rest.end, cut) = (Some(end.clone()), Some(end));
                }
            }
        }
    };
    rows.extend(rows_to_bytes(&run.groups()));
    metrics::counter!("trandb_sql_errands_total").increment(1);
    Ok(wire::generic::encode(&Done { rows: rows.into(), count, others: begun, next }).into())
}

/// The state shared by the workers of one node's partitions.
struct Work {
    source: Source,
    fragment: Arc<Fragment>,
    partitions: Mutex<VecDeque<Rest>>,
    /// The partitions that a worker takes at once.
    share: usize,
    answers: mpsc::Sender<Result<Found>>,
}

impl Work {
    fn take(&self) -> VecDeque<Rest> {
        let mut unread = self.partitions.lock().unwrap_or_else(PoisonError::into_inner);
        let count = self.share.min(unread.len());
        unread.drain(..count).collect()
    }

    /// Sends results to the query. Returns false if the receiver was dropped.
    async fn answer(&self, rows: Vec<Row>, count: Count) -> bool {
        let found = Found { rows, count };
        found == Found::default() || self.answers.send(Ok(found)).await.is_ok()
    }

    /// Processes partitions until none is left. If `node` is set, the fragment runs on that node.
    async fn work(self: Arc<Self>, node: Option<NodeId>) {
        if let Err(error) = self.try_work(node).await {
            // If the receiver was dropped, the error is not needed.
            let _ = self.answers.send(Err(error)).await;
        }
    }

    async fn try_work(&self, node: Option<NodeId>) -> Result<()> {
        let mut run = Run::new(self.fragment.clone());
        let mut taken = self.take();
        while !taken.is_empty() {
            if let Some(node) = node
                && !self.run_remote(node, &mut taken).await?
            {
                return Ok(());
            }
            let mut unread = taken.pop_front();
            while let Some(rest) = &mut unread {
                let (rows, more) = rest.step(&mut run, Access::Session(&self.source)).await?;
                unread = unread.filter(|_| more);
                if !self.answer(rows, run.count()).await {
                    return Ok(());
                }
            }
            if taken.is_empty() {
                taken = self.take();
            }
        }
        self.answer(run.groups(), run.count()).await;
        Ok(())
    }

    /// Runs the fragment on another node, and removes the partitions that are finished. It stops at the first failure. Returns false if the
    /// query has ended.
    async fn run_remote(&self, node: NodeId, unread: &mut VecDeque<Rest>) -> Result<bool> {
        let fragment = self.fragment.to_bytes()?;
        while let Some(rest) = unread.front().cloned() {
            let request = Request {
                fragment: fragment.clone(),
                rest,
                others: unread.iter().skip(1).cloned().collect(),
            };
            let context = self.source.user.context(REQUEST_MAX);
            let done =
                self.source.backend.fragment(node, wire::generic::encode(&request).into(), context).await;
            let Done { rows, count, others, next } = match done.and_then(|done| wire::generic::decode(&done))
            {
                Ok(done) => done,
                Err(error) => {
                    tracing::debug!(%node, %error, "another node did not execute a plan fragment");
                    break;
                }
            };
            if !self.answer(rows_from_bytes(&rows)?, count).await {
                return Ok(false);
            }
            let last = unread.drain(..=others).next_back();
            if let Some((last, start)) = last.zip(next) {
                unread.push_front(Rest { start, ..last });
            }
        }
        Ok(true)
    }
}

/// How often a statement that waits for results checks for a cancellation. Its workers may wait for the commit of a spilled transaction.
const CANCEL_CHECK: std::time::Duration = std::time::Duration::from_millis(200);

/// The results of a running fragment. Dropping this aborts its workers.
struct RunningFragment {
    workers: JoinSet<()>,
    answers: mpsc::Receiver<Result<Found>>,
    /// Stops a worker within a long computation, where its task cannot be aborted.
    is_cancelled: Arc<AtomicBool>,
}

impl Drop for RunningFragment {
    fn drop(&mut self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }
}

impl FragmentResults for RunningFragment {
    fn next(&mut self) -> BoxFuture<'_, Result<Option<Found>>> {
        Box::pin(async move {
            let answer = loop {
                match tokio::time::timeout(CANCEL_CHECK, self.answers.recv()).await {
                    Ok(answer) => break answer,
                    Err(_) => trandb_sql::budget::check_cancelled()?,
                }
            };
            if let Some(answer) = answer {
                return answer.map(Some);
            }
            // A worker that did not finish has omitted rows.
            while let Some(ended) = self.workers.join_next().await {
                ended.map_err(|error| SqlError::internal(format!("a plan fragment failed: {error}")))?;
            }
            Ok(None)
        })
    }
}

fn is_by_column(source: &Source, keyspace: &str) -> bool {
    source.backend.keyspace(Some(keyspace)).is_ok_and(|id| id.placement() == Placement::Column)
}

/// Whether each of these partitions of a keyspace also holds the rows of `joined` that have the same first key column. They are not
/// in the same ring while only a part of their database is gathered.
fn is_colocated(
    source: &Source,
    keyspace: &str,
    joined: &str,
    placed: &[(PartitionId, Option<NodeId>)],
) -> bool {
    let whole = ScanRequest { keyspace: Some(joined.to_owned()), limit: 1, ..ScanRequest::default() };
    let holders: BTreeSet<PartitionId> = source
        .backend
        .placed(&whole)
        .unwrap_or_default()
        .into_iter()
        .map(|(partition, _)| partition)
        .collect();
    is_by_column(source, keyspace)
        && is_by_column(source, joined)
        && placed.iter().all(|(partition, _)| holders.contains(partition))
}

/// Sends a fragment to all partitions that have keys of a range. None if it needs rows together that may be in different partitions.
///
/// # Errors
/// Database errors.
pub(crate) fn push_down(
    source: &Source,
    range: Range,
    fragment: Arc<Fragment>,
    at: Timestamp,
) -> Result<Option<Box<dyn FragmentResults>>> {
    let Range { keyspace, start, end, .. } = range.clone();
    let placed =
        source.backend.placed(&ScanRequest { at: Some(at), ..scan_of(range) }).map_err(translated)?;
    if fragment.joined_keyspaces().any(|joined| !is_colocated(source, &keyspace, joined, &placed))
        || fragment.needs_whole_tokens() && !is_by_column(source, &keyspace)
    {
        return Ok(None);
    }
    let own = source.backend.node();
    let mut by_node: BTreeMap<Option<NodeId>, VecDeque<Rest>> = BTreeMap::new();
    for (partition, leader) in placed {
        let (start, end, keyspace) = (start.clone(), end.clone(), keyspace.to_string());
        let rest = Rest { partition, keyspace, start, end, at };
        by_node.entry(leader.filter(|leader| *leader != own)).or_default().push_back(rest);
    }
    let (sender, answers) = mpsc::channel(WAITING_MAX);
    let (mut workers, is_cancelled) = (JoinSet::new(), Arc::new(AtomicBool::new(false)));
    for (node, partitions) in by_node {
        // Of more than two worker threads, some are left to other statements.
        let processors = tokio::runtime::Handle::current().metrics().num_workers() / 2 + 1;
        let requests = if fragment.broadcast_tables() > 0 { 1 } else { REQUESTS_PER_NODE };
        let count = if node.is_some() { requests } else { processors }.min(partitions.len());
        let share =
            if node.is_some() { partitions.len().div_ceil(count).min(PARTITIONS_PER_REQUEST) } else { 1 };
        let (source, fragment, answers) = (source.clone(), fragment.clone(), sender.clone());
        let work = Arc::new(Work { source, fragment, partitions: Mutex::new(partitions), share, answers });
        for _ in 0..count {
            let limits =
                Limits { is_cancelled: Some(is_cancelled.clone()), ..Limits::of(&work.source.backend) };
            workers.spawn(metered(WaitMeter::nested(), limits.run(Box::pin(work.clone().work(node)))));
        }
    }
    Ok(Some(Box::new(RunningFragment { workers, answers, is_cancelled })))
}
