//! Reads the first pages of many ranges with one request to each node that leads some of them.
//!
//! The request travels as a plan fragment with a [`MARKER`]. If a node does not answer, its ranges are read by ordinary scans.

use super::reader::scan_of;
use super::store::{REQUEST_MAX, Source};
use bytes::Bytes;
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use trandb_backend::{Backend, RequestContext};
use trandb_cluster::wire::{self, ScanRequest};
use trandb_cluster::{Error, NodeId, Timestamp};
use trandb_coordinator::page_of;
use trandb_sql::Result;
use trandb_sql::kv::translated;
use trandb_sql::kv::{NODE_BYTES_MAX, page_bytes};
use trandb_sql::store::{Page, Range, ReadMode};

/// No encoded fragment begins with these bytes. The last one is the version of the format.
pub(super) const MARKER: &[u8] = b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\xffscan\x01";

/// The keys in a request, and the entries in its answer. The remaining ranges take another request.
const MESSAGE_BYTES_MAX: usize = 1 << 20;

/// The ordinary scans that run concurrently.
const CONCURRENT_MAX: usize = 64;

/// The ranges that a leader reads before it yields.
const RANGES_PER_TURN: usize = 256;

#[derive(Serialize, Deserialize)]
struct Request {
    at: Timestamp,
    /// The keyspace, start, end and limit of each range.
    ranges: Vec<(String, Bytes, Option<Bytes>, usize)>,
}

/// The entries and the continuation of the first ranges.
type ScannedRanges = Vec<(Vec<(Bytes, Bytes)>, Option<Bytes>)>;

fn request_of(range: &Range, at: Timestamp) -> ScanRequest {
    ScanRequest { at: Some(at), ..scan_of(range.clone()) }
}

/// Returns the first page of each range.
pub(super) async fn scan_all(source: &Source, ranges: Vec<Range>, at: Timestamp) -> Result<Vec<Page>> {
    let mut pages: Vec<Page> = ranges.iter().map(|_| Page::default()).collect();
    let own = source.backend.node();
    let mut by_leader: BTreeMap<Option<NodeId>, (Vec<usize>, Vec<Range>)> = BTreeMap::new();
    for (position, range) in ranges.into_iter().enumerate() {
        let leader = match source.backend.placed(&request_of(&range, at)).as_deref() {
            Ok([(_, leader)]) => *leader,
            _ => None,
        };
        by_leader.entry(leader).or_default().extend([(position, range)]);
    }

    // The other nodes work while this one reads its own ranges.
    let mut groups = Vec::from_iter(by_leader);
    groups.sort_by_key(|(leader, _)| *leader == Some(own));
    let (positions, reads): (Vec<_>, Vec<_>) = groups
        .into_iter()
        .map(|(leader, (positions, ranges))| (positions, read_from(source, leader, ranges, at)))
        .unzip();
    let found = try_join_all(reads).await.map_err(translated)?;
    positions
        .into_iter()
        .flatten()
        .zip(found.into_iter().flatten())
        .for_each(|(position, page)| pages[position] = page);
    Ok(pages)
}

async fn read_from(
    source: &Source,
    mut leader: Option<NodeId>,
    mut ranges: Vec<Range>,
    at: Timestamp,
) -> Result<Vec<Page>, Error> {
    let (mut pages, mut bytes) = (Vec::with_capacity(ranges.len()), 0);
    while pages.len() < ranges.len() {
        let rest = &mut ranges[pages.len()..];
        if bytes > NODE_BYTES_MAX {
            rest.iter_mut().for_each(|range| range.limit = 1);
        }
        let found = match leader {
            Some(node) => scan_remote(source, node, rest, at).await.unwrap_or_else(|error| {
                tracing::debug!(%node, %error, "a node did not read a batch of ranges");
                Vec::new()
            }),
            None => {
                let scans = Vec::from_iter(
                    rest.iter().take(CONCURRENT_MAX).map(|range| scan(source, request_of(range, at))),
                );
                try_join_all(scans).await?
            }
        };
        leader = leader.filter(|_| !found.is_empty());
        bytes += found.iter().map(page_bytes).sum::<usize>();
        pages.extend(found);
    }
    Ok(pages)
}

async fn scan(source: &Source, scan: ScanRequest) -> Result<Page, Error> {
    source
        .with_retries(REQUEST_MAX, |context| source.backend.scan(scan.clone(), context))
        .await
        .map(|page| page_of(page, false))
}

/// Requests the first of these ranges from a node.
async fn scan_remote(
    source: &Source,
    node: NodeId,
    ranges: &[Range],
    at: Timestamp,
) -> Result<Vec<Page>, Error> {
    let context = source.user.context(REQUEST_MAX);
    if node == source.backend.node() {
        return read_locally(&*source.backend, ranges, at, context).await;
    }
    let (mut request, mut bytes) = (Request { at, ranges: Vec::new() }, 0);
    for Range { keyspace, start, end, limit, .. } in ranges {
        request.ranges.push((keyspace.to_string(), start.clone(), end.clone(), *limit));
        bytes += keyspace.len() + start.len() + end.as_ref().map_or(0, Bytes::len);
        if bytes > MESSAGE_BYTES_MAX {
            break;
        }
    }
    let answer = source
        .backend
        .fragment(node, [MARKER, &wire::generic::encode(&request)].concat().into(), context)
        .await?;
    let answer: ScannedRanges = wire::generic::decode(&answer)?;
    Ok(answer.into_iter().map(|(entries, next)| Page { entries, next }).collect())
}

/// Answers another node's request, without its marker.
pub(super) async fn serve(
    backend: &dyn Backend,
    request: &[u8],
    context: RequestContext,
) -> Result<Bytes, Error> {
    let Request { at, ranges } = wire::generic::decode(request)?;
    backend.note_past(at);
    let range = |(keyspace, start, end, limit): (String, _, _, _)| Range {
        keyspace: keyspace.into(),
        start,
        end,
        limit,
        read_mode: ReadMode::Snapshot,
    };
    let pages = read_locally(backend, &Vec::from_iter(ranges.into_iter().map(range)), at, context).await?;
    let answer: ScannedRanges = pages.into_iter().map(|page| (page.entries, page.next)).collect();
    metrics::counter!("trandb_sql_errands_total").increment(1);
    Ok(wire::generic::encode(&answer).into())
}

async fn read_locally(
    backend: &dyn Backend,
    ranges: &[Range],
    at: Timestamp,
    context: RequestContext,
) -> Result<Vec<Page>, Error> {
    let (mut pages, mut bytes) = (Vec::new(), 0);
    while let Some(range) = ranges.get(pages.len()).filter(|_| bytes <= MESSAGE_BYTES_MAX) {
        let scan = request_of(range, at);
        let page = match backend.scan_packed(&scan, context) {
            Some(mut page) => {
                page.bytes.shrink_to_fit();
                page.into_page(false)
            }
            None => page_of(backend.scan(scan, context).await?, false),
        };
        bytes += page_bytes(&page);
        pages.push(page);
        if pages.len() % RANGES_PER_TURN == 0 {
            tokio::task::yield_now().await;
        }
    }
    Ok(pages)
}
