use super::{get, open, send};
use serde_json::json;

#[tokio::test]
async fn keyspaces_are_created_altered_listed_and_dropped() {
    let listener = open().await;
    let path = "/admin/keyspaces";
    let make = async |name: &str, body: &str| {
        send(&listener, "PUT", &format!("{path}/{name}"), &[], body.as_bytes()).await
    };
    let made = make("other", "").await;
    let other = json!({ "name": "other", "placement": "hash", "keys": "text" });
    assert_eq!((made.status, &made.json()), (200, &other));
    let made =
        make("own", r#"{"placement": "prefix", "separator": ":", "keys": "bytes", "replicas": 5}"#).await;
    let mut own = json!({
        "name": "own", "placement": "prefix", "separator": ":", "keys": "bytes", "replicas": 5, "partitions": [2],
    });
    assert_eq!(made.json(), own);
    for body in
        [r#"{"placement": "near"}"#, r#"{"separator": ":"}"#, r#"{"keys": "numbers"}"#, r#"{"ttl": 5}"#]
    {
        let refused = make("refused", body).await;
        assert_eq!((refused.status, refused.problem()), (400, "invalid".to_owned()), "{body}");
    }
    let altered = send(&listener, "PATCH", &format!("{path}/own"), &[], br#"{"replicas": 1}"#).await;
    own["replicas"] = json!(1);
    assert_eq!((altered.status, &altered.json()), (200, &own));
    let default = json!({ "name": "default", "placement": "whole", "keys": "text" });
    assert_eq!(get(&listener, path).await.json()["keyspaces"], json!([default, other, own]));
    for (name, status) in [("other", 204), ("missing", 404)] {
        assert_eq!(
            send(&listener, "DELETE", &format!("{path}/{name}"), &[], b"").await.status,
            status,
            "{name}"
        );
    }
}
