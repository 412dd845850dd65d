//! Disk failures: `strace` makes a sync of a real process fail.

use super::settings;
use crate::harness::{Node, Ports, eventually};
use bytes::Bytes;
use std::time::{Duration, Instant};
use trandb_client::blocking::Client;
use trandb_disk_trace::strace;

/// The log message of a process that restarts its node.
pub(crate) const RESTART_MESSAGE: &str = "the node restarts and recovers from disk";

/// The number of syncs per thread before one fails. The log's thread reaches it first, after the node has bootstrapped its cluster.
const GOOD_SYNCS: usize = 400;

/// The number of writes after the node has recovered, too few to trigger the next failure.
pub(crate) const MORE: usize = 50;

pub(crate) fn put(
    client: &Client,
    acknowledged: &mut Vec<String>,
    bytes: usize,
) -> Result<(), trandb_client::Error> {
    let key = format!("key {:06}", acknowledged.len());
    let value = Bytes::from(vec![b'v'; bytes]);
    client.put(&key, value)?;
    acknowledged.push(key);
    Ok(())
}

pub(crate) fn assert_present(client: &Client, acknowledged: &[String]) {
    for key in acknowledged {
        assert!(client.get(key).expect("is read").is_some(), "{key} was acknowledged");
    }
}

#[test]
#[ignore = "ci/system: needs strace"]
fn a_failed_sync_is_not_retried_and_the_node_restarts_itself() {
    strace::require();
    let folder = tempfile::tempdir().expect("a folder");
    let trace = folder.path().join("trace");
    let fault = format!("fdatasync:error=EIO:when={GOOD_SYNCS}");
    let wrapper = strace::faulty(&trace, &fault);
    let home = folder.path().join("node");
    let mut node = Node::start_by(wrapper, &home, Ports::free(1).remove(0), &[], settings::environment());
    node.wait_ready();
    let process = node.process_id();
    let client = node.client();
    let mut acknowledged = Vec::new();
    let until = Instant::now() + Duration::from_secs(120);
    while !node.log().contains(RESTART_MESSAGE) {
        assert!(Instant::now() < until, "no sync has failed");
        // An unacknowledged write may or may not be applied.
        let _ = put(&client, &mut acknowledged, 100);
    }
    node.wait_ready();
    for _ in 0..MORE {
        eventually("a write after the failure", || put(&client, &mut acknowledged, 100));
    }
    assert_present(&client, &acknowledged);
    assert_eq!(node.process_id(), process);
    node.kill9();
    node.restart();
    assert_present(&node.client(), &acknowledged);
}
