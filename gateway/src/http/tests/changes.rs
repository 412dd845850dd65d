use super::{get, open, send};
use serde_json::json;

#[tokio::test]
async fn post_updates_values_in_place() {
    let listener = open().await;
    let change = async |key: &str, headers: &[(&str, &str)], body: &str| {
        send(&listener, "POST", &format!("/keys/{key}"), headers, body.as_bytes()).await
    };
    for (body, result) in [
        (r#"{"op": "increment"}"#, "1"),
        (r#"{"op": "increment", "by": -3}"#, "-2"),
        (r#"{"op": "append", "value": "!"}"#, "3"),
        (r#"{"op": "append", "value_base64": "Pz8="}"#, "5"),
        (r#"{"op": "overwrite", "offset": 1, "value": "X", "expected": "2"}"#, "5"),
    ] {
        let answer = change("k", &[], body).await;
        assert_eq!((answer.status, &answer.json()["result"]), (200, &json!(result)), "{body}");
        let version = answer.json()["version"].as_str().expect("a version").to_owned();
        assert_eq!(answer.headers["etag"], format!("\"{version}\""));
    }
    assert_eq!(get(&listener, "/keys/k").await.body, b"-X!??");
    for (body, status, code) in [
        (r#"{"op": "increment"}"#, 400, "invalid"),
        (r#"{"op": "overwrite", "offset": 1, "value": "X", "expected": "2"}"#, 412, "condition_failed"),
        (r#"{"op": "overwrite", "offset": 4194304, "value": "X"}"#, 413, "too_large"),
        (r#"{"op": "append"}"#, 400, "invalid"),
        (r#"{"op": "append", "text": "X"}"#, 400, "invalid"),
        (r#"{"op": "double"}"#, 400, "invalid"),
        ("", 400, "invalid"),
    ] {
        let answer = change("k", &[], body).await;
        assert_eq!((answer.status, answer.problem()), (status, code.to_owned()), "{body}");
    }
    let new_only = [("if-none-match", "*")];
    assert_eq!(change("k", &new_only, r#"{"op": "increment"}"#).await.status, 412);
    assert_eq!(change("new", &new_only, r#"{"op": "increment", "by": 7}"#).await.status, 200);
    assert_eq!(get(&listener, "/keys/new").await.body, b"7");
}
