//! On a full disk the log waits without losing anything, and resumes when space is freed.

use super::*;
use crate::disk::{Disk, Full, SimDisk};
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::Duration;
use trandb_cluster::PartitionId;

const DIR: &str = "/wal";
const OPTIONS: WalOptions = WalOptions { segment_bytes: 4096, salt: 7 };

pub(super) fn open(disk: &SimDisk) -> Result<(Wal, Recovered), WalError> {
    Wal::open(Arc::new(disk.clone()), Path::new(DIR), OPTIONS)
}

pub(super) fn entry(index: u64) -> Record {
    let payload = vec![index as u8; 500].into();
    Record { group: PartitionId(1), kind: RecordKind::Entry, term: 3, index, payload }
}

pub(super) fn indices(recovered: &Recovered) -> Vec<u64> {
    recovered
        .groups
        .get(&PartitionId(1))
        .map(|group| group.entries.keys().copied().collect())
        .unwrap_or_default()
}

#[test]
fn write_to_full_disk_succeeds_after_space_is_freed() {
    for full in [Full::ToGrow, Full::ToChange] {
        let disk = SimDisk::new();
        let (mut wal, _) = open(&disk).unwrap();
        let mut refused = 0;
        for index in 1..=40 {
            // Some of these writes create a segment; others append to an existing one.
            disk.fill(Some(full));
            for _ in 0..index % 3 {
                match wal.write(&[entry(index)]) {
                    Ok(_) => break,
                    Err(WalError::Full { .. }) => refused += 1,
                    Err(error) => panic!("{error}"),
                }
            }
            disk.fill(None);
            // If the entry was already written, this replaces it with an identical one.
            wal.write(&[entry(index)]).unwrap();
        }
        assert!(refused > 3);
        disk.crash(refused);
        let (_, recovered) = open(&disk).unwrap();
        assert!(indices(&recovered).into_iter().eq(1..=40));
        let names = disk.read_dir(Path::new(DIR)).unwrap();
        assert!(names.iter().all(|name| name.extension().is_some_and(|it| it != "new")), "{names:?}");
    }
}

#[test]
fn crash_on_full_disk_keeps_acknowledged_writes() {
    for seed in 0..50 {
        let disk = SimDisk::new();
        let (mut wal, _) = open(&disk).unwrap();
        let mut acknowledged = 0;
        disk.fill((seed % 2 == 0).then_some(Full::ToGrow));
        for index in 1..=10 + seed {
            if index == 10 {
                disk.fill(Some(if seed % 3 == 0 { Full::ToChange } else { Full::ToGrow }));
            }
            match wal.write(&[entry(index)]) {
                Ok(_) => acknowledged = index,
                Err(WalError::Full { .. }) => break,
                Err(error) => panic!("{error}"),
            }
        }
        disk.crash(seed);
        disk.fill(None);
        let found = indices(&open(&disk).unwrap().1);
        let last = found.last().copied().unwrap_or_default();
        assert!(
            last == acknowledged || last == acknowledged + 1,
            "{last} found, {acknowledged} acknowledged"
        );
        assert!(found.into_iter().eq(1..=last));
    }
}

/// Waits until the watched error is set (`is_full`) or cleared.
pub(super) async fn becomes(full: &mut tokio::sync::watch::Receiver<Option<WalError>>, is_full: bool) {
    let waited = full.wait_for(|full| full.is_some() == is_full);
    tokio::time::timeout(Duration::from_secs(60), waited).await.expect("soon").expect("the writer runs");
}

#[tokio::test]
async fn writer_reports_full_disk_and_waits() {
    let disk = SimDisk::new();
    let (wal, _) = open(&disk).unwrap();
    let writer = Writer::threaded(wal, WriterOptions::default()).unwrap();
    writer.write(vec![entry(1)]).await.unwrap();
    disk.fill(Some(Full::ToChange));
    let (sender, receiver) = mpsc::channel();
    for index in 2..=20 {
        let sender = sender.clone();
        let done: Done = Box::new(move |written| sender.send((index, written.is_ok())).unwrap());
        assert!(writer.submit(vec![entry(index)], done).is_ok());
    }
    let mut full = writer.full();
    becomes(&mut full, true).await;
    // The writer still answers inspection requests.
    assert!(writer.stats().await.unwrap().segments > 0);
    assert!(receiver.try_recv().is_err(), "nothing is acknowledged");
    assert!(writer.failed().borrow().is_none());
    disk.fill(None);
    becomes(&mut full, false).await;
    writer.close();
    assert!(receiver.try_iter().eq((2..=20).map(|index| (index, true))));
    assert!(indices(&open(&disk).unwrap().1).into_iter().eq(1..=20));
}

#[tokio::test]
async fn closing_writer_stops_waiting_for_space() {
    let disk = SimDisk::new();
    let (wal, _) = open(&disk).unwrap();
    let writer = Writer::threaded(wal, WriterOptions::default()).unwrap();
    disk.fill(Some(Full::ToChange));
    let (sender, receiver) = mpsc::channel();
    for index in 1..=2 {
        let sender = sender.clone();
        let done: Done = Box::new(move |written| sender.send(written.is_ok()).unwrap());
        assert!(writer.submit(vec![entry(index)], done).is_ok());
    }
    becomes(&mut writer.full(), true).await;
    writer.close();
    assert_eq!(receiver.try_iter().collect::<Vec<_>>(), [false, false]);
}

#[tokio::test]
async fn failed_sync_is_not_treated_as_full_disk() {
    let disk = SimDisk::new();
    let (wal, _) = open(&disk).unwrap();
    let writer = Writer::threaded(wal, WriterOptions::default()).unwrap();
    disk.fail_next_sync();
    assert!(matches!(writer.write(vec![entry(1)]).await, Err(WalError::Io { action: "sync", .. })));
    assert!(matches!(writer.write(vec![entry(2)]).await, Err(WalError::Poisoned)));
    assert!(writer.full().borrow().is_none());
}
