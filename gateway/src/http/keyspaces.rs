//! `/admin/keyspaces`: manages keyspaces and the placement of their keys.

use super::body::{self, Purpose};
use super::problem::Failure;
use super::query::{Query, percent_decode};
use super::txn::parse;
use super::{Http, RequestInfo, Serving, json};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use trandb_cluster::Error;
use trandb_cluster::alterations::KeyspaceAlteration;
use trandb_cluster::compression::Compression;
use trandb_cluster::extension::Extension;
use trandb_cluster::keyspace::{
    KeyKind, KeyspaceRequest, KeyspaceResponse, KeyspaceSettings, KeyspaceView, NewKeyspace, Placement,
};
use trandb_cluster::wire::decode;

/// The path.
pub(super) const PATH: &str = "/admin/keyspaces";

/// The body of a new keyspace.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, default)]
struct MakeBody {
    placement: String,
    separator: Option<char>,
    keys: KeyKind,
    compression: Compression,
    /// The first key of each partition except the first.
    bounds: Vec<String>,
    replicas: Option<u32>,
    history_ms: Option<u64>,
    directory: BTreeMap<String, String>,
    ttl_ms: Option<u64>,
    keys_max: Option<u64>,
    bytes_max: Option<u64>,
    requests_per_second: Option<u64>,
    bytes_per_second: Option<u64>,
    audit: bool,
}

impl Default for MakeBody {
    fn default() -> Self {
        let (placement, keys) = ("hash".to_owned(), KeyKind::Text);
        Self {
            placement,
            separator: None,
            keys,
            compression: Compression::None,
            bounds: Vec::new(),
            replicas: None,
            history_ms: None,
            directory: BTreeMap::new(),
            ttl_ms: None,
            keys_max: None,
            bytes_max: None,
            requests_per_second: None,
            bytes_per_second: None,
            audit: false,
        }
    }
}

pub(super) async fn list(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    Query::parse(request.uri().query(), &[])?;
    match send_request(&http, RequestInfo::of(&request), KeyspaceRequest::List).await? {
        KeyspaceResponse::List(keyspaces) => {
            let keyspaces: Vec<Value> = keyspaces.into_iter().map(view).collect();
            Ok(json(StatusCode::OK, &json!({ "keyspaces": keyspaces })))
        }
        _ => Err(Error::unexpected_response().into()),
    }
}

pub(super) async fn make(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let (name, info) = (name(&request)?, RequestInfo::of(&request));
    let body = body::read(request.into_body(), Purpose::Options, &http).await?;
    let asked = match body.bytes.is_empty() {
        true => MakeBody::default(),
        false => parse(&body.bytes)?,
    };
    let MakeBody { placement, separator, keys, compression, bounds, .. } = asked;
    let MakeBody { replicas, history_ms, directory, ttl_ms, keys_max, bytes_max, .. } = asked;
    let MakeBody { requests_per_second, bytes_per_second, audit, .. } = asked;
    let new = NewKeyspace {
        name,
        placement: Placement::named(&placement, separator).map_err(Error::invalid)?,
        keys,
        compression,
        bounds: bounds.into_iter().map(Into::into).collect(),
        settings: KeyspaceSettings {
            replicas,
            history_ms,
            directory,
            ttl_ms,
            keys_max,
            bytes_max,
            requests_per_second,
            bytes_per_second,
            audit,
        },
    };
    match send_request(&http, info, KeyspaceRequest::Make(new)).await? {
        KeyspaceResponse::Is(keyspace) => Ok(json(StatusCode::OK, &view(keyspace))),
        _ => Err(Error::unexpected_response().into()),
    }
}

pub(super) async fn alter(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let (name, info) = (name(&request)?, RequestInfo::of(&request));
    let body = body::read(request.into_body(), Purpose::Options, &http).await?;
    let asked = Extension::AlterKeyspace(name, alteration(parse(&body.bytes)?)?);
    let keyspace = info.run(&http, true, |context| http.backend.extension(asked, context)).await??;
    Ok(json(StatusCode::OK, &view(decode(&keyspace)?)))
}

/// As in a JSON merge patch (RFC 7396), an omitted setting is kept, and null resets one.
fn alteration(patch: Map<String, Value>) -> Result<KeyspaceAlteration, Error> {
    let (reset, set): (Map<_, _>, Map<_, _>) =
        patch.into_iter().partition(|(name, value)| value.is_null() || name == "audit" && *value == false);
    let reset = Vec::from_iter(reset.into_iter().map(|(name, _)| name));
    serde_json::from_value(json!({ "set": set, "reset": reset }))
        .map_err(|error| Error::invalid(format!("the body is not valid: {error}")))
}

pub(super) async fn remove(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let name = name(&request)?;
    send_request(&http, RequestInfo::of(&request), KeyspaceRequest::Drop { name }).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// The keyspace that the path names.
fn name(request: &Request) -> Result<String, Failure> {
    Query::parse(request.uri().query(), &[])?;
    let name = request.uri().path().rsplit('/').next().unwrap_or_default();
    let name = String::from_utf8(percent_decode(name)?);
    Ok(name.map_err(|_| Error::invalid("the keyspace's name is not UTF-8"))?)
}

/// A keyspace as JSON. Fields without a value are left out.
fn view(keyspace: KeyspaceView) -> Value {
    let KeyspaceView { name, id, settings, partitions } = keyspace;
    let placement = id.placement();
    let mut view = json!({ "name": name, "placement": placement.to_string(), "keys": id.keys() });
    if let Placement::Prefix(separator) = placement
        && placement != Placement::LOCAL
    {
        view["separator"] = char::from(separator).to_string().into();
    }
    if id.compression() != Compression::None {
        view["compression"] = json!(id.compression());
    }
    let KeyspaceSettings { replicas, history_ms, directory, ttl_ms, keys_max, bytes_max, .. } = settings;
    if settings.audit {
        view["audit"] = true.into();
    }
    if !directory.is_empty() {
        view["directory"] = json!(directory);
    }
    let numbers = [
        ("replicas", replicas.map(u64::from)),
        ("history_ms", history_ms),
        ("ttl_ms", ttl_ms),
        ("keys_max", keys_max),
        ("bytes_max", bytes_max),
        ("requests_per_second", settings.requests_per_second),
        ("bytes_per_second", settings.bytes_per_second),
    ];
    for (name, number) in numbers {
        if let Some(number) = number {
            view[name] = number.into();
        }
    }
    if !partitions.is_empty() {
        view["partitions"] = json!(partitions);
    }
    view
}

async fn send_request(
    http: &Http,
    info: RequestInfo,
    request: KeyspaceRequest,
) -> Result<KeyspaceResponse, Failure> {
    let answer = info.run(http, request.is_write(), |context| http.backend.keyspaces(request, context));
    Ok(answer.await??)
}
