//! The requirements of RFC 9110 and RFC 9111 for a resource.

use super::*;

#[tokio::test]
async fn a_read_honours_if_match() {
    let listener = open().await;
    let etag = send(&listener, "PUT", "/keys/k", &[], b"v").await.headers["etag"].clone();
    let (listed, weak) = (format!("\"1\", {etag}"), format!("W/{etag}"));
    for (tags, status) in [(etag.as_str(), 200), ("*", 200), (&listed, 200), ("\"1\"", 412), (&weak, 412)] {
        for method in ["GET", "HEAD"] {
            let answer = send(&listener, method, "/keys/k", &[("if-match", tags)], b"").await;
            assert_eq!((answer.status, &answer.headers["etag"]), (status, &etag), "{method} {tags}");
        }
    }
    assert_eq!(send(&listener, "GET", "/keys/absent", &[("if-match", "*")], b"").await.status, 404);
}

#[tokio::test]
async fn a_partial_put_is_refused() {
    let listener = open().await;
    send(&listener, "PUT", "/keys/k", &[], b"whole").await;
    let partial = send(&listener, "PUT", "/keys/k", &[("content-range", "bytes 0-1/5")], b"WH").await;
    assert_eq!((partial.status, partial.problem()), (400, "invalid".to_owned()));
    assert_eq!(get(&listener, "/keys/k").await.body, b"whole");
}

#[tokio::test]
async fn head_has_the_headers_of_get() {
    let listener = open().await;
    send(&listener, "PUT", "/keys/k?ttl=1h", &[], b"value").await;
    let (got, head) = (get(&listener, "/keys/k").await, send(&listener, "HEAD", "/keys/k", &[], b"").await);
    for name in ["etag", "x-trandb-ends", "content-length", "content-type"] {
        assert_eq!(head.headers[name], got.headers[name], "{name}");
    }
    assert!(head.body.is_empty());
}

#[tokio::test]
async fn caches_must_revalidate_and_vary_by_keyspace() {
    let listener = open().await;
    send(&listener, "PUT", "/keys/k", &[], b"v").await;
    for path in ["/keys/k", "/keys/absent", "/keys?prefix=k"] {
        let headers = get(&listener, path).await.headers;
        assert_eq!(
            (&*headers["cache-control"], &*headers["vary"]),
            ("private, no-cache", "x-trandb-keyspace")
        );
    }
}
