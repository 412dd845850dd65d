//! Change feeds.

use super::convert::non_empty;
use super::stream::Responder;
use crate::metrics::Kind;
use std::time::Duration;
use trandb_cluster::extension::Extension;
use trandb_cluster::feed::{FeedPosition, WatchPage, WatchRequest, Watched};
use trandb_cluster::{Error, Timestamp, wire};
use trandb_proto::{self as proto, WatchResponse};

/// The interval of progress marks on an idle feed.
const PROGRESS_MS: u32 = 1000;

/// How long one page may take. The first one after an old cursor reads much history.
const PAGE_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn follow(
    responder: Responder<WatchResponse>,
    request: proto::WatchRequest,
) -> Result<(), Error> {
    let (call, mut request, mut incomplete) = (&responder.call, parse(request)?, None);
    loop {
        let extension = Extension::Watch(request.clone());
        let read = call.run(
            (Kind::Watch, false),
            PAGE_TIMEOUT,
            |_| false,
            |context| call.backend().extension(extension, context),
        );
        let page: WatchPage = wire::decode(&responder.interruptible(read).await??)?;
        (request.from, request.wait_ms) = (Some(page.position.clone()), PROGRESS_MS);

        for message in messages(page, &mut incomplete) {
            responder.interruptible(responder.send_event(message)).await??;
        }
    }
}

fn parse(request: proto::WatchRequest) -> Result<WatchRequest, Error> {
    let watched = match (non_empty(request.table), non_empty(request.database), non_empty(request.keyspace)) {
        (None, None, keyspace) => Watched::Keys { keyspace, prefix: request.prefix },
        (Some(name), database, None) if request.prefix.is_empty() => Watched::Table { database, name },
        _ => return Err(Error::invalid("a feed takes either keyspace and prefix, or table and database")),
    };
    let from = request.after.map(|at| FeedPosition::after(Timestamp(at)));
    Ok(WatchRequest { watched, from, wait_ms: 0, schema_events: request.schema_events })
}

/// Splits a page into transactions. The last one is held back in `incomplete` until it is known whether it continues.
fn messages(page: WatchPage, incomplete: &mut Option<WatchResponse>) -> Vec<WatchResponse> {
    let empty =
        |cursor| WatchResponse { cursor, schema_events: page.schema_events, ..WatchResponse::default() };
    let mut messages: Vec<WatchResponse> = incomplete.take().into_iter().collect();
    if let Some(schema) = &page.schema {
        messages.push(WatchResponse { schema: Some(schema.json.clone()), ..empty(schema.version.0) });
    }
    for changes in page.changes.chunk_by(|left, right| left.version == right.version) {
        let (cursor, mut schema) = (changes[0].version.0, None);
        if let Some(previous) = messages.last_mut().filter(|previous| previous.cursor == cursor) {
            (previous.partial, schema) = (true, previous.schema.take());
        }
        let changes = changes.iter().map(|change| proto::Change {
            key: change.key.clone(),
            value: change.value.clone(),
            expires_at: change.expires.map(|at| at.0),
        });
        messages.push(WatchResponse { changes: changes.collect(), schema, ..empty(cursor) });
    }

    if page.position.key.is_some() {
        *incomplete = messages.pop();
    } else if messages.is_empty() {
        messages.push(empty(page.position.at.0));
    }
    messages
}
