//! Authenticates a request by its `Authorization` header (Basic with a user and password, or Bearer with a token), by a browser's session
//! cookie, or by the connection's certificate.

use super::problem::Failure;
use super::server::Client;
use super::{Server, session};
use crate::credentials::parse_authorization;
use axum::http::{Method, Request, header};
use trandb_cluster::access::{Credentials, SignedIn};

/// The paths that need no authentication: health probes have no credentials, and the console's page has the sign-in form.
const PUBLIC_PATHS: [&str; 3] = ["/healthz", "/readyz", "/"];

/// The credentials that a request presents.
pub(super) enum Presented {
    /// The path needs no authentication.
    NotRequired,
    /// The credentials in its `Authorization` header.
    Header(Credentials),
    /// The session that its cookie names, if it has one.
    Session(Option<String>),
}

/// Extracts the credentials of a request.
///
/// # Errors
/// `invalid` for a header that cannot be read.
pub(super) fn presented<B>(request: &Request<B>) -> Result<Presented, Failure> {
    let path = request.uri().path();
    let signs_in_or_out = path == session::PATH && matches!(*request.method(), Method::POST | Method::DELETE);
    if signs_in_or_out || PUBLIC_PATHS.contains(&path) {
        return Ok(Presented::NotRequired);
    }
    Ok(match request.headers().get(header::AUTHORIZATION) {
        Some(header) => Presented::Header(parse_authorization(header.as_bytes())?),
        None => Presented::Session(session::of(request)),
    })
}

/// The user of a request.
///
/// # Errors
/// Those of `super::Backend::sign_in`.
pub(super) async fn user_of(
    server: &Server,
    presented: Presented,
    client: Option<&Client>,
) -> Result<Option<SignedIn>, Failure> {
    let http = match &server.http {
        Ok(http) => http,
        Err(startup) if startup.allows_monitoring() || matches!(presented, Presented::NotRequired) => {
            return Ok(None);
        }
        Err(startup) => return Err(startup.refusal().into()),
    };
    let from = client.map(|client| client.from);
    let credentials = match presented {
        Presented::NotRequired => return Ok(None),
        Presented::Header(credentials) => Some(credentials),
        Presented::Session(id) => {
            let named = client.and_then(|client| client.certified.as_ref()?.get());
            let is_good = |user: &SignedIn| http.backend.authorize_monitoring(Some(*user)).is_ok();
            let user = id.and_then(|id| http.sessions.user(&id)).filter(is_good);
            if let Some(user) = user.or_else(|| http.backend.by_certificate(named?)) {
                return Ok(Some(user));
            }
            None
        }
    };
    Ok(http.backend.sign_in(credentials, from).await?)
}
