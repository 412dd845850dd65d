//! Checkpoint steps stay small regardless of the partition's size, because each one blocks all other work.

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

/// Runs a checkpoint. Returns the number of versions that each step put, and the number that each removed.
fn checkpoint(state: &mut PartitionState, removes_max: usize) -> (Vec<usize>, Vec<usize>) {
    state.begin_checkpoint();
    let puts = std::iter::from_fn(|| state.checkpoint_puts(usize::MAX)).map(|puts| puts.len()).collect();
    state.end_checkpoint(true);
    let removes = std::iter::from_fn(|| Some(state.checkpoint_removes(removes_max).len()));
    (puts, removes.take_while(|&removed| removed > 0).collect())
}

#[test]
fn a_step_of_a_checkpoint_is_bounded() {
    const KEYS: usize = 2 * KEYS_PER_STEP + 100;
    let mut state = PartitionState::new();
    write_all(&mut state, KEYS, b"old");
    assert_eq!(checkpoint(&mut state, usize::MAX), (vec![KEYS_PER_STEP, KEYS_PER_STEP, 100], vec![]));

    // After an overwrite is checkpointed, the old version is collected, and then removed by the next checkpoint.
    write_all(&mut state, KEYS, b"new");
    assert_eq!(checkpoint(&mut state, KEYS_PER_STEP), (vec![KEYS_PER_STEP, KEYS_PER_STEP, 100], vec![]));
    while state.gc_step(KEYS_PER_STEP) > 0 {}
    assert_eq!(checkpoint(&mut state, KEYS_PER_STEP), (vec![], vec![KEYS_PER_STEP, KEYS_PER_STEP, 100]));
}

/// How long each step takes. `cargo test -p trandb-cluster --release --test properties steps_take -- --ignored --nocapture`
#[test]
#[ignore = "long/components: measures"]
#[allow(clippy::disallowed_methods, reason = "it measures real time")]
fn steps_take() {
    const KEYS: usize = 1_000_000;
    let mut state = PartitionState::new();
    write_all(&mut state, KEYS, &[b'v'; 100]);
    checkpoint(&mut state, KEYS_PER_STEP);
    write_all(&mut state, KEYS, &[b'w'; 100]);
    checkpoint(&mut state, KEYS_PER_STEP);
    while state.gc_step(KEYS_PER_STEP) > 0 {}
    write_all(&mut state, KEYS, &[b'x'; 100]);

    let mut took = Vec::new();
    let mut step = |name: &'static str, step: &mut dyn FnMut() -> bool| {
        let began = std::time::Instant::now();
        let goes_on = step();
        took.push((began.elapsed(), name));
        goes_on
    };
    step("begin", &mut || state.begin_checkpoint().index > 0);
    let mut puts = Vec::new();
    while step("puts", &mut || state.checkpoint_puts(1 << 20).map(|some| puts.extend(some)).is_some()) {}
    step("end", &mut || {
        state.end_checkpoint(true);
        false
    });
    let mut removes = Vec::new();
    while step("removes", &mut || {
        let some = state.checkpoint_removes(4096);
        let goes_on = !some.is_empty();
        removes.extend(some);
        goes_on
    }) {}
    assert_eq!((puts.len(), removes.len()), (KEYS, KEYS));
    took.sort_unstable();
    let (half, most) = (took[took.len() / 2], took[took.len() - 1]);
    println!("{} steps, {half:?} at p50, {most:?} at most", took.len());
}
