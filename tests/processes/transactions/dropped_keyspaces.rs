//! Dropping a keyspace changes no outcome and no snapshot, and blocks nothing else.

use crate::harness::{Cluster, Node, eventually};
use serde_json::{Value, json};

fn call(node: &Node, method: &str, path: &str, body: &Value) -> (u16, Value) {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let answer = node.http(method, path, &[], body.as_bytes());
    (answer.status, serde_json::from_slice(&answer.body).unwrap_or_else(|_| answer.text().into()))
}

fn get(node: &Node, path: &str) -> (u16, Value) {
    call(node, "GET", path, &Value::Null)
}

fn create(node: &Node, name: &str, settings: &Value) -> Value {
    let (status, created) = call(node, "PUT", &format!("/admin/keyspaces/{name}"), settings);
    assert_eq!(status, 200, "{created}");
    created
}

fn drop_keyspace(node: &Node, name: &str) {
    let (status, body) = call(node, "DELETE", &format!("/admin/keyspaces/{name}"), &Value::Null);
    assert_eq!(status, 204, "{body}");
}

/// Commits a named batch that puts keys into keyspaces, and returns it.
fn commit(node: &Node, keyspaces: &[&str], keys: &[&str]) -> Value {
    let put = |keyspace| {
        keys.iter().map(move |key| json!({"op": "put", "key": key, "value": "v", "keyspace": keyspace}))
    };
    let id = call(node, "POST", "/batch/id", &Value::Null).1["id"].clone();
    let batch = json!({"id": id, "ops": keyspaces.iter().flat_map(put).collect::<Vec<_>>()});
    let (status, body) = call(node, "POST", "/batch", &batch);
    assert_eq!(status, 200, "{body}");
    batch
}

fn outcome(node: &Node, batch: &Value) -> Value {
    get(node, &format!("/txn/{}", batch["id"].as_str().expect("is text"))).1["outcome"].clone()
}

#[test]
#[ignore = "ci"]
fn a_commit_outlives_the_first_of_its_keyspaces() {
    let mut cluster = Cluster::single(&[]);
    let node = &mut cluster.nodes[0];
    for name in ["old", "new"] {
        create(node, name, &json!({"placement": "range"}));
    }
    let within_old = commit(node, &["old"], &["j"]);
    let across = commit(node, &["old", "new"], &["k"]);
    // The restart comes before the partitions have resolved the commit.
    node.kill9();
    node.restart();
    node.wait_ready();

    let txn = format!("/txn/{}", call(node, "POST", "/txn", &Value::Null).1["id"].as_str().expect("is text"));
    for keyspace in ["old", "default"] {
        assert_eq!(node.http("PUT", &format!("{txn}/keys/late?keyspace={keyspace}"), &[], b"v").status, 200);
    }
    drop_keyspace(node, "old");
    eventually("the partition is removed with its outcomes", || match outcome(node, &within_old) {
        found if found == "unknown" => Ok(()),
        found => Err(found),
    });
    assert_eq!(get(node, "/keys/k?keyspace=new"), (200, "v".into()));
    assert_eq!(outcome(node, &across), "committed");
    assert_eq!(call(node, "POST", &format!("{txn}/commit"), &Value::Null).0, 409);
    assert_eq!(get(node, "/keys/late").0, 404);
}

#[test]
#[ignore = "ci"]
fn a_snapshot_does_not_continue_in_a_keyspace_of_the_same_name() {
    let cluster = Cluster::single(&[]);
    let node = &cluster.nodes[0];
    let load = || {
        create(node, "prices", &json!({}));
        commit(node, &["prices"], &["a", "b", "c"]);
    };
    load();
    let cursor = get(node, "/keys?keyspace=prices&limit=1").1["cursor"].clone();
    let levels = [json!({"read_only": true}), json!({"isolation": "statements"}), json!({})];
    let txns = levels.map(|options| call(node, "POST", "/txn", &options).1["id"].clone());
    drop_keyspace(node, "prices");
    load();

    let cursor = cursor.as_str().expect("is text");
    assert_eq!(get(node, &format!("/keys?keyspace=prices&cursor={cursor}")).0, 404);
    for txn in txns.iter().map(|id| id.as_str().expect("is text")) {
        assert_eq!(get(node, &format!("/txn/{txn}/keys/a?keyspace=prices")).0, 409);
    }
}

#[test]
#[ignore = "ci"]
fn the_past_of_a_dropped_keyspace_is_refused_under_its_name() {
    let mut cluster = Cluster::single(&[]);
    let node = &mut cluster.nodes[0];
    let load = |name: &str| {
        create(node, name, &json!({}));
        let written = node.http("PUT", &format!("/keys/a?keyspace={name}"), &[], b"v");
        written.header("etag").trim_matches('"').to_owned()
    };
    let old = load("prices");
    drop_keyspace(node, "prices");
    let new = load("prices");
    load("unused");
    node.kill9();
    node.restart();

    let statuses = |keyspace: &str, at: &str| {
        let txn = call(node, "POST", "/txn", &json!({"read_only": true, "at": at})).1["id"].clone();
        let txn = txn.as_str().expect("is text");
        [
            format!("/keys/a?keyspace={keyspace}&at={at}"),
            format!("/keys?keyspace={keyspace}&at={at}"),
            format!("/txn/{txn}/keys/a?keyspace={keyspace}"),
            format!("/txn/{txn}/keys?keyspace={keyspace}"),
        ]
        .map(|path| get(node, &path).0)
    };
    assert_eq!(statuses("prices", &old), [400; 4]);
    assert_eq!(statuses("prices", &new), [200; 4]);
    assert_eq!(statuses("unused", &old), [404, 200, 404, 200]);
}

#[test]
#[ignore = "ci"]
fn a_keyspace_whose_only_replica_is_lost_can_be_dropped() {
    let mut cluster = Cluster::start(3, &["--partitions", "1"]);
    let own = create(&cluster.nodes[0], "cache", &json!({"replicas": 1}))["partitions"][0].clone();
    let view = get(&cluster.nodes[0], "/admin/cluster").1;
    let find = |list: &str, id: &Value| {
        view[list]
            .as_array()
            .and_then(|all| all.iter().find(|one| one["id"] == *id))
            .expect("is listed")
            .clone()
    };
    let lost_id = find("partitions", &own)["replicas"][0].clone();
    let lost_http = find("nodes", &lost_id)["http"].clone();
    let lost = cluster.nodes.iter().position(|node| lost_http == node.ports.http).expect("is a node");
    cluster.nodes[lost].kill9();

    let other = &cluster.nodes[(lost + 1) % 3];
    let until = |method: &str, path: &str, wanted: &[u16]| {
        eventually(path, || {
            let answer = other.http_once(method, path, &[], b"");
            if wanted.contains(&answer.status) { Ok(()) } else { Err(answer.text()) }
        });
    };
    until("DELETE", "/admin/keyspaces/cache", &[204, 404]);
    until("DELETE", &format!("/admin/nodes/{lost_id}"), &[204]);
    until("GET", "/readyz", &[200]);
}

#[test]
#[ignore = "ci"]
fn a_committed_batch_is_recognized_after_its_id_has_expired() {
    let mut cluster = Cluster::single(&[]);
    let node = &mut cluster.nodes[0];
    let batch = commit(node, &["default"], &["k"]);
    let mut unsent = batch.clone();
    unsent["id"] = call(node, "POST", "/batch/id", &Value::Null).1["id"].clone();
    node.kill9();
    std::thread::sleep(std::time::Duration::from_millis(trandb_cluster::limits::TXN_NAME_MS_MAX + 4000));
    node.restart();
    node.wait_ready();

    assert_eq!(call(node, "POST", "/batch", &batch).0, 200);
    assert_eq!(call(node, "POST", "/batch", &unsent).0, 409);
}
