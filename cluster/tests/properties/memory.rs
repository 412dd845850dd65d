//! The actual memory use of keys, compared with a partition's estimate.

use bytes::Bytes;
use trandb_cluster::command::{Command, Condition, Write, WriteBatch};
use trandb_cluster::partition::PartitionState;
use trandb_cluster::{EncodedKey, KeyspaceId, Timestamp};

const KEYS: u64 = 1_000_000;

/// Keys that are written at once.
const BATCH: u64 = 1000;

/// Resident bytes of this process.
fn resident() -> u64 {
    let pages = std::fs::read_to_string("/proc/self/statm").expect("tests run on Linux");
    pages.split(' ').nth(1).and_then(|pages| pages.parse::<u64>().ok()).expect("a number") * 4096
}

/// Writes a new version of every key in scattered order, with 16-byte keys and 100-byte values.
fn write_all(state: &mut PartitionState) {
    for first in (0..KEYS).step_by(BATCH as usize) {
        let writes = (first..first + BATCH).map(|number| {
            let name = format!("{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
            let key = EncodedKey::from_parts(KeyspaceId::DEFAULT, name.as_bytes());
            Write::new(key, Some(Bytes::copy_from_slice(&[7; 100])), Condition::Any)
        });
        let index = state.applied() + 1;
        let (timestamp, writes) = (Timestamp(index * BATCH), writes.collect());
        state.apply(index, Command::Write(WriteBatch { timestamp, gc_floor: Timestamp(0), writes }));
    }
    drop(state.begin_flush());
    state.end_checkpoint(true);
}

/// `cargo test -p trandb-cluster --release --test properties keys_take -- --ignored --nocapture`
#[test]
#[ignore = "long/components: measures"]
fn keys_take() {
    let mut state = PartitionState::new();
    let before = resident();
    for versions in 1..=4 {
        write_all(&mut state);
        let takes = (resident() - before) / KEYS;
        println!("a key with {versions} versions takes {takes} bytes and says {}", state.bytes() / KEYS);
    }
}
