//! Authentication, authorization and limits of users, over HTTP and the native protocol.

use crate::harness::{Cluster, Node, eventually};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use trandb_client::blocking::Client;
use trandb_client::{
    AccessRequest, Batch, Error, ErrorCode, KeyKind, KeyspaceRequest, KeyspaceSettings, NewKeyspace,
    Placement, ScanRequest,
};

/// The password of all users.
const PASSWORD: &str = "correct horse";

fn basic(user: &str, password: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{user}:{password}")))
}

/// Sends a request with `auth` as its `Authorization` header, unless that is empty. Returns the status.
fn status(node: &Node, auth: &str, method: &str, path: &str, body: &str) -> u16 {
    let header = [("authorization", auth)];
    let headers = if auth.is_empty() { &[][..] } else { &header[..] };
    node.http(method, path, headers, body.as_bytes()).status
}

fn put_user(node: &Node, auth: &str, name: &str, roles: &[&str]) {
    let body = json!({ "password": PASSWORD, "roles": roles }).to_string();
    assert_eq!(status(node, auth, "PUT", &format!("/admin/users/{name}"), &body), 204, "{name}");
}

/// Starts a cluster with the keyspace `other` and users of all roles. Also returns the administrator's `Authorization` header.
fn start() -> (Cluster, String) {
    let cluster = Cluster::start(3, &["--partitions", "2"]);
    let node = &cluster.nodes[0];
    let settle =
        |auth: &str, path: &str, body: &str| assert_eq!(status(node, auth, "PUT", path, body), 204, "{path}");
    assert_eq!(status(node, "", "PUT", "/admin/keyspaces/other", ""), 200, "open access without users");
    assert_eq!(
        status(node, "", "PUT", "/admin/users/rita", r#"{"password": "x", "roles": ["reader"]}"#),
        400
    );
    put_user(node, "", "ada", &["admin"]);
    let ada = basic("ada", PASSWORD);
    let rights =
        json!({ "grants": [{ "rights": ["read", "write", "delete", "scan"], "keyspace": "other" }] });
    settle(&ada, "/admin/roles/in-other", &rights.to_string());
    for (name, role) in [("rita", "reader"), ("will", "writer"), ("otto", "in-other"), ("olga", "operator")] {
        put_user(node, &ada, name, &[role]);
    }
    put_user(node, &ada, "rex", &["writer"]);
    put_user(node, &ada, "rex", &[]);
    (cluster, ada)
}

#[test]
fn permissions_are_enforced_over_http() {
    let (cluster, ada) = start();
    let expired = {
        let body = r#"{"user": "ada", "expires_ms": 1}"#;
        let answer =
            cluster.nodes[0].http("POST", "/admin/tokens", &[("authorization", &ada)], body.as_bytes());
        assert_eq!(answer.status, 201, "{}", answer.text());
        format!("Bearer {}", answer.json()["token"].as_str().expect("a token"))
    };
    let users = ["rita", "will", "otto", "olga", "rex"].map(|name| basic(name, PASSWORD));
    let [reader, writer, in_other, operator, revoked] = &users;
    let wrong = basic("ada", "wrong horse");
    let nobody = basic("nobody", PASSWORD);
    let auth = [reader, writer, in_other, operator, revoked, &ada, &wrong, &nobody, &expired, ""];
    let txn = r#"{"ops": [{"op": "put", "key": "b", "value": "v"}]}"#;
    // 1: allowed. 3: not allowed. 0: not signed in.
    for (method, path, body, expected) in [
        ("GET", "/keys/a", "", "1133310000"),
        ("HEAD", "/keys/a", "", "1133310000"),
        ("PUT", "/keys/a", "v", "3133310000"),
        ("DELETE", "/keys/b", "", "3133310000"),
        ("POST", "/keys/n", r#"{"op": "increment"}"#, "3133310000"),
        ("GET", "/keys?prefix=a", "", "1133310000"),
        ("GET", "/keys/a?keyspace=other", "", "1113310000"),
        ("PUT", "/keys/a?keyspace=other", "v", "3113310000"),
        ("POST", "/batch", txn, "3133310000"),
        ("GET", "/admin/keyspaces", "", "1111110000"),
        ("PUT", "/admin/keyspaces/third", "", "3331310000"),
        ("PATCH", "/admin/keyspaces/other", "{}", "3331310000"),
        ("GET", "/admin/cluster", "", "1111110000"),
        ("GET", "/admin/verify", "", "3331310000"),
        ("POST", "/admin/checkpoint", "", "3331310000"),
        ("GET", "/admin/invitations", "", "3331310000"),
        ("GET", "/admin/users", "", "3333310000"),
        ("PUT", "/admin/users/eve", r#"{"roles": ["admin"]}"#, "3333310000"),
        ("DELETE", "/admin/nodes/n9", "", "3331310000"),
        ("GET", "/metrics", "", "1111110000"),
        ("GET", "/healthz", "", "1111111111"),
    ] {
        for (at, (auth, expected)) in auth.iter().zip(expected.chars()).enumerate() {
            let found = match status(&cluster.nodes[at % 3], auth, method, path, body) {
                401 => '0',
                403 => '3',
                _ => '1',
            };
            assert_eq!(found, expected, "{method} {path} by number {at}");
        }
    }
}

fn sign_in(cluster: &Cluster, user: &str, keyspace: &str) -> Client {
    let builder = trandb_client::Client::builder().timeout(crate::harness::TEST_TIMEOUT).user(user, PASSWORD);
    let mut client = Client::connect_with(builder, cluster.addrs()).expect("it signs in");
    client.set_keyspace(keyspace);
    client
}

/// A request whose permission is tested.
type Ask = fn(&Client) -> Result<(), Error>;

#[test]
fn permissions_are_enforced_over_the_native_protocol() {
    let (cluster, _) = start();
    let asks: [(&str, Ask, &str); 9] = [
        ("get", |client| client.get("a").map(drop), "11113"),
        ("put", |client| client.put("a", "v").map(drop), "31113"),
        ("increment", |client| client.increment("n", 1).map(drop), "31113"),
        ("delete", |client| client.delete("a").map(drop), "31113"),
        ("scan", |client| client.scan(ScanRequest::default()).map(drop), "11113"),
        ("batch", |client| client.batch(Batch::new().put("a", "v").delete("b")).map(drop), "31113"),
        ("transaction", |client| client.transact(|txn| txn.put("a", "v")), "31113"),
        ("cluster", |client| client.cluster_status().map(drop), "11111"),
        (
            "keyspace",
            |client| {
                let (settings, compression) = (KeyspaceSettings::default(), trandb_client::Compression::None);
                let (placement, keys, bounds) = (Placement::Hash, KeyKind::Text, Vec::new());
                let new =
                    NewKeyspace { name: "new".to_owned(), placement, keys, compression, bounds, settings };
                client.keyspaces(KeyspaceRequest::Make(new)).map(drop)
            },
            "33133",
        ),
    ];
    let clients = ["rita", "will", "ada", "otto", "rex"].map(|name| sign_in(&cluster, name, "other"));
    for (name, ask, expected) in asks {
        for ((at, client), expected) in clients.iter().enumerate().zip(expected.chars()) {
            let result = ask(client);
            let found = match &result {
                Err(error) if error.code == ErrorCode::Denied => '3',
                _ => '1',
            };
            assert_eq!(found, expected, "{name} by number {at}: {result:?}");
        }
    }

    // A revocation applies immediately, even to an open connection and an open transaction.
    let [_, writer, admin, ..] = &clients;
    let txn = writer.begin().expect("begins");
    txn.put("a", "v").expect("is buffered");
    let roles = Some(vec!["reader".to_owned()]);
    admin
        .access(AccessRequest::PutUser {
            name: "will".to_owned(),
            password: None,
            roles,
            external: None,
            limits: None,
        })
        .expect("the admin may");
    eventually("no right to write", || match (txn.put("a", "v"), writer.put("a", "v")) {
        (Err(one), Err(other)) if one.code == ErrorCode::Denied && other.code == ErrorCode::Denied => Ok(()),
        other => Err(format!("{other:?}")),
    });
    admin.access(AccessRequest::DropUser { name: "will".to_owned() }).expect("the admin may");
    eventually("nobody", || match writer.get("a") {
        Err(error) if error.code == ErrorCode::Unauthenticated => Ok(()),
        other => Err(format!("{other:?}")),
    });

    let builder = trandb_client::Client::builder().timeout(crate::harness::TEST_TIMEOUT);
    let anonymous = Client::connect_with(builder.clone(), cluster.addrs()).expect("connects anonymously");
    assert_eq!(anonymous.get("a").expect_err("no user").code, ErrorCode::Unauthenticated);
    let wrong = Client::connect_with(builder.user("ada", "wrong horse"), cluster.addrs());
    assert_eq!(wrong.expect_err("refused").code, ErrorCode::Unauthenticated);
}

#[test]
fn the_audit_log_records_users_and_actions_but_no_secrets() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("audit.log");
    let setting = vec![("TRANDB_AUDIT__FILE", file.to_str().expect("text").to_owned())];
    let cluster = Cluster::start_with(1, &["--partitions", "2"], setting);
    let node = &cluster.nodes[0];
    put_user(node, "", "ada", &["admin"]);
    let ada = basic("ada", PASSWORD);
    put_user(node, &ada, "rita", &["reader"]);
    assert_eq!(status(node, &ada, "PUT", "/admin/keyspaces/orders", ""), 200);
    assert_eq!(status(node, &basic("rita", PASSWORD), "PUT", "/keys/a", "secret value"), 403);
    assert_eq!(status(node, &basic("rita", "wrong horse"), "GET", "/keys/a", ""), 401);
    assert_eq!(status(node, &ada, "GET", "/admin/users", ""), 200, "a question is not worth a line");
    let text = std::fs::read_to_string(&file).expect("a log");
    let lines: Vec<serde_json::Value> =
        text.lines().map(|line| serde_json::from_str(line).expect("is JSON")).collect();
    let said = |line: &serde_json::Value| {
        let text = |name: &str| line[name].as_str().unwrap_or("-").to_owned();
        assert_eq!((text("node"), text("from")), ("n1".to_owned(), "127.0.0.1".to_owned()));
        format!("{} {}: {}", text("user"), text("action"), text("result"))
    };
    assert_eq!(
        lines.iter().map(said).collect::<Vec<_>>(),
        [
            "- users: done",
            "ada users: done",
            "ada keyspaces: done",
            "rita keys: permission denied: the write right is required on these keys",
            "rita sign in: invalid user name or password",
        ]
    );
    assert!(lines[2]["on"].as_str().is_some_and(|on| on.contains("orders")), "{text}");
    assert!(!text.contains("horse") && !text.contains("secret value"), "{text}");
}

#[test]
#[ignore = "ci"]
fn revoking_a_credential_invalidates_its_open_connections() {
    let (cluster, ada) = start();
    let node = &cluster.nodes[0];
    let answer = node.http("POST", "/admin/tokens", &[("authorization", &ada)], br#"{"user": "will"}"#);
    let (id, token) = (answer.json()["id"].clone(), answer.json()["token"].clone());
    let builder = trandb_client::Client::builder().timeout(crate::harness::TEST_TIMEOUT);
    let by_token = builder.token(token.as_str().expect("a token"));
    let by_token = Client::connect_with(by_token, cluster.addrs()).expect("it signs in");
    let by_password = sign_in(&cluster, "rita", "default");
    let cookie = {
        let body = json!({ "user": "rita", "password": PASSWORD }).to_string();
        let answer = node.http("POST", "/session", &[], body.as_bytes());
        let cookie = answer.header("set-cookie");
        assert!(cookie.contains("HttpOnly; SameSite=Strict"), "{cookie}");
        cookie.split(';').next().expect("a pair").to_owned()
    };
    let by_cookie = || node.http("GET", "/keys/a", &[("cookie", &cookie)], b"").status;
    assert_eq!((by_token.get("a").is_ok(), by_password.get("a").is_ok(), by_cookie()), (true, true, 404));

    let path = format!("/admin/tokens/{}", id.as_str().expect("a number"));
    assert_eq!(status(node, &ada, "DELETE", &path, ""), 204);
    assert_eq!(status(node, &ada, "PUT", "/admin/users/rita", r#"{"password": "another horse"}"#), 204);
    eventually("nobody", || match (by_token.get("a"), by_password.get("a"), by_cookie()) {
        (Err(one), Err(other), 401)
            if [one.code, other.code] == [ErrorCode::Unauthenticated, ErrorCode::Unauthenticated] =>
        {
            Ok(())
        }
        other => Err(format!("{other:?}")),
    });
    assert_eq!(node.http("GET", "/metrics", &[("cookie", &cookie)], b"").status, 401);
    assert_eq!(node.http("DELETE", "/session", &[("cookie", &cookie)], b"").status, 204);
}

#[test]
#[ignore = "ci"]
fn only_its_own_user_can_access_a_transaction() {
    let (cluster, ada) = start();
    let rita = basic("rita", PASSWORD);
    let begun = cluster.nodes[0].http("POST", "/txn", &[("authorization", &ada)], b"");
    let txn = begun.json()["id"].as_str().expect("an id").to_owned();
    for node in &cluster.nodes {
        let ask = |auth: &str, method: &str, path: &str| {
            status(node, auth, method, &format!("/txn/{txn}{path}"), "")
        };
        assert_eq!(ask(&rita, "GET", "/keys/a"), 403);
        assert_eq!(ask(&rita, "POST", "/abort"), 403);
        assert_eq!(ask(&rita, "POST", "/commit"), 403);
        assert_eq!(ask(&ada, "GET", "/keys/a"), 404);
    }
    assert_eq!(status(&cluster.nodes[1], &ada, "POST", &format!("/txn/{txn}/commit"), ""), 200);
}

#[test]
#[ignore = "ci"]
fn rate_limit_returns_retry_delay() {
    let (cluster, ada) = start();
    let node = &cluster.nodes[0];
    let limits = json!({ "limits": { "requests_per_second": 5, "connections": 1 } }).to_string();
    assert_eq!(status(node, &ada, "PUT", "/admin/users/rita", &limits), 204);
    let small = json!({ "bytes_per_second": 1000 }).to_string();
    assert_eq!(status(node, &ada, "PUT", "/admin/keyspaces/small", &small), 200);

    let rita = basic("rita", PASSWORD);
    let refused = (0..100).find_map(|_| {
        let answer = node.http("GET", "/keys/a", &[("authorization", &rita)], b"");
        (answer.status == 429).then_some(answer)
    });
    let refused = refused.expect("a hundred are too many");
    assert!(
        refused.text().contains("the user rita") && refused.text().contains("try again in"),
        "{}",
        refused.text()
    );
    assert_eq!(refused.header("retry-after"), "1");
    assert_eq!(status(node, &ada, "GET", "/keys/a", ""), 404, "others notice nothing");
    eventually("it may again", || match status(node, &rita, "GET", "/keys/a", "") {
        404 => Ok(()),
        other => Err(other),
    });

    let gets = json!({ "ops": vec![json!({ "op": "get", "key": "a" }); 20] }).to_string();
    eventually("a batch that is larger than a second", || {
        match status(node, &rita, "POST", "/batch", &gets) {
            200 => Ok(()),
            other => Err(other),
        }
    });
    assert_eq!(status(node, &rita, "GET", "/keys/a", ""), 429, "it is paid for afterwards");
    for (path, body) in [
        ("/admin/users/rita", r#"{"limits": {"connections": 0}}"#),
        ("/admin/keyspaces/none", r#"{"requests_per_second": 0}"#),
    ] {
        assert_eq!(status(node, &ada, "PUT", path, body), 400, "{path}");
    }

    let big = "v".repeat(5000);
    assert_eq!(status(node, &ada, "PUT", "/keys/a?keyspace=small", &big), 200, "once it is let through");
    assert_eq!(status(node, &ada, "PUT", "/keys/a?keyspace=small", "v"), 429);

    let connect = || {
        let builder =
            trandb_client::Client::builder().timeout(crate::harness::TEST_TIMEOUT).user("rita", PASSWORD);
        Client::connect_with(builder, node.ports.native.clone())
    };
    let _first = connect().expect("one is allowed");
    let error = connect().expect_err("another is not");
    assert!(error.message.contains("which is the limit"), "{error}");
}

#[test]
#[ignore = "ci"]
fn the_open_transactions_of_a_user_share_a_memory_limit() {
    let (cluster, ada) = start();
    let node = &cluster.nodes[0];
    let limits = json!({ "limits": { "memory_bytes": 1000 } }).to_string();
    assert_eq!(status(node, &ada, "PUT", "/admin/users/will", &limits), 204);
    let will = basic("will", PASSWORD);
    let begin = |auth: &str| {
        let begun = node.http("POST", "/txn", &[("authorization", auth)], b"");
        begun.json()["id"].as_str().expect("an id").to_owned()
    };
    let (first, second, other) = (begin(&will), begin(&will), begin(&ada));
    let put = |auth: &str, txn: &str, key: &str| {
        let header = [("authorization", auth)];
        node.http("PUT", &format!("/txn/{txn}/keys/{key}"), &header, "v".repeat(600).as_bytes())
    };
    assert_eq!(put(&will, &first, "a").status, 200);
    let refused = put(&will, &second, "b");
    assert_eq!(refused.status, 429);
    assert!(refused.text().contains("the user will are limited to 1000 bytes"), "{}", refused.text());
    assert_eq!(put(&ada, &other, "b").status, 200, "others notice nothing");
    assert_eq!(status(node, &will, "POST", &format!("/txn/{first}/commit"), ""), 200);
    assert_eq!(put(&will, &second, "b").status, 200);
}

#[test]
#[ignore = "ci"]
fn an_audited_keyspace_logs_every_operation() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("audit.log");
    let setting = vec![("TRANDB_AUDIT__FILE", file.to_str().expect("text").to_owned())];
    let cluster = Cluster::start_with(1, &["--partitions", "2"], setting);
    let node = &cluster.nodes[0];
    assert_eq!(status(node, "", "PUT", "/admin/keyspaces/told", r#"{"audit": true}"#), 200);
    assert_eq!(status(node, "", "PUT", "/keys/a?keyspace=told", "secret value"), 200);
    assert_eq!(status(node, "", "GET", "/keys/b?keyspace=told", ""), 404);
    assert_eq!(status(node, "", "GET", "/keys?keyspace=told&prefix=a", ""), 200);
    let batch = r#"{"ops": [{"op": "delete", "key": "a", "keyspace": "told"}, {"op": "put", "key": "a", "value": "v"}]}"#;
    assert_eq!(status(node, "", "POST", "/batch", batch), 200);
    let text = std::fs::read_to_string(&file).expect("a log");
    let lines = text.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).expect("is JSON"));
    let said: Vec<_> =
        lines.map(|line| format!("{} {}", line["action"], line["on"]).replace('"', "")).collect();
    assert_eq!(said[1..], ["put told/a", "get told/b", "scan told/a", "delete told/a"]);
    assert!(!text.contains("secret value"), "{text}");
}

#[test]
#[ignore = "ci"]
fn external_users_sign_in_with_a_jwt() {
    /// An RSA key, and a token that `openssl` has signed with it and that is valid until 2100.
    const MODULUS: &str = "\
    xkmNGohfPPRZcr_r1_c9c-L_pf8ZPpu_DSTZ5SmepTQMM6c6-sLB-Y_xrM7xrrrVFI-XCczfHBJC8UzAnmicSpz9TC5qFJgGfH0SwspFbIeQF_\
    7cZtoPPbpwU0frAwoPrxkjAkk38MowC62qMK5fySy-hQft4ZO0drhR-pR_B8VnmfjMiNOubd9si1igdTV7C7kbzgOBxgYaS84k3WBMVRH-J2TJ\
    Jtr77SD2dIeplBBnA2HCGAt3wAkw5dVj49_SSV337mu0hpo8ovfpO-IsjaolyH9Fm-fmrxBw3ZeRP-JRA4WttzL3QilrgG9ArJ0l-BZvLh5RA2\
    3hkt4gZb3zGw";
    const TOKEN: &str = "\
    eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJodHRwczovL2xvZ2luLmV4YW1wbGUub3JnIiwiYXVkIjoidHJhbmRiIiwiZW1haWwiOiJhZGEiLCJle\
    HAiOjQxMDI0NDQ4MDB9.H5p9u44pjmQ-xLcbrXCy7bX7StmlKbhAO8PTxl_dQ7jZjL6b4phoFAI_77Jn4sSk7VYiG59ErvaYg6xNF3HlS8G0AW\
    d-ErqbxxFSuCZEljRkCUkE5eIeIvWioiQ_z0fbnHNa2AgikGZYJSn5BlRyES-ISBWWt0hlztkmsQj0sAgsMDkxO0DFPBT1GkEH9xWecYQSN95Z\
    rU1Actn6dOSwSbO6yP6sy4SWdEp_UwCRMcipBOeVp6chnlmsv9eSlHh6bzGYq_WMc94qQRvMB_M2nWOuySPZpyYZyt0Zn5E8h_DkoloaukU9WE\
    5YiCil5rHFyjGsEqW8A398S_FZoH_R6Q";
    let folder = tempfile::tempdir().expect("a folder");
    let keys = folder.path().join("keys.json");
    let set = json!({ "keys": [{ "kty": "RSA", "n": MODULUS, "e": "AQAB" }] });
    std::fs::write(&keys, set.to_string()).expect("is written");
    let settings = vec![
        ("TRANDB_JWT__KEYS_FILE", keys.to_str().expect("text").to_owned()),
        ("TRANDB_JWT__ISSUER", "https://login.example.org".to_owned()),
        ("TRANDB_JWT__AUDIENCE", "trandb".to_owned()),
        ("TRANDB_JWT__USER_CLAIM", "email".to_owned()),
    ];
    let cluster = Cluster::start_with(1, &["--partitions", "2"], settings);
    let node = &cluster.nodes[0];
    put_user(node, "", "ada", &["admin"]);
    let bearer = format!("Bearer {TOKEN}");
    let answer = node.http("GET", "/keys/a", &[("authorization", &bearer)], b"");
    assert_eq!(answer.status, 401);
    assert!(answer.text().contains("--external"), "{}", answer.text());
    let ada = basic("ada", PASSWORD);
    assert_eq!(status(node, &ada, "PUT", "/admin/users/ada", r#"{"external": true}"#), 204);
    assert_eq!(status(node, &bearer, "GET", "/keys/a", ""), 404);
    assert_eq!(status(node, &format!("{bearer}x"), "GET", "/keys/a", ""), 401);

    // Where only passwords are supported, the token serves as the password of its own user, and of no other.
    put_user(node, &ada, "bob", &["admin"]);
    assert_eq!(status(node, &basic("ada", TOKEN), "GET", "/keys/a", ""), 404);
    assert_eq!(status(node, &basic("bob", TOKEN), "GET", "/keys/a", ""), 401);
    let (host, port) = node.ports.postgres.rsplit_once(':').expect("an address has a port");
    let connect = |user: &str| {
        let text = format!("host={host} port={port} user={user} password={TOKEN} dbname=trandb");
        postgres::Client::connect(&text, postgres::NoTls)
    };
    assert!(connect("ada").is_ok() && connect("bob").is_err());
}

/// Without a majority the node cannot catch up, so it stays in the state that otherwise lasts for a moment.
#[test]
#[ignore = "ci"]
fn a_restarted_node_does_not_use_old_rights() {
    let mut cluster = Cluster::start(3, &["--partitions", "4", "--replication", "1"]);
    let paths: Vec<String> = (0..24).map(|key| format!("/keys/k{key}")).collect();
    for path in &paths {
        assert_eq!(status(&cluster.nodes[0], "", "PUT", path, "secret"), 200);
    }
    // A node without a checkpoint of the system group would not open its listeners at all. It writes one twice a second.
    std::thread::sleep(std::time::Duration::from_secs(2));
    let [first, second, third] = &mut cluster.nodes[..] else { unreachable!("three were started") };
    let [ada, rita, will] = ["ada", "rita", "will"].map(|name| basic(name, PASSWORD));
    put_user(first, "", "ada", &["admin"]);
    put_user(first, &ada, "rita", &["reader"]);
    first.sigterm();
    assert_eq!(first.wait_exit(), Some(0));
    put_user(second, &ada, "rita", &[]);
    put_user(second, &ada, "will", &["writer"]);
    second.kill9();
    third.kill9();

    first.restart_with(&[]);
    let metrics = || crate::harness::request(&first.ports.http, "GET", "/metrics", &[], b"");
    assert_ne!(eventually("an open port", metrics).status, 200, "also while the node starts");
    first.wait_logged_times("the node is serving requests", 2);
    let once = |auth: &str, path: &str| first.http_once("GET", path, &[("authorization", auth)], b"").status;
    for path in &paths {
        assert_eq!(once(&rita, path), 503, "her right was revoked while the node was down");
    }
    assert_eq!(once(&will, &paths[0]), 503, "the node cannot know that the password is wrong");
    assert_eq!(once(&ada, "/admin/users"), 503, "the list would be old");
    assert_eq!(once(&ada, "/admin/cluster"), 200);
    assert_eq!(status(first, "", "GET", "/admin/cluster", ""), 401);
    assert!(first.http_once("GET", "/readyz", &[], b"").text().contains("has not caught up"));

    // Each node has partitions of its own, so neither becomes ready without the other.
    std::thread::scope(|scope| {
        scope.spawn(|| second.restart());
        third.restart();
    });
    assert_eq!(status(first, &rita, "GET", &paths[0], ""), 403);
    assert_eq!(status(first, &will, "GET", &paths[0], ""), 200);
}

#[test]
#[ignore = "ci"]
fn renewals_of_the_catalog_do_not_count_against_an_administrator() {
    let (cluster, ada) = start();
    let node = &cluster.nodes[0];
    let (host, port) = node.ports.postgres.rsplit_once(':').expect("an address");
    let mut config = postgres::Config::new();
    config.host(host).port(port.parse().expect("a port")).user("ada").password(PASSWORD).dbname("trandb");
    let mut client = config.connect(postgres::NoTls).expect("connects");

    // Each renewal then reads 31 keys.
    let each = |sql: &str| (0..30).map(|n| sql.replace('#', &n.to_string())).collect::<String>();
    client.batch_execute(&each("CREATE SEQUENCE s#;")).expect("creates");
    client.batch_execute(&format!("BEGIN; {} COMMIT", each("SELECT nextval('s#');"))).expect("draws");
    let limits = json!({ "limits": { "requests_per_second": 25 } }).to_string();
    assert_eq!(status(node, &ada, "PUT", "/admin/users/ada", &limits), 204);

    std::thread::sleep(std::time::Duration::from_secs(1));
    assert_eq!([(); 10].map(|()| status(node, &ada, "GET", "/keys/a", "")), [404; 10]);
}

#[test]
fn the_audit_log_omits_secrets_in_unusual_places() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("audit.log");
    let setting = vec![("TRANDB_AUDIT__FILE", file.to_str().expect("text").to_owned())];
    let cluster = Cluster::start_with(1, &["--partitions", "1"], setting);
    let node = &cluster.nodes[0];
    for destination in
        ["s3://key:hush@bucket/path", "s3://key:hush/path", "az://box?sig=hush", "ftp://key:hush@127.0.0.1/"]
    {
        let (code, _, error) =
            crate::harness::trandb(&cluster.addrs(), &["backup", "create", "--plaintext", destination]);
        assert_eq!(code, 2, "{error}");
    }

    let mut ada = super::privileges::superuser(node);
    for statement in [
        "CREATE USER bob PASSWORD \"hush\"",
        "ALTER ROLE ada SET app.key = hush",
        "ALTER ROLE ada SET app.key TO \"hush\"",
        "DO $$ BEGIN RAISE insufficient_privilege USING MESSAGE = 'hush'; END $$",
    ] {
        super::privileges::ask(&mut ada, statement);
    }
    let created = node
        .http("POST", "/admin/tokens", &[("authorization", &basic("ada", "example"))], br#"{"user": "ada"}"#)
        .json();
    let token = created["token"].as_str().expect("a token");
    assert_eq!(status(node, &basic(token, "x"), "GET", "/keys/a", ""), 401);

    let text = std::fs::read_to_string(&file).expect("a log");
    assert!(!text.contains("hush") && !text.contains(token), "{text}");
    for (event, count) in [("with an invalid target", 4), ("ALTER ROLE ada SET app.key", 2), ("sign in", 1)] {
        assert_eq!(text.matches(event).count(), count, "{event}: {text}");
    }
}
