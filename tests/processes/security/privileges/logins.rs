//! `NOLOGIN` and `VALID UNTIL` on every protocol.

use super::owners::refusal;
use super::storage::http;
use super::{PASSWORD, expect, run, sign_in, superuser};
use crate::harness::{Cluster, Node, TEST_TIMEOUT};
use serde_json::json;
use trandb_client::blocking::Client;
use trandb_client::{AccessRequest, AccessResponse, Error, ErrorCode};

fn native(node: &Node, user: &str) -> Result<Client, Error> {
    Client::connect_with(
        trandb_client::Client::builder().timeout(TEST_TIMEOUT).user(user, PASSWORD),
        &node.ports.native,
    )
}

#[test]
#[ignore = "ci"]
fn nologin_and_valid_until_bind_every_protocol_on_every_node() {
    let cluster = Cluster::start(3, &["--partitions", "2"]);
    let node = &cluster.nodes[2];
    let mut ada = superuser(&cluster.nodes[0]);
    run(&mut ada, "CREATE USER bob PASSWORD 'example' IN ROLE pg_trandb_writer VALID UNTIL '2999-01-01'");
    let mut session = sign_in(node, "bob");
    let request = AccessRequest::MakeToken { user: "bob".to_owned(), lasts_ms: 0 };
    let made = native(node, "ada").and_then(|client| client.access(request));
    let Ok(AccessResponse::Token { token, .. }) = made else { panic!("{made:?}") };
    let bearer = format!("Bearer {}", token.0);
    let form = json!({ "user": "bob", "password": PASSWORD }).to_string();
    let console = || node.http("POST", "/session", &[("content-type", "application/json")], form.as_bytes());
    let cookie = console().header("set-cookie").split(';').next().expect("a cookie").to_owned();
    let statuses = || {
        let with = |name, value| node.http("GET", "/keys", &[(name, value)], b"").status;
        [
            http(node, "bob", "GET", "/keys", ""),
            http(node, "bob", "GET", "/metrics", ""),
            with("authorization", bearer.as_str()),
            with("cookie", cookie.as_str()),
        ]
    };

    for (restriction, state, relief) in [
        ("NOLOGIN", "28000", "LOGIN"),
        ("VALID UNTIL '2001-01-01'", "28P01", "VALID UNTIL 'infinity'"),
        ("VALID UNTIL '-infinity'", "28P01", "VALID UNTIL '2999-01-01'"),
    ] {
        let connection = native(node, "bob").expect("signs in");
        connection.put("key", "value").expect("is written");
        assert_eq!(statuses(), [200; 4]);
        run(&mut ada, &format!("BEGIN; ALTER USER bob {restriction}; ROLLBACK"));
        assert_eq!(statuses(), [200; 4]);

        run(&mut ada, &format!("ALTER USER bob {restriction}; ALTER USER bob CREATEDB"));
        assert_eq!(statuses(), [401; 4], "{restriction}");
        assert_eq!(console().status, 401);
        assert_eq!(refusal(node, "bob", "trandb"), state);
        assert_eq!(native(node, "bob").err().map(|error| error.code), Some(ErrorCode::Unauthenticated));
        assert_eq!(connection.put("key", "value").expect_err("is refused").code, ErrorCode::Unauthenticated);
        // As in PostgreSQL, an open session continues.
        expect(&mut session, &[("CREATE TEMPORARY TABLE t (k int); DROP TABLE t; SELECT 1", "1")]);
        run(&mut ada, &format!("ALTER USER bob {relief}"));
    }

    run(
        &mut ada,
        "CREATE ROLE eve PASSWORD 'example' IN ROLE pg_trandb_reader; CREATE ROLE old VALID UNTIL '2001-01-01'",
    );
    run(&mut ada, "ALTER ROLE old LOGIN PASSWORD 'example'");
    assert_eq!(["eve", "old"].map(|user| http(node, user, "GET", "/metrics", "")), [401; 2]);
    // These would lock out the last administrator.
    expect(
        &mut ada,
        &[
            ("ALTER USER ada NOLOGIN", "55000"),
            ("ALTER USER ada VALID UNTIL '2999-01-01'", "55000"),
            ("CREATE ROLE early; ALTER USER ada NOLOGIN", "55000"),
            ("SELECT count(*) FROM pg_roles WHERE rolname = 'early'", "0"),
        ],
    );
    sign_in(node, "ada");
}
