//! Key-value requests against the keyspaces of SQL, and the audit log.

use super::{PASSWORD, PAY, ask, expect, run, sign_in, superuser};
use crate::harness::{Cluster, Node, eventually, trandb};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use trandb_client::{Batch, ErrorCode};
use trandb_cluster::Timestamp;
use trandb_cluster::timeline::Tag;

/// The exit code for a refusal.
const DENIED: i32 = 77;

pub(super) fn http(node: &Node, user: &str, method: &str, path: &str, body: &str) -> u16 {
    let basic = format!("Basic {}", STANDARD.encode(format!("{user}:{PASSWORD}")));
    node.http(method, path, &[("authorization", &basic)], body.as_bytes()).status
}

#[test]
fn key_value_clients_cannot_damage_tables() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let node = &cluster.nodes[0];
    let mut sql = sign_in(node, "ada");
    run(&mut sql, "CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t VALUES (1)");
    let cli = |line: &str| trandb(&cluster.addrs(), &line.split(' ').collect::<Vec<_>>());
    let listed = String::from_utf8(cli("keyspace list --output csv").1).expect("text");
    let names = listed.lines().filter_map(|line| line.split(',').next());
    let names: Vec<&str> = names.filter(|name| name.starts_with("sql-")).collect();
    assert_eq!(names.len(), 2, "{listed}");

    // Without users everybody may do everything else.
    for name in names {
        for line in [
            format!("put junk junk --keyspace {name}"),
            format!("delete version --keyspace {name}"),
            format!("keyspace alter {name} --ttl 1s"),
            format!("keyspace drop {name} --yes"),
        ] {
            assert_eq!(cli(&line).0, DENIED, "{line}");
        }
        assert_eq!(node.http("PUT", &format!("/keys/advisory/x?keyspace={name}"), &[], b"x").status, 403);

        let mut client = cluster.client();
        let txn = client.begin().expect("begins").with_keyspace(name);
        let written = txn.put("junk", "junk").and_then(|()| txn.commit().map(drop));
        assert_eq!(written.expect_err("is refused").code, ErrorCode::Denied);
        client.set_keyspace(name);
        let batch = client.batch(Batch::new().put("junk", "junk"));
        assert_eq!(batch.expect_err("is refused").code, ErrorCode::Denied);
        assert_eq!(cli(&format!("keyspace alter {name} --requests-per-second 100000")).0, 0);
    }
    assert_eq!(cli("keyspace create sql-99999.100000").0, DENIED, "a later table would adopt it");
    assert_eq!(cli("keyspace create sql-notes").0, 0);
    expect(&mut sql, &[("SELECT * FROM t", "1"), ("DROP TABLE t", "")]);
}

#[test]
#[ignore = "ci"]
fn key_value_clients_cannot_commit_a_transaction_of_sql() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let node = &cluster.nodes[0];
    let mut sql = sign_in(node, "ada");
    run(&mut sql, "CREATE TABLE t (k int PRIMARY KEY)");
    let now = || {
        let begun = node.http("POST", "/txn", &[], b"").json();
        let id = begun["id"].as_str().expect("an id");
        node.http("POST", &format!("/txn/{id}/abort"), &[], b"");
        id.split('-').next().and_then(|begin| begin.parse::<Timestamp>().ok()).expect("a timestamp")
    };

    // The transaction's id is a timestamp between those of two others.
    eventually("the transaction is found", || {
        run(&mut sql, "ROLLBACK");
        let first = now();
        let tag = Tag::of(first).expect("a tag");
        run(&mut sql, "BEGIN; INSERT INTO t VALUES (1); SELECT * FROM t");
        let mut ids = (first.millis()..=now().millis())
            .flat_map(|ms| (0..4).map(move |count| tag.align(Timestamp::from_millis(ms), 1).plus(count)));
        ids.find(|id| node.http("POST", &format!("/txn/{id}-1/commit"), &[], b"").status == 403).ok_or("none")
    });
    expect(&mut sql, &[("ROLLBACK", ""), ("SELECT count(*) FROM t", "0")]);
}

#[test]
#[ignore = "ci"]
fn key_value_clients_read_no_more_than_sql_allows_and_refusals_are_audited() {
    let folder = tempfile::tempdir().expect("a folder");
    let (log, password) = (folder.path().join("audit.log"), folder.path().join("password"));
    std::fs::write(&password, PASSWORD).expect("is written");
    let setting = vec![("TRANDB_AUDIT__FILE", log.to_str().expect("text").to_owned())];
    let cluster = Cluster::start_with(1, &["--partitions", "2"], setting);
    let node = &cluster.nodes[0];
    let mut ada = superuser(node);
    run(&mut ada, PAY);
    run(&mut ada, "GRANT pg_trandb_operator TO bob; GRANT SELECT ON ids TO eve");
    run(&mut ada, "GRANT SELECT ON ids TO bob");

    for user in ["eve", "bob"] {
        assert_eq!(http(node, user, "GET", "/keys?keyspace=sql-catalog", ""), 403);
        assert_eq!(http(node, user, "GET", "/keys/version?keyspace=sql-catalog", ""), 403);
    }
    assert_eq!(http(node, "bob", "DELETE", "/admin/keyspaces/sql-catalog", ""), 403);
    assert_eq!(http(node, "mallory", "GET", "/keys/a", ""), 401);
    expect(
        &mut sign_in(node, "eve"),
        &[("SELECT pg_try_advisory_lock(1)", "t"), ("DELETE FROM pay WHERE id = 4711", "42501")],
    );

    let alter = |options: &str| {
        let line =
            format!("keyspace {options} --output json --user ada --password-file {}", password.display());
        let (code, out, error) = trandb(&cluster.addrs(), &line.split(' ').collect::<Vec<_>>());
        assert_eq!(code, 0, "{error}");
        String::from_utf8(out).expect("text")
    };
    alter("create orders --audit --ttl 1h");
    alter("alter orders --requests-per-second 5000");
    alter("alter orders --reset ttl");

    let text = std::fs::read_to_string(&log).expect("a log");
    let events: Vec<String> = (text
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).expect("is JSON")))
    .map(|event| {
        ["user", "action", "on", "result"].map(|field| event[field].as_str().unwrap_or("-").to_owned())
    })
    .map(|fields| fields.join(" / "))
    .collect();
    for expected in [
        "ada / sql / GRANT SELECT ON ids TO eve / done",
        "eve / scan / sql-catalog / permission denied: the scan right is required on these keys",
        "eve / keys / sql-catalog / permission denied: the read right is required on these keys",
        "eve / sql / DELETE FROM pay WHERE id = ? / permission denied for table pay",
        "mallory / sign in / - / invalid user name or password",
        "ada / keyspaces / alter orders audit=true ttl_ms=3600000 requests_per_second=5000 / done",
        "ada / keyspaces / alter orders audit=true requests_per_second=5000 / done",
    ] {
        assert!(events.iter().any(|event| event == expected), "{expected}\n{events:#?}");
    }
    assert_eq!(events.iter().filter(|event| event.contains("/ sign in /")).count(), 1, "{events:#?}");
}

#[test]
#[ignore = "ci"]
fn grants_of_cluster_version_1_keep_working_and_are_converted() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let node = &cluster.nodes[0];
    let mut ada = superuser(node);
    run(&mut ada, PAY);
    let [table, sequence] =
        ["pay", "pay_id_seq"].map(|name| ask(&mut ada, &format!("SELECT '{name}'::regclass::oid")));

    // What `GRANT ALL ON pay TO user` stored.
    let rights = ["read", "scan", "write", "delete"];
    let role = json!({ "grants": [
        { "rights": rights, "keyspace": format!("sql-{table}") },
        { "rights": rights, "keyspace": "sql-catalog", "prefix": format!("sequence/{sequence}/") },
    ] });
    for user in ["bob", "eve"] {
        assert_eq!(http(node, "ada", "PUT", &format!("/admin/roles/{user}"), &role.to_string()), 204);
        run(&mut ada, &format!("GRANT {user} TO {user}"));
    }
    let mut bob = sign_in(node, "bob");
    let (insert, view) = ("INSERT INTO pay (card) VALUES ('new')", "SELECT min(id) FROM ids");
    expect(&mut bob, &[(insert, ""), (view, "1"), ("TRUNCATE pay", "42501")]);
    run(&mut ada, "REVOKE DELETE ON pay FROM bob");
    expect(&mut bob, &[(insert, ""), (view, "1"), ("DELETE FROM pay", "42501")]);
    run(&mut ada, "REVOKE ALL ON ids FROM bob");
    expect(&mut bob, &[(view, "42501"), ("SELECT min(id) FROM pay", "1")]);

    assert_eq!(http(node, "ada", "DELETE", "/admin/users/eve", ""), 204);
    run(&mut ada, "CREATE USER eve PASSWORD 'example'; GRANT SELECT ON ids TO eve");
    expect(&mut sign_in(node, "eve"), &[("SELECT * FROM pay", "42501")]);
}
