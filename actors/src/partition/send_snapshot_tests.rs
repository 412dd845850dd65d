//! Tests of a replica that sends snapshots, on a single node.

use crate::admin::ClusterAdmin;
use crate::mailboxes::PartitionMessage;
use crate::mailboxes::{DigestCall, DigestReply, Opened, TransferCall, TransferResponse};
use crate::node::RunningNode;
use crate::status::StatusReader;
use crate::testing;
use crate::testing::write;
use ractor::ActorRef;
use ractor::rpc::CallResult;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::partition::{Manifest, PartitionState};
use trandb_cluster::{EncodedKey, KeyspaceId, NodeId, PartitionId};
use trandb_runtime::disk::SimDisk;
use trandb_runtime::rpc::Reply;

const P1: PartitionId = PartitionId(1);

const KEYS: usize = 40;

async fn started() -> (RunningNode, ActorRef<PartitionMessage>) {
    let disk = SimDisk::new();
    let options = testing::options(&disk, |config| config.node.partitions = 1);
    let node = testing::start(options).await.unwrap_or_else(|error| panic!("{error}"));
    testing::wait_ready(&node).await;
    let context = RequestContext::until(Instant::now() + Duration::from_secs(20));
    let ops = (0..KEYS).map(|key| write(&format!("k{key}"), 16 << 10)).collect();
    for reply in node.kv().execute(ops, &context).await {
        reply.result.unwrap();
    }
    let actor = node.kv().context.replicas.actor(P1).unwrap();
    (node, actor)
}

async fn ask(actor: &ActorRef<PartitionMessage>, call: TransferCall) -> Result<TransferResponse, String> {
    let make = |port| PartitionMessage::Lend(call, Reply::Local(port));
    match actor.call(make, Some(Duration::from_secs(20))).await.unwrap() {
        CallResult::Success(answer) => answer,
        other => panic!("{other:?}"),
    }
}

async fn open(actor: &ActorRef<PartitionMessage>, by: u64) -> Result<(Opened, Manifest), String> {
    match ask(actor, TransferCall::Open { by: NodeId(by) }).await? {
        TransferResponse::Runs(opened, manifest) => Ok((*opened, manifest)),
        other => panic!("{other:?}"),
    }
}

async fn digest(actor: &ActorRef<PartitionMessage>) -> DigestReply {
    let make = |port| PartitionMessage::Digest(DigestCall { at: None }, Reply::Local(port));
    match actor.call(make, Some(Duration::from_secs(20))).await.unwrap() {
        CallResult::Success(reply) => reply,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_is_complete_and_transfers_are_limited() {
    let (node, actor) = started().await;
    let (dead, _) = open(&actor, 2).await.unwrap();
    let (first, _) = open(&actor, 2).await.unwrap();
    let lost = ask(&actor, TransferCall::Blocks { loan: dead.loan, run: 0, from: 0 }).await.unwrap_err();
    assert!(lost.contains("there is no snapshot transfer"), "{lost}");
    let (second, manifest) = open(&actor, 3).await.unwrap();
    let refused = open(&actor, 4).await.unwrap_err();
    assert!(refused.contains("already sending 2 snapshots, the limit"), "{refused}");

    let mut runs = Vec::new();
    for (run, info) in manifest.runs.iter().enumerate() {
        let mut copy = node.kv().context.disk.runs.copy(info.summary);
        while let Some(from) = copy.next_block() {
            let answer = ask(&actor, TransferCall::Blocks { loan: second.loan, run, from }).await.unwrap();
            let TransferResponse::Blocks { blocks, .. } = answer else { panic!("{answer:?}") };
            blocks.iter().for_each(|block| copy.append(block).unwrap());
        }
        runs.push(copy.finish().unwrap().1.run().clone());
    }
    let mut state = PartitionState::open(&second.header, &manifest, &runs).unwrap();
    while let Some(load) = state.warm_up(true) {
        let begun = state.begin_load();
        state.finish_load(begun, &load, Some(&load.read(&runs).unwrap()));
    }
    assert_eq!(Some((state.recompute_digest(), KEYS as u64)), digest(&actor).await.digest);

    ask(&actor, TransferCall::Close { loan: first.loan }).await.unwrap();
    ask(&actor, TransferCall::Close { loan: first.loan }).await.unwrap();
    let closed = ask(&actor, TransferCall::Blocks { loan: first.loan, run: 0, from: 0 }).await.unwrap_err();
    assert!(closed.contains("there is no snapshot transfer"), "{closed}");
    open(&actor, 4).await.unwrap();
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_replica_sends_no_snapshot() {
    let (node, actor) = started().await;
    let key = EncodedKey::from_parts(KeyspaceId::DEFAULT, b"k7");
    ClusterAdmin::of(node.kv()).flip_byte(key, false).await.unwrap();
    let until = Instant::now() + Duration::from_secs(60);
    while digest(&actor).await.sound {
        assert!(Instant::now() < until, "the damage is not found");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let refused = open(&actor, 2).await.unwrap_err();
    assert!(refused.contains("has itself diverged"), "{refused}");
    let alarms = StatusReader::of(node.kv()).health().details.join(", ");
    assert!(alarms.contains("its data is not what was written"), "{alarms}");
    // Nor is the corrupt state made durable.
    let context = node.kv().context.clone();
    let refused = super::checkpoint_now(&context.replicas, P1, Duration::from_millis(500)).await.unwrap_err();
    assert!(refused.contains("was not written"), "{refused}");
    node.shutdown().await;
}
