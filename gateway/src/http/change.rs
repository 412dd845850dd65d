//! `POST /keys/{key}`: atomic read-modify-write operations.

use super::body::{self, Purpose};
use super::problem::Failure;
use super::query::Query;
use super::txn::batch::value_of;
use super::{RequestInfo, Serving, conditions, json, keys};
use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::response::Response;
use serde::Deserialize;
use serde_json::json;
use trandb_backend::rules;
use trandb_cluster::Error;
use trandb_cluster::change::{Append, Change, Increment, Overwrite};
use trandb_cluster::command::WriteOutcome;
use trandb_cluster::wire::{KeyOp, KeyResult};

/// The requested operation.
#[derive(Deserialize)]
#[serde(tag = "op", rename_all = "snake_case", deny_unknown_fields)]
enum ChangeBody {
    Increment {
        by: Option<i64>,
    },
    Append {
        value: Option<String>,
        value_base64: Option<String>,
    },
    Overwrite {
        offset: u32,
        value: Option<String>,
        value_base64: Option<String>,
        expected: Option<String>,
        expected_base64: Option<String>,
    },
}

impl ChangeBody {
    fn into_change(self) -> Result<Change, Error> {
        Ok(match self {
            Self::Increment { by } => Change::Increment(Increment { by: by.unwrap_or(1) }),
            Self::Append { value, value_base64 } => {
                Change::Append(Append { bytes: value_of(value, value_base64)? })
            }
            Self::Overwrite { offset, value, value_base64, expected, expected_base64 } => {
                let expected = match (expected, expected_base64) {
                    (None, None) => None,
                    (text, base64) => Some(value_of(text, base64)?),
                };
                Change::Overwrite(Overwrite { offset, bytes: value_of(value, value_base64)?, expected })
            }
        })
    }
}

pub(super) async fn run(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let query = Query::parse(request.uri().query(), &["ttl", "keyspace"])?;
    let lifetime = query.lifetime()?;
    let key = keys::key(&http, &request, &query)?;
    let condition = conditions::of_write(request.headers())?;
    let info = RequestInfo::of(&request);
    let body = body::read(request.into_body(), Purpose::Batch, &http).await?;
    let change: ChangeBody = super::txn::parse(&body.bytes)?;
    let write = rules::ending(rules::change(key, change.into_change()?, condition)?, lifetime)?;
    let answer = keys::run(&http, info, KeyOp::Write(write)).await?;
    let result = match &answer {
        KeyResult::Write(WriteOutcome::Changed { result, .. }) => Some(result.to_string()),
        _ => None,
    };
    let version = keys::written(answer)?;
    // Both are strings, because JSON parsers round numbers above 2^53.
    let mut response = json(StatusCode::OK, &json!({ "version": version.to_string(), "result": result }));
    response.headers_mut().insert(header::ETAG, conditions::etag(version));
    Ok(response)
}
