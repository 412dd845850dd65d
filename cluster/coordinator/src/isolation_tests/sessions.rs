//! The shortcuts of SQL sessions: deferred snapshots, and values that come with a lock. Each test has another transaction commit at the
//! moment when the shortcut would go wrong.

use super::encoded;
use super::operations::KEYS;
use crate::memory::MemoryCluster;
use crate::sql;
use bytes::Bytes;
use futures_util::FutureExt;
use std::time::Duration;
use trandb_api::txn::{Control, Lock, LockRequest, LockResult, Mutation, ReadMode, Values};
use trandb_cluster::Error;
use trandb_cluster::txn::{Coordinator, Isolation, LockMode};

static KEY_BYTES: [[Bytes; 1]; 2] =
    [[Bytes::from_static(KEYS[0].as_bytes())], [Bytes::from_static(KEYS[1].as_bytes())]];
static FIRST: &[Bytes] = &KEY_BYTES[0];
static SECOND: &[Bytes] = &KEY_BYTES[1];

struct Session {
    memory: MemoryCluster,
    core: Coordinator,
}

fn commit_other(memory: &mut MemoryCluster, writes: &[(usize, &'static str)]) {
    let mut other = memory.coordinator(Isolation::ReadCommitted, false, None);
    for (key, value) in writes {
        other.write(encoded(KEYS[*key]), Some(Bytes::from_static(value.as_bytes())), None).expect("fits");
    }
    memory.commit(&other).expect("commits");
}

fn value(text: &'static str) -> Values {
    vec![Some(Bytes::from_static(text.as_bytes()))]
}

fn now<T>(operation: impl Future<Output = Result<T, Error>>) -> T {
    operation.now_or_never().expect("nothing waits").expect("succeeds")
}

impl Session {
    /// Both keys have the value `old`, and the transaction has only its ID.
    fn begin(isolation: Isolation) -> Self {
        let mut memory = MemoryCluster::default();
        commit_other(&mut memory, &[(0, "old"), (1, "old")]);
        let mut core = memory.coordinator(isolation, false, None);
        core.defer_snapshot();
        Self { memory, core }
    }

    fn get(&mut self, keys: &[Bytes], mode: ReadMode) -> Values {
        now(sql::read(&mut self.memory, &mut self.core, (&"default".into(), keys), mode))
    }

    fn request(&mut self, request: LockRequest<'_>) -> LockResult {
        now(sql::lock(&mut self.memory, &mut self.core, request))
    }

    fn lock(&mut self, keys: &[Bytes], mode: LockMode) -> Values {
        let (keyspace, lock) = (&"default".into(), Lock::Present(mode));
        match self.request(LockRequest::Keys { keyspace, keys, lock, wait: Duration::ZERO }) {
            LockResult::Values(values) => values,
            other => panic!("{other:?}"),
        }
    }

    fn lock_rows(&mut self, tries_latest: bool) -> LockResult {
        let (keyspace, mode, wait) = (&"default".into(), LockMode::Update, Duration::ZERO);
        self.request(LockRequest::Rows { keyspace, keys: FIRST, mode, filter: None, wait, tries_latest })
    }

    fn control(&mut self, control: Control) {
        now(sql::control(&mut self.memory, &mut self.core, control));
    }

    fn commits_write(&mut self) -> bool {
        let mutation = Mutation::new("default".into(), FIRST[0].clone(), Some("own".into()), false);
        now(sql::write(&mut self.memory, &mut self.core, &[mutation]));
        self.memory.commit(&self.core).is_ok()
    }
}

#[test]
fn the_first_read_sees_commits_after_the_id_was_issued() {
    for isolation in [Isolation::Statements, Isolation::Snapshot, Isolation::Serializable] {
        for reading in [ReadMode::Latest, ReadMode::Snapshot, ReadMode::Current, ReadMode::Checked] {
            let mut session = Session::begin(isolation);
            commit_other(&mut session.memory, &[(0, "new")]);
            assert_eq!(session.get(FIRST, reading), value("new"), "{isolation:?} {reading:?}");
            assert!(session.commits_write(), "{isolation:?} {reading:?}");
        }
    }
}

#[test]
fn a_single_snapshot_is_fixed_by_the_first_operation() {
    let mut session = Session::begin(Isolation::Snapshot);
    session.lock(FIRST, LockMode::Update);
    commit_other(&mut session.memory, &[(1, "new")]);
    assert_eq!(session.get(SECOND, ReadMode::Latest), value("old"));
}

#[test]
fn constraints_see_other_partitions_as_of_a_lock() {
    let mut session = Session::begin(Isolation::Statements);
    assert_eq!(session.get(SECOND, ReadMode::Snapshot), value("old"));
    commit_other(&mut session.memory, &[(1, "new")]);
    session.lock(FIRST, LockMode::Exclusive);
    assert_eq!(session.get(SECOND, ReadMode::Current), value("new"));
    assert_eq!(session.get(SECOND, ReadMode::Snapshot), value("old"));
}

#[test]
fn a_value_that_came_with_a_lost_lock_fails_the_commit() {
    for is_lost in [false, true] {
        let mut session = Session::begin(Isolation::Statements);
        assert_eq!(
            session.lock_rows(true),
            LockResult::Latest { value: Some("old".into()), is_locked: true }
        );
        if is_lost {
            commit_other(&mut session.memory, &[(0, "new"), (1, "new")]);
        }
        assert_eq!(session.lock(FIRST, LockMode::Update), value("old"));
        assert!(session.core.has_reused_values());
        assert_eq!(session.get(FIRST, ReadMode::Latest), value(if is_lost { "new" } else { "old" }));
        assert_eq!(session.commits_write(), !is_lost);
    }
}

#[test]
fn rows_that_are_locked_ahead_keep_both_versions() {
    for isolation in [Isolation::Statements, Isolation::Snapshot, Isolation::Serializable] {
        let mut session = Session::begin(isolation);
        session.get(SECOND, ReadMode::Snapshot);
        commit_other(&mut session.memory, &[(0, "new")]);
        assert_eq!(session.lock_rows(false), LockResult::Done);
        assert_eq!(session.get(FIRST, ReadMode::Snapshot), value("old"), "{isolation:?}");
        assert_eq!(session.lock(FIRST, LockMode::Update), value("new"), "{isolation:?}");
        assert!(!session.core.has_reused_values());
        assert_eq!(session.commits_write(), isolation == Isolation::Statements, "{isolation:?}");
    }
}

#[test]
fn a_stronger_lock_replaces_a_value_that_was_locked_ahead() {
    let mut session = Session::begin(Isolation::Statements);
    let keys =
        [FIRST, SECOND].map(|keys| ("default".into(), keys[0].clone(), Lock::Present(LockMode::KeyShare)));
    session.request(LockRequest::Together(&keys));
    commit_other(&mut session.memory, &[(0, "new")]);
    session.lock(FIRST, LockMode::Update);
    assert_eq!(session.lock(FIRST, LockMode::Update), value("new"));
}

#[test]
fn a_rollback_and_a_weak_lock_forget_their_values() {
    let mut session = Session::begin(Isolation::Statements);
    session.control(Control::Savepoints(1));
    session.lock(FIRST, LockMode::Update);
    session.control(Control::RollBack);
    session.lock(SECOND, LockMode::KeyShare);
    commit_other(&mut session.memory, &[(0, "new"), (1, "new")]);
    assert_eq!(session.lock(FIRST, LockMode::Update), value("new"));
    assert_eq!(session.lock(SECOND, LockMode::KeyShare), value("new"));
    assert!(session.commits_write());
}
