//! Nodes and clients with certificates of several authorities, over streams in memory.

use super::*;
use std::path::Path;
use std::time::{Duration, SystemTime};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

fn directory(now: SystemTime) -> TempDir {
    let directory = tempfile::tempdir().expect("a folder");
    let wanted = Wanted { hosts: &["db.example.org".to_owned()], client: "ada", days: 30, now };
    make(directory.path(), &wanted).expect("is made");
    directory
}

#[allow(clippy::disallowed_methods, reason = "certificates are checked by the machine's clock")]
fn now() -> SystemTime {
    SystemTime::now()
}

/// Exchanges a message, and returns the outcome on each side.
async fn talk(
    node: &NodeTls,
    required: RequiredCertificate,
    opened: io::Result<TlsStream>,
    far: impl Io + 'static,
) -> [String; 2] {
    let said = |result: io::Result<()>| result.map_or_else(|error| error.to_string(), |()| "fine".to_owned());
    let client = async {
        let mut stream = opened?;
        stream.write_all(b"ping").await?;
        let mut answer = [0; 4];
        stream.read_exact(&mut answer).await.map(drop)
    };
    let served = async {
        let (mut stream, _) = node.accept(far, required).await?;
        let mut asked = [0; 4];
        stream.read_exact(&mut asked).await?;
        stream.write_all(&asked).await?;
        stream.flush().await
    };
    let (client, served) = tokio::join!(client, served);
    [said(client), said(served)]
}

async fn client(
    node: &NodeTls,
    required: RequiredCertificate,
    certificates: &Path,
    host: &str,
) -> [String; 2] {
    let (near, far) = duplex(4096);
    let tls = ClientTls::from_directory(certificates).expect("certificates");
    talk(node, required, tls.open(near, host), far).await
}

fn fine(said: [String; 2]) {
    assert_eq!(said, ["fine", "fine"]);
}

fn refused(said: &[String; 2], words: &str) {
    assert!(said.iter().any(|said| said.contains(words)), "{words}: {said:?}");
    assert!(said.iter().all(|said| said != "fine"), "{said:?}");
}

#[tokio::test]
async fn clients_and_nodes_verify_authority_and_host() {
    let (ours, others) = (directory(now()), directory(now()));
    let node = NodeTls::from_directory(ours.path()).expect("certificates");
    for host in ["db.example.org", "localhost", "127.0.0.1", "[::1]"] {
        fine(client(&node, RequiredCertificate::Clients, ours.path(), host).await);
    }
    refused(
        &client(&node, RequiredCertificate::Clients, ours.path(), "other.example.org").await,
        "not valid for name",
    );
    refused(
        &client(&node, RequiredCertificate::Clients, others.path(), "localhost").await,
        "is not signed by",
    );

    let anonymous = tempfile::tempdir().expect("a folder");
    std::fs::copy(ours.path().join("ca.pem"), anonymous.path().join("ca.pem")).expect("is copied");
    fine(client(&node, RequiredCertificate::Optional, anonymous.path(), "localhost").await);
    refused(
        &client(&node, RequiredCertificate::Clients, anonymous.path(), "localhost").await,
        "certificate is required",
    );
}

#[tokio::test]
async fn client_certificate_cannot_open_peer_link() {
    let ours = directory(now());
    let node = NodeTls::from_directory(ours.path()).expect("certificates");
    let (near, far) = duplex(4096);
    fine(talk(&node, RequiredCertificate::Nodes, node.dial(near), far).await);
    refused(
        &client(&node, RequiredCertificate::Nodes, ours.path(), NODE_NAME).await,
        "not a node certificate",
    );
    // A node does not start with a client certificate either.
    for kind in ["pem", "key"] {
        let file = |name: &str| ours.path().join(format!("{name}.{kind}"));
        std::fs::copy(file("client"), file("node")).expect("is copied");
    }
    let error = NodeTls::from_directory(ours.path()).err().expect("refused").to_string();
    assert!(error.contains(NODE_NAME), "{error}");
}

#[tokio::test]
async fn expired_certificate_is_refused() {
    let old = directory(now() - Duration::from_secs(60 * 86_400));
    let node = NodeTls::from_directory(old.path()).expect("certificates");
    refused(&client(&node, RequiredCertificate::Clients, old.path(), "localhost").await, "expired");
}

#[tokio::test(start_paused = true)]
async fn certificates_reload_without_restart() {
    let (ours, next) = (directory(now()), directory(now()));
    let node = NodeTls::from_directory(ours.path()).expect("certificates");
    refused(&client(&node, RequiredCertificate::Clients, next.path(), "localhost").await, "is not signed by");
    let take = |name: &str| {
        std::fs::copy(next.path().join(name), ours.path().join(name)).expect("is copied");
    };
    // While only some files are replaced, the old certificates stay in use.
    take("node.key");
    tokio::time::advance(Duration::from_secs(2)).await;
    assert!(node.renew().is_some());
    refused(&client(&node, RequiredCertificate::Clients, next.path(), "localhost").await, "is not signed by");
    take("node.pem");
    tokio::time::advance(Duration::from_secs(2)).await;
    assert!(node.renew().is_some_and(|error| error.to_string().contains("not valid under ca.pem")));
    fine(client(&node, RequiredCertificate::Clients, ours.path(), "localhost").await);
    take("ca.pem");
    tokio::time::advance(Duration::from_secs(2)).await;
    fine(client(&node, RequiredCertificate::Clients, next.path(), "localhost").await);
}

#[tokio::test]
async fn client_certificate_identifies_user() {
    let ours = directory(now());
    let node = NodeTls::from_directory(ours.path()).expect("certificates");
    let client = ClientTls::from_directory(ours.path()).expect("certificates");
    let ((near, far), (node_near, node_far)) = (duplex(4096), duplex(4096));
    let streams = [(client.open(near, "localhost"), far), (node.dial(node_near), node_far)];
    let mut users = Vec::new();
    for (opened, far) in streams {
        let mut stream = opened.expect("is a host");
        let (_, accepted) =
            tokio::join!(stream.write_all(b"ping"), node.accept(far, RequiredCertificate::Clients));
        users.push(accepted.expect("is accepted").1);
    }
    assert_eq!(users, [Some("ada".to_owned()), None]);
}

#[tokio::test]
async fn names_and_expiry_times_are_read_back() {
    // Dates from 2050 on are encoded in another form, and the authority's is one of them.
    let made_s = 2_000_000_000;
    let now = SystemTime::UNIX_EPOCH + Duration::from_secs(made_s as u64);
    let directory = tempfile::tempdir().expect("a folder");
    assert_eq!(issued(directory.path()).expect("is empty"), Issued::default());
    let hosts = ["db1", "10.0.0.7", "fd00::7"].map(str::to_owned).to_vec();
    make(directory.path(), &Wanted { hosts: &hosts, client: "ada", days: 30, now }).expect("is made");
    assert_eq!(issued(directory.path()).expect("is read"), Issued { hosts, client: Some("ada".to_owned()) });
    let expiry = NodeTls::from_directory(directory.path()).expect("certificates").expiry();
    assert_eq!(expiry, Some(Expiry { node_s: made_s + 30 * 86_400, authority_s: made_s + 7300 * 86_400 }));
}

#[test]
fn a_foreign_authority_signs_nothing() {
    let (ours, key) = (directory(now()), rcgen::KeyPair::generate().expect("a key"));
    let foreign = rcgen::CertificateParams::default().self_signed(&key).expect("is signed");
    std::fs::write(ours.path().join("ca.key"), key.serialize_pem()).expect("is written");
    std::fs::write(ours.path().join("ca.pem"), foreign.pem()).expect("is written");
    let certificate = || std::fs::read(ours.path().join("node.pem")).expect("is read");
    let (before, wanted) = (certificate(), Wanted { hosts: &[], client: "ada", days: 30, now: now() });

    let error = make(ours.path(), &wanted).expect_err("is refused");
    assert!(error.to_string().contains("was not created by TranDB"), "{error}");
    assert_eq!(certificate(), before);
}
