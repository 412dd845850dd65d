//! Who asks: by the header `Authorization`, a user with a password (Basic) or a token (Bearer); by the cookie of a browser that has signed
//! in; or by the certificate of the connection.

use super::problem::Failure;
use super::server::Client;
use super::{Http, session};
use crate::credentials::parse_authorization;
use axum::http::{Request, header};
use trandb_cluster::access::{Credentials, SignedIn};

/// What is asked by programs that look whether the node lives, which have nothing to sign in with; and by browsers before they sign in.
const OPEN: [&str; 4] = ["/healthz", "/readyz", "/", session::PATH];

/// What a request shows.
pub(super) enum Shown {
    /// It is for anybody.
    NotAsked,
    /// What its header says.
    Said(Credentials),
    /// The session that its cookie names, if it has one.
    Session(Option<String>),
}

/// What a request shows.
///
/// # Errors
/// `invalid` for a header that cannot be read.
pub(super) fn shown<B>(request: &Request<B>) -> Result<Shown, Failure> {
    if OPEN.contains(&request.uri().path()) {
        return Ok(Shown::NotAsked);
    }
    Ok(match request.headers().get(header::AUTHORIZATION) {
        Some(header) => Shown::Said(parse_authorization(header.as_bytes())?),
        None => Shown::Session(session::of(request)),
    })
}

/// The user of a request.
///
/// # Errors
/// Those of `super::Backend::sign_in`.
pub(super) async fn user_of(
    http: &Http,
    shown: Shown,
    client: Option<&Client>,
) -> Result<Option<SignedIn>, Failure> {
    let from = client.map(|client| client.from);
    let credentials = match shown {
        Shown::NotAsked => return Ok(None),
        Shown::Said(credentials) => Some(credentials),
        Shown::Session(id) => {
            let named = client.and_then(|client| client.certified.as_ref()?.get());
            let is_good = |user: &SignedIn| http.backend.may_look(Some(*user)).is_ok();
            let user = id.and_then(|id| http.sessions.user(&id)).filter(is_good);
            if let Some(user) = user.or_else(|| http.backend.by_certificate(named?)) {
                return Ok(Some(user));
            }
            None
        }
    };
    Ok(http.backend.sign_in(credentials, from).await?)
}
