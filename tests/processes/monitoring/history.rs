//! The measurements behind the console's pages, over HTTP and SQL.

use crate::harness::{Cluster, Node, eventually};
use crate::sql::statements::connect;
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

fn get_as(node: &Node, user: &str, path: &str) -> (u16, Value) {
    let basic = format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:password")));
    let answer = node.http("GET", path, &[("Authorization", &basic)], b"");
    (answer.status, answer.json())
}

fn peak(history: &Value, series: &str) -> f64 {
    let values = history["series"][series].as_array().expect("the series exists");
    values.iter().filter_map(Value::as_f64).fold(0.0, f64::max)
}

#[test]
fn history_and_statements_cover_all_nodes() {
    let mut cluster = Cluster::start(3, &["--partitions", "2"]);
    let mut sessions: Vec<_> = cluster.nodes.iter().map(|node| connect(&node.ports.postgres)).collect();
    let table = "CREATE TABLE t AS SELECT n, n % 10 AS digit FROM generate_series(1, 400) n; ANALYZE t";
    sessions[0].batch_execute(table).expect("is created");
    for session in &mut sessions {
        // The planner assumes that the two conditions are independent.
        session.batch_execute("SELECT n FROM t WHERE digit = 3 AND digit + 0 = 3").expect("runs");
    }
    let sums = "SELECT calls, rows, estimated_rows, tokens FROM trandb_cluster_statements WHERE query LIKE 'SELECT n FROM t%'";
    let row = sessions[1].query_one(sums, &[]).expect("is summed");
    assert_eq!((row.get::<_, i64>(0), row.get::<_, i64>(1)), (3, 120));
    assert!((3.0..120.0).contains(&row.get::<_, f64>(2)), "{}", row.get::<_, f64>(2));
    assert_eq!(row.get::<_, &str>(3), "several (no condition fixes the first key column of t)");

    // A value passes through the sockets of its client and of both followers.
    let node = &cluster.nodes[0];
    let total = |name| cluster.nodes.iter().map(|node| node.metric(name, &[])).sum::<f64>();
    let value: Vec<u8> = (0..200_000).map(|_| rand::random()).collect();
    let peer_bytes = || ["trandb_peer_sent_bytes_total", "trandb_peer_received_bytes_total"].map(total);
    let (before, from_clients) = (peer_bytes(), total("trandb_client_received_bytes_total"));
    assert_eq!(node.http("PUT", "/keys/large", &[], &value).status, 200);
    eventually("both followers", || {
        let after = peer_bytes();
        if (0..2).all(|at| after[at] - before[at] >= 400_000.0) { Ok(()) } else { Err(format!("{after:?}")) }
    });
    let received = total("trandb_client_received_bytes_total") - from_clients;
    assert!((200_000.0..400_000.0).contains(&received), "{received}");

    eventually("a point of each node", || {
        assert_eq!(node.http("GET", "/keys/large", &[], b"").status, 200);
        let history = node.http("GET", "/admin/history", &[], b"").json();
        let all = history["nodes"].as_array().expect("a list");
        let shared = ["cpu_cores", "memory_bytes", "disk_bytes", "disk_available_bytes", "peer_sent_bytes"];
        let is_complete = |history: &Value| shared.iter().all(|series| peak(history, series) > 0.0);
        let has_served = |history: &Value| {
            ["requests", "request_p99_seconds", "client_sent_bytes"]
                .iter()
                .all(|series| peak(history, series) > 0.0)
        };
        if all.len() == 3 && all.iter().all(is_complete) && all.iter().any(has_served) {
            Ok(())
        } else {
            Err(history)
        }
    });

    for (path, status) in [
        ("/admin/history?series=requests,nothing", 400),
        ("/admin/history?since=36d", 400),
        ("/admin/history?node=n9", 404),
        ("/admin/forecast?days=0", 400),
        ("/admin/logs?level=loud", 400),
        ("/admin/logs?limit=0", 400),
        ("/admin/profile?seconds=51", 400),
        ("/admin/profile?format=svg", 400),
    ] {
        assert_eq!(node.http("GET", path, &[], b"").status, status, "{path}");
    }

    let stopped = json!(cluster.nodes[2].view().answered_by);
    cluster.nodes[2].kill9();
    let node = &cluster.nodes[0];
    for path in ["/admin/history?since=1m&series=requests", "/admin/hot-partitions", "/admin/logs"] {
        let unreachable = node.http("GET", path, &[], b"").json()["unreachable"].take();
        assert!(
            unreachable.as_array().expect("a list").iter().any(|entry| entry["node"] == stopped),
            "{path}"
        );
    }
    let reload = node.http("POST", "/admin/config/reload", &[], b"").json();
    let results = reload["nodes"].as_array().expect("a list");
    assert_eq!((&reload["complete"], results.len()), (&json!(false), 3));
    assert!(results.iter().any(|result| result["applied"] == json!([])), "{reload}");
    assert!(
        results.iter().any(|result| result["node"] == stopped && result["error"].is_string()),
        "{reload}"
    );
}

#[test]
fn measurements_respect_the_rights_of_the_user() {
    let cluster = Cluster::single(&["--partitions", "1"]);
    let node = &cluster.nodes[0];
    let hottest = |user: &str| {
        eventually("a hot key", || {
            (0..100).for_each(|_| assert_eq!(get_as(node, "root", "/keys/secret").0, 404));
            let mut report = get_as(node, user, "/admin/hot-partitions").1;
            report.pointer_mut("/partitions/0/keys/0").map(Value::take).ok_or(report)
        })
    };
    assert_eq!(hottest("root")["key"], "secret");

    let root = [("Authorization", "Basic cm9vdDpwYXNzd29yZA==")];
    for (user, role) in [("root", "admin"), ("olga", "operator"), ("rita", "reader")] {
        let body = json!({ "password": "password", "roles": [role] }).to_string();
        assert_eq!(node.http("PUT", &format!("/admin/users/{user}"), &root, body.as_bytes()).status, 204);
    }
    assert_eq!(hottest("rita")["key"], "secret");
    let hidden = hottest("olga");
    assert_eq!((&hidden["keyspace"], &hidden["key"]), (&json!("default"), &Value::Null));

    assert_eq!(node.http("GET", "/admin/history", &[], b"").status, 401);
    assert_eq!(get_as(node, "rita", "/admin/history").0, 200);
    for path in ["/admin/forecast", "/admin/logs"] {
        assert_eq!([get_as(node, "rita", path).0, get_as(node, "olga", path).0], [403, 200], "{path}");
    }
    assert_eq!(get_as(node, "rita", "/admin/profile?seconds=1").0, 403);
}
