//! Tests of the HTTP listener over real sockets, with a single node.

use super::*;
use crate::testing::{TestBackend, filled};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use trandb_cluster::Timestamp;
use trandb_cluster::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};

mod admin;
mod admission;
mod changes;
mod invitations;
mod keyspaces;
mod semantics;
mod txn;

struct TestServer {
    addr: SocketAddr,
    database: Arc<TestBackend>,
    shutdown: CancellationToken,
    ended: tokio::task::JoinHandle<()>,
}

fn http_options(gateway: GatewayOptions) -> HttpOptions {
    HttpOptions {
        admission: Admission::default(),
        gateway,
        metrics: Arc::new(|| "trandb_up 1\n".to_owned()),
        version: "1.2.3".to_owned(),
        commit: "abc".to_owned(),
    }
}

const STARTING: &str = "the node is loading its replicas";

fn starting() -> Arc<Server> {
    let startup = Startup::new(STARTING.to_owned());
    startup.allow_monitoring();
    Server::new(Err(startup), http_options(GatewayOptions::default()))
}

fn serving(database: &Arc<TestBackend>, options: HttpOptions) -> Arc<Server> {
    Server::new(Ok(Http::new(database.clone(), database.sql.clone(), options.clone())), options)
}

async fn open_on(database: Arc<TestBackend>, options: HttpOptions) -> TestServer {
    listen(serving(&database, options), database).await
}

async fn listen(server: Arc<Server>, database: Arc<TestBackend>) -> TestServer {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback binds");
    let addr = listener.local_addr().expect("bound");
    let shutdown = CancellationToken::new();
    let ended = tokio::spawn(serve(Box::new(listener), server, shutdown.clone()));
    TestServer { addr, database, shutdown, ended }
}

async fn open_with(gateway: GatewayOptions) -> TestServer {
    open_on(TestBackend::serving().await, http_options(gateway)).await
}

async fn open() -> TestServer {
    open_with(GatewayOptions::default()).await
}

#[derive(Debug)]
struct Answer {
    status: u16,
    headers: BTreeMap<String, String>,
    body: Vec<u8>,
}

impl Answer {
    fn json(&self) -> Value {
        assert!(self.body.ends_with(b"\n"), "a terminal's prompt would follow at once: {self:?}");
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    /// Checks that the problem details are complete, and returns their code.
    fn problem(&self) -> String {
        let json = self.json();
        assert_eq!(self.headers["content-type"], "application/problem+json");
        assert_eq!(json["status"], self.status);
        assert_eq!(json["request_id"], self.headers["x-request-id"]);
        for member in ["type", "title", "detail", "retryable"] {
            assert!(json.get(member).is_some(), "{member}: {json}");
        }
        json["code"].as_str().expect("text").to_owned()
    }
}

/// Sends raw bytes on a connection of their own and reads until the node closes it.
async fn raw(addr: SocketAddr, request: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(addr).await.expect("connects");
    // The node may respond and close before it has read everything.
    let _ = stream.write_all(request).await;
    let mut answer = Vec::new();
    let read = stream.read_to_end(&mut answer);
    tokio::time::timeout(Duration::from_secs(15), read).await.expect("closed in time").expect("not reset");
    answer
}

fn parse(answer: &[u8]) -> Answer {
    let end = answer.windows(4).position(|window| window == b"\r\n\r\n").expect("a head");
    let head = std::str::from_utf8(&answer[..end]).expect("text");
    let mut lines = head.split("\r\n");
    let status = lines.next().and_then(|line| line.split(' ').nth(1)).and_then(|code| code.parse().ok());
    let headers = lines
        .filter_map(|line| line.split_once(": "))
        .map(|(name, value)| (name.to_lowercase(), value.to_owned()))
        .collect();
    Answer { status: status.expect("a status"), headers, body: answer[end + 4..].to_vec() }
}

async fn send(
    listener: &TestServer,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> Answer {
    let mut request = format!("{method} {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n");
    for (name, value) in headers {
        request.push_str(&format!("{name}: {value}\r\n"));
    }
    request.push_str(&format!("content-length: {}\r\n\r\n", body.len()));
    parse(&raw(listener.addr, &[request.as_bytes(), body].concat()).await)
}

async fn get(listener: &TestServer, path: &str) -> Answer {
    send(listener, "GET", path, &[], b"").await
}

#[tokio::test]
async fn a_key_is_written_read_and_removed() {
    let listener = open().await;
    let put = send(&listener, "PUT", "/keys/a%2Fb", &[], b"\x00\xffvalue").await;
    assert_eq!(put.status, 200);
    let etag = put.headers["etag"].clone();
    assert_eq!(etag, format!("\"{}\"", put.json()["version"].as_str().expect("text")));

    let answer = get(&listener, "/keys/a/b").await;
    assert_eq!((answer.status, &answer.body[..]), (200, &b"\x00\xffvalue"[..]));
    assert_eq!(answer.headers["etag"], etag);
    assert_eq!(answer.headers["content-type"], "application/octet-stream");

    let head = send(&listener, "HEAD", "/keys/a/b", &[], b"").await;
    assert_eq!((head.status, head.body.len()), (200, 0));
    assert_eq!(head.headers["etag"], etag);
    assert_ne!(head.headers.get("content-length").map(String::as_str), Some("0"), "the value is not empty");

    let same = send(&listener, "GET", "/keys/a/b", &[("if-none-match", &etag)], b"").await;
    assert_eq!((same.status, same.body.len()), (304, 0));

    assert_eq!(send(&listener, "DELETE", "/keys/a/b", &[], b"").await.status, 204);
    assert_eq!(send(&listener, "DELETE", "/keys/a/b", &[], b"").await.status, 204);
    let gone = get(&listener, "/keys/a/b").await;
    assert_eq!((gone.status, gone.problem()), (404, "not_found".to_owned()));
    let gone = send(&listener, "HEAD", "/keys/a/b", &[], b"").await;
    assert_eq!((gone.status, gone.body.len()), (404, 0));
}

#[tokio::test]
async fn write_conditions_are_enforced() {
    let listener = open().await;
    let absent = [("if-none-match", "*")];
    let created = send(&listener, "PUT", "/keys/k", &absent, b"1").await;
    assert_eq!(created.status, 200);
    let lost = send(&listener, "PUT", "/keys/k", &absent, b"2").await;
    assert_eq!((lost.status, lost.problem()), (412, "condition_failed".to_owned()));
    assert_eq!(lost.headers["etag"], created.headers["etag"]);

    let stale = [("if-match", "\"1\"")];
    assert_eq!(send(&listener, "PUT", "/keys/k", &stale, b"2").await.status, 412);
    assert_eq!(send(&listener, "DELETE", "/keys/k", &stale, b"").await.status, 412);
    let current = [("if-match", created.headers["etag"].as_str())];
    assert_eq!(send(&listener, "PUT", "/keys/k", &current, b"2").await.status, 200);
    assert_eq!(get(&listener, "/keys/k").await.body, b"2");
    assert_eq!(send(&listener, "DELETE", "/keys/absent", &[("if-match", "*")], b"").await.status, 412);
    assert_eq!(send(&listener, "PUT", "/keys/k", &[("if-match", "nonsense")], b"3").await.status, 400);
}

#[tokio::test]
async fn sizes_are_exact() {
    let listener = open().await;
    let longest = format!("/keys/{}", "k".repeat(KEY_BYTES_MAX));
    assert_eq!(send(&listener, "PUT", &longest, &[], b"v").await.status, 200);
    for (path, detail) in [
        (format!("{longest}k"), "the key has 1025 bytes, the limit is 1024"),
        ("/keys/".to_owned(), "the key is empty"),
        ("/keys/%ff".to_owned(), "the key is not UTF-8 at byte 0"),
        ("/keys/a%2".to_owned(), "the key has a bad percent-encoding at byte 1"),
    ] {
        for (method, body) in [("GET", &b""[..]), ("PUT", b"v"), ("DELETE", b"")] {
            let answer = send(&listener, method, &path, &[], body).await;
            assert_eq!((answer.status, answer.problem()), (400, "invalid".to_owned()), "{method} {path}");
            assert_eq!(answer.json()["detail"], detail);
        }
    }

    let largest = filled(VALUE_BYTES_MAX);
    assert_eq!(send(&listener, "PUT", "/keys/large", &[], &largest).await.status, 200);
    assert_eq!(get(&listener, "/keys/large").await.body, largest);
    let answer = send(&listener, "PUT", "/keys/large", &[], &filled(VALUE_BYTES_MAX + 1)).await;
    assert_eq!((answer.status, answer.problem()), (413, "too_large".to_owned()));
}

#[tokio::test]
async fn a_length_over_the_limit_is_refused_without_the_body() {
    let listener = open().await;
    let head = "PUT /keys/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: 4194305\r\n\r\n";
    let answer = parse(&raw(listener.addr, head.as_bytes()).await);
    assert_eq!((answer.status, answer.problem()), (413, "too_large".to_owned()));
}

fn chunked(body: &[u8]) -> Vec<u8> {
    let mut request =
        b"PUT /keys/k HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\ntransfer-encoding: chunked\r\n\r\n"
            .to_vec();
    for chunk in body.chunks(100_000) {
        request.extend_from_slice(format!("{:x}\r\n", chunk.len()).as_bytes());
        request.extend_from_slice(chunk);
        request.extend_from_slice(b"\r\n");
    }
    request.extend_from_slice(b"0\r\n\r\n");
    request
}

#[tokio::test]
async fn chunked_bodies_have_the_same_limit() {
    let listener = open().await;
    let largest = filled(VALUE_BYTES_MAX);
    assert_eq!(parse(&raw(listener.addr, &chunked(&largest)).await).status, 200);
    assert_eq!(get(&listener, "/keys/k").await.body, largest);
    let answer = parse(&raw(listener.addr, &chunked(&filled(VALUE_BYTES_MAX + 1))).await);
    assert_eq!((answer.status, answer.problem()), (413, "too_large".to_owned()));
}

#[tokio::test]
async fn pages_follow_their_cursor() {
    let listener = open().await;
    for key in ["a1", "a2", "a3", "b1"] {
        assert_eq!(send(&listener, "PUT", &format!("/keys/{key}"), &[], b"v").await.status, 200);
    }
    let first = get(&listener, "/keys?prefix=a&limit=2").await.json();
    let keys = |page: &Value| -> Vec<String> {
        let entries = page["entries"].as_array().expect("entries");
        entries.iter().map(|entry| entry["key"].as_str().expect("text").to_owned()).collect()
    };
    assert_eq!(keys(&first), ["a1", "a2"]);
    let cursor = first["cursor"].as_str().expect("more");
    let second = get(&listener, &format!("/keys?prefix=a&limit=2&cursor={cursor}")).await.json();
    assert_eq!(keys(&second), ["a3"]);
    assert_eq!(second["cursor"], Value::Null);
    for (path, detail) in [
        ("/keys?limit=0", "query parameter \"limit\" is 0, not a number from 1 to 10000"),
        ("/keys?limit=10001", "query parameter \"limit\" is 10001, not a number from 1 to 10000"),
        ("/keys?cursor=%21", "query parameter \"cursor\" is not a valid cursor"),
        ("/keys/k?tll=3", "unknown query parameter \"tll\"; known here: at, keyspace, staleness"),
        ("/healthz?x=", "unknown query parameter \"x\"; known here: none"),
    ] {
        let answer = get(&listener, path).await;
        assert_eq!((answer.status, answer.problem()), (400, "invalid".to_owned()), "{path}");
        assert_eq!(answer.json()["detail"], detail);
    }
    let bad = send(&listener, "PUT", "/keys/k?ttl=soon", &[], b"v").await;
    assert_eq!(bad.json()["detail"], "query parameter \"ttl\": not a duration: \"soon\"");
}

#[tokio::test]
async fn get_reports_the_expiry_time() {
    let listener = open().await;
    for (ttl, lifetime_ms) in [("?ttl=100.5s", Some(100_500)), ("?ttl=0", None), ("", None)] {
        let put = send(&listener, "PUT", &format!("/keys/k{ttl}"), &[], b"v").await.json();
        let version: Timestamp = put["version"].as_str().expect("text").parse().expect("a version");
        let ends = lifetime_ms.map(|ms: u64| (version.millis() + ms).to_string());
        assert_eq!(get(&listener, "/keys/k").await.headers.get("x-trandb-ends"), ends.as_ref(), "{ttl}");
    }
}

#[tokio::test]
async fn keyspaces_are_isolated() {
    let listener = open().await;
    assert_eq!(send(&listener, "PUT", "/admin/keyspaces/other", &[], b"").await.status, 200);
    assert_eq!(send(&listener, "PUT", "/keys/k?keyspace=other", &[], b"v").await.status, 200);
    assert_eq!(get(&listener, "/keys/k").await.status, 404);
    assert_eq!(send(&listener, "GET", "/keys/k", &[("x-trandb-keyspace", "other")], b"").await.status, 200);
    assert_eq!(get(&listener, "/keys/k?keyspace=nowhere").await.problem(), "not_found");
    let both =
        send(&listener, "GET", "/keys/k?keyspace=other", &[("x-trandb-keyspace", "default")], b"").await;
    assert_eq!(both.status, 400);
}

#[tokio::test]
async fn unknown_paths_and_methods_return_problem_details() {
    let listener = open().await;
    let answer = get(&listener, "/nowhere").await;
    assert_eq!((answer.status, answer.problem()), (404, "not_found".to_owned()));
    let answer = send(&listener, "PATCH", "/keys/k", &[], b"").await;
    assert_eq!((answer.status, answer.problem()), (405, "invalid".to_owned()));
    let allowed: BTreeSet<&str> = answer.headers["allow"].split(',').map(str::trim).collect();
    assert_eq!(allowed, BTreeSet::from(["GET", "HEAD", "PUT", "POST", "DELETE"]));
}

#[tokio::test]
async fn retryable_errors_have_retry_after() {
    let starting = listen(starting(), TestBackend::serving().await).await;
    let answer = get(&starting, "/keys/k").await;
    assert_eq!((answer.status, answer.problem()), (503, "unavailable".to_owned()));
    assert_eq!(answer.headers["retry-after"], "1");
    assert_eq!(answer.json()["detail"], STARTING);
    assert_eq!(get(&starting, "/metrics").await.status, 200);
    let answer = get(&starting, "/readyz").await;
    assert_eq!(answer.status, 503);
    assert_eq!(answer.json()["reasons"][0], STARTING);

    let listener = open().await;
    let limit = br#"{"requests_per_second": 1}"#;
    assert_eq!(send(&listener, "PUT", "/admin/keyspaces/slow", &[], limit).await.status, 200);
    for _ in 0..100 {
        let answer = get(&listener, "/keys/k?keyspace=slow").await;
        if answer.status != 404 {
            assert_eq!((answer.status, answer.headers["retry-after"].as_str()), (429, "1"));
            return;
        }
    }
    panic!("the rate limit was not reached");
}

#[tokio::test]
async fn requests_have_ids_and_traces() {
    let listener = open().await;
    let first = get(&listener, "/healthz").await.headers["x-request-id"].clone();
    let second = get(&listener, "/healthz").await.headers["x-request-id"].clone();
    assert!(first.starts_with("n1-") && first != second, "{first} {second}");
    let headers = [
        ("x-request-id", "mine-7"),
        ("traceparent", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"),
    ];
    let answer = send(&listener, "GET", "/keys/k", &headers, b"").await;
    assert_eq!(answer.headers["x-request-id"], "mine-7");
    assert_eq!(answer.json()["request_id"], "mine-7");
    let trace = listener.database.calls.borrow()[0].trace.expect("passed on");
    assert_eq!(trace.span_id, 0x00f0_67aa_0ba9_02b7);
    let answer = send(&listener, "GET", "/healthz", &[("x-request-id", "two words")], b"").await;
    assert!(answer.headers["x-request-id"].starts_with("n1-"));
}

#[tokio::test]
async fn openapi_document_matches_the_routes() {
    let listener = open().await;
    let document = get(&listener, "/openapi.json").await.json();
    let paths = document["paths"].as_object().expect("paths");
    let documented: BTreeSet<String> = paths.keys().cloned().collect();
    let routes = routes::documented();
    assert_eq!(documented, routes.iter().copied().flatten().map(|path| (*path).to_owned()).collect());
    for route in routes {
        let answer = send(&listener, "TRACE", &route[0].replace("{key}", "k"), &[], b"").await;
        assert_eq!(answer.status, 405, "{route:?}");
        let allowed: BTreeSet<String> =
            answer.headers["allow"].split(',').map(|method| method.trim().to_lowercase()).collect();
        let operations = route.iter().flat_map(|path| paths[*path].as_object().expect("operations").keys());
        let mut documented: BTreeSet<String> =
            operations.filter(|key| *key != "parameters").cloned().collect();
        if documented.contains("get") {
            // The router answers HEAD wherever it answers GET.
            documented.insert("head".to_owned());
        }
        assert_eq!(allowed, documented, "{route:?}");
    }
    for (path, known) in
        [("/keys", &scan::PARAMETERS[..]), ("/txn/{id}/keys", &super::txn::keys::SCAN_PARAMETERS)]
    {
        let scan = paths[path]["get"]["parameters"].as_array().expect("parameters");
        let named: BTreeSet<&str> = scan
            .iter()
            .filter_map(|parameter| match parameter["$ref"].as_str() {
                Some("#/components/parameters/At") => Some("at"),
                Some("#/components/parameters/Keyspace") => Some("keyspace"),
                Some(_) => None,
                None => parameter["name"].as_str(),
            })
            .collect();
        assert_eq!(named, known.iter().copied().collect(), "{path}");
    }
    let mut refs = Vec::new();
    references(&document, &mut refs);
    for reference in refs {
        let pointer = reference.strip_prefix('#').expect("within the document");
        assert!(document.pointer(pointer).is_some(), "{reference} leads nowhere");
    }
}

fn references<'a>(value: &'a Value, found: &mut Vec<&'a str>) {
    match value {
        Value::Object(members) => {
            found.extend(members.get("$ref").and_then(Value::as_str));
            members.values().for_each(|value| references(value, found));
        }
        Value::Array(items) => items.iter().for_each(|value| references(value, found)),
        _ => {}
    }
}

#[tokio::test]
async fn malformed_and_truncated_requests_end_only_their_connection() {
    let listener = open().await;
    let answer = raw(listener.addr, b"\x16\x03\x01\x02\x00 not http\r\n\r\n").await;
    assert!(answer.starts_with(b"HTTP/1.1 400"), "{}", answer.escape_ascii());
    let long = format!("GET /keys/{} HTTP/1.1\r\n\r\n", "k".repeat(100_000));
    let answer = raw(listener.addr, long.as_bytes()).await;
    assert!(answer.starts_with(b"HTTP/1.1 4"), "{}", answer.escape_ascii());
    let mut cut = TcpStream::connect(listener.addr).await.expect("connects");
    cut.write_all(b"PUT /keys/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: 10\r\n\r\nhalf")
        .await
        .expect("writes");
    drop(cut);
    assert_eq!(get(&listener, "/healthz").await.status, 200);
    assert_eq!(get(&listener, "/keys/k").await.status, 404, "half a body is no value");
}

#[tokio::test]
async fn connection_over_the_limit_gets_an_error() {
    let listener = open_with(GatewayOptions::with(|config| config.limits.connections = 1)).await;
    let mut first = TcpStream::connect(listener.addr).await.expect("connects");
    first.write_all(b"GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n").await.expect("writes");
    let mut byte = [0];
    first.read_exact(&mut byte).await.expect("served");
    let answer = parse(&raw(listener.addr, b"GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n").await);
    assert_eq!((answer.status, answer.problem()), (429, "overloaded".to_owned()));
    assert_eq!(answer.json()["detail"], "connection limit of 1 reached");
}

#[tokio::test]
async fn shutdown_answers_requests_in_flight() {
    let listener = open().await;
    listener.database.gate.send_replace(false);
    let mut idle = TcpStream::connect(listener.addr).await.expect("connects");
    let mut busy = TcpStream::connect(listener.addr).await.expect("connects");
    busy.write_all(b"GET /keys/k HTTP/1.1\r\nhost: localhost\r\n\r\n").await.expect("writes");
    listener.database.called().await;
    listener.shutdown.cancel();
    let mut rest = Vec::new();
    let closed = tokio::time::timeout(Duration::from_secs(5), idle.read_to_end(&mut rest)).await;
    closed.expect("closed at once").expect("not reset");
    assert!(!listener.ended.is_finished());
    listener.database.gate.send_replace(true);
    busy.read_to_end(&mut rest).await.expect("answered");
    assert_eq!(parse(&rest).status, 404);
    tokio::time::timeout(Duration::from_secs(5), listener.ended).await.expect("in time").expect("no panic");
    assert!(TcpStream::connect(listener.addr).await.is_err(), "nobody listens");
}

#[tokio::test]
async fn shutdown_aborts_requests_after_the_drain_timeout() {
    let listener = open_with(GatewayOptions::with(|config| config.shutdown.drain_ms = 50)).await;
    listener.database.gate.send_replace(false);
    let mut busy = TcpStream::connect(listener.addr).await.expect("connects");
    busy.write_all(b"GET /keys/k HTTP/1.1\r\nhost: localhost\r\n\r\n").await.expect("writes");
    listener.database.called().await;
    listener.shutdown.cancel();
    tokio::time::timeout(Duration::from_secs(5), listener.ended).await.expect("in time").expect("no panic");
    let mut rest = Vec::new();
    let _ = busy.read_to_end(&mut rest).await;
    assert!(rest.is_empty(), "{}", rest.escape_ascii());
}

/// Returns the client's end of an in-memory connection, which allows pausing time, and the server's task.
fn served(http: Arc<Server>) -> (tokio::io::DuplexStream, tokio::task::JoinHandle<Closed>) {
    let router = routes::router(Arc::clone(&http));
    let (ours, theirs) = tokio::io::duplex(64 << 10);
    let (order, close) = tokio::sync::oneshot::channel();
    let slot = crate::connection::Slots::new(::metrics::Gauge::noop()).take(1).expect("free");
    let task = tokio::spawn(async move {
        let _order = order;
        server::serve(
            Connection {
                port: 0,
                stream: Box::new(theirs),
                from: std::net::Ipv4Addr::LOCALHOST.into(),
                certified: None,
                keepalive: Default::default(),
                close,
                slot,
            },
            http,
            router,
            None,
        )
        .await
    });
    (ours, task)
}

/// Reads once, without regard to the content length. That is enough for the response of `/healthz`.
async fn read_some(stream: &mut tokio::io::DuplexStream) -> String {
    let mut bytes = vec![0; 4096];
    let read = stream.read(&mut bytes).await.expect("reads");
    String::from_utf8_lossy(&bytes[..read]).into_owned()
}

#[tokio::test(start_paused = true)]
async fn a_client_that_pauses_reading_keeps_its_connection() {
    const REQUESTS: usize = 1000;
    let (mut stream, _task) = served(starting());
    let request = "GET /healthz HTTP/1.1\r\nhost: localhost\r\n";
    let requests = format!("{request}\r\n").repeat(REQUESTS - 1) + request + "connection: close\r\n\r\n";
    stream.write_all(requests.as_bytes()).await.expect("writes");
    tokio::time::sleep(Duration::from_secs(3600)).await;

    let mut responses = String::new();
    stream.read_to_string(&mut responses).await.expect("reads");
    assert!(responses.len() > 64 << 10, "they exceed the stream's buffer");
    assert_eq!(responses.matches("HTTP/1.1 200").count(), REQUESTS);
}

#[tokio::test(start_paused = true)]
async fn slow_head_times_out_but_idle_connection_does_not() {
    let (mut stream, task) = served(starting());
    for _ in 0..2 {
        tokio::time::sleep(Duration::from_secs(3600)).await;
        stream.write_all(b"GET /healthz HTTP/1.1\r\nhost: localhost\r\n").await.expect("writes");
        tokio::time::sleep(Duration::from_secs(5)).await;
        stream.write_all(b"\r\n").await.expect("writes");
        assert!(read_some(&mut stream).await.starts_with("HTTP/1.1 200"));
    }
    let started = Instant::now();
    stream.write_all(b"GET /healthz HTTP/1.1\r\n").await.expect("writes");
    assert!(read_some(&mut stream).await.starts_with("HTTP/1.1 408"));
    assert_eq!(started.elapsed().as_secs(), 10);
    drop(stream);
    let closed = task.await.expect("no panic");
    assert!(
        matches!(&closed, Closed::Fault(error) if error.message == "the request headers took over 10 s"),
        "{closed:?}"
    );
}

#[tokio::test]
async fn request_timeout_starts_after_the_body() {
    let database = TestBackend::paused().await;
    database.gate.send_replace(false);
    let (mut stream, _task) = served(serving(&database, http_options(GatewayOptions::default())));
    stream
        .write_all(b"PUT /keys/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: 2\r\n\r\n1")
        .await
        .expect("writes");
    tokio::time::sleep(Duration::from_secs(20)).await;
    let completed = Instant::now();
    stream.write_all(b"2").await.expect("writes");
    assert!(read_some(&mut stream).await.starts_with("HTTP/1.1 504"));
    assert_eq!(database.calls.borrow()[0].deadline, completed + Duration::from_secs(10));
}

#[tokio::test]
async fn a_slow_body_is_a_timeout() {
    let (mut stream, task) =
        served(serving(&TestBackend::paused().await, http_options(GatewayOptions::default())));
    let started = Instant::now();
    stream
        .write_all(b"PUT /keys/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: 10\r\n\r\nhalf")
        .await
        .expect("writes");
    assert!(read_some(&mut stream).await.starts_with("HTTP/1.1 408"));
    assert_eq!(started.elapsed().as_secs(), 30);
    drop(stream);
    task.await.expect("no panic");
}
