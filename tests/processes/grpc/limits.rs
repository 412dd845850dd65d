use super::{Channel, get, put, refusal, run};
use crate::backups::single_node;
use crate::harness::request;
use bytes::Bytes;
use futures_util::TryStreamExt;
use http_body_util::Full;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use tonic::Status;
use tonic::body::Body;
use tower::Service;
use trandb_proto::ScanRequest;

/// Sends bytes as a call's body, and leaves the response's body unread.
async fn raw(channel: &Channel, method: &str, body: Vec<u8>) -> Result<hyper::body::Incoming, Status> {
    let request = hyper::Request::post(format!("/trandb.v1.KvService/{method}"))
        .body(Body::new(Full::new(Bytes::from(body))));
    let response = channel
        .with("content-type", "application/grpc")
        .call(request.expect("is valid"))
        .await
        .expect("is answered");
    Status::from_header_map(response.headers()).map_or(Ok(response.into_body()), Err)
}

fn framed(message: &[u8]) -> Vec<u8> {
    [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat()
}

#[test]
#[ignore = "ci"]
fn oversized_and_malformed_requests_are_refused() {
    let cluster = single_node();
    let node = &cluster.nodes[0];
    assert!(
        request(&node.ports.grpc, "GET", "/", &[], b"").unwrap().text().contains("this port speaks gRPC")
    );
    run(async {
        let channel = Channel::to(node).await;
        for (method, body, expected) in [
            ("Put", vec![0, 255, 255, 255, 255], "too_large"),
            ("Batch", framed(&[0x12, 0].repeat(20_000)), "too_large"),
            ("Batch", framed(&[0x12, 0]), "invalid"),
            ("Put", framed(&[255; 11]), "invalid"),
            ("Put", vec![0, 0, 0, 0, 9, 1], "invalid"),
            ("Put", vec![1, 0, 0, 0, 0], "invalid"),
            ("Put", Vec::new(), "invalid"),
            ("Missing", framed(&[]), "invalid"),
        ] {
            assert_eq!(refusal(raw(&channel, method, body).await), expected, "{method}");
        }
        assert_eq!(refusal(channel.kv().put(put("k", (4 << 20) + 1)).await), "too_large");

        let mut random = rand::rngs::StdRng::seed_from_u64(1);
        for method in ["Get", "Put", "Increment", "DeleteRange", "Batch", "GetOutcome"].repeat(100) {
            let message: Vec<u8> = (0..random.random_range(0..9))
                .map(|_| [0, 1, 2, 0x0a, 0x12, 0x18, 0x22, 0xff][random.random_range(0..8)])
                .collect();
            if let Err(status) = raw(&channel, method, framed(&message)).await {
                assert_ne!(status.code(), tonic::Code::Internal, "{method} {message:?}");
            }
        }
        channel.kv().put(put("k", 4 << 20)).await.unwrap();
    });
    assert!(!node.log().contains("panicked"));
}

#[test]
#[ignore = "ci"]
fn unread_responses_are_bounded_and_other_clients_continue() {
    let cluster = single_node();
    let node = &cluster.nodes[0];
    run(async {
        let (mut other, slow, stalled) =
            (Channel::to(node).await.kv(), Channel::to(node).await, Channel::to(node).await);
        for nth in 0..20 {
            other.put(put(&format!("k{nth}"), if nth == 0 { 4 << 20 } else { 1 << 20 })).await.unwrap();
        }
        let scan = slow.kv().scan(ScanRequest::default()).await.unwrap().into_inner();
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert!(
            node.metric("trandb_requests_total", &["kind=\"scan\""]) < 8.0,
            "the scan waits for its reader"
        );
        assert_eq!(scan.map_ok(|page| page.entries).try_concat().await.unwrap().len(), 20);

        let mut unread = Vec::new();
        for _ in 0..60 {
            unread.push(raw(&stalled, "Get", framed(b"\x12\x02k0")).await);
        }
        assert_eq!(refusal(unread.pop().unwrap()), "overloaded");
        assert!((45..=50).contains(&unread.iter().flatten().count()));
        other.put(put("k", 4 << 20)).await.unwrap();
        assert_eq!(other.get(get("k")).await.unwrap().into_inner().entry.unwrap().value.len(), 4 << 20);
    });
}

#[test]
#[ignore = "long/chaos: moves gigabytes"]
fn large_puts_and_gets_on_many_connections_stay_within_the_memory_limit() {
    const LIMIT: u64 = 256 << 20;
    let cluster =
        crate::harness::Cluster::single(&["--partitions", "4", "--memory-limit", &LIMIT.to_string()]);
    let node = &cluster.nodes[0];
    run(async {
        let call = async |is_put: bool| {
            let mut kv = Channel::to(node).await.kv();
            if is_put { kv.put(put("k", 4 << 20)).await.map(drop) } else { kv.get(get("k")).await.map(drop) }
        };
        call(true).await.unwrap();
        for is_put in [true, false] {
            let results = futures_util::future::join_all((0..80).map(|_| call(is_put))).await;
            let (served, refused): (Vec<_>, Vec<_>) = results.into_iter().partition(Result::is_ok);
            println!("{} served, at most {} MiB resident", served.len(), node.peak_bytes() >> 20);
            refused.into_iter().for_each(|result| assert_eq!(refusal(result), "overloaded"));
            assert!(!served.is_empty() && node.peak_bytes() <= LIMIT * 115 / 100);
        }
    });
}
