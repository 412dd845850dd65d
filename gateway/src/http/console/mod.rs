//! The console at `/`: an overview with the keys and an SQL editor, and pages for diagnosis. It uses the same interface as every client.
//!
//! It is one self-contained document, assembled from the files in this directory. Its content security policy allows only this exact
//! script, whatever a key or value contains, and forbids other sites to frame the page.

use super::Server;
use super::problem::Failure;
use super::query::Query;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest, Sha256};
use std::sync::{Arc, LazyLock};

const STYLE: &str = concat!(include_str!("vendor/uplot/uPlot.min.css"), include_str!("style.css"));

const SCRIPT: &str = concat!(
    include_str!("base.js"),
    include_str!("requests.js"),
    include_str!("sign-in.js"),
    "/* The licence of uPlot:\n",
    include_str!("vendor/uplot/LICENSE"),
    "*/\n",
    include_str!("vendor/uplot/uPlot.iife.min.js"),
    include_str!("cluster.js"),
    include_str!("keys.js"),
    include_str!("editor.js"),
    include_str!("transaction.js"),
    include_str!("sql.js"),
    include_str!("script.js"),
    include_str!("pages.js"),
    include_str!("plot.js"),
    include_str!("charts.js"),
    include_str!("statements.js"),
    include_str!("sessions.js"),
    include_str!("hot.js"),
    include_str!("jobs.js"),
    include_str!("capacity.js"),
    include_str!("logs.js"),
    include_str!("profile.js"),
    include_str!("commands.js"),
);

static PAGE: LazyLock<String> =
    LazyLock::new(|| include_str!("page.html").replace("/* style */", STYLE).replace("/* script */", SCRIPT));

static POLICY: LazyLock<HeaderValue> = LazyLock::new(|| {
    let hash = |part: &str| STANDARD.encode(Sha256::digest(part));
    let policy = format!(
        "default-src 'none'; script-src 'sha256-{}'; style-src 'sha256-{}'; img-src data:; connect-src 'self'; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'",
        hash(SCRIPT),
        hash(STYLE)
    );
    HeaderValue::from_str(&policy).expect("base64 is text")
});

/// Returns the page to browsers, and a short usage text to clients such as `curl`.
pub(super) async fn page(State(server): State<Arc<Server>>, request: Request) -> Result<Response, Failure> {
    Query::parse(request.uri().query(), &[])?;
    let mut response = if takes_html(request.headers()) {
        let mut response = PAGE.as_str().into_response();
        response
            .headers_mut()
            .insert(header::CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8"));
        response.headers_mut().insert(header::CONTENT_SECURITY_POLICY, POLICY.clone());
        response
    } else {
        let host = request
            .headers()
            .get(header::HOST)
            .and_then(|host| host.to_str().ok())
            .unwrap_or("localhost:7402");
        let (scheme, tls) = match super::session::is_encrypted(&request) {
            true => ("https", "--cacert ca.pem --cert client.pem --key client.key "),
            false => ("http", ""),
        };
        format!(
            "TranDB {}, node {}\n\n\
             curl {tls}-X PUT --data-raw world {scheme}://{host}/keys/hello\n\
             curl {tls}{scheme}://{host}/keys/hello\n\n\
             Everything else is described at {scheme}://{host}/openapi.json; a browser shows a page here.\n",
            server.options.version,
            server.node()
        )
        .into_response()
    };
    response.headers_mut().insert(header::VARY, HeaderValue::from_static("accept"));
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    Ok(response)
}

fn takes_html(headers: &HeaderMap) -> bool {
    headers
        .get_all(header::ACCEPT)
        .iter()
        .any(|accept| accept.to_str().is_ok_and(|accept| accept.contains("text/html")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_is_self_contained() {
        let part = |from: &str, to: &str| {
            let (_, rest) = PAGE.split_once(from).expect("begins");
            rest.split_once(to).expect("ends").0
        };
        // The browser hashes the text between the tags, so the policy must hold the hashes of exactly that text.
        assert_eq!(part("<style>", "</style>"), STYLE);
        assert_eq!(part("<script>", "</script>"), SCRIPT);
        for loaded in ["src=", "@import", "url(", "<link rel=\"stylesheet"] {
            assert!(!PAGE.contains(loaded), "{loaded}");
        }
        // Text is never interpreted as markup or code.
        for markup in ["innerHTML", "outerHTML", "insertAdjacentHTML", "document.write", "eval("] {
            assert!(!SCRIPT.contains(markup), "{markup}");
        }
    }
}
