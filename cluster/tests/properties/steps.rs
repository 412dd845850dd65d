//! Checkpoint steps stay small regardless of the partition's size, because each one blocks all other work.

use crate::disk::Disk;
use bytes::Bytes;
use trandb_cluster::command::{Command, Condition, Write, WriteBatch};
use trandb_cluster::partition::PartitionState;
use trandb_cluster::{EncodedKey, KeyspaceId, Timestamp};

/// Keys that one step examines.
const KEYS_PER_STEP: usize = 256;

/// Keys that are written at once.
const BATCH: usize = 1000;

/// Writes every key once, and raises the GC floor so that no history is kept.
fn write_all(state: &mut PartitionState, keys: usize, value: &'static [u8]) {
    for first in (0..keys).step_by(BATCH) {
        let writes = (first..keys.min(first + BATCH)).map(|number| {
            let key = EncodedKey::from_parts(KeyspaceId::DEFAULT, format!("key-{number:012}").as_bytes());
            Write::new(key, Some(Bytes::from_static(value)), Condition::Any)
        });
        let index = state.applied() + 1;
        let timestamp = Timestamp(index * BATCH as u64);
        let batch = WriteBatch { timestamp, gc_floor: Timestamp(0), writes: writes.collect() };
        state.apply(index, Command::Write(batch));
    }
    let (index, floor) = (state.applied() + 1, state.last_timestamp());
    let batch = WriteBatch { timestamp: floor.plus(1), gc_floor: floor, writes: Vec::new() };
    state.apply(index, Command::Write(batch));
}

#[test]
fn a_step_of_a_checkpoint_is_bounded() {
    let (mut state, mut disk) = (PartitionState::new(), Disk::default());
    for value in [b"old", b"new"] {
        write_all(&mut state, 2 * KEYS_PER_STEP + 100, value);
        disk.begin(&mut state);
        let steps: Vec<_> =
            std::iter::from_fn(|| disk.step(&state, usize::MAX)).map(|step| step.len()).collect();
        assert_eq!(steps, [KEYS_PER_STEP, KEYS_PER_STEP, 100]);
        disk.commit(&mut state);
    }
}

/// How long each step takes. `cargo test -p trandb-cluster --release --test properties steps_take -- --ignored --nocapture`
#[test]
#[ignore = "long/components: measures"]
#[allow(clippy::disallowed_methods, reason = "it measures real time")]
fn steps_take() {
    const KEYS: usize = 1_000_000;
    let mut state = PartitionState::new();
    write_all(&mut state, KEYS, &[b'v'; 100]);
    let (mut flush, mut took, mut versions) = (state.begin_flush(), Vec::new(), 0);
    flush.sort();
    loop {
        let began = std::time::Instant::now();
        let Some(entries) = flush.next(&state, 1 << 20) else { break };
        took.push(began.elapsed());
        versions += entries.entries().count();
    }
    assert_eq!(versions, KEYS);
    took.sort_unstable();
    let (half, most) = (took[took.len() / 2], took[took.len() - 1]);
    println!("{} steps, {half:?} at p50, {most:?} at most", took.len());
}
