//! Commits and reads that are in progress while their keyspace is dropped.

use super::*;
use crate::testing;
use trandb_cluster::keyspace::Placement;
use trandb_cluster::txn::{Effects, Prepare, TxnPut};
use trandb_cluster::wire::{KeyOp, ScanRequest};
use trandb_cluster::{EncodedKey, Timestamp, TxnId};
use trandb_coordinator::KeyRange;
use trandb_runtime::disk::SimDisk;

#[tokio::test]
async fn a_colocated_partition_answers_for_a_keyspace_that_the_map_has_forgotten() {
    let disk = SimDisk::new();
    let options = testing::options(&disk, |config| config.node.partitions = 0);
    let node = testing::start(options).await.unwrap_or_else(|error| panic!("{error}"));
    testing::wait_ready(&node).await;
    let kv = node.kv();
    let request = || RequestContext::until(Instant::now() + Duration::from_secs(20));
    for name in ["sql-1.1", "sql-2.1"] {
        let new = NewKeyspace {
            name: name.to_owned(),
            placement: Placement::Column,
            keys: Default::default(),
            compression: Default::default(),
            bounds: Vec::new(),
            settings: KeyspaceSettings::default(),
        };
        let home = TableHome { database: 1, ..TableHome::default() };
        KeyspaceAdmin::of(kv).make_keyspace(new, Some(home), &request()).await.unwrap();
    }
    let key = EncodedKey::from_parts(kv.context.system().keyspaces["sql-1.1"], b"k");
    let partition = kv.partition_of(&key).unwrap();
    let put = TxnPut {
        key: key.clone(),
        value: Some("v".into()),
        since: Timestamp::MAX,
        lifetime: None,
        is_locked: false,
    };
    let effects = Effects { writes: vec![put], ..Effects::default() };
    let begin = async || TxnId { begin: kv.timestamp(&request()).await.unwrap(), node: kv.context.node };
    let commit = |txn| TxnStep::Commit {
        txn,
        participants: Vec::new(),
        effects: effects.clone(),
        before: None,
        is_replicated: false,
        result: None,
        locked_since: None,
    };
    let step = async |step: TxnStep| kv.txn_step(partition, step, &request()).await.unwrap();
    let first = begin().await;
    let committed = step(commit(first)).await;
    assert!(matches!(committed, TxnApplied::Committed(_)), "{committed:?}");

    KeyspaceAdmin::of(kv)
        .keyspaces(KeyspaceRequest::Drop { name: "sql-1.1".to_owned() }, &request())
        .await
        .unwrap();
    let mut routes = kv.context.routes.subscribe();
    let forgotten = routes.wait_for(|routes| routes.table.map().partition_of(&key) != Some(partition));
    tokio::time::timeout_at(request().deadline, forgotten).await.unwrap().unwrap();

    let dropped = TxnApplied::Refused(Conflict::Dropped);
    let prepare = Prepare {
        txn: begin().await,
        anchor: partition,
        part: 0,
        effects: effects.clone(),
        is_draining: false,
        is_staged: false,
    };
    assert_eq!(step(TxnStep::Prepare(prepare)).await, dropped);
    assert_eq!(step(commit(begin().await)).await, dropped);
    assert_eq!(step(commit(first)).await, committed, "a repeated commit keeps its outcome");

    // The map now routes the key to a shared partition, which does not know the keyspace.
    let (at, error) = (begin().await.begin, trandb_replica::keyspace_dropped());
    let other = EncodedKey::from_parts(kv.context.system().keyspaces["sql-2.1"], b"k");
    for at in [None, Some(at)] {
        let gets = Vec::from([&key, &other].map(|key| KeyOp::Get { key: key.clone(), at }));
        assert!(kv.get_local(&gets[0], &request()).is_none());
        let replies = kv.execute(gets, &request()).await;
        assert_eq!(replies[0].result.as_ref().err(), Some(&error));
        assert!(replies[1].result.is_ok());
    }
    for partition in [None, Some(partition)] {
        let range =
            KeyRange::of(&ScanRequest { partition, ..ScanRequest::default() }, key.keyspace()).unwrap();
        assert_eq!(kv.scan_range(&range, 10, at, false, &request()).await.err().as_ref(), Some(&error));
    }
    node.shutdown().await;
}
