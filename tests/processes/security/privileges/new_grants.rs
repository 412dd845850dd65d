//! A grant does not open the past.

use super::history::{expect_past, moment, owner_and_reader};
use super::storage::http;
use super::{PASSWORD, ask, connect, expect, run, sign_in, superuser};
use crate::harness::{Cluster, Node, TEST_TIMEOUT, eventually};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use trandb_client::{ErrorCode, Timestamp};

fn request(node: &Node, user: &str, method: &str, path: &str, body: &str) -> (u16, String) {
    let basic = format!("Basic {}", STANDARD.encode(format!("{user}:{PASSWORD}")));
    let answer = node.http(method, path, &[("authorization", &basic)], body.as_bytes());
    (answer.status, answer.text())
}

/// Runs a function with a client that is signed in as a user.
fn with_client<T>(node: &Node, user: &str, run: impl AsyncFnOnce(trandb_client::Client) -> T) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("starts");
    runtime.block_on(async {
        let builder = trandb_client::Client::builder().timeout(TEST_TIMEOUT).user(user, PASSWORD);
        run(builder.build(&node.ports.native).expect("is an address")).await
    })
}

/// Writes a key, and returns its version.
fn put(node: &Node, key: &str, value: &str) -> Timestamp {
    with_client(node, "ada", async |client| {
        client.put(key, value.to_owned()).await.expect("may write").version
    })
}

#[test]
#[ignore = "ci"]
fn sql_reads_need_the_privileges_of_both_moments() {
    let cluster = Cluster::single(&["--partitions", "1"]);
    let node = &cluster.nodes[0];
    let (mut app, mut eve) = owner_and_reader(&cluster);
    let mut ada = connect(node, "ada", "app").expect("is a superuser");
    run(&mut ada, "CREATE ROLE staff; CREATE ROLE inner_circle; CREATE ROLE outer_circle ROLE eve");
    let tables = [
        "always",
        "direct",
        "by_column",
        "by_member",
        "by_nested",
        "guarded",
        "given",
        "public_one",
        "closed.inside",
    ];
    run(&mut app, "CREATE SCHEMA closed");
    for table in tables {
        run(
            &mut app,
            &format!(
                "CREATE TABLE {table} (id int PRIMARY KEY, secret text); INSERT INTO {table} VALUES (1, 'old')"
            ),
        );
    }
    run(
        &mut app,
        "GRANT SELECT ON always, guarded, closed.inside TO eve; GRANT SELECT (id) ON by_column TO eve; GRANT SELECT ON by_member TO staff;
        GRANT SELECT ON by_nested TO inner_circle; GRANT SELECT ON public_one TO PUBLIC; ALTER TABLE guarded ENABLE ROW LEVEL SECURITY;
        CREATE VIEW all_rows AS SELECT secret FROM direct",
    );
    run(
        &mut ada,
        "GRANT CREATE ON SCHEMA public TO staff; SET ROLE staff; CREATE VIEW of_staff AS SELECT secret FROM by_member; RESET ROLE",
    );
    let past = moment(&mut app);
    let cursor = put(node, "cursor", "");
    for table in tables {
        run(&mut app, &format!("UPDATE {table} SET secret = 'new'"));
    }
    run(
        &mut ada,
        "GRANT SELECT ON direct, by_column, all_rows TO eve; GRANT staff TO eve; GRANT inner_circle TO outer_circle;
        ALTER TABLE guarded DISABLE ROW LEVEL SECURITY; ALTER TABLE given OWNER TO eve; GRANT USAGE ON SCHEMA closed TO eve",
    );
    let after = moment(&mut app);

    for table in tables {
        let (query, is_open) =
            (format!("SELECT secret FROM {table}"), ["always", "given", "public_one"].contains(&table));
        expect_past(&mut eve, &after, &[(&query, "new")]);
        expect_past(&mut eve, &past, &[(&query, if is_open { "old" } else { "42501" })]);
        expect_past(&mut ada, &past, &[(&query, "old")]);
        let first_page = with_client(node, "eve", async |client| {
            client
                .watch_table(Some("app"), table)
                .after(cursor)
                .next()
                .await
                .map(drop)
                .map_err(|error| error.code)
        });
        assert_eq!(first_page, if is_open { Ok(()) } else { Err(ErrorCode::Denied) }, "{table}");
    }
    expect_past(&mut eve, &past, &[("SELECT id FROM by_column", "1"), ("TABLE all_rows", "42501")]);

    // The role has always had the privilege, but the user has not had the role.
    run(&mut eve, "SET ROLE staff; CREATE TEMP VIEW own AS SELECT secret FROM by_member");
    expect_past(&mut eve, &after, &[("SELECT secret FROM by_member", "new")]);
    expect_past(&mut eve, &past, &[("SELECT secret FROM by_member", "42501"), ("TABLE own", "42501")]);
    expect_past(&mut eve, &past, &[("TABLE of_staff", "42501")]);
    expect_past(&mut eve, &after, &[("TABLE of_staff", "new")]);

    // A rename keeps the beginning of a membership.
    run(&mut ada, "ALTER ROLE staff RENAME TO crew");
    run(&mut eve, "RESET ROLE");
    expect_past(&mut eve, &after, &[("SELECT secret FROM by_member", "new")]);

    // These users begin without a change of the catalog, so a prepared plan of a later moment would fit.
    for (user, roles, table) in [("nina", "[]", "public_one"), ("rita", r#"["reader"]"#, "direct")] {
        let before = moment(&mut app);
        let body = format!(r#"{{"password": "{PASSWORD}", "roles": {roles}}}"#);
        assert_eq!(http(node, "ada", "PUT", &format!("/admin/users/{user}"), &body), 204);
        let mut session = connect(node, user, "app").expect("may connect");
        run(&mut session, &format!("PREPARE secret AS SELECT secret FROM {table}"));
        expect_past(&mut session, &moment(&mut app), &[("EXECUTE secret", "new")]);
        expect_past(&mut session, &before, &[("EXECUTE secret", "42501")]);
    }

    run(&mut ada, "REVOKE CONNECT ON DATABASE app FROM PUBLIC");
    let closed = moment(&mut app);
    run(&mut ada, "GRANT CONNECT ON DATABASE app TO eve");
    expect_past(
        &mut eve,
        &closed,
        &[("SELECT secret FROM always", "42501"), ("SELECT secret FROM given", "new")],
    );
}

#[test]
#[ignore = "ci"]
fn a_slot_sends_no_changes_from_before_the_replication_attribute() {
    let cluster = Cluster::single(&["--partitions", "1"]);
    let mut ada = superuser(&cluster.nodes[0]);
    run(
        &mut ada,
        "CREATE TABLE t (id int PRIMARY KEY); CREATE PUBLICATION p FOR TABLE t; SELECT pg_create_logical_replication_slot('early', 'pgoutput');
        INSERT INTO t VALUES (1); SELECT pg_create_logical_replication_slot('idle', 'pgoutput');
        CREATE USER eve REPLICATION PASSWORD 'example'; INSERT INTO t VALUES (2)",
    );
    let [early, idle] = ["early", "idle"].map(|slot| {
        format!(
            "SELECT count(*) FROM pg_logical_slot_peek_binary_changes('{slot}', NULL, NULL, 'proto_version', '1', 'publication_names', 'p')
             WHERE get_byte(data, 0) = ascii('I')"
        )
    });
    expect(&mut sign_in(&cluster.nodes[0], "eve"), &[(&early, "42501"), (&idle, "1")]);
    expect(&mut ada, &[(&early, "2")]);
}

#[test]
#[ignore = "ci"]
fn key_value_reads_need_the_rights_of_both_moments() {
    let mut cluster = Cluster::start(3, &["--partitions", "2"]);
    let node = &cluster.nodes[0];
    run(&mut superuser(node), "CREATE USER bob PASSWORD 'example' IN ROLE pg_trandb_reader");
    let change = |path: &str, body: Value| assert_eq!(http(node, "ada", "PUT", path, &body.to_string()), 204);
    let grant = |prefixes: &[&str]| {
        let grants = prefixes.iter().map(|prefix| json!({ "rights": ["read", "scan"], "prefix": prefix }));
        change("/admin/roles/staff", json!({ "grants": Vec::from_iter(grants) }));
    };
    grant(&["a/"]);
    change("/admin/users/eve", json!({ "password": PASSWORD, "roles": ["staff"] }));
    change("/admin/users/rita", json!({ "password": PASSWORD }));

    let past = ["a/1", "b/1", "b/2"].map(|key| put(node, key, "old"))[2];
    let page: Value =
        serde_json::from_str(&request(node, "ada", "GET", "/keys?prefix=b/&limit=1", "").1).expect("is JSON");
    let cursor = page["cursor"].as_str().expect("there is another page");
    put(node, "b/1", "new");
    grant(&["a/", ""]);
    change("/admin/users/rita", json!({ "roles": ["reader"] }));
    change("/admin/users/root", json!({ "password": PASSWORD, "roles": ["admin"] }));
    let after = put(node, "later", "");

    let check = |nodes: &[Node]| {
        let statuses =
            |path: &str| ["bob", "root", "eve", "rita"].map(|user| http(&nodes[1], user, "GET", path, ""));
        assert_eq!(statuses(&format!("/keys/a%2F1?at={past}")), [200, 200, 200, 403]);
        assert_eq!(statuses(&format!("/keys/b%2F1?at={after}")), [200; 4]);
        for path in [
            format!("/keys/b%2F1?at={past}"),
            format!("/keys?prefix=b/&at={past}"),
            format!("/keys?prefix=b/&cursor={cursor}"),
        ] {
            assert_eq!(statuses(&path), [200, 200, 403, 403], "{path}");
        }
        for (user, status) in [("bob", 200), ("eve", 403)] {
            let (_, begun) = request(
                &nodes[1],
                user,
                "POST",
                "/txn",
                &json!({ "read_only": true, "at": past.to_string() }).to_string(),
            );
            let begun: Value = serde_json::from_str(&begun).expect("is JSON");
            let txn = begun["id"].as_str().expect("has begun");
            for path in ["keys/b%2F1", "keys?prefix=b/"] {
                assert_eq!(
                    http(&nodes[2], user, "GET", &format!("/txn/{txn}/{path}"), ""),
                    status,
                    "{user}: {path}"
                );
            }
        }
        for (from, expected) in [(past, Err(ErrorCode::Denied)), (after, Ok(()))] {
            let first_page = with_client(&nodes[2], "eve", async |client| {
                client.watch("b/").after(from).next().await.map(drop).map_err(|error| error.code)
            });
            assert_eq!(first_page, expected);
        }
    };
    check(&cluster.nodes);

    assert_eq!(http(node, "ada", "POST", "/admin/checkpoint", ""), 200);
    cluster.nodes.iter_mut().for_each(Node::kill9);
    cluster.nodes.iter_mut().for_each(|node| node.restart_with(&[]));
    cluster.nodes.iter_mut().for_each(Node::wait_ready);
    check(&cluster.nodes);
}

#[test]
#[ignore = "ci"]
fn a_stale_read_shows_nothing_from_before_a_grant() {
    let cluster = Cluster::start(3, &["--partitions", "1"]);
    let mut ada = superuser(&cluster.nodes[0]);
    run(
        &mut ada,
        "CREATE TABLE marks AS SELECT 0 AS n; GRANT SELECT ON marks TO PUBLIC; CREATE TABLE notes AS SELECT 'old' AS text;
        CREATE USER eve PASSWORD 'example'; CREATE USER bob PASSWORD 'example'",
    );
    put(&cluster.nodes[0], "note", "old");
    let [mut eve, mut bob] = ["eve", "bob"].map(|user| sign_in(&cluster.nodes[1], user));
    for session in [&mut eve, &mut bob] {
        run(session, "SET trandb.staleness = '1min'");
    }
    eventually("a stale transaction", || {
        let current = ask(&mut ada, "UPDATE marks SET n = n + 1 RETURNING n");
        let stale = ask(&mut bob, "ROLLBACK; BEGIN READ ONLY; TABLE marks");
        if stale.parse::<u32>().is_ok() && stale != current { Ok(()) } else { Err(stale) }
    });
    for node in &cluster.nodes {
        assert_eq!(request(node, "ada", "GET", "/keys/note?staleness=1m", "").0, 200);
    }

    run(&mut ada, "UPDATE notes SET text = 'new'");
    put(&cluster.nodes[0], "note", "new");
    for user in ["eve", "bob"] {
        assert_eq!(
            http(
                &cluster.nodes[0],
                "ada",
                "PUT",
                &format!("/admin/users/{user}"),
                r#"{"roles": ["reader"]}"#
            ),
            204
        );
    }
    expect(&mut eve, &[("TABLE notes", "new")]);
    for node in &cluster.nodes {
        assert_eq!(request(node, "eve", "GET", "/keys/note?staleness=1m", ""), (200, "new".to_owned()));
        let (status, page) = request(node, "eve", "GET", "/keys?staleness=1m", "");
        assert!(status == 200 && page.contains("new"), "{page}");
    }
    // An open transaction cannot move its snapshot.
    assert!(ask(&mut bob, "TABLE marks").parse::<u32>().is_ok());
    expect(&mut bob, &[("TABLE notes", "42501")]);
}
