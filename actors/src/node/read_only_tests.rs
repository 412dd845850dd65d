//! Tests of a single node whose disk becomes read-only, and then writable again.

use super::disk_space_tests::{eventually, execute, is_there, put, reasons};
use super::{DiskWork, NodeOptions, StorageSource};
use crate::status::StatusReader;
use crate::testing;
use crate::testing::write;
use std::time::Duration;
use trandb_cluster::ErrorCode;
use trandb_runtime::disk::SimDisk;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn read_only_disk_rejects_only_writes_and_reports_why() {
    // The disk fails before a write, or between a write and its sync, which leaves its contents unknown.
    for (calls, is_lost) in [(0, false), (1, true)] {
        let disk = SimDisk::new();
        let options = testing::options(&disk, |_| ());
        let StorageSource::Injected { disk: given_disk, engine, identity, .. } = options.storage else {
            unreachable!()
        };
        let begin = || {
            let (disk, engine, identity) = (given_disk.clone(), engine.clone(), identity.clone());
            let storage = StorageSource::Injected { disk, engine, identity, work: DiskWork::Threads };
            testing::start(NodeOptions { storage, ..testing::options(&SimDisk::new(), |_| ()) })
        };
        let node = begin().await.unwrap_or_else(|error| panic!("{error}"));
        testing::wait_ready(&node).await;
        put(&node, "before").await.unwrap();

        disk.read_only_after(calls);
        let meeting = execute(&node, write("meeting", 100), Duration::from_millis(1500)).await.unwrap_err();
        // If a background write hits the read-only disk first, this one is refused.
        let is_refused = meeting.code == ErrorCode::Unavailable;
        assert!(is_refused || meeting.code == ErrorCode::Unknown, "{meeting}");
        eventually("the node says why", || reasons(&node).contains("the disk is read-only")).await;
        for _ in 0..3 {
            let refused = put(&node, "while read-only").await.unwrap_err();
            assert_eq!(refused.code, ErrorCode::Unavailable);
            assert!(refused.message.contains("the disk is read-only"), "{refused}");
            assert!(is_there(&node, "before").await);
            tokio::time::sleep(Duration::from_millis(300)).await;
        }

        disk.make_writable();
        let node = if is_lost {
            // A real process restarts the node by itself.
            let why = node.failed().await;
            assert!(why.rebuild && why.exit_code == 74, "{why:?}");
            node.shutdown().await;
            begin().await.unwrap_or_else(|error| panic!("{error}"))
        } else {
            node
        };
        eventually("the node is ready again", || StatusReader::of(node.kv()).health().ready).await;
        put(&node, "after").await.unwrap();
        assert!(is_there(&node, "before").await && !is_there(&node, "while read-only").await);
        if is_refused {
            assert!(!is_there(&node, "meeting").await, "a refused write has no effect");
        } else {
            assert!(is_lost || is_there(&node, "meeting").await, "it waited for the disk");
        }
        node.shutdown().await;
    }
}
