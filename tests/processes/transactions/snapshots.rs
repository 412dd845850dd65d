//! The snapshot of an open transaction is retained, however short the history is.

use crate::harness::{Cluster, eventually};
use std::time::{Duration, Instant};
use trandb_client::blocking::Txn;
use trandb_client::{ErrorCode, ScanRequest, TxnOptions};

const KEYS: usize = 12;

/// The history retention of these nodes, which is the configurable minimum.
const HISTORY: Duration = Duration::from_secs(1);

fn values(txn: &Txn) -> Vec<bytes::Bytes> {
    (0..KEYS).map(|key| txn.get(format!("k/{key}")).expect("is read").expect("is there").value).collect()
}

#[test]
#[ignore = "ci"]
fn a_snapshot_outlives_the_history_in_partitions_of_all_nodes() {
    let history = ("TRANDB_STORAGE__HISTORY_MS", HISTORY.as_millis().to_string());
    let cluster = Cluster::start_with(3, &["--partitions", "6"], vec![history]);
    cluster.wait_spread();
    let clients: Vec<_> = cluster.nodes.iter().map(|node| node.client()).collect();
    clients[0].put("still", "here").expect("is written");
    for key in 0..KEYS {
        clients[0].put(format!("k/{key}"), "old").expect("is written");
    }
    let read_only = TxnOptions { read_only: true, ..TxnOptions::default() };
    let readers: Vec<_> =
        clients.iter().map(|client| client.begin_with(read_only).expect("opened")).collect();
    let writer = clients[1].begin().expect("opened");
    assert_eq!(writer.get("still").expect("is read").expect("is there").value, "here");

    let began = Instant::now();
    while began.elapsed() < 4 * HISTORY {
        for key in 0..KEYS {
            clients[key % 3].put(format!("k/{key}"), "new").expect("is written");
        }
        std::thread::sleep(HISTORY / 10);
    }
    for txn in &readers {
        assert_eq!(values(txn), ["old"; KEYS]);
        let scan = ScanRequest { prefix: "k/".into(), ..ScanRequest::default() };
        let page = txn.scan(scan).expect("is read");
        assert!(page.entries.len() == KEYS && page.entries.iter().all(|entry| entry.value == "old"));
    }
    writer.put("written", "late").expect("is buffered");
    writer.commit().expect("nothing has changed that it read");
    let then = readers[0].read_at();
    for txn in readers {
        txn.commit().expect("it lost nothing");
    }

    // No transaction uses the snapshot any more, so it can be collected. A read that came too early would retain it.
    std::thread::sleep(2 * HISTORY);
    let past = TxnOptions { at: Some(then), ..read_only };
    eventually("the past is forgotten", || {
        clients[0].put("k/0", "newer").map_err(|error| error.to_string())?;
        let txn = clients[0].begin_with(past).map_err(|error| error.to_string())?;
        match txn.get("k/0") {
            Err(error) if error.code == ErrorCode::Invalid => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
}
