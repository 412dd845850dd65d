//! A transaction's snapshot over HTTP, on a node that keeps a second of history.

use crate::testing;
use crate::testing::write;
use crate::{NodeOptions, start};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_memory::Usage;
use trandb_runtime::disk::SimDisk;
use trandb_runtime::memory::Meter;

/// A meter that reports exhausted memory on demand.
#[derive(Default)]
struct FakeMeter(AtomicBool);

impl Meter for FakeMeter {
    fn usage(&self) -> Option<Usage> {
        Some(Usage { allocated: None, resident: if self.0.load(Ordering::Relaxed) { 1 << 40 } else { 0 } })
    }
}

/// Sends an HTTP request, and returns the status and the whole response.
async fn send_request(addr: &str, method: &str, path: &str, body: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(addr).await.unwrap();
    let length = body.len();
    let head = format!("{method} {path} HTTP/1.1\r\nhost: {addr}\r\nconnection: close\r\n");
    let request = format!("{head}content-length: {length}\r\n\r\n{body}");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    (answer.split(' ').nth(1).unwrap().parse().unwrap(), answer)
}

/// Begins a read-only transaction and returns its path.
async fn begin(addr: &str, more: &str) -> String {
    let (status, answer) =
        send_request(addr, "POST", "/txn", &format!(r#"{{"read_only": true{more}}}"#)).await;
    assert_eq!(status, 201, "{answer}");
    let location = answer.lines().find_map(|line| line.strip_prefix("location: ")).expect("it says where");
    location.trim().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_outlives_the_history_and_its_loss_is_a_conflict_at_every_step() {
    let disk = SimDisk::new();
    let meter = Arc::new(FakeMeter::default());
    let options = testing::options(&disk, |config| config.storage.history_ms = 1000);
    let options = NodeOptions { meter: meter.clone(), memory_bytes: Some(1 << 30), ..options };
    let node = start(options).await.unwrap_or_else(|error| panic!("{error}"));
    testing::wait_ready(&node).await;
    let addr = node.addresses().http.clone();
    let put = async |bytes: usize| {
        let context = RequestContext::until(Instant::now() + Duration::from_secs(20));
        node.backend().execute(vec![write("key", bytes)], context).await.remove(0).result
    };
    put(1).await.unwrap();
    let txn = begin(&addr, "").await;
    let began = Instant::now();
    let (mut bytes, mut past) = (1, String::new());
    // Three times as long as history is kept.
    while began.elapsed() < Duration::from_secs(3) {
        bytes += 1;
        put(bytes).await.unwrap();
        past = send_request(&addr, "GET", "/keys/key", "").await.1;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let (status, answer) = send_request(&addr, "GET", &format!("{txn}/keys/key"), "").await;
    assert!(status == 200 && answer.ends_with("\r\n\r\nv"), "it sees one byte: {answer}");
    let past = past.split("etag: \"").nth(1).and_then(|rest| rest.split('"').next()).expect("a version");
    let chose_past = begin(&addr, &format!(r#", "at": "{past}""#)).await;

    // Under memory pressure, history is not retained even for open transactions.
    meter.0.store(true, Ordering::Relaxed);
    let lost = |txn: String| {
        let addr = addr.clone();
        async move {
            let until = Instant::now() + Duration::from_secs(60);
            loop {
                let (status, answer) = send_request(&addr, "GET", &format!("{txn}/keys/key"), "").await;
                if status != 200 {
                    return (status, answer);
                }
                assert!(Instant::now() < until, "the floor does not pass the snapshot");
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    };
    let (status, answer) = lost(txn.clone()).await;
    assert!(status == 409 && answer.contains("no longer retained"), "{answer}");
    let (status, answer) = send_request(&addr, "GET", &format!("{txn}/keys"), "").await;
    assert!(status == 409 && answer.contains("no longer retained"), "{answer}");
    let (status, answer) = send_request(&addr, "POST", &format!("{txn}/commit"), "").await;
    assert!(status == 409 && answer.contains("no longer retained"), "{answer}");
    let (status, answer) = send_request(&addr, "GET", &txn, "").await;
    assert!(status == 200 && answer.contains("aborted"), "{answer}");

    // With an explicit timestamp a retry would fail again, so the error is not a conflict.
    let (status, answer) = lost(chose_past.clone()).await;
    assert!(status == 400 && answer.contains("no longer retained"), "{answer}");
    let (status, answer) = send_request(&addr, "POST", &format!("{chose_past}/commit"), "").await;
    assert_eq!(status, 409, "{answer}");
    node.shutdown().await;
}
