use super::*;
use crate::testing;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use trandb_runtime::disk::SimDisk;
use trandb_runtime::net::{Net, RealNet};

async fn http_get(addr: &str, path: &str) -> String {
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
async fn reports_reason_and_resumes_when_space_is_free() {
    let home = tempfile::tempdir().unwrap();
    // The directory does not exist yet, so its free space is unknown and the node keeps waiting.
    let directory = home.path().join("later");
    let free = RealNet.bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let mut options = testing::options(&SimDisk::new(), |config| {
        config.node.data_dir = directory.clone();
        config.http.addr = free.to_string();
    });
    assert!(DiskWaiter::of(&options).is_none(), "it has no directory");
    options.storage = StorageSource::Configured;
    let waiter = DiskWaiter::of(&options).unwrap();
    let waiting = tokio::spawn(async move {
        let full = std::io::Error::from(std::io::ErrorKind::StorageFull);
        waiter.wait(&StartError::Checkpoint(full)).await
    });
    let addr = free.to_string();
    let response = tokio::time::timeout(Duration::from_secs(20), http_get(&addr, "/readyz"));
    let response = response.await.expect("an answer");
    assert!(response.starts_with("HTTP/1.1 503"), "{response}");
    for part in ["64 MiB of free space", "no storage space", &*directory.to_string_lossy()] {
        assert!(response.contains(part), "{response}");
    }
    let refused = http_get(&addr, "/keys/k").await;
    assert!(refused.starts_with("HTTP/1.1 503") && refused.contains("64 MiB of free space"), "{refused}");
    assert!(http_get(&addr, "/healthz").await.starts_with("HTTP/1.1 200"));
    assert!(!waiting.is_finished());

    std::fs::create_dir(&directory).unwrap();
    let ended = tokio::time::timeout(Duration::from_secs(20), waiting).await.expect("it goes on");
    ended.unwrap().unwrap();
    // The port is free again.
    RealNet.bind(&addr).await.unwrap();
}
