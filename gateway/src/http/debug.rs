//! `/admin/debug`: fault injection for tests of a whole node. Debug builds only, and not part of the documented interface.

use super::Serving;
use super::problem::Failure;
use super::query::Query;
use axum::extract::Request;
use axum::http::StatusCode;
use std::time::Duration;
use trandb_cluster::{EncodedKey, Error, KeyspaceId};
use trandb_runtime::fault::{InjectedFault, STEPS, choose, clear_holds};

/// The longest pause that `hold` can inject.
const HOLD_MS_MAX: u64 = 10_000;

/// `POST panic`: the next of this node's partition actors to handle a message panics.
pub(super) async fn panic(Serving(http): Serving, request: Request) -> Result<StatusCode, Failure> {
    Query::parse(request.uri().query(), &[])?;
    choose(Some(http.backend.node()), "partition", InjectedFault::Panic);
    Ok(StatusCode::NO_CONTENT)
}

/// `POST kill?actor=KIND`: kills all of this node's actors of that kind. The name of a protocol stands for its sessions.
pub(super) async fn kill(Serving(http): Serving, request: Request) -> Result<StatusCode, Failure> {
    let query = Query::parse(request.uri().query(), &["actor"])?;
    let kind = query.text("actor")?.unwrap_or_default().to_owned();
    if !crate::listener::kill_sessions(&kind) {
        http.backend.kill_actors(kind).await?;
    }
    Ok(StatusCode::NO_CONTENT)
}

/// `POST flip?key=KEY&digest=BOOL`: corrupts a byte of the key's value, only in the memory of this node's replica. With `digest=true`, the
/// digest is updated to match; by default it is not.
pub(super) async fn flip(Serving(http): Serving, request: Request) -> Result<StatusCode, Failure> {
    let wanted = "a key of the default keyspace";
    let query = Query::parse(request.uri().query(), &["key", "digest"])?;
    let key: Option<String> = query.parsed("key", wanted)?;
    let with_digest = query.parsed("digest", "true or false")?.unwrap_or(false);
    let missing = || Error::invalid(format!("query parameter \"key\" is missing: {wanted}"));
    let key = EncodedKey::from_parts(KeyspaceId::DEFAULT, key.ok_or_else(missing)?.as_bytes());
    http.backend.flip_byte(key, with_digest).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// `POST end?at=STEP`: the node exits when it reaches that step.
pub(super) async fn end(request: Request) -> Result<StatusCode, Failure> {
    choose(None, step(&Query::parse(request.uri().query(), &["at"])?)?, InjectedFault::End);
    Ok(StatusCode::NO_CONTENT)
}

/// `POST hold?at=STEP&ms=N`: pauses the next task that reaches the step for N milliseconds. Zero cancels the pauses at all steps.
pub(super) async fn hold(request: Request) -> Result<StatusCode, Failure> {
    let query = Query::parse(request.uri().query(), &["at", "ms"])?;
    let (step, ms) = (step(&query)?, query.parsed("ms", "milliseconds")?.unwrap_or_default());
    clear_holds();
    if ms > 0 {
        choose(None, step, InjectedFault::Hold(Duration::from_millis(HOLD_MS_MAX.min(ms))));
    }
    Ok(StatusCode::NO_CONTENT)
}

fn step(query: &Query) -> Result<&'static str, Failure> {
    let at = query.text("at")?;
    let step = STEPS.iter().find(|step| Some(**step) == at);
    step.copied().ok_or_else(|| Error::invalid("query parameter \"at\" names no step").into())
}
