//! Backups to SeaweedFS, an S3-compatible server, and to Azurite, Microsoft's emulator. The tests start them on loopback.

use super::{KEY, cli, entries, file, fill, refused, single_node, try_cli};
use crate::harness::{Cluster, Ports, eventually, request};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};

struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns the server and its endpoint. The server has an empty bucket named `backups`.
fn start_server(folder: &Path, user: &str) -> (Server, String) {
    let identity = r#"{"name": "test", "credentials": [{"accessKey": "id", "secretKey": "secret"}], "actions": ["Admin", "Read", "Write", "List"]}"#;
    let identity = identity.replace("test", user);
    let identities = file(folder, "identities.json", &format!(r#"{{"identities": [{identity}]}}"#));
    let mut command = Command::new(std::env::var("SEAWEEDFS").expect("SEAWEEDFS names the program weed"));
    command.args([
        "server",
        "-s3",
        "-ip=127.0.0.1",
        "-ip.bind=127.0.0.1",
        "-master.volumeSizeLimitMB=64",
        "-volume.max=32",
    ]);
    command.args([
        "-s3.port.iceberg=0".to_owned(),
        format!("-s3.config={identities}"),
        format!("-dir={}", folder.display()),
    ]);

    command.arg("-master.telemetry=false");
    command.args(
        ["filer", "s3"].map(|service| format!("-{service}.localSocket={}/{service}.sock", folder.display())),
    );

    let ports = Ports::free(4);
    for (service, ports) in ["master", "volume", "filer", "s3"].iter().zip(&ports) {
        let port = |addr: &str| addr.rsplit(':').next().expect("a port").to_owned();
        command.args([
            format!("-{service}.port={}", port(&ports.http)),
            format!("-{service}.port.grpc={}", port(&ports.peer)),
        ]);
    }
    let process =
        command.current_dir(folder).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("starts");
    let server = Server(process);
    // A bucket is a directory of the filer.
    eventually("the bucket", || match request(&ports[2].http, "POST", "/buckets/backups/", &[], b"") {
        Ok(answer) if answer.status == 201 => Ok(()),
        Ok(answer) => Err(answer.text()),
        Err(error) => Err(error.to_string()),
    });
    eventually("the S3 server", || TcpStream::connect(&ports[3].http));
    (server, format!("http://{}", ports[3].http))
}

#[test]
#[ignore = "ci/s3: needs SeaweedFS"]
fn backups_work_on_an_s3_server() {
    let folder = tempfile::tempdir().expect("a folder");
    let ((_server, endpoint), source, target) =
        (start_server(folder.path(), "test"), single_node(), single_node());
    let credentials = |secret| {
        file(folder.path(), secret, &format!("aws_access_key_id=id\naws_secret_access_key={secret}"))
    };
    let url =
        format!("s3://backups/shop/db?endpoint={endpoint} --key-file {}", file(folder.path(), "key", KEY));
    let backups = format!("{url} --s3-credentials-file {}", credentials("secret"));

    round_trip(&source, &target, &backups);
    refused(&target, &format!("backup list {url} --s3-credentials-file {}", credentials("wrong")), "403");
}

/// Starts a proxy that drops the bearer token, which the server would reject, and translates Google's precondition. It allows one request
/// per connection.
fn without_token(endpoint: &str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let (own, target) = (listener.local_addr().expect("is bound"), endpoint.replace("http://", ""));
    let forward = move |mut client: TcpStream| -> io::Result<()> {
        let (mut request, mut server) = (BufReader::new(client.try_clone()?), TcpStream::connect(&target)?);
        for line in (&mut request).lines().map_while(Result::ok).take_while(|line| !line.is_empty()) {
            if line == "x-goog-if-generation-match: 0" {
                server.write_all(b"if-none-match: *\r\n")?;
            } else if !line.starts_with("authorization:") {
                write!(server, "{line}\r\n")?;
            }
        }
        server.write_all(b"connection: close\r\n\r\n")?;
        let mut response = server.try_clone()?;
        std::thread::spawn(move || io::copy(&mut request, &mut server));
        std::thread::spawn(move || io::copy(&mut response, &mut client));
        Ok(())
    };
    std::thread::spawn(move || listener.incoming().try_for_each(|client| forward(client?)));
    format!("http://{own}")
}

/// Google's XML API is modeled on S3's. This server does not check its tokens.
#[test]
#[ignore = "ci/s3: needs SeaweedFS"]
fn backups_work_over_googles_xml_api() {
    let folder = tempfile::tempdir().expect("a folder");
    let (_server, endpoint) = start_server(folder.path(), "anonymous");
    let account = serde_json::json!({"gcs_base_url": without_token(&endpoint), "disable_oauth": true, "client_email": "", "private_key": "", "private_key_id": ""});
    let environment =
        vec![("GOOGLE_SERVICE_ACCOUNT", file(folder.path(), "account.json", &account.to_string()))];
    let [source, target] = [(); 2].map(|()| Cluster::start_with(1, &[], environment.clone()));
    round_trip(&source, &target, "gs://backups/shop/db");
}

#[test]
#[ignore = "ci/s3: needs Azurite"]
fn backups_work_on_azurite() {
    let (prefix, addr) =
        (std::env::var("AZURITE").expect("AZURITE names an npm prefix"), Ports::free(1).remove(0).http);
    let (key, endpoint) = ("c2VjcmV0", format!("http://{addr}/shop"));
    let mut server = Command::new(format!("{prefix}/node_modules/.bin/azurite-blob"));
    server.args([
        "--disableTelemetry",
        "--inMemoryPersistence",
        "--skipApiVersionCheck",
        "--blobHost",
        "127.0.0.1",
        "--blobPort",
    ]);
    server.args(addr.rsplit(':').take(1)).env("AZURITE_ACCOUNTS", format!("shop:{key}"));
    let _server = Server(server.current_dir(&prefix).stdout(Stdio::null()).spawn().expect("starts"));
    eventually("Azurite", || TcpStream::connect(&addr));
    let create = format!(
        "const sdk = require('@azure/storage-blob');
         new sdk.ContainerClient('{endpoint}/backups', new sdk.StorageSharedKeyCredential('shop', '{key}')).create()"
    );
    assert!(
        Command::new("node").args(["-e", &create]).current_dir(&prefix).status().expect("runs").success()
    );

    let start = |key: &str| {
        Cluster::start_with(
            1,
            &[],
            vec![("AZURE_STORAGE_ENDPOINT", endpoint.clone()), ("AZURE_STORAGE_ACCOUNT_KEY", key.to_owned())],
        )
    };
    let url = "az://backups/shop/db?account=shop";
    round_trip(&start(key), &start(key), url);
    refused(&start("d3Jvbmcx"), &format!("backup list {url}"), "403");
}

fn round_trip(source: &Cluster, target: &Cluster, backups: &str) {
    fill(&source.client(), "first", 600);
    eventually("the first backup", || try_cli(&source.addrs(), &format!("backup create {backups}")));
    fill(&source.client(), "second", 10);
    assert!(cli(source, &format!("backup create {backups} --full")).starts_with("full backup 3 "));
    cli(source, "del first7");
    assert!(cli(source, &format!("backup create {backups}")).starts_with("incremental backup 4 "));
    assert_eq!(cli(source, &format!("backup prune {backups} --keep 0 --yes")), "2 backups deleted\n");
    assert!(cli(source, &format!("backup verify {backups}")).starts_with("backups 3 to 4 are intact"));

    cli(target, &format!("restore {backups}"));
    assert!(entries(&target.client(), None) == entries(&source.client(), None));
}
