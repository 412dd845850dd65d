//! `/batch`: several operations in one request, executed atomically.

use super::super::body::{self, Purpose};
use super::super::problem::Failure;
use super::super::query::Query;
use super::super::scan::{PageBody, ValueBody, cursor, version_body, with_direction};
use super::super::{RequestInfo, Serving, json};
use super::{parse, send_request};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::Response;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::json;
use trandb_cluster::command::Condition;
use trandb_cluster::times::Lifetime;
use trandb_cluster::txn::{
    Isolation, TxnBatch, TxnId, TxnKey, TxnOp, TxnOutcome, TxnRequest, TxnResponse, TxnWrite, operations,
};
use trandb_cluster::wire::ScanRequest;
use trandb_cluster::{Error, Timestamp};

/// The body of a batch.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BatchBody {
    /// An ID that [`reserve_id`] has issued.
    id: Option<String>,
    #[serde(default)]
    isolation: Isolation,
    #[serde(deserialize_with = "operations")]
    ops: Vec<OpBody>,
}

/// One operation.
#[derive(Deserialize)]
#[serde(tag = "op", rename_all = "snake_case", deny_unknown_fields)]
enum OpBody {
    Get {
        key: String,
        keyspace: Option<String>,
    },
    Put {
        key: String,
        keyspace: Option<String>,
        /// A value that is text; any other is in `value_base64`.
        value: Option<String>,
        value_base64: Option<String>,
        if_version: Option<String>,
        if_absent: Option<bool>,
        if_present: Option<bool>,
        /// The TTL in milliseconds. Zero means no expiry.
        ttl_ms: Option<u64>,
        /// When the value expires, in milliseconds since 1970.
        expires_ms: Option<u64>,
    },
    Delete {
        key: String,
        keyspace: Option<String>,
        if_version: Option<String>,
        if_present: Option<bool>,
    },
    Scan {
        #[serde(default)]
        prefix: String,
        start: Option<String>,
        end: Option<String>,
        #[serde(default)]
        limit: u32,
        cursor: Option<String>,
        #[serde(default)]
        keys_only: bool,
        reverse: Option<bool>,
        keyspace: Option<String>,
    },
}

pub(crate) async fn run(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    Query::parse(request.uri().query(), &[])?;
    let info = RequestInfo::of(&request);
    let body = body::read(request.into_body(), Purpose::Batch, &http).await?;
    let BatchBody { id, isolation, ops } = parse(&body.bytes)?;
    let id: Option<TxnId> = id.map(|id| id.parse()).transpose()?;
    let ops = ops
        .into_iter()
        .enumerate()
        .map(|(index, op)| op.into_op().map_err(|error| error.prefixed(format!("operation {index}: "))));
    let ops: Vec<TxnOp> = ops.collect::<Result<_, Error>>()?;
    let shapes: Vec<Shape> = ops.iter().map(Shape::of).collect();
    match send_request(&http, info, TxnRequest::Batch(TxnBatch { id, run: 0, isolation, ops })).await? {
        TxnResponse::Batch { txn, committed, results } => {
            if results.len() != shapes.len() {
                let error = format!("{} results for {} operations", results.len(), shapes.len());
                return Err(Error::internal(error).into());
            }
            let results = shapes.iter().zip(&results).map(|(shape, result)| shape.show(result, committed));
            Ok(json(
                StatusCode::OK,
                &CommittedBody {
                    id: txn.to_string(),
                    outcome: "committed",
                    timestamp: committed.to_string(),
                    results: Some(results.collect::<Result<_, _>>()?),
                },
            ))
        }
        // The batch has committed before, and its results were returned then.
        TxnResponse::Outcome(TxnOutcome::Committed(at)) => Ok(json(
            StatusCode::OK,
            &CommittedBody {
                id: id.map(|id| id.to_string()).unwrap_or_default(),
                outcome: "committed",
                timestamp: at.to_string(),
                results: None,
            },
        )),
        _ => Err(Error::unexpected_response().into()),
    }
}

/// Issues an ID with which a batch can be retried and its outcome queried.
pub(crate) async fn reserve_id(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    Query::parse(request.uri().query(), &[])?;
    match send_request(&http, RequestInfo::of(&request), TxnRequest::Names { count: 1 }).await? {
        TxnResponse::Names { first, .. } => {
            Ok(json(StatusCode::CREATED, &json!({ "id": first.to_string() })))
        }
        _ => Err(Error::unexpected_response().into()),
    }
}

impl OpBody {
    fn into_op(self) -> Result<TxnOp, Error> {
        let named = |key: String, keyspace| TxnKey { key: key.into_bytes().into(), keyspace };
        Ok(match self {
            Self::Get { key, keyspace } => TxnOp::Get(named(key, keyspace)),
            Self::Put {
                key,
                keyspace,
                value,
                value_base64,
                if_version,
                if_absent,
                if_present,
                ttl_ms,
                expires_ms,
            } => TxnOp::Write(TxnWrite {
                key: named(key, keyspace),
                value: Some(value_of(value, value_base64)?),
                condition: condition(if_version, if_absent, if_present)?,
                lifetime: lifetime(ttl_ms, expires_ms)?,
            }),
            Self::Delete { key, keyspace, if_version, if_present } => TxnOp::Write(TxnWrite {
                key: named(key, keyspace),
                value: None,
                condition: condition(if_version, None, if_present)?,
                lifetime: None,
            }),
            Self::Scan { prefix, start, end, limit, cursor: after, keys_only, reverse, keyspace } => {
                let text = |text: String| Bytes::from(text.into_bytes());
                let after = after.map(|after| {
                    cursor(&after).ok_or_else(|| Error::invalid("\"cursor\" is not a valid cursor"))
                });
                let scan = ScanRequest {
                    prefix: text(prefix),
                    start: start.map(text),
                    end: end.map(text),
                    limit,
                    cursor: after.transpose()?,
                    at: None,
                    keys_only,
                    keyspace,
                    partition: None,
                };
                TxnOp::Scan(with_direction(scan, reverse)?)
            }
        })
    }
}

/// Decodes a value that is given either as text or in base64.
pub(crate) fn value_of(text: Option<String>, base64: Option<String>) -> Result<Bytes, Error> {
    match (text, base64) {
        (Some(text), None) => Ok(text.into_bytes().into()),
        (None, Some(base64)) => STANDARD
            .decode(base64)
            .map(Bytes::from)
            .map_err(|error| Error::invalid(format!("\"value_base64\" is not base64: {error}"))),
        (Some(_), Some(_)) => Err(Error::invalid("\"value\" and \"value_base64\" are mutually exclusive")),
        (None, None) => Err(Error::invalid("either \"value\" or \"value_base64\" is required")),
    }
}

fn lifetime(ttl_ms: Option<u64>, expires_ms: Option<u64>) -> Result<Option<Lifetime>, Error> {
    match (ttl_ms, expires_ms) {
        (_, None) => Ok(ttl_ms.map(Lifetime::of_ms)),
        (None, Some(ms)) if (1..=Timestamp::MAX.millis()).contains(&ms) => {
            Ok(Some(Lifetime::Until(Timestamp::from_millis(ms))))
        }
        (None, Some(ms)) => Err(Error::invalid(format!("\"expires_ms\" is {ms}, which is out of range"))),
        (Some(_), Some(_)) => Err(Error::invalid("\"ttl_ms\" and \"expires_ms\" are mutually exclusive")),
    }
}

fn condition(
    version: Option<String>,
    absent: Option<bool>,
    present: Option<bool>,
) -> Result<Condition, Error> {
    match (version, absent.unwrap_or(false), present.unwrap_or(false)) {
        (None, false, false) => Ok(Condition::Any),
        (None, true, false) => Ok(Condition::Absent),
        (None, false, true) => Ok(Condition::Present),
        (Some(version), false, false) => version.parse().map(Condition::Version).map_err(|_| {
            Error::invalid(format!("\"if_version\" is {version:?}, which is not a valid version"))
        }),
        _ => Err(Error::invalid("\"if_version\", \"if_absent\" and \"if_present\" are mutually exclusive")),
    }
}

/// The properties of an operation that are needed to format its result.
enum Shape {
    Read,
    Write { deletes: bool },
    Scan { keys_only: bool },
}

impl Shape {
    fn of(op: &TxnOp) -> Self {
        match op {
            TxnOp::Get(_) | TxnOp::GetForUpdate(_) | TxnOp::Lock(_) | TxnOp::Writes(_) => Self::Read,
            TxnOp::Write(write) => Self::Write { deletes: write.value.is_none() },
            TxnOp::Scan(scan) => Self::Scan { keys_only: scan.keys_only },
        }
    }

    fn show<'a>(&self, result: &'a TxnResponse, committed: Timestamp) -> Result<ResultBody<'a>, Failure> {
        Ok(match (self, result) {
            (Self::Read, TxnResponse::Value(Some(found))) => ResultBody::Value {
                value: ValueBody::new(&found.value),
                version: version_body(found.version),
                expires_ms: found.ends.map(Timestamp::millis),
            },
            (Self::Read, TxnResponse::Value(None)) => ResultBody::Nothing { value: () },
            (Self::Write { deletes: false }, TxnResponse::Done) => {
                ResultBody::Written { version: Some(committed.to_string()) }
            }
            (Self::Write { deletes: true }, TxnResponse::Done) => ResultBody::Written { version: None },
            (Self::Scan { keys_only }, TxnResponse::Page(page)) => {
                ResultBody::Page(PageBody::new(page, *keys_only))
            }
            (_, _) => return Err(Error::unexpected_response().into()),
        })
    }
}

#[derive(Serialize)]
struct CommittedBody<'a> {
    id: String,
    outcome: &'static str,
    timestamp: String,
    /// None if the batch had committed before.
    results: Option<Vec<ResultBody<'a>>>,
}

/// One operation's result.
#[derive(Serialize)]
#[serde(untagged)]
enum ResultBody<'a> {
    Value {
        #[serde(flatten)]
        value: ValueBody<'a>,
        version: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        expires_ms: Option<u64>,
    },
    /// The key has no value.
    Nothing {
        value: (),
    },
    /// None: it was deleted.
    Written {
        version: Option<String>,
    },
    Page(PageBody<'a>),
}
