//! Admits only requests that name this node and were not sent by another site's page.
//!
//! A browser sends requests for any web page, and can reach nodes that are unreachable from outside, especially on loopback. Such requests
//! are recognized by headers that a page cannot forge:
//!
//! - `Host` is the name that the browser has resolved. The owner of `evil.example` can point that name at 127.0.0.1 once the page is loaded
//!   (DNS rebinding), and the page can then read this node as its own origin. An IP address is never resolved, so it is accepted.
//! - `Sec-Fetch-Site` and `Origin` identify the requesting site. Browsers send a plain-text POST to any site without a preflight request.
//!
//! Clients other than browsers send a `Host` that names the node, and neither of the other headers.

use super::problem::Failure;
use axum::http::uri::{Authority, Scheme};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode, Uri, Version, header};
use axum::response::{IntoResponse, Response};
use std::net::{Ipv4Addr, Ipv6Addr};
use trandb_cluster::Error;
use trandb_runtime::config::Config;

const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
const SEC_FETCH_MODE: HeaderName = HeaderName::from_static("sec-fetch-mode");
const SEC_FETCH_DEST: HeaderName = HeaderName::from_static("sec-fetch-dest");

/// The host names of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Admission {
    /// The names that need no configuration, in lower case.
    own: Vec<String>,
    /// The entries of `http.hosts`: names, `*.suffix`, `<local>` for names without a dot, or `*` for all.
    more: Vec<String>,
}

impl Admission {
    /// Accepts the hosts of the node's listeners, its advertised name, the machine's name, and the configured hosts.
    pub fn new(config: &Config, machine: &str) -> Self {
        let mut own = vec![normal(&config.node.advertise)];
        own.extend(
            [&config.http.addr, &config.native.addr, &config.peer.addr].map(|addr| normal(host(addr))),
        );
        let machine = normal(machine);
        if let Some(first) = machine.split('.').next().filter(|first| !first.is_empty()) {
            own.extend([first.to_owned(), format!("{first}.local"), machine.clone()]);
        }
        own.retain(|name| !name.is_empty());
        own.sort_unstable();
        own.dedup();
        Self { own, more: config.http.hosts.iter().map(|name| normal(name)).collect() }
    }

    /// Checks a request's target and headers.
    pub(super) fn check<B>(&self, request: &Request<B>) -> Result<(), Failure> {
        let Some(host) = requested_host(request)? else { return Ok(()) };
        if !self.is_ours(host.host()) {
            let error = Error::denied(format!(
                "this node is not known as {:?}; to allow the name, add it to the setting http.hosts",
                host.host()
            ));
            return Err(Failure::from(error).with_status(StatusCode::MISDIRECTED_REQUEST));
        }
        self.check_sender(request.method(), request.headers(), &host)
    }

    fn is_ours(&self, host: &str) -> bool {
        let name = normal(host);
        is_address(&name)
            || name == "localhost"
            || name.ends_with(".localhost")
            || self.own.contains(&name)
            || self.more.iter().any(|known| known == "*" || (known == "<local>" && !name.contains('.')))
            || self.is_configured(&name)
    }

    /// Whether `http.hosts` lists the name. `*` does not count: it means that hosts are checked elsewhere, not that all sites are trusted.
    fn is_configured(&self, name: &str) -> bool {
        self.more.iter().any(|known| match known.strip_prefix("*.") {
            Some(suffix) => {
                name.strip_suffix(suffix).is_some_and(|rest| rest.len() > 1 && rest.ends_with('.'))
            }
            None => known == name,
        })
    }

    /// Refuses a request that an untrusted site's page has sent.
    fn check_sender(&self, method: &Method, headers: &HeaderMap, host: &Authority) -> Result<(), Failure> {
        let text = |name: HeaderName| headers.get(name).map(|value| value.to_str().unwrap_or("?"));
        let origin = text(header::ORIGIN);
        let is_trusted = match (text(SEC_FETCH_SITE), origin) {
            (Some("same-origin" | "none"), _) | (None, None) => true,
            (Some(_), None) => false,
            (site, Some(origin)) => self.is_own_origin(origin, host, site.is_none()),
        };
        // A user has followed a link, and the linking page cannot see the response.
        let is_navigation = matches!(*method, Method::GET | Method::HEAD)
            && text(SEC_FETCH_MODE) == Some("navigate")
            && text(SEC_FETCH_DEST) == Some("document");
        if is_trusted || is_navigation {
            return Ok(());
        }
        let page = origin.filter(|origin| *origin != "null").unwrap_or("another site");
        Err(Error::denied(format!(
            "a web page of {page} may not use this node; if the node is reached under that name, add it to the setting http.hosts"
        ))
        .into())
    }

    /// Whether an origin is configured, or equals the requested host. The latter counts only if `may_be_same`.
    fn is_own_origin(&self, origin: &str, host: &Authority, may_be_same: bool) -> bool {
        let Ok(origin) = origin.parse::<Uri>() else { return false };
        let (Some(scheme), Some(authority)) = (origin.scheme(), origin.authority()) else { return false };
        let default = if *scheme == Scheme::HTTPS { 443 } else { 80 };
        let place =
            |authority: &Authority| (normal(authority.host()), authority.port_u16().unwrap_or(default));
        (may_be_same && place(authority) == place(host)) || self.is_configured(&normal(authority.host()))
    }
}

/// The origin of a cross-origin request; none for any other request.
pub(super) fn cross_origin<B>(request: &Request<B>) -> Option<HeaderValue> {
    let origin = request.headers().get(header::ORIGIN)?;
    let host = requested_host(request).ok()??;
    let uri: Uri = origin.to_str().ok()?.parse().ok()?;
    let is_same =
        uri.authority().is_some_and(|authority| normal(authority.as_str()) == normal(host.as_str()));
    (!is_same).then(|| origin.clone())
}

/// Adds the CORS headers that let a trusted origin read a response.
pub(super) fn allow_origin(headers: &mut HeaderMap, origin: HeaderValue) {
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(
        header::ACCESS_CONTROL_EXPOSE_HEADERS,
        HeaderValue::from_static("etag, location, x-request-id"),
    );
    headers.append(header::VARY, HeaderValue::from_static("origin"));
}

/// Responds to the CORS preflight request of a trusted origin.
pub(super) fn preflight(origin: Option<HeaderValue>) -> Response {
    let mut response = StatusCode::NO_CONTENT.into_response();
    let headers = response.headers_mut();
    if let Some(origin) = origin {
        allow_origin(headers, origin);
    }
    for (name, value) in [
        (header::ACCESS_CONTROL_ALLOW_METHODS, "GET, HEAD, PUT, POST, PATCH, DELETE"),
        (
            header::ACCESS_CONTROL_ALLOW_HEADERS,
            "authorization, content-type, if-match, if-none-match, traceparent, tracestate, x-request-id",
        ),
        (header::ACCESS_CONTROL_MAX_AGE, "600"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

/// The requested host, per RFC 9112: the target's authority if it has one, or else the single `Host` header, which only HTTP/1.0 may omit.
fn requested_host<B>(request: &Request<B>) -> Result<Option<Authority>, Error> {
    let mut hosts = request.headers().get_all(header::HOST).iter();
    let (host, another) = (hosts.next(), hosts.next());
    if another.is_some() {
        return Err(Error::invalid("there is more than one Host header"));
    }
    if host.is_none() && request.version() >= Version::HTTP_11 {
        return Err(Error::invalid("there is no Host header, which HTTP/1.1 requires"));
    }
    if let Some(authority) = request.uri().authority() {
        return Ok(Some(authority.clone()));
    }
    let parse = |host: &[u8]| Authority::try_from(host).ok().filter(|host| !host.as_str().contains('@'));
    match host {
        None => Ok(None),
        Some(host) => match parse(host.as_bytes()) {
            Some(host) => Ok(Some(host)),
            None => Err(Error::invalid(format!("the Host header {host:?} is not a valid host"))),
        },
    }
}

/// The host of `host:port`.
fn host(addr: &str) -> &str {
    addr.rsplit_once(':').map_or(addr, |(host, _)| host)
}

/// Converts a host to lower case, and removes the trailing dot of a fully qualified name.
fn normal(host: &str) -> String {
    host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase()
}

fn is_address(host: &str) -> bool {
    match host.strip_prefix('[') {
        Some(rest) => rest.strip_suffix(']').is_some_and(|ip| ip.parse::<Ipv6Addr>().is_ok()),
        None => host.parse::<Ipv4Addr>().is_ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admission(hosts: &[&str]) -> Admission {
        let mut config = Config::default();
        config.node.advertise = "Node1".into();
        config.native.addr = "db.example:7400".into();
        config.http.hosts = hosts.iter().map(|&host| host.to_owned()).collect();
        Admission::new(&config, "rack7.example.org")
    }

    /// The status for a request with this head; 200 if it is admitted.
    fn status(admission: &Admission, head: &str) -> u16 {
        let mut lines = head.split('|').map(str::trim);
        let mut first = lines.next().expect("a request line").split(' ');
        let mut request = Request::builder()
            .method(first.next().expect("a method"))
            .uri(first.next().expect("a target"))
            .version(if first.next().is_some() { Version::HTTP_10 } else { Version::HTTP_11 });
        for line in lines {
            let (name, value) = line.split_once(':').expect("a header");
            request = request.header(name, value.trim());
        }
        let request = request.body(()).expect("a request");
        admission.check(&request).map_or_else(|failure| failure.status().as_u16(), |()| 200)
    }

    #[test]
    fn local_admits_names_without_a_dot_but_not_their_pages() {
        let node = admission(&["<local>"]);
        for (head, expected) in [
            ("GET /metrics | host: trandb:7402", 200),
            ("GET /metrics | host: shop_db_1", 200),
            ("GET /metrics | host: trandb.example", 421),
            ("POST /batch | host: trandb:7402 | origin: http://other", 403),
        ] {
            assert_eq!(status(&node, head), expected, "{head}");
        }
        assert_eq!(status(&admission(&[]), "GET /metrics | host: trandb:7402"), 421);
    }

    #[test]
    fn requests_must_name_this_node() {
        let node = admission(&["*.svc", "db.test"]);
        for (head, expected) in [
            ("GET /keys/k | host: 127.0.0.1:7402", 200),
            ("GET /keys/k | host: 10.1.2.3", 200),
            ("GET /keys/k | host: [::1]:7402", 200),
            ("GET /keys/k | host: localhost:8080", 200),
            ("GET /keys/k | host: a.localhost:7402", 200),
            ("GET /keys/k | host: LOCALHOST.", 200),
            ("GET /keys/k | host: node1:7402", 200),
            ("GET /keys/k | host: db.example", 200),
            ("GET /keys/k | host: rack7:7402", 200),
            ("GET /keys/k | host: rack7.local", 200),
            ("GET /keys/k | host: rack7.example.org", 200),
            ("GET /keys/k | host: db.test:80", 200),
            ("GET /keys/k | host: trandb.prod.svc", 200),
            ("GET /keys/k | host: svc", 421),
            ("GET /keys/k | host: .svc", 421),
            ("GET /keys/k | host: evilsvc", 421),
            ("GET /keys/k | host: evil.example", 421),
            ("GET /metrics | host: evil.example:7402", 421),
            ("GET /healthz | host: rack7.evil.example", 421),
            ("GET /keys/k | host: 127.0.0.1.evil.example", 421),
            ("GET /keys/k | host: localhost.evil.example", 421),
            // The target takes precedence over the header.
            ("GET http://evil.example/keys/k | host: localhost", 421),
            ("GET http://localhost/keys/k | host: evil.example", 200),
            ("GET /keys/k", 400),
            ("GET /keys/k 1.0", 200),
            ("GET /keys/k 1.0 | host: evil.example", 421),
            ("GET /keys/k | host: localhost | host: localhost", 400),
            ("GET /keys/k | host: me@localhost", 400),
            ("GET /keys/k | host: a b", 400),
            ("GET /keys/k | host: ", 400),
        ] {
            assert_eq!(status(&node, head), expected, "{head}");
        }
        assert_eq!(status(&admission(&["*"]), "GET /keys/k | host: evil.example"), 200);
    }

    #[test]
    fn pages_of_other_sites_are_refused() {
        let node = admission(&["db.test", "*"]);
        for (head, expected) in [
            ("POST /batch | host: localhost:7402", 200),
            ("POST /batch | host: localhost:7402 | origin: http://localhost:7402", 200),
            ("POST /batch | host: db.example | origin: http://db.example:80", 200),
            ("POST /batch | host: db.example | origin: https://db.example", 200),
            ("POST /batch | host: localhost:7402 | origin: http://evil.example", 403),
            ("POST /batch | host: localhost:7402 | origin: http://localhost:3000", 403),
            ("POST /batch | host: localhost:7402 | origin: http://127.0.0.1:7402", 403),
            ("POST /batch | host: localhost:7402 | origin: null", 403),
            ("GET /keys/k | host: localhost:7402 | origin: http://evil.example", 403),
            ("OPTIONS /keys/k | host: localhost:7402 | origin: http://evil.example", 403),
            // A proxy that rewrites the `Host` header.
            ("PUT /keys/k | host: 127.0.0.1:7402 | origin: https://db.test:8443", 200),
            ("PUT /keys/k | host: 127.0.0.1:7402 | origin: https://x | sec-fetch-site: same-origin", 200),
            ("GET /keys/k | host: localhost:7402 | sec-fetch-site: none", 200),
            ("GET /keys/k | host: localhost:7402 | sec-fetch-site: cross-site", 403),
            ("GET /keys/k | host: localhost:7402 | sec-fetch-site: same-site", 403),
            ("POST /batch | host: h | origin: http://h | sec-fetch-site: cross-site", 403),
            // Following a link is allowed, but a form or a frame is not.
            (
                "GET / | host: h | sec-fetch-site: cross-site | sec-fetch-mode: navigate | sec-fetch-dest: document",
                200,
            ),
            (
                "POST /batch | host: h | sec-fetch-site: cross-site | sec-fetch-mode: navigate | sec-fetch-dest: document",
                403,
            ),
            (
                "GET / | host: h | sec-fetch-site: cross-site | sec-fetch-mode: navigate | sec-fetch-dest: iframe",
                403,
            ),
        ] {
            assert_eq!(status(&node, head), expected, "{head}");
        }
    }

    #[test]
    fn a_refusal_names_the_setting() {
        for head in [
            [("host", "evil.example"), ("accept", "*/*")],
            [("host", "localhost"), ("origin", "http://evil.example")],
        ] {
            let request =
                head.iter().fold(Request::builder(), |request, (name, value)| request.header(*name, *value));
            let failure = admission(&[]).check(&request.body(()).expect("a request")).expect_err("refused");
            let message = &failure.error().message;
            assert!(message.contains("evil.example") && message.contains("http.hosts"), "{message}");
        }
    }
}
