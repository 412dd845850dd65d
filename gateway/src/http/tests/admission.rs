//! A browser on this machine sends requests for another site's web page: the node refuses them.

use super::*;

const OPS: &[u8] = br#"{"ops": [{"op": "put", "key": "k", "value": "v"}]}"#;

async fn sent(
    listener: &TestServer,
    method: &str,
    path: &str,
    host: &str,
    headers: &str,
    body: &[u8],
) -> Answer {
    let length = body.len();
    let head = format!(
        "{method} {path} HTTP/1.1\r\nhost: {host}\r\n{headers}connection: close\r\ncontent-length: {length}\r\n\r\n"
    );
    parse(&raw(listener.addr, &[head.as_bytes(), body].concat()).await)
}

#[tokio::test]
async fn pages_of_other_sites_neither_write_nor_read() {
    let listener = open().await;
    let own = listener.addr.to_string();
    let by_page = "content-type: text/plain\r\norigin: http://evil.example\r\n";
    let written = sent(&listener, "POST", "/batch", &own, by_page, OPS).await;
    assert_eq!((written.status, written.problem()), (403, "denied".to_owned()));
    let rebound = sent(&listener, "POST", "/batch", "evil.example:7402", "", OPS).await;
    assert_eq!((rebound.status, rebound.problem()), (421, "denied".to_owned()));
    assert_eq!(get(&listener, "/keys/k").await.status, 404, "nothing was written");

    let own_page = format!("content-type: text/plain\r\norigin: http://{own}\r\n");
    assert_eq!(sent(&listener, "POST", "/batch", &own, &own_page, OPS).await.status, 200);
    for path in ["/keys/k", "/metrics", "/healthz", "/readyz", "/nowhere"] {
        assert_eq!(sent(&listener, "GET", path, "evil.example", "", b"").await.status, 421, "{path}");
        let framed = sent(&listener, "GET", path, &own, "sec-fetch-site: cross-site\r\n", b"").await;
        assert_eq!(framed.status, 403, "{path}");
    }
    assert_eq!(get(&listener, "/keys/k").await.headers["x-content-type-options"], "nosniff");
}

#[tokio::test]
async fn only_http_1_0_may_leave_out_the_host() {
    let listener = open().await;
    let answer = parse(&raw(listener.addr, b"GET /healthz HTTP/1.1\r\nconnection: close\r\n\r\n").await);
    assert_eq!((answer.status, answer.problem()), (400, "invalid".to_owned()));
    assert_eq!(parse(&raw(listener.addr, b"GET /healthz HTTP/1.0\r\n\r\n").await).status, 200);
}

#[tokio::test]
async fn trusted_origins_get_cors_headers() {
    let mut config = trandb_runtime::config::Config::default();
    config.http.hosts = vec!["console.example".to_owned()];
    let options =
        HttpOptions { admission: Admission::new(&config, ""), ..http_options(GatewayOptions::default()) };
    let listener = open_on(TestBackend::serving().await, options).await;
    let own = listener.addr.to_string();
    let page = "origin: https://console.example\r\nsec-fetch-site: cross-site\r\n";
    let preflight = format!("{page}access-control-request-method: PUT\r\n");
    let asked = sent(&listener, "OPTIONS", "/keys/k", &own, &preflight, b"").await;
    assert_eq!(asked.status, 204);
    assert!(asked.headers["access-control-allow-methods"].contains("PUT"));
    let read = sent(&listener, "GET", "/keys/k", &own, page, b"").await;
    assert_eq!(read.status, 404);
    for answer in [&asked, &read] {
        assert_eq!(answer.headers["access-control-allow-origin"], "https://console.example");
    }
    let other = "origin: https://other.example\r\nsec-fetch-site: cross-site\r\n";
    let refused = sent(&listener, "OPTIONS", "/keys/k", &own, other, b"").await;
    assert_eq!((refused.status, refused.headers.get("access-control-allow-origin")), (403, None));
    assert_eq!(get(&listener, "/keys/k").await.headers.get("access-control-allow-origin"), None);
}
