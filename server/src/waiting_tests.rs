use super::*;
use crate::testing;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use trandb_runtime::disk::SimDisk;
use trandb_runtime::net::{Net, RealNet};

async fn ask(addr: &str, path: &str) -> String {
    let mut stream = loop {
        // The listener may not be open yet.
        match TcpStream::connect(addr).await {
            Ok(stream) => break stream,
            Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
        }
    };
    let request = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer
}

#[tokio::test]
async fn who_waits_says_why_and_goes_on_when_there_is_room() {
    let home = tempfile::tempdir().unwrap();
    // The directory does not exist yet. So the node cannot find out how much room it has, and takes the disk for full.
    let directory = home.path().join("later");
    let free = RealNet.bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let mut options = testing::options(&SimDisk::new(), |config| {
        config.node.data_dir = directory.clone();
        config.http.addr = free.to_string();
    });
    assert!(Lobby::of(&options).is_none(), "it has no directory");
    options.storage = StorageSource::Configured;
    let lobby = Lobby::of(&options).unwrap();
    let waiting = tokio::spawn(async move {
        let full = std::io::Error::from(std::io::ErrorKind::StorageFull);
        lobby.wait(&StartError::Checkpoint(full)).await
    });
    let addr = free.to_string();
    let told = tokio::time::timeout(Duration::from_secs(20), ask(&addr, "/readyz"));
    let told = told.await.expect("an answer");
    assert!(told.starts_with("HTTP/1.1 503"), "{told}");
    for part in ["64 MiB of free space", "no storage space", &*directory.to_string_lossy()] {
        assert!(told.contains(part), "{told}");
    }
    let refused = ask(&addr, "/keys/k").await;
    assert!(refused.starts_with("HTTP/1.1 503") && refused.contains("64 MiB of free space"), "{refused}");
    assert!(ask(&addr, "/healthz").await.starts_with("HTTP/1.1 200"));
    assert!(!waiting.is_finished());

    std::fs::create_dir(&directory).unwrap();
    let ended = tokio::time::timeout(Duration::from_secs(20), waiting).await.expect("it goes on");
    ended.unwrap().unwrap();
    // The port is free again.
    RealNet.bind(&addr).await.unwrap();
}
