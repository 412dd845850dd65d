//! A database that belongs to an ordinary user, and roles across nodes and protocols.

use super::storage::http;
use super::{PAY, ask, connect, expect, run, sign_in, superuser};
use crate::harness::{Cluster, Node};

/// The state with which a connection is refused.
pub(super) fn refusal(node: &Node, user: &str, database: &str) -> String {
    let error = connect(node, user, database).err().expect("is refused");
    error.code().expect("by the server").code().to_owned()
}

#[test]
#[ignore = "ci"]
fn an_owner_migrates_its_database_and_controls_access() {
    let cluster = Cluster::start(3, &["--partitions", "2"]);
    let nodes = &cluster.nodes;
    let mut ada = superuser(&nodes[0]);
    run(
        &mut ada,
        "CREATE USER app PASSWORD 'example'; CREATE DATABASE app OWNER app TEMPLATE template0 LOCALE 'C'",
    );
    assert_eq!(
        http(&nodes[0], "ada", "PUT", "/admin/users/eve", r#"{"password": "example", "roles": []}"#),
        204
    );

    let mut app = connect(&nodes[1], "app", "app").expect("owns it");
    run(
        &mut app,
        "CREATE EXTENSION pg_trgm; CREATE SCHEMA shop; CREATE TABLE shop.t (id serial PRIMARY KEY, name text);
         INSERT INTO shop.t (name) VALUES ('tea'); CREATE INDEX ON shop.t (name); ALTER TABLE shop.t ALTER id TYPE bigint; ANALYZE;
         ALTER DATABASE app SET search_path = shop; REVOKE CONNECT ON DATABASE app FROM PUBLIC",
    );
    expect(
        &mut app,
        &[("CREATE DATABASE other", "42501"), ("ALTER DATABASE trandb SET search_path = shop", "42501")],
    );
    expect(&mut sign_in(&nodes[1], "app"), &[("CREATE TABLE t (id int)", "42501")]);
    assert_eq!(refusal(&nodes[2], "eve", "app"), "42501");
    run(
        &mut app,
        "BEGIN; GRANT CONNECT ON DATABASE app TO eve; GRANT USAGE ON SCHEMA shop TO eve; GRANT SELECT ON shop.t TO eve; COMMIT",
    );
    expect(
        &mut connect(&nodes[2], "eve", "app").expect("may connect"),
        &[("SELECT name FROM t", "tea"), ("SET ROLE app", "42501")],
    );
    assert_eq!(refusal(&nodes[2], "eve", "app options='-c role=app'"), "42501");

    // A user that another protocol has dropped and created again inherits nothing.
    assert_eq!(http(&nodes[0], "ada", "DELETE", "/admin/users/eve", ""), 204);
    assert_eq!(
        http(&nodes[0], "ada", "PUT", "/admin/users/eve", r#"{"password": "example", "roles": []}"#),
        204
    );
    assert_eq!(refusal(&nodes[2], "eve", "app"), "42501");
    run(&mut app, "GRANT CONNECT ON DATABASE app TO eve");
    let mut eve = connect(&nodes[2], "eve", "app").expect("may connect");
    expect(&mut eve, &[("SELECT name FROM shop.t", "42501")]);

    // A revoked membership ends a `SET ROLE`.
    run(&mut ada, "GRANT app TO eve");
    expect(&mut eve, &[("SET ROLE app", ""), ("SELECT name FROM shop.t", "tea")]);
    run(&mut ada, "REVOKE app FROM eve; ALTER USER eve NOLOGIN");
    expect(&mut eve, &[("SELECT name FROM shop.t", "42501")]);
    assert_eq!(refusal(&nodes[2], "eve", "trandb"), "28000");
    expect(
        &mut ada,
        &[("DROP USER app", "2BP01"), ("DROP DATABASE app WITH (FORCE)", ""), ("DROP USER app, eve", "")],
    );
}

#[test]
#[ignore = "ci"]
fn createrole_gives_no_rights_outside_sql() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let node = &cluster.nodes[0];
    run(
        &mut superuser(node),
        "CREATE USER hr CREATEROLE PASSWORD 'example'; CREATE USER olga PASSWORD 'example' IN ROLE pg_trandb_operator",
    );
    let mut hr = sign_in(node, "hr");
    for statement in [
        "GRANT pg_trandb_reader TO hr",
        "GRANT ada TO hr",
        "CREATE USER boss IN ROLE pg_trandb_admin",
        "CREATE ROLE boss SUPERUSER",
        "ALTER USER hr BYPASSRLS",
        "ALTER USER olga PASSWORD 'mine'",
        "DROP USER ada",
    ] {
        expect(&mut hr, &[(statement, "42501")]);
    }
    assert_eq!(http(node, "hr", "DELETE", "/admin/users/olga", ""), 403);

    run(&mut hr, "BEGIN; CREATE USER bob PASSWORD 'example'; ROLLBACK");
    assert_eq!(refusal(node, "bob", "trandb"), "28P01");
    run(
        &mut hr,
        "CREATE ROLE bob; ALTER ROLE bob LOGIN PASSWORD 'example'; ALTER ROLE bob SET lock_timeout = '3s'",
    );
    expect(&mut sign_in(node, "bob"), &[("SHOW lock_timeout", "3s")]);
    run(&mut hr, "DROP ROLE bob; CREATE ROLE bob");
}

#[test]
fn no_protocol_feed_or_past_read_bypasses_row_security() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let node = &cluster.nodes[0];
    let mut ada = superuser(node);
    run(&mut ada, PAY);
    run(&mut ada, "GRANT pg_trandb_reader TO bob; GRANT SELECT ON pay, ids TO eve; SELECT pg_sleep(0.05)");
    let past = format!("SET trandb.as_of = '{}'", ask(&mut ada, "SELECT now() FROM pg_sleep(0.05)"));
    let rows = ask(&mut ada, "SELECT format('sql-%s.%s', indrelid, indexrelid) FROM pg_index");
    let paths = [format!("/keys?keyspace={rows}"), "/keys?keyspace=sql-catalog".to_owned()];
    assert_eq!(paths.each_ref().map(|path| http(node, "bob", "GET", path, "")), [200; 2]);

    run(
        &mut ada,
        "ALTER TABLE pay ENABLE ROW LEVEL SECURITY; CREATE POLICY low ON pay USING (id < 3); REVOKE ALL ON ids FROM eve",
    );
    let others = [
        format!("/keys/a?keyspace={rows}"),
        format!("/watch?keyspace={rows}"),
        "/watch?table=pay".to_owned(),
    ];
    for path in paths.iter().chain(&others) {
        assert_eq!(http(node, "bob", "GET", path, ""), 403, "{path}");
    }
    let count = "SELECT count(*) FROM pay";
    expect(&mut sign_in(node, "bob"), &[(count, "2"), ("SELECT count(*) FROM pg_stats", "0")]);
    expect(
        &mut sign_in(node, "eve"),
        &[(count, "2"), (&past, ""), (count, "42501"), ("SELECT * FROM ids", "42501")],
    );
    assert_eq!(http(node, "ada", "GET", &paths[0], ""), 200);
    expect(&mut ada, &[(&past, ""), (count, "8")]);
}
