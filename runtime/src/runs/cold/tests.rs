//! Copies of a data directory that share a cold directory.

use super::*;
use crate::datadir::{DataDir, raise_format};
use tempfile::TempDir;

const INSTANCE: InstanceId = InstanceId(7);

struct Machine {
    root: TempDir,
    random: Random,
}

impl Machine {
    /// With the data directory `a`.
    fn new(format: ClusterVersion) -> Self {
        let machine = Self { root: tempfile::tempdir().unwrap(), random: Random::seeded(1) };
        DataDir::open(&machine.path("a"), || INSTANCE.0).unwrap();
        raise_format(&machine.path("a"), format).unwrap();
        machine
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    /// A snapshot of the file system keeps the inodes.
    fn copy(&self, from: &str, to: &str, is_snapshot: bool) {
        fs::create_dir(self.path(to)).unwrap();
        for entry in fs::read_dir(self.path(from)).unwrap().map(Result::unwrap) {
            let target = self.path(to).join(entry.file_name());
            if is_snapshot && entry.file_name() == "LOCK" {
                fs::hard_link(entry.path(), target).unwrap();
            } else if entry.path().is_file() {
                fs::copy(entry.path(), target).unwrap();
            }
        }
    }

    /// Opens the cold tier, and deletes unlisted runs as a node does.
    fn start(&self, name: &str, listed: &[u64]) -> Result<ColdTier, ColdTierError> {
        let ids = Some(listed.iter().copied().collect());
        let tier = ColdTier::open(&self.path(name), &self.path("cold"), INSTANCE, ids, self.random.clone())?;
        tier.list()
            .unwrap()
            .into_iter()
            .filter(|id| !listed.contains(id))
            .for_each(|id| tier.delete(id).unwrap());
        Ok(tier)
    }

    fn subdirectories(&self) -> usize {
        fs::read_dir(self.path("cold")).unwrap().count()
    }
}

fn write(tier: &ColdTier, id: u64, text: &str) {
    let mut writer = tier.create(id).unwrap();
    writer.append(text.as_bytes()).unwrap();
    writer.finish().unwrap();
    RunStorage::open(tier, id).unwrap();
}

fn contents(tier: &ColdTier) -> Vec<String> {
    let text = |id| String::from_utf8(RunStorage::open(tier, id).unwrap().read(0).unwrap().unwrap().into());
    tier.list().unwrap().into_iter().map(|id| text(id).unwrap()).collect()
}

#[test]
fn the_owner_deletes_leftovers_and_never_reuses_an_id() {
    let machine = Machine::new(ClusterVersion::V8);
    let tier = machine.start("a", &[]).unwrap();
    write(&tier, 1, "kept");
    write(&tier, 2, "left by a crash");
    assert_eq!(contents(&machine.start("a", &[1]).unwrap()), ["kept"]);
    assert_eq!(machine.start("a", &[1]).unwrap().last_id(), 2);
    assert_eq!(machine.subdirectories(), 1);
}

#[test]
fn copies_neither_delete_nor_overwrite_the_runs_of_each_other() {
    for (is_snapshot, copy_writes_first) in [(false, false), (false, true), (true, false), (true, true)] {
        let machine = Machine::new(ClusterVersion::V8);
        let original = machine.start("a", &[]).unwrap();
        write(&original, 1, "shared");
        machine.copy("a", "b", is_snapshot);
        if !copy_writes_first {
            write(&original, 2, "original");
        }

        let copy = machine.start("b", &[1]).unwrap();
        write(&copy, 2, "copy");
        if copy_writes_first {
            write(&original, 2, "original");
        }
        copy.delete(1).unwrap();
        assert_eq!(contents(&machine.start("a", &[1, 2]).unwrap()), ["shared", "original"]);
        assert_eq!(contents(&machine.start("b", &[2]).unwrap()), ["copy"]);
    }
}

#[test]
fn a_snapshot_from_before_a_run_was_listed_does_not_delete_it() {
    let machine = Machine::new(ClusterVersion::V8);
    let original = machine.start("a", &[]).unwrap();
    write(&original, 1, "new");
    machine.copy("a", "b", true);
    original.maintain().unwrap();
    assert!(contents(&machine.start("b", &[]).unwrap()).is_empty());
    assert_eq!(contents(&original), ["new"]);
}

#[test]
fn a_copy_whose_run_was_deleted_refuses_to_start() {
    let machine = Machine::new(ClusterVersion::V8);
    let original = machine.start("a", &[]).unwrap();
    write(&original, 1, "old");
    machine.copy("a", "b", false);
    write(&original, 2, "merged");
    original.delete(1).unwrap();
    assert!(matches!(machine.start("b", &[1]), Err(ColdTierError::OlderCopy(_))));
    assert_eq!((contents(&original), machine.subdirectories()), (vec!["merged".to_owned()], 1));
}

#[test]
fn the_subdirectory_of_earlier_releases_stays_complete() {
    let machine = Machine::new(ClusterVersion::V7);
    write(&machine.start("a", &[]).unwrap(), 1, "old");
    machine.copy("a", "b", false);
    let tier = machine.start("a", &[1]).unwrap();
    write(&tier, 2, "temporary");
    write(&tier, 3, "before finalizing");
    tier.delete(2).unwrap();
    assert!(machine.start("b", &[1]).unwrap().create(3).is_err());
    assert!(!tier.is_fork_due());

    raise_format(&machine.path("a"), ClusterVersion::V8).unwrap();
    assert!(tier.is_fork_due());
    tier.maintain().unwrap();
    write(&tier, 4, "new");
    tier.delete(1).unwrap();
    assert_eq!(contents(&machine.start("a", &[3, 4]).unwrap()), ["before finalizing", "new"]);
    assert_eq!(contents(&machine.start("b", &[1]).unwrap()), ["old", "before finalizing"]);
}
