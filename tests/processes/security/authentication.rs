//! Signing in over PostgreSQL's protocol, with a driver that has its own SCRAM implementation.

use crate::harness::Cluster;
use crate::sql::raw::Raw;
use postgres::error::SqlState;
use postgres::{Client, Config, NoTls};
use trandb_client::{AccessRequest, AccessResponse};

/// Written by PostgreSQL 15 for the password `cafe\u{301}`.
const VERIFIER: &str = "SCRAM-SHA-256$4096:eYryLIUfVinA/Yf6A3TEPQ==$\
                        GSSJbg7joI5YJNOlsvlxYKfTesS92EgcAA0PWvBFZQw=:LVYkPObvrzmNffpdMCVJW0e6/GcL7L2ViwmZqw6Em1o=";

fn sign_in(addr: &str, user: &str, password: &str) -> Result<Client, postgres::Error> {
    let (host, port) = addr.rsplit_once(':').expect("an address has a port");
    Config::new().host(host).port(port.parse().expect("a port")).user(user).password(password).connect(NoTls)
}

/// The body of the server's authentication request.
fn request(addr: &str, user: &str) -> Vec<u8> {
    let (kind, body) = Raw::open(addr, 0, &[("user", user)]).receive();
    assert_eq!(kind, b'R');
    body
}

#[test]
fn passwords_use_scram_and_only_failures_are_reported() {
    let folder = tempfile::tempdir().expect("a folder");
    let audit = folder.path().join("audit.log");
    let setting = vec![("TRANDB_AUDIT__FILE", audit.to_str().expect("text").to_owned())];
    let cluster = Cluster::start_with(1, &["--partitions", "2"], setting);
    let (node, addr) = (&cluster.nodes[0], &cluster.nodes[0].ports.postgres);
    let refusals = || {
        let log = std::fs::read_to_string(&audit).expect("a log");
        let events = log.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).expect("JSON"));
        let refused = events.filter(|event| event["action"] == "sign in" && event["result"] != "done");
        refused.map(|event| event["user"].as_str().unwrap_or("-").to_owned()).collect::<Vec<_>>()
    };

    let mut open = sign_in(addr, "ada", "").expect("there are no users");
    open.batch_execute("CREATE USER ada SUPERUSER PASSWORD 'cafe\u{301}'").expect("created");
    let mut ada = sign_in(addr, "ada", "caf\u{e9}").expect("the other spelling");
    ada.batch_execute(&format!("CREATE USER bob PASSWORD '{VERIFIER}'")).expect("created");
    sign_in(addr, "bob", "caf\u{e9}").expect("the verifier's password");
    for user in ["ada", "bob", "nobody"] {
        assert_eq!(request(addr, user), b"\0\0\0\x0aSCRAM-SHA-256\0\0", "{user}");
    }

    let builder =
        trandb_client::Client::builder().timeout(crate::harness::TEST_TIMEOUT).user("ada", "cafe\u{301}");
    let native =
        trandb_client::blocking::Client::connect_with(builder, &node.ports.native).expect("signs in");
    let made = native.access(AccessRequest::MakeToken { user: "ada".to_owned(), lasts_ms: 0 });
    let Ok(AccessResponse::Token { token, .. }) = made else { panic!("{made:?}") };
    sign_in(addr, "ada", &token.0).expect("a token as password");
    sign_in(addr, "ada", "caf\u{e9}").expect("the password still works");
    assert_eq!(refusals(), [""; 0]);

    for (user, password) in [("bob", VERIFIER), ("bob", &token.0), ("nobody", "x")] {
        let error = sign_in(addr, user, password).err().expect("refused");
        assert_eq!(error.code(), Some(&SqlState::INVALID_PASSWORD), "{user}");
    }
    assert_eq!(refusals(), ["bob", "bob", "nobody"]);
    let bearer = format!("Bearer {}", token.0);
    let metrics = node.http("GET", "/metrics", &[("authorization", &bearer)], b"").body;
    assert!(String::from_utf8_lossy(&metrics).contains("trandb_sign_ins_refused_total 3\n"));
}
