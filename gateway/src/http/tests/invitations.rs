use super::{get, open, send};
use serde_json::json;
use trandb_cluster::InstanceId;
use trandb_runtime::clock::{Clock, SystemClock};

#[tokio::test]
async fn invitations_are_created_listed_and_revoked() {
    let listener = open().await;
    let path = "/admin/invitations";
    let before_ms = SystemClock.now_ms();
    let made = send(&listener, "POST", path, &[], b"").await;
    assert_eq!(made.status, 201);
    let made = made.json();
    let [id, token, command] = ["id", "token", "command"].map(|name| made[name].as_str().expect("text"));
    assert_eq!(made, json!({ "id": id, "token": token, "command": command }));
    assert!(
        command.starts_with("trandb-node ") && command.contains(&format!(" --join {token} ")),
        "{command}"
    );

    let waiting =
        send(&listener, "POST", path, &[], br#"{"directory": "5f3a", "uses": 0, "expires_ms": 0}"#).await;
    let waiting_id = waiting.json()["id"].as_str().expect("text").to_owned();
    assert_eq!((waiting.status, waiting.json()), (201, json!({ "id": waiting_id })), "it needs no token");

    let listed = get(&listener, path).await.json();
    let ends_ms = listed["invitations"][0]["ends_ms"].as_u64().expect("a number");
    assert!((before_ms..=SystemClock.now_ms()).contains(&(ends_ms - 3_600_000)), "{ends_ms}");
    let expected = json!([
        { "id": id, "state": "open", "uses_left": 1, "ends_ms": ends_ms },
        { "id": waiting_id, "state": "open", "directory": InstanceId(0x5f3a).to_string() },
    ]);
    assert_eq!(listed["invitations"], expected);

    for (id, status) in [(id, 204), (id, 404), ("x", 400)] {
        assert_eq!(send(&listener, "DELETE", &format!("{path}/{id}"), &[], b"").await.status, status, "{id}");
    }
    for body in [r#"{"uses": -1}"#, r#"{"use": 1}"#, r#"{"directory": "n3"}"#, "1"] {
        let refused = send(&listener, "POST", path, &[], body.as_bytes()).await;
        assert_eq!((refused.status, refused.problem()), (400, "invalid".to_owned()), "{body}");
    }
}
