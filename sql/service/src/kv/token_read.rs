//! Begins a read of one partition at a snapshot that its leader chooses, so that it needs no request to the oracle.
//!
//! The request to another node travels as a plan fragment with a [`MARKER`], and also reads the first page. After any failure the caller
//! takes a new timestamp instead.

use super::reader::scan_of;
use super::store::{REQUEST_MAX, Source};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use trandb_backend::{Backend, RequestContext};
use trandb_cluster::wire::{self, ScanRequest};
use trandb_cluster::{EncodedKey, Error, Timestamp};
use trandb_sql::store::{Range, TokenPrefix};

/// No encoded fragment begins with these bytes. The last one is the version of the format.
pub(super) const MARKER: &[u8] = b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\xfftoken\x01";

#[derive(Serialize, Deserialize)]
struct Request {
    prefixes: Vec<EncodedKey>,
    scan: Option<ScanRequest>,
}

/// The snapshot, and the page that was read at it.
type Response = Option<(Timestamp, Option<wire::Page>)>;

/// The request for the first page of a range, or for its last one.
pub(super) fn scan_in_direction(range: Range, is_reverse: bool) -> ScanRequest {
    if is_reverse { scan_of(range).reversed() } else { scan_of(range) }
}

/// Takes the snapshot. If that needs a message, the response includes the page of `scan`.
pub(super) async fn begin(source: &Source, prefixes: &[TokenPrefix], scan: Option<ScanRequest>) -> Response {
    let backend = &source.backend;
    let encode = |(keyspace, prefix): &TokenPrefix| {
        Some(EncodedKey::from_parts(backend.keyspace(Some(keyspace)).ok()?, prefix))
    };
    let encoded: Vec<EncodedKey> = prefixes.iter().map(encode).collect::<Option<_>>()?;
    if let Some(at) = backend.token_snapshot(&encoded) {
        return Some((at, None));
    }

    let mut leaders = prefixes.iter().map(|(keyspace, prefix)| backend.leader_of_key(keyspace, prefix));
    let leader = leaders
        .next()?
        .filter(|first| *first != backend.node() && leaders.all(|other| other == Some(*first)))?;
    let request = [MARKER, &wire::generic::encode(&Request { prefixes: encoded, scan })].concat().into();
    let response = backend.fragment(leader, request, source.user.context(REQUEST_MAX)).await.ok()?;
    wire::generic::decode::<Response>(&response).ok()?.inspect(|(at, _)| backend.note_past(*at))
}

/// Serves another node's request, without its marker.
pub(super) async fn serve(
    backend: &dyn Backend,
    request: &[u8],
    context: RequestContext,
) -> Result<Bytes, Error> {
    let Request { prefixes, scan } = wire::generic::decode(request)?;
    let at = backend.token_snapshot(&prefixes);
    let response: Response = match scan {
        // A scan without a timestamp takes a new one.
        Some(scan) => {
            backend.scan(ScanRequest { at, ..scan }, context).await.map(|page| Some((page.at, Some(page))))?
        }
        None => at.map(|at| (at, None)),
    };
    Ok(wire::generic::encode(&response).into())
}
