//! A disk that becomes read-only, before a write or in the middle of one.

use super::full_tests::{becomes, entry, indices, open};
use super::*;
use crate::disk::SimDisk;
use std::sync::mpsc;
use std::time::Duration;

#[test]
fn acknowledged_writes_survive_read_only_disk_at_any_point() {
    let (mut passed, mut failed) = (0, 0);
    for calls in 0..60 {
        let disk = SimDisk::new();
        let (mut wal, _) = open(&disk).unwrap();
        disk.read_only_after(calls);
        let mut acknowledged = 0;
        for index in 1..=20 {
            match wal.write(&[entry(index)]) {
                Ok(_) => {}
                Err(WalError::ReadOnly { .. }) => {
                    let again = wal.write(&[entry(index)]);
                    assert!(matches!(again, Err(WalError::ReadOnly { .. })), "{again:?}");
                    disk.make_writable();
                    wal.write(&[entry(index)]).unwrap();
                    passed += 1;
                }
                // The disk became read-only between a write and its sync, which is not retried.
                Err(WalError::Io { .. }) => {
                    assert!(wal.is_read_only());
                    disk.make_writable();
                    assert!(!wal.is_read_only());
                    assert!(matches!(wal.write(&[entry(index)]), Err(WalError::Poisoned)));
                    failed += 1;
                    break;
                }
                Err(error) => panic!("{error}"),
            }
            acknowledged = index;
        }
        disk.make_writable();
        disk.crash(calls);
        let found = indices(&open(&disk).unwrap().1);
        let last = found.last().copied().unwrap_or_default();
        assert!(
            [acknowledged, acknowledged + 1].contains(&last),
            "{last} found, {acknowledged} acknowledged"
        );
        assert!(found.into_iter().eq(1..=last));
    }
    assert!(passed > 10 && failed > 10, "{passed} writes had no effect, {failed} failed");
}

#[tokio::test]
async fn a_writer_waits_until_the_disk_is_writable() {
    let disk = SimDisk::new();
    let writer = Writer::threaded(open(&disk).unwrap().0, WriterOptions::default()).unwrap();
    writer.write(vec![entry(1)]).await.unwrap();
    disk.read_only_after(0);
    let (sender, receiver) = mpsc::channel();
    for index in 2..=5 {
        let sender = sender.clone();
        let done: Done = Box::new(move |written| sender.send((index, written.is_ok())).unwrap());
        assert!(writer.submit(vec![entry(index)], done).is_ok());
    }
    let mut waits = writer.full();
    becomes(&mut waits, true).await;
    assert!(matches!(&*waits.borrow(), Some(WalError::ReadOnly { .. })));
    assert!(receiver.try_recv().is_err() && writer.failed().borrow().is_none());
    disk.make_writable();
    becomes(&mut waits, false).await;
    writer.close();
    assert!(receiver.try_iter().eq((2..=5).map(|index| (index, true))));
    assert!(indices(&open(&disk).unwrap().1).into_iter().eq(1..=5));
}

#[tokio::test]
async fn sync_failure_is_deferred_until_disk_is_writable() {
    let disk = SimDisk::new();
    let writer = Writer::threaded(open(&disk).unwrap().0, WriterOptions::default()).unwrap();
    writer.write(vec![entry(1)]).await.unwrap();
    // Let the write succeed and its sync fail.
    disk.read_only_after(1);
    let (sender, receiver) = mpsc::channel();
    let submit = |index| {
        let sender = sender.clone();
        let done: Done = Box::new(move |written| sender.send((index, written.is_ok())).unwrap());
        assert!(writer.submit(vec![entry(index)], done).is_ok());
    };
    submit(2);
    let mut waits = writer.full();
    becomes(&mut waits, true).await;
    submit(3);
    tokio::time::sleep(Duration::from_millis(600)).await;
    assert!(receiver.try_recv().is_err() && writer.failed().borrow().is_none(), "it waits");
    disk.make_writable();
    becomes(&mut writer.failed(), true).await;
    writer.close();
    assert_eq!(receiver.try_iter().collect::<Vec<_>>(), [(2, false), (3, false)]);
    let found = indices(&open(&disk).unwrap().1);
    assert!(found == [1] || found == [1, 2], "{found:?}");
}
