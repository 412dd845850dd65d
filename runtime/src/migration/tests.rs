//! Directories that the archived releases do not have. `tests/processes/upgrades/archives.rs` migrates those.

use super::*;
use crate::engine::tests::large;
use trandb_cluster::partition::{Manifest, PartitionHeader};
use trandb_cluster::raft::MembershipAt;
use trandb_cluster::stored::StoredMeta;
use trandb_cluster::wire;

struct Directory(DataDir, #[expect(dead_code, reason = "it deletes the directory")] tempfile::TempDir);

impl Directory {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        Self(DataDir::open(dir.path(), || 5).expect("opens"), dir)
    }

    /// With an old sled database that has these metas, by slot.
    fn old(metas: &[(u32, Vec<u8>)]) -> Self {
        let directory = Self::new();
        let db = open_db(&directory.0.path().join(Old::Sled.dir())).expect("opens");
        for (slot, meta) in metas {
            let tree = db.open_tree(format!("p{slot:08x}")).expect("opens");
            let bytes = [&(meta.len() as u32).to_be_bytes()[..], meta].concat();
            for (number, chunk) in (0_u32..).zip(bytes.chunks(4096)) {
                tree.insert([&[0xff, 0xff][..], &number.to_be_bytes()].concat(), chunk).expect("writes");
            }
        }
        db.flush().expect("flushes");
        directory
    }

    fn open(&self, kind: EngineKind) -> Result<Arc<dyn Engine>, MigrationError> {
        let wal = WalOptions { segment_bytes: 64 << 10, salt: 5 };
        Migration { directory: &self.0, cipher: None, wal }.open(kind)
    }

    fn refusal(&self, kind: EngineKind) -> (u8, String) {
        self.open(kind).err().map(|error| (error.exit_code(), error.to_string())).expect("is refused")
    }

    fn mark(&self, text: &str) {
        fs::write(self.0.path().join(MARKER), text).expect("writes");
    }
}

fn meta(index: u64, manifest: &Manifest) -> Vec<u8> {
    let header = PartitionHeader { index, ..PartitionHeader::default() };
    wire::encode(&StoredMeta::new(&header, &MembershipAt::default(), manifest, BTreeMap::new()))
}

#[test]
fn only_the_valid_generation_of_each_partition_is_kept() {
    let (wide, at) = (1 << 31 | 70_000, |index| meta(index, &Manifest::default()));
    let directory = Directory::old(&[
        (1 | 1 << 16, at(11)),
        (1 | 2 << 16, at(12)),
        (2, wire::encode(&3_u16)),
        (2 | 2 << 16, at(22)),
        (2 | 3 << 16, at(23)),
        (3 | 2 << 16, at(32)),
        (wide, wire::encode(&4_u16)),
        (wide | 1 << 29, at(74)),
        (wide | 2 << 29, at(75)),
    ]);
    let engine = directory.open(EngineKind::Sled).expect("migrates");
    let stored = |id: PartitionId| (id.0, engine.meta(id).expect("reads").expect("is listed").to_vec());
    let all: Vec<_> = engine.partitions().expect("lists").into_iter().map(stored).collect();
    assert_eq!(all, [(1, at(11)), (2, at(23)), (70_000, at(74))]);
}

#[test]
fn a_missing_run_stops_the_migration_and_leaves_the_old_engine() {
    let manifest = Manifest { runs: vec![Default::default()], ..Manifest::default() };
    let directory = Directory::old(&[(1 | 1 << 16, meta(5, &manifest))]);
    for _ in 0..2 {
        let (code, message) = directory.refusal(EngineKind::Sled);
        assert!(code == 65 && message.contains("run 0 is missing"), "{message}");
    }
}

#[test]
fn an_undecodable_meta_is_damage() {
    let (code, message) = Directory::old(&[(1 | 1 << 16, large(9000).to_vec())]).refusal(EngineKind::Sled);
    assert!(code == 65 && message.contains("p1"), "{message}");
}

#[test]
fn an_engine_that_was_never_created_has_no_checkpoints() {
    for marker in ["fjall\n", "sled\nleft over: fjall\n"] {
        let directory = Directory::new();
        directory.mark(marker);
        assert_eq!(directory.open(EngineKind::Sled).expect("opens").partitions().expect("lists"), []);
    }
}

#[test]
fn an_edited_marker_loses_nothing() {
    let directory = Directory::new();
    directory.open(EngineKind::Sled).expect("opens").commit(PartitionId(1), b"meta").expect("commits");
    for (text, code) in [("sled\n", 78), ("fjall\n", 78), ("", 65), ("rocks\n", 65)] {
        directory.mark(text);
        assert_eq!(directory.refusal(EngineKind::Sled).0, code, "{text:?}");
    }
    fs::remove_file(directory.0.path().join(MARKER)).expect("is there");
    assert_eq!(
        directory.open(EngineKind::Sled).expect("opens").partitions().expect("lists"),
        [PartitionId(1)]
    );
    assert!(directory.0.path().join(MARKER).exists());

    // A copy from before the migration was restored over the directory.
    drop(open_db(&directory.0.path().join(Old::Sled.dir())).expect("opens"));
    fs::remove_file(directory.0.path().join(MARKER)).expect("is there");
    assert_eq!(directory.refusal(EngineKind::Sled).0, 78);
}

#[test]
fn the_memory_engine_refuses_a_directory_with_checkpoints() {
    let directory = Directory::new();
    for kind in [EngineKind::Memory, EngineKind::Memory, EngineKind::Sled] {
        directory.open(kind).expect("has nothing to lose");
    }
    assert_eq!(directory.refusal(EngineKind::Memory).0, 78);
    assert_eq!(Directory::old(&[]).refusal(EngineKind::Memory).0, 78);
}
