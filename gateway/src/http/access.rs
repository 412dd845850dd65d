//! `/admin/users`, `/admin/roles` and `/admin/tokens`: access control.

use super::body::{self, Purpose};
use super::problem::Failure;
use super::query::{Query, percent_decode};
use super::txn::parse;
use super::{Http, RequestInfo, Serving, json};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use serde_json::json;
use trandb_cluster::Error;
use trandb_cluster::access::{AccessRequest, AccessResponse, Grant, Hidden, UserLimits};

/// Whether a path belongs to these endpoints.
pub(super) fn is_access_path(path: &str) -> bool {
    ["/admin/users", "/admin/roles", "/admin/tokens"].iter().any(|prefix| path.starts_with(prefix))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct UserBody {
    password: Option<Hidden>,
    roles: Option<Vec<String>>,
    external: Option<bool>,
    limits: Option<UserLimits>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RoleBody {
    grants: Vec<Grant>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TokenBody {
    user: String,
    #[serde(default)]
    expires_ms: u64,
}

pub(super) async fn list(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    Query::parse(request.uri().query(), &[])?;
    match send_request(&http, RequestInfo::of(&request), AccessRequest::List).await? {
        AccessResponse::All(all) => {
            Ok(json(StatusCode::OK, &json!({ "users": all.users, "roles": all.roles, "tokens": all.tokens })))
        }
        _ => Err(Error::unexpected_response().into()),
    }
}

pub(super) async fn put_user(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let (name, info) = (name(&request)?, RequestInfo::of(&request));
    let body = body::read(request.into_body(), Purpose::Options, &http).await?;
    let UserBody { password, roles, external, limits } = parse(&body.bytes)?;
    done(&http, info, AccessRequest::PutUser { name, password, roles, external, limits }).await
}

pub(super) async fn drop_user(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let name = name(&request)?;
    done(&http, RequestInfo::of(&request), AccessRequest::DropUser { name }).await
}

pub(super) async fn put_role(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let (name, info) = (name(&request)?, RequestInfo::of(&request));
    let body = body::read(request.into_body(), Purpose::Options, &http).await?;
    let RoleBody { grants } = parse(&body.bytes)?;
    done(&http, info, AccessRequest::PutRole { name, grants, was: None }).await
}

pub(super) async fn drop_role(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let name = name(&request)?;
    done(&http, RequestInfo::of(&request), AccessRequest::DropRole { name }).await
}

pub(super) async fn make_token(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    Query::parse(request.uri().query(), &[])?;
    let info = RequestInfo::of(&request);
    let body = body::read(request.into_body(), Purpose::Options, &http).await?;
    let TokenBody { user, expires_ms } = parse(&body.bytes)?;
    match send_request(&http, info, AccessRequest::MakeToken { user, lasts_ms: expires_ms }).await? {
        AccessResponse::Token { id, token } => {
            Ok(json(StatusCode::CREATED, &json!({ "id": id.to_string(), "token": token })))
        }
        _ => Err(Error::unexpected_response().into()),
    }
}

pub(super) async fn drop_token(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let text = name(&request)?;
    let id = text.parse().map_err(|_| Error::invalid(format!("{text:?} is not a valid token id")))?;
    done(&http, RequestInfo::of(&request), AccessRequest::DropToken { id }).await
}

/// The name or ID at the end of the path.
fn name(request: &Request) -> Result<String, Failure> {
    Query::parse(request.uri().query(), &[])?;
    let name = request.uri().path().rsplit('/').next().unwrap_or_default();
    let name = String::from_utf8(percent_decode(name)?);
    Ok(name.map_err(|_| Error::invalid("the name is not UTF-8"))?)
}

async fn done(http: &Http, info: RequestInfo, request: AccessRequest) -> Result<Response, Failure> {
    match send_request(http, info, request).await? {
        AccessResponse::Done => Ok(StatusCode::NO_CONTENT.into_response()),
        _ => Err(Error::unexpected_response().into()),
    }
}

async fn send_request(
    http: &Http,
    info: RequestInfo,
    request: AccessRequest,
) -> Result<AccessResponse, Failure> {
    let answer = info.run(http, request.is_write(), |context| http.backend.access(request, context));
    Ok(answer.await??)
}
