//! Tests of both engines, and of sled's files.

use super::sled::{SLED_DIR, open_db};
use super::{Engine, EngineError, META_BYTES_MAX, MemoryEngine, SledEngine};
use bytes::Bytes;
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use trandb_cluster::PartitionId;

pub(super) const P: PartitionId = PartitionId(1);

/// Bytes that vary with their position, so that reordered chunks are detected.
pub(crate) fn large(bytes: usize) -> Bytes {
    (0..bytes).map(|place| (place / 7 + place / 4096) as u8).collect()
}

/// All files of a database on disk.
fn files(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).expect("is a directory") {
        let path = entry.expect("reads").path();
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// Copies a database's files, including empty directories.
pub(crate) fn copy(from: &Path) -> tempfile::TempDir {
    let to = tempfile::tempdir().expect("a directory");
    copy_into(from, to.path());
    to
}

fn copy_into(from: &Path, to: &Path) {
    for entry in fs::read_dir(from).expect("is a directory") {
        let entry = entry.expect("reads");
        let copied = to.join(entry.file_name());
        if entry.path().is_dir() {
            fs::create_dir(&copied).expect("makes");
            copy_into(&entry.path(), &copied);
        } else {
            fs::copy(entry.path(), copied).expect("copies");
        }
    }
}

/// Visits copies of a directory that each have one flipped bit, with a description of its place.
pub(crate) fn flipped_copies(dir: &Path, stride: usize, mut visit: impl FnMut(&Path, &str)) {
    for path in files(dir) {
        let (bytes, name) = (fs::read(&path).expect("is there"), path.strip_prefix(dir).expect("lies below"));
        // Preallocated space that was never written is not read.
        let end = bytes.iter().rposition(|&byte| byte != 0).map_or(0, |last| last + 1);
        for at in (0..end).step_by(stride) {
            let (rotten, mut flipped) = (copy(dir), bytes.clone());
            flipped[at] ^= 1 << (at % 8);
            fs::write(rotten.path().join(name), &flipped).expect("writes");
            visit(rotten.path(), &format!("{} at {at}", name.display()));
        }
    }
}

pub(super) fn open(dir: &Path) -> Result<SledEngine, EngineError> {
    SledEngine::open(dir, None)
}

/// A closed data directory in which `P` has this meta.
fn with_meta(meta: &[u8]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    open(dir.path()).and_then(|engine| engine.commit(P, meta)).expect("commits");
    dir
}

#[test]
fn metas_of_any_size_survive() {
    let dir = with_meta(b"");
    // Around the boundaries of chunks.
    for bytes in [0, 4088, 4089, 8184, 50_000, 3 << 20, 7] {
        open(dir.path()).and_then(|engine| engine.commit(P, &large(bytes))).expect("commits");
        assert_eq!(open(dir.path()).and_then(|engine| engine.meta(P)).expect("reads"), Some(large(bytes)));
    }
}

#[test]
fn a_meta_that_is_too_large_leaves_the_old_one() {
    let dir = tempfile::tempdir().expect("a directory");
    for engine in [&open(dir.path()).expect("opens") as &dyn Engine, &MemoryEngine::new()] {
        engine.commit(P, b"first").expect("commits");
        assert!(matches!(engine.commit(P, &vec![0; META_BYTES_MAX + 1]), Err(EngineError::Failed { .. })));
        assert_eq!(engine.meta(P).expect("reads").expect("is there"), "first");
    }
}

#[test]
fn open_failure_reports_its_cause() {
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(dir.path().join(SLED_DIR), b"no directory").expect("writes");
    let Err(error) = open(dir.path()) else { panic!("a file is no database") };
    assert!(matches!(error, EngineError::Io { action: "open", .. }), "{error:?}");
    assert_eq!(error.exit_code(), 74);
}

#[test]
fn a_lost_chunk_is_corruption_not_a_shorter_meta() {
    for lost in 0..3_u32 {
        let dir = with_meta(&large(9000));
        let db = open_db(&dir.path().join(SLED_DIR)).expect("opens");
        assert!(db.remove([P.0.to_be_bytes(), lost.to_be_bytes()].concat()).expect("removes").is_some());
        db.flush().expect("flushes");
        drop(db);
        let error = open(dir.path()).expect("opens").meta(P).expect_err("a hole");
        assert!(matches!(error, EngineError::Corrupt { partition: Some(P), .. }), "{error}");
        assert_eq!(error.exit_code(), 65);
    }
}

#[test]
fn unfinished_files_from_a_crash_are_not_corruption() {
    let dir = with_meta(b"meta");
    let sled = dir.path().join(SLED_DIR);
    let conf = fs::read(sled.join("conf")).expect("is there");
    for bytes in 0..=conf.len() {
        fs::write(sled.join("conf"), &conf[..bytes]).expect("writes");
        fs::write(sled.join("snap.00000000FFFFFFFF.generating"), &conf[..bytes]).expect("writes");
        assert_eq!(open(dir.path()).expect("opens").meta(P).expect("reads").expect("is there"), "meta");
        assert_eq!(fs::read(sled.join("conf")).expect("is there"), conf);
    }
}

#[test]
fn the_largest_pages_need_no_files_of_their_own() {
    let dir = with_meta(&large(3 << 20));
    assert_eq!(fs::read_dir(dir.path().join(SLED_DIR).join("blobs")).expect("is there").count(), 0);
}

/// Replaces the metas of the partitions in scattered order. Returns the size of sled's file after each round.
fn sizes_after_rounds(partitions: u32, rounds: u32, writes_per_sync: u32) -> Vec<u64> {
    let dir = tempfile::tempdir().expect("a directory");
    let engine = open(dir.path()).expect("opens");
    let round = |round| {
        for nth in 0..partitions {
            let meta = large(2000 + (round + nth) as usize % 100);
            engine.write(PartitionId(nth * 7919 % partitions), &meta).expect("writes");
            if nth % writes_per_sync == 0 {
                engine.sync().expect("syncs");
            }
        }
        fs::metadata(dir.path().join(SLED_DIR).join("db")).expect("is there").len()
    };
    (0..rounds).map(round).collect()
}

fn assert_levels_off(partitions: u32, rounds: u32, writes_per_sync: u32) {
    let sizes = sizes_after_rounds(partitions, rounds, writes_per_sync);
    println!("MiB after each round: {:?}", sizes.iter().map(|bytes| bytes >> 20).collect::<Vec<_>>());
    let (first, second) = sizes.split_at(sizes.len() / 2);
    let most = |sizes: &[u64]| sizes.iter().copied().max().expect("there are rounds");
    assert!(most(second) <= most(first) + most(first) / 10 + (1 << 20), "{sizes:?}");
    assert!(most(second) < u64::from(partitions) * 2048 * 6 + (4 << 20), "{sizes:?}");
}

#[test]
fn sleds_file_levels_off() {
    assert_levels_off(512, 24, 64);
}

#[test]
#[ignore = "long/components: takes minutes"]
fn sleds_file_levels_off_with_16384_partitions() {
    assert_levels_off(16_384, 16, 1);
}

#[derive(Debug, Clone)]
enum Step {
    Commit(u32, usize),
    Drop(u32),
    Reopen,
}

fn step() -> impl Strategy<Value = Step> {
    let partition = || prop_oneof![0..3_u32, Just(u32::MAX)];
    prop_oneof![
        6 => (partition(), prop_oneof![0..50_usize, 4000..13_000_usize]).prop_map(|(id, bytes)| Step::Commit(id, bytes)),
        2 => partition().prop_map(Step::Drop),
        1 => Just(Step::Reopen),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn engines_match_a_reference_map(steps in proptest::collection::vec(step(), 1..40)) {
        let (dir, memory, mut twin) = (tempfile::tempdir().expect("a directory"), MemoryEngine::new(), BTreeMap::new());
        let mut sled = open(dir.path()).expect("opens");
        for step in steps {
            match step {
                Step::Commit(id, bytes) => drop(twin.insert(PartitionId(id), large(bytes))),
                Step::Drop(id) => drop(twin.remove(&PartitionId(id))),
                Step::Reopen => {
                    drop(sled);
                    sled = open(dir.path()).expect("opens");
                }
            }
            for engine in [&sled as &dyn Engine, &memory] {
                match step {
                    Step::Commit(id, bytes) => engine.commit(PartitionId(id), &large(bytes)).expect("commits"),
                    Step::Drop(id) => engine.drop_partition(PartitionId(id)).expect("drops"),
                    Step::Reopen => {}
                }
                let meta = |id| (id, engine.meta(id).expect("reads").expect("is listed"));
                assert_eq!(engine.partitions().expect("lists").into_iter().map(meta).collect::<BTreeMap<_, _>>(), twin);
            }
        }
    }
}
