//! Tests of requests that were routed with a different partition map than the node's.

use super::deliver;
use crate::mailboxes::{Execute, LeaderResponse, PartitionMessage};
use crate::testing::{self, write};
use std::sync::Arc;
use tokio::sync::oneshot;
use trandb_cluster::{Epoch, ErrorCode, PartitionId};
use trandb_runtime::disk::SimDisk;
use trandb_runtime::rpc::Reply;

#[tokio::test]
async fn misrouted_key_is_refused_for_older_and_newer_maps() {
    let disk = SimDisk::new();
    let node =
        testing::start(testing::options(&disk, |_| {})).await.unwrap_or_else(|error| panic!("{error}"));
    testing::wait_ready(&node).await;
    let context = node.kv().context.clone();
    let table = context.routing_table();
    let op = write("k", 1);
    let home = table.map().partition_of(op.key()).unwrap();
    let ask = async |partition: PartitionId, epoch| {
        loop {
            let (port, answer) = oneshot::channel();
            let call = Execute { ops: Arc::new(vec![op.clone()]), epoch, trace: None };
            let message = PartitionMessage::Execute(call, Reply::Local(port.into()));
            assert!(deliver(&context, partition, &context.replicas.get(partition).unwrap(), message));
            match answer.await.unwrap() {
                // It has just been elected, and must apply an entry of its own first.
                LeaderResponse::NotLeader { .. } => tokio::task::yield_now().await,
                answer => return answer,
            }
        }
    };
    for epoch in [Epoch(0), table.epoch(), Epoch(table.epoch().0 + 1)] {
        let answer = ask(home, epoch).await;
        assert!(
            matches!(&answer, LeaderResponse::Done(results) if results[0].is_ok()),
            "{epoch}: {answer:?}"
        );
    }
    let elsewhere = table.partitions().find(|&id| id != home).unwrap();
    for epoch in [Epoch(0), Epoch(table.epoch().0 + 1)] {
        let LeaderResponse::Elsewhere(error) = ask(elsewhere, epoch).await else { panic!("it was taken") };
        assert_eq!(error.code, ErrorCode::Unavailable);
        assert!(error.message.contains("does not hold the key"), "{error}");
    }
    node.shutdown().await;
}
