//! Tests of an engine whose checkpoint is older than the log's truncation point, and of the lease duration stored in a directory.

use super::*;
use crate::replica::system_checkpoint_meta;
use bytes::Bytes;
use trandb_cluster::raft::MembershipAt;
use trandb_cluster::stored::StoredMeta;
use trandb_runtime::wal::{Record, RecordKind};

const PURGED: u64 = 7;
const P: PartitionId = PartitionId(3);

/// The metadata of a checkpoint up to `index`.
fn checkpoint_meta(index: u64) -> Vec<u8> {
    let at = MembershipAt { id: LogId { term: 1, index }, ..MembershipAt::default() };
    trandb_cluster::wire::encode(&StoredMeta { at, ..StoredMeta::default() })
}

/// A log that `group` has purged up to [`PURGED`].
fn purged_log(group: PartitionId) -> SimDisk {
    let disk = SimDisk::new();
    let options = WalOptions { segment_bytes: 64 << 10, salt: 5 };
    let (mut log, _) = Wal::open(Arc::new(disk.clone()), Path::new("wal"), options).expect("opens");
    let record =
        |kind, index| Record { group, kind, term: 1, index, payload: Bytes::from_static(b"payload") };
    log.write(&[record(RecordKind::Entry, PURGED), record(RecordKind::PurgedTo, PURGED)]).expect("writes");
    log.write(&[record(RecordKind::Entry, PURGED + 1)]).expect("writes");
    disk
}

async fn open(disk: &SimDisk, engine: &MemoryEngine) -> Result<Storage, StartError> {
    let identity = Arc::new(Mutex::new(Identity::fresh(trandb_cluster::InstanceId(5))));
    let storage_source = StorageSource::Injected {
        disk: Arc::new(disk.clone()),
        engine: Arc::new(engine.clone()),
        identity,
        work: DiskWork::Callers,
    };
    Storage::open(&Config::default(), storage_source, &Random::seeded(1), None).await
}

/// The error message and exit code; none if the storage opens.
async fn refusal(disk: &SimDisk, engine: &MemoryEngine) -> Option<(String, u8)> {
    open(disk, engine).await.err().map(|error| (error.to_string(), error.exit_code()))
}

#[tokio::test]
async fn checkpoint_below_the_purged_index_is_refused() {
    let disk = purged_log(P);
    let engine = MemoryEngine::new();
    let none =
        "the storage engine lost a checkpoint of p3: no checkpoint remains, and the log begins after index 7";
    assert_eq!(refusal(&disk, &engine).await, Some((none.to_owned(), 65)));

    engine.commit(P, &checkpoint_meta(PURGED - 1)).expect("commits");
    let older = "the storage engine lost a checkpoint of p3: the remaining checkpoint ends at index 6, \
                 and the log begins after index 7";
    assert_eq!(refusal(&disk, &engine).await, Some((older.to_owned(), 65)));

    for enough in [PURGED, PURGED + 1] {
        engine.commit(P, &checkpoint_meta(enough)).expect("commits");
        assert_eq!(refusal(&disk, &engine).await, None, "a checkpoint to {enough}");
    }
}

#[tokio::test]
async fn system_checkpoint_below_the_purged_index_is_refused() {
    let disk = purged_log(PartitionId::SYSTEM);
    let engine = MemoryEngine::new();
    for (index, refused) in [(None, true), (Some(PURGED - 1), true), (Some(PURGED), false)] {
        if let Some(index) = index {
            engine.commit(PartitionId::SYSTEM, &system_checkpoint_meta(index)).expect("commits");
        }
        let refusal = refusal(&disk, &engine).await;
        assert_eq!(refusal.as_ref().map(|(_, code)| *code), refused.then_some(65), "{index:?}: {refusal:?}");
    }
}

#[tokio::test]
async fn a_checkpoint_that_cannot_be_decoded_is_corrupt() {
    let disk = purged_log(P);
    let engine = MemoryEngine::new();
    engine.commit(P, b"\xc1 is never valid").expect("commits");
    let (message, code) = refusal(&disk, &engine).await.expect("is refused");
    assert_eq!(code, 65, "{message}");
    assert!(message.contains("p3"), "{message}");
}

#[tokio::test]
async fn expected_system_state_needs_no_checkpoint() {
    let disk = SimDisk::new();
    let node = crate::testing::start(crate::testing::options(&disk, |_| ())).await.expect("starts");
    crate::testing::wait_ready(&node).await;
    let (cluster, peer) = (node.kv().context.system().cluster_id, node.addresses().peer.clone());
    node.shutdown().await;

    let storage = open(&disk, &MemoryEngine::new()).await.expect("nothing was purged");
    let expected = storage.expected_system().await.expect("is what was written").expect("something was");
    assert!(cluster.is_some());
    assert_eq!(expected.state.cluster_id, cluster);
    assert_eq!(expected.state.nodes[&NodeId(1)].addresses.peer, peer);

    let nothing = open(&SimDisk::new(), &MemoryEngine::new()).await.expect("opens");
    assert!(nothing.expected_system().await.expect("can be read").is_none());
}

#[tokio::test]
async fn longest_lease_is_recorded_until_it_expires() {
    let identity = Arc::new(Mutex::new(Identity::fresh(trandb_cluster::InstanceId(5))));
    let start = async || {
        let storage_source = StorageSource::Injected {
            disk: Arc::new(SimDisk::new()),
            engine: Arc::new(MemoryEngine::new()),
            identity: identity.clone(),
            work: DiskWork::Callers,
        };
        let opened = Storage::open(&Config::default(), storage_source, &Random::seeded(1), None).await;
        opened.unwrap_or_else(|error| panic!("{error}"))
    };
    assert_eq!(start().await.record_lease(1_500).ok(), Some(1_500));
    // Killed twice, with a shorter lease configured: the first lease may still be valid.
    assert_eq!(start().await.record_lease(400).ok(), Some(1_500));
    let mut storage = start().await;
    assert_eq!(storage.record_lease(400).ok(), Some(1_500));
    storage.shorten_recorded_lease(400).expect("is noted");
    assert_eq!(start().await.record_lease(400).ok(), Some(400));
}
