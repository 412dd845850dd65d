use super::{get, open, send};
use serde_json::json;

#[tokio::test]
async fn keyspaces_are_created_altered_listed_and_dropped() {
    let listener = open().await;
    let path = "/admin/keyspaces";
    let make =
        async |body: &str| send(&listener, "PUT", &format!("{path}/other"), &[], body.as_bytes()).await;
    let made = make("").await;
    assert_eq!(
        (made.status, made.json()),
        (200, json!({ "name": "other", "placement": "hash", "keys": "text" }))
    );
    let made = make(r#"{"placement": "prefix", "separator": ":", "keys": "bytes", "replicas": 5}"#).await;
    let expected = json!({
        "name": "other", "placement": "prefix", "separator": ":", "keys": "bytes", "replicas": 5, "partitions": [17],
    });
    assert_eq!(made.json(), expected);
    for body in
        [r#"{"placement": "near"}"#, r#"{"separator": ":"}"#, r#"{"keys": "numbers"}"#, r#"{"ttl": 5}"#]
    {
        let refused = make(body).await;
        assert_eq!((refused.status, refused.problem()), (400, "invalid".to_owned()), "{body}");
    }
    let altered = send(&listener, "PATCH", &format!("{path}/other"), &[], br#"{"replicas": 1}"#).await;
    assert_eq!((altered.status, &altered.json()["replicas"]), (200, &json!(1)));
    let listed = get(&listener, path).await.json();
    assert_eq!(listed["keyspaces"], json!([{ "name": "default", "placement": "whole", "keys": "text" }]));
    for (name, status) in [("other", 204), ("missing", 404)] {
        assert_eq!(
            send(&listener, "DELETE", &format!("{path}/{name}"), &[], b"").await.status,
            status,
            "{name}"
        );
    }
}
