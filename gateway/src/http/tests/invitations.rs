use super::{get, open, send};
use serde_json::json;

#[tokio::test]
async fn invitations_are_created_listed_and_revoked() {
    let listener = open().await;
    let path = "/admin/invitations";
    let made = send(&listener, "POST", path, &[], b"").await;
    assert_eq!(made.status, 201);
    assert_eq!(made.json(), json!({ "id": "17", "token": "t0ken", "command": "trandb-node --join t0ken" }));
    let waiting =
        send(&listener, "POST", path, &[], br#"{"directory": "5f3a", "uses": 0, "expires_ms": 0}"#).await;
    assert_eq!((waiting.status, waiting.json()), (201, json!({ "id": "17" })), "it needs no token");
    let listed = get(&listener, path).await.json();
    let expected = json!([{ "id": "17", "state": "open", "uses_left": 1, "ends_ms": 1_800_000_000_000_u64 }]);
    assert_eq!(listed["invitations"], expected);
    for (id, status) in [("17", 204), ("18", 404), ("x", 400)] {
        assert_eq!(send(&listener, "DELETE", &format!("{path}/{id}"), &[], b"").await.status, status, "{id}");
    }
    for body in [r#"{"uses": -1}"#, r#"{"use": 1}"#, r#"{"directory": "n3"}"#, "1"] {
        let refused = send(&listener, "POST", path, &[], body.as_bytes()).await;
        assert_eq!((refused.status, refused.problem()), (400, "invalid".to_owned()), "{body}");
    }
}
