//! `/admin/invitations`: authorizes nodes to join the cluster.

use super::body::{self, Purpose};
use super::problem::Failure;
use super::query::Query;
use super::txn::parse;
use super::{Http, RequestInfo, Serving, json};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use serde_json::{Value, json};
use trandb_cluster::Error;
use trandb_cluster::invitations::{InvitationRequest, InvitationResponse, InvitationView};

/// The path.
pub(super) const PATH: &str = "/admin/invitations";

/// The body of a new invitation.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, default)]
struct MakeBody {
    directory: Option<String>,
    uses: u32,
    expires_ms: u64,
}

impl Default for MakeBody {
    /// One node, within an hour.
    fn default() -> Self {
        Self { directory: None, uses: 1, expires_ms: 3_600_000 }
    }
}

pub(super) async fn make(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    Query::parse(request.uri().query(), &[])?;
    let info = RequestInfo::of(&request);
    let body = body::read(request.into_body(), Purpose::Options, &http).await?;
    let MakeBody { directory, uses, expires_ms } = match body.bytes.is_empty() {
        true => MakeBody::default(),
        false => parse(&body.bytes)?,
    };
    let unreadable = |text: &str| {
        Error::invalid(format!("directory is {text:?}, it must be the number that the waiting node logs"))
    };
    let directory = directory.map(|text| text.parse().map_err(|_| unreadable(&text))).transpose()?;
    let asked = InvitationRequest::Make { directory, uses, lasts_ms: expires_ms };
    match send_request(&http, info, asked).await? {
        InvitationResponse::Made(made) => {
            let mut body = json!({ "id": made.id.to_string() });
            for (name, value) in [("token", made.token), ("command", made.command)] {
                if let Some(value) = value {
                    body[name] = value.into();
                }
            }
            Ok(json(StatusCode::CREATED, &body))
        }
        _ => Err(Error::unexpected_response().into()),
    }
}

pub(super) async fn list(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    Query::parse(request.uri().query(), &[])?;
    match send_request(&http, RequestInfo::of(&request), InvitationRequest::List).await? {
        InvitationResponse::List(invitations) => {
            let invitations: Vec<Value> = invitations.into_iter().map(view).collect();
            Ok(json(StatusCode::OK, &json!({ "invitations": invitations })))
        }
        _ => Err(Error::unexpected_response().into()),
    }
}

pub(super) async fn revoke(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    Query::parse(request.uri().query(), &[])?;
    let text = request.uri().path().rsplit('/').next().unwrap_or_default();
    let id = text.parse().map_err(|_| Error::invalid(format!("{text:?} is not a valid invitation id")))?;
    send_request(&http, RequestInfo::of(&request), InvitationRequest::Revoke { id }).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// An invitation as JSON. Fields without a value are left out.
fn view(invitation: InvitationView) -> Value {
    let InvitationView { id, state, directory, uses_left, ends_ms } = invitation;
    let mut view = json!({ "id": id.to_string(), "state": state });
    if let Some(directory) = directory {
        view["directory"] = directory.into();
    }
    if let Some(uses_left) = uses_left {
        view["uses_left"] = uses_left.into();
    }
    if let Some(ends_ms) = ends_ms {
        view["ends_ms"] = ends_ms.into();
    }
    view
}

async fn send_request(
    http: &Http,
    info: RequestInfo,
    request: InvitationRequest,
) -> Result<InvitationResponse, Failure> {
    let answer = info.run(http, request.is_write(), |context| http.backend.invitations(request, context));
    Ok(answer.await??)
}
