//! `/keys`: pages of keys in order.

use super::keys::keyspace_name;
use super::problem::Failure;
use super::query::Query;
use super::{RequestInfo, Serving, json};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::Response;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use serde::Serialize;
use trandb_cluster::cursor::Cursor;
use trandb_cluster::limits::{SCAN_PAGE_ENTRIES_DEFAULT, SCAN_PAGE_ENTRIES_MAX};
use trandb_cluster::wire::{Page, ScanRequest};
use trandb_cluster::{Error, Timestamp};

/// The query parameters.
pub(super) const PARAMETERS: [&str; 10] =
    ["prefix", "start", "end", "limit", "cursor", "at", "keys_only", "reverse", "keyspace", "staleness"];

pub(super) async fn page(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let scan = parse_scan(&request, &PARAMETERS)?;
    let staleness_ms = Query::parse(request.uri().query(), &PARAMETERS)?.duration_ms("staleness")?;
    if staleness_ms.is_some() && scan.at.is_some() {
        return Err(Error::invalid("at and staleness cannot be combined").into());
    }

    let keys_only = scan.keys_only;
    let info = RequestInfo::of(&request);
    let page = info
        .run(&http, false, |context| crate::scan::page(&*http.backend, scan, staleness_ms, context))
        .await??;
    Ok(json(StatusCode::OK, &PageBody::new(&page, keys_only)))
}

/// Parses a scan from a request's query, which may contain only the parameters in `known`.
pub(super) fn parse_scan(request: &Request, known: &[&str]) -> Result<ScanRequest, Failure> {
    let query = Query::parse(request.uri().query(), known)?;
    let scan = ScanRequest {
        prefix: query.bytes("prefix").unwrap_or_default(),
        start: query.bytes("start"),
        end: query.bytes("end"),
        limit: limit(&query)?,
        cursor: query.text("cursor")?.map(decode_cursor).transpose()?,
        at: query.at()?,
        keys_only: query.parsed("keys_only", "true or false")?.unwrap_or(false),
        keyspace: keyspace_name(request.headers(), &query)?,
        partition: None,
    };
    Ok(with_direction(scan, query.parsed("reverse", "true or false")?)?)
}

/// Sets the direction of a scan. A cursor has its own, which may be repeated or omitted.
pub(super) fn with_direction(scan: ScanRequest, reverse: Option<bool>) -> Result<ScanRequest, Error> {
    let Some(reverse) = reverse else { return Ok(scan) };
    let scan = if reverse { scan.reversed() } else { scan };
    if Cursor::of(&scan)?.is_reverse != reverse {
        return Err(Error::invalid("the cursor belongs to a scan in the other direction"));
    }
    Ok(scan)
}

fn limit(query: &Query) -> Result<u32, Failure> {
    let wanted = format!("a number from 1 to {SCAN_PAGE_ENTRIES_MAX}");
    let limit = query.parsed::<u32>("limit", &wanted)?.unwrap_or(SCAN_PAGE_ENTRIES_DEFAULT as u32);
    if !(1..=SCAN_PAGE_ENTRIES_MAX as u32).contains(&limit) {
        return Err(Error::invalid(format!("query parameter \"limit\" is {limit}, not {wanted}")).into());
    }
    Ok(limit)
}

fn encode_cursor(cursor: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(cursor)
}

fn decode_cursor(text: &str) -> Result<Bytes, Failure> {
    cursor(text).ok_or_else(|| Error::invalid("query parameter \"cursor\" is not a valid cursor").into())
}

/// Decodes the cursor of a page.
pub(super) fn cursor(text: &str) -> Option<Bytes> {
    URL_SAFE_NO_PAD.decode(text).ok().map(Bytes::from)
}

/// A page as JSON.
#[derive(Serialize)]
pub(super) struct PageBody<'a> {
    entries: Vec<EntryBody<'a>>,
    cursor: Option<String>,
    /// A string, because JSON parsers round numbers above 2^53.
    at: String,
}

#[derive(Serialize)]
struct EntryBody<'a> {
    #[serde(flatten)]
    key: KeyBody<'a>,
    #[serde(flatten)]
    value: Option<ValueBody<'a>>,
    version: Option<String>,
}

/// A key in JSON: as text if it is UTF-8, else in base64.
#[derive(Serialize)]
enum KeyBody<'a> {
    #[serde(rename = "key")]
    Text(&'a str),
    #[serde(rename = "key_base64")]
    Base64(String),
}

/// A value in JSON: as text if it is UTF-8, else in base64.
#[derive(Serialize)]
pub(super) enum ValueBody<'a> {
    #[serde(rename = "value")]
    Text(&'a str),
    #[serde(rename = "value_base64")]
    Base64(String),
}

impl<'a> ValueBody<'a> {
    pub(super) fn new(value: &'a [u8]) -> Self {
        match std::str::from_utf8(value) {
            Ok(text) => Self::Text(text),
            Err(_) => Self::Base64(STANDARD.encode(value)),
        }
    }
}

/// A version in JSON; none for a transaction's uncommitted write. It is a string, because JSON parsers round numbers above 2^53.
pub(super) fn version_body(version: Timestamp) -> Option<String> {
    (version != Timestamp::ZERO).then(|| version.to_string())
}

impl<'a> PageBody<'a> {
    pub(super) fn new(page: &'a Page, keys_only: bool) -> Self {
        let entries = page.entries.iter().map(|entry| EntryBody {
            key: std::str::from_utf8(&entry.key)
                .map_or_else(|_| KeyBody::Base64(STANDARD.encode(&entry.key)), KeyBody::Text),
            value: (!keys_only).then(|| ValueBody::new(&entry.value)),
            version: version_body(entry.version),
        });
        Self {
            entries: entries.collect(),
            cursor: page.cursor.as_deref().map(encode_cursor),
            at: page.at.to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_cluster::wire::Entry;

    #[test]
    fn cursors_survive_a_url() {
        let cursor: Vec<u8> = (0..=255).collect();
        let text = encode_cursor(&cursor);
        assert!(
            text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_'),
            "{text}"
        );
        assert_eq!(decode_cursor(&text).expect("ours"), cursor);
        assert!(decode_cursor("not/ours").is_err());
    }

    #[test]
    fn text_is_shown_as_text_and_bytes_as_base64() {
        let entry = |key: &'static str, value: &'static [u8]| Entry {
            key: Bytes::from_static(key.as_bytes()),
            value: Bytes::from_static(value),
            version: Timestamp(1 << 60),
        };
        let page = Page {
            entries: vec![entry("a", "grün".as_bytes()), entry("b", b"\xff")],
            cursor: Some(Bytes::from_static(b"more")),
            at: Timestamp(5),
        };
        let body = serde_json::to_value(PageBody::new(&page, false)).expect("encodes");
        assert_eq!(
            body,
            serde_json::json!({
                "entries": [
                    { "key": "a", "value": "grün", "version": "1152921504606846976" },
                    { "key": "b", "value_base64": "/w==", "version": "1152921504606846976" },
                ],
                "cursor": "bW9yZQ",
                "at": "5",
            })
        );
        let body = serde_json::to_value(PageBody::new(&page, true)).expect("encodes");
        assert_eq!(body["entries"][1], serde_json::json!({ "key": "b", "version": "1152921504606846976" }));
    }
}
