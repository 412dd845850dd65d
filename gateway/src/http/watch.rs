//! `GET /watch`: a change feed as server-sent events. The next page is read only when the client has consumed the previous one.

use super::keys::keyspace_name;
use super::problem::Failure;
use super::query::Query;
use super::{Http, RequestInfo, Serving};
use axum::body::Body;
use axum::extract::Request;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::stream;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::extension::Extension;
use trandb_cluster::feed::{FeedPosition, WatchPage, WatchRequest, Watched};
use trandb_cluster::{Error, Reason, Timestamp, wire};
use trandb_runtime::calendar::parse_time;
use trandb_runtime::feed_json::{change_json, cursor_members, transaction_members};

const PARAMETERS: [&str; 6] = ["prefix", "keyspace", "table", "database", "from", "schema_events"];

/// The interval of progress events on an idle feed.
const PROGRESS_MS: u32 = 1000;

/// How long one page may take, including retries while a partition has no leader.
const PAGE_MAX: Duration = Duration::from_secs(60);

/// Between two retries.
const PAUSE: Duration = Duration::from_millis(100);

struct Feed {
    http: Arc<Http>,
    info: RequestInfo,
    request: WatchRequest,
    /// The transaction whose event is incomplete.
    open: Option<Timestamp>,
    /// The incomplete event has a change already.
    has_changes: bool,
}

pub(super) async fn events(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let mut feed = Feed {
        http,
        info: RequestInfo::of(&request),
        request: parse(&request)?,
        open: None,
        has_changes: false,
    };
    // The first page is read here, so that an expired cursor or a missing right is an HTTP error.
    let first = feed.read().await?;
    feed.request.wait_ms = PROGRESS_MS;

    let events = stream::unfold((Some(feed), Some(first)), |(feed, ready)| async move {
        let mut feed = feed?;
        let page = match ready {
            Some(page) => Ok(page),
            None => feed.read_with_retries().await,
        };
        Some(match page {
            Ok(page) => (Ok(feed.encode(&page)), (Some(feed), None)),
            // Closing the connection makes the client discard the incomplete event.
            Err(error) if feed.open.is_some() => (Err(error), (None, None)),
            Err(error) => (Ok(error_event(&error)), (None, None)),
        })
    });
    let headers = [
        (header::CONTENT_TYPE, "text/event-stream"),
        (header::CACHE_CONTROL, "no-store"),
        // Without it, nginx holds events back until its buffer is full.
        (header::HeaderName::from_static("x-accel-buffering"), "no"),
    ];
    Ok((headers, Body::from_stream(events)).into_response())
}

fn parse(request: &Request) -> Result<WatchRequest, Failure> {
    let query = Query::parse(request.uri().query(), &PARAMETERS)?;
    let (keyspace, prefix) = (keyspace_name(request.headers(), &query)?, query.bytes("prefix"));
    let watched = match (query.text("table")?, query.text("database")?) {
        (None, None) => Watched::Keys { keyspace, prefix: prefix.unwrap_or_default() },
        (Some(name), database) if keyspace.is_none() && prefix.is_none() => {
            Watched::Table { database: database.map(str::to_owned), name: name.to_owned() }
        }
        _ => {
            return Err(
                Error::invalid("a feed takes either keyspace and prefix, or table and database").into()
            );
        }
    };

    // A browser that reconnects repeats the URL, and sends the ID of the last event.
    let last_event = request.headers().get("last-event-id").map(|id| id.to_str().unwrap_or("?"));
    let from = last_event.or(query.text("from")?).map(parse_time).transpose().map_err(Error::invalid)?;
    let schema_events = query.parsed("schema_events", "true or false")?.unwrap_or(false);
    Ok(WatchRequest { watched, from: from.map(FeedPosition::after), wait_ms: 0, schema_events })
}

fn error_event(error: &Error) -> Bytes {
    let data = serde_json::json!({ "code": error.code, "detail": error.message });
    format!("event: error\ndata: {data}\n\n").into()
}

impl Feed {
    async fn read(&mut self) -> Result<WatchPage, Error> {
        let (request, backend) = (Extension::Watch(self.request.clone()), &self.http.backend);
        let page =
            self.info.run_within(PAGE_MAX, false, |context| backend.extension(request, context)).await??;
        let page: WatchPage = wire::decode(&page)?;
        self.request.from = Some(page.position.clone());
        Ok(page)
    }

    async fn read_with_retries(&mut self) -> Result<WatchPage, Error> {
        let until = Instant::now() + PAGE_MAX;
        loop {
            match self.read().await {
                Err(error)
                    if error.is_retryable() && !error.is(Reason::NodeStopping) && Instant::now() < until =>
                {
                    tokio::time::sleep(PAUSE).await;
                }
                page => return page,
            }
        }
    }

    /// A transaction is one event, which may span pages.
    fn encode(&mut self, page: &WatchPage) -> Bytes {
        let is_table = matches!(self.request.watched, Watched::Table { .. });
        let mut out = String::new();
        if let Some(schema) = &page.schema {
            self.open = Some(schema.version);
            out += &format!(
                "event: schema\ndata: {{{}",
                transaction_members(schema.version, Some(&schema.json))
            );
        }
        for change in &page.changes {
            if self.open == Some(change.version) {
                out += if self.has_changes { "," } else { "" };
            } else {
                self.close(&mut out);
                self.open = Some(change.version);
                out += &format!("event: transaction\ndata: {{{}", transaction_members(change.version, None));
            }
            out += &change_json(change, is_table);
            self.has_changes = true;
        }

        let FeedPosition { at, key } = &page.position;
        if key.is_none() {
            self.close(&mut out);
            if out.is_empty() {
                out += &format!("event: progress\ndata: {{{}}}\nid: {at}\n\n", cursor_members(*at));
            }
        }
        out.into()
    }

    fn close(&mut self, out: &mut String) {
        self.has_changes = false;
        if let Some(cursor) = self.open.take() {
            *out += &format!("]}}\nid: {cursor}\n\n");
        }
    }
}
