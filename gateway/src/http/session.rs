//! `/session`: signs a browser in and out, and names its user. It gets a cookie that scripts cannot read and that no other site's page can use.

use super::body::{self, Purpose};
use super::problem::Failure;
use super::query::Query;
use super::server::Client;
use super::txn::parse;
use super::{RequestInfo, Serving, json};
use axum::extract::Request;
use axum::http::{self, HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::Error;
use trandb_cluster::access::{Credentials, Hidden, SignedIn};
use trandb_cluster::system::TokenDigest;
use trandb_runtime::peer::Token;
use trandb_runtime::random::Random;

/// The path.
pub(super) const PATH: &str = "/session";

/// How long a browser stays signed in.
const SESSION_TTL: Duration = Duration::from_secs(12 * 3600);

/// The limit of browser sessions on a node. At the limit, the oldest one is evicted.
const SESSIONS_MAX: usize = 10_000;

/// The browser sessions of this node.
#[derive(Default)]
pub(super) struct Sessions(Mutex<BTreeMap<TokenDigest, (SignedIn, Instant)>>);

impl Sessions {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<TokenDigest, (SignedIn, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The user of a session, unless it has expired.
    pub(super) fn user(&self, id: &str) -> Option<SignedIn> {
        self.find(id).map(|(user, _)| user)
    }

    /// The user of a session and the time that the session has left, unless it has expired.
    fn find(&self, id: &str) -> Option<(SignedIn, Duration)> {
        let (user, ends) = *self.lock().get(&Token::new(id).digest())?;
        let left = ends.saturating_duration_since(Instant::now());
        (!left.is_zero()).then_some((user, left))
    }

    fn begin(&self, user: SignedIn) -> Token {
        let (id, now) = (Token::random(&Random::from_entropy()), Instant::now());
        let mut sessions = self.lock();
        sessions.retain(|_, (_, ends)| now < *ends);
        if sessions.len() >= SESSIONS_MAX
            && let Some(oldest) = sessions.iter().min_by_key(|(_, (_, ends))| *ends).map(|(id, _)| *id)
        {
            sessions.remove(&oldest);
        }
        sessions.insert(id.digest(), (user, now + SESSION_TTL));
        id
    }

    fn end(&self, id: &str) {
        self.lock().remove(&Token::new(id).digest());
    }
}

/// The cookie's name. It includes the port, because browsers would otherwise share one cookie among the nodes on a machine.
fn cookie(headers: &HeaderMap) -> String {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let port = host.rsplit_once(':').map_or("", |(_, port)| port);
    format!("trandb{port}")
}

/// The session that a request's cookie names.
pub(super) fn of<B>(request: &http::Request<B>) -> Option<String> {
    let name = cookie(request.headers());
    let all = request.headers().get_all(header::COOKIE).iter().filter_map(|cookies| cookies.to_str().ok());
    let mut pairs = all.flat_map(|cookies| cookies.split(';')).filter_map(|pair| pair.trim().split_once('='));
    pairs.find(|(found, _)| *found == name).map(|(_, id)| id.to_owned())
}

/// A response that sets or clears the session cookie.
fn set_cookie(name: &str, id: &str, lasts: Duration, is_encrypted: bool) -> Result<Response, Error> {
    let secure = if is_encrypted { "; Secure" } else { "" };
    let lasts = lasts.as_secs();
    let cookie = format!("{name}={id}; Path=/; Max-Age={lasts}; HttpOnly; SameSite=Strict{secure}");
    let mut response = StatusCode::NO_CONTENT.into_response();
    let cookie = HeaderValue::from_str(&cookie).map_err(|_| Error::invalid("the Host header has no port"))?;
    response.headers_mut().insert(header::SET_COOKIE, cookie);
    Ok(response)
}

pub(super) fn is_encrypted(request: &Request) -> bool {
    request.extensions().get::<Client>().is_some_and(|client| client.certified.is_some())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SignIn {
    user: String,
    password: Hidden,
}

/// Describes the caller. The console polls it, to notice the end of a session and a change of the user.
pub(super) async fn describe(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    Query::parse(request.uri().query(), &[])?;
    let signed = RequestInfo::of(&request).user;
    let (rules, user) = http.backend.rules_for(signed);
    let session = of(&request).and_then(|id| http.sessions.find(&id)).filter(|(own, _)| Some(*own) == signed);
    let (method, left) = match (signed, session) {
        (None, _) => (None, None),
        _ if request.headers().contains_key(header::AUTHORIZATION) => (Some("header"), None),
        (_, Some((_, left))) => (Some("cookie"), Some(left.as_millis() as u64)),
        (_, None) => (Some("certificate"), None),
    };
    let body = json!({
        "user": user.and_then(|user| rules.about(user)).map(|(name, _)| name),
        "method": method,
        "expires_in_ms": left,
        "encrypted": is_encrypted(&request),
        "read_only": rules.check_writable().err().map(|refusal| refusal.message),
    });
    let mut response = json(StatusCode::OK, &body);
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

pub(super) async fn begin(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    Query::parse(request.uri().query(), &[])?;
    let (name, is_encrypted) = (cookie(request.headers()), is_encrypted(&request));
    let (from, replaced) = (RequestInfo::of(&request).from, of(&request));
    let body = body::read(request.into_body(), Purpose::Options, &http).await?;
    let SignIn { user, password } = parse(&body.bytes)?;
    let user = http.backend.sign_in(Some(Credentials::Password { user, password }), from).await?;
    if let Some(id) = replaced {
        http.sessions.end(&id);
    }
    Ok(match user {
        Some(user) => set_cookie(&name, http.sessions.begin(user).expose(), SESSION_TTL, is_encrypted)?,
        // There are no users.
        None => StatusCode::NO_CONTENT.into_response(),
    })
}

pub(super) async fn end(serving: Result<Serving, Failure>, request: Request) -> Result<Response, Failure> {
    Query::parse(request.uri().query(), &[])?;
    // A node that is starting has no sessions, and only clears the cookie.
    if let (Ok(Serving(http)), Some(id)) = (serving, of(&request)) {
        http.sessions.end(&id);
    }
    Ok(set_cookie(&cookie(request.headers()), "", Duration::ZERO, is_encrypted(&request))?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_cluster::access::{Proof, UserId};

    #[tokio::test(start_paused = true)]
    async fn sessions_expire_and_are_bounded() {
        let sessions = Sessions::default();
        let user = |id| SignedIn { user: UserId(id), proof: Proof::Password([0; 8]) };
        let first = sessions.begin(user(1));
        tokio::time::advance(Duration::from_secs(1)).await;
        let second = sessions.begin(user(2));
        assert_eq!([&first, &second].map(|id| sessions.user(id.expose())), [Some(user(1)), Some(user(2))]);
        for _ in 2..=SESSIONS_MAX {
            sessions.begin(user(3));
        }
        assert_eq!([&first, &second].map(|id| sessions.user(id.expose())), [None, Some(user(2))]);
        tokio::time::advance(SESSION_TTL).await;
        assert_eq!(sessions.user(second.expose()), None);
        sessions.begin(user(1));
        assert_eq!(sessions.lock().len(), 1);
    }
}
