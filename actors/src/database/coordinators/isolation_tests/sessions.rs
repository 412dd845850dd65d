//! The shortcuts of SQL sessions: deferred snapshots, and values that come with a lock. Each test has another transaction commit at the
//! moment when the shortcut would go wrong.

use super::super::session_ops;
use super::encoded;
use super::memory::Memory;
use super::operations::KEYS;
use bytes::Bytes;
use futures_util::FutureExt;
use std::time::Duration;
use trandb_backend::{KeyLocks, KeyReading, LockWait, SessionOp, SessionReply, SessionWrite};
use trandb_cluster::command::Condition;
use trandb_cluster::txn::{Coordinator, Isolation, Keep, LockMode, SqlOp, TxnOp};

static KEY_BYTES: [[Bytes; 1]; 2] =
    [[Bytes::from_static(KEYS[0].as_bytes())], [Bytes::from_static(KEYS[1].as_bytes())]];
static FIRST: &[Bytes] = &KEY_BYTES[0];
static SECOND: &[Bytes] = &KEY_BYTES[1];
const NO_WAIT: LockWait<'static> = LockWait { limit: Duration::ZERO, siblings: &[], is_cancelled: || false };

struct Session {
    memory: Memory,
    core: Coordinator,
}

fn commit_other(memory: &mut Memory, writes: &[(usize, &'static str)]) {
    let mut other = memory.begin(Isolation::ReadCommitted, false);
    for (key, value) in writes {
        other.write(encoded(KEYS[*key]), Some(Bytes::from_static(value.as_bytes())), None).expect("fits");
    }
    memory.commit(&other).expect("commits");
}

fn locks(keys: &[Bytes], mode: LockMode) -> KeyLocks<'_> {
    KeyLocks { keyspace: "default", keys, mode, keep: Keep::Present }
}

fn value(text: &'static str) -> SessionReply {
    SessionReply::Values(vec![Some(Bytes::from_static(text.as_bytes()))])
}

impl Session {
    /// Both keys have the value `old`, and the transaction has only its ID.
    fn begin(isolation: Isolation) -> Self {
        let mut memory = Memory::new();
        commit_other(&mut memory, &[(0, "old"), (1, "old")]);
        let mut core = memory.begin(isolation, false);
        core.defer_snapshot();
        Self { memory, core }
    }

    fn run(&mut self, op: SessionOp<'_>) -> SessionReply {
        let result = session_ops::run(&mut self.memory, &mut self.core, op).now_or_never();
        result.expect("nothing waits").expect("succeeds")
    }

    fn get(&mut self, keys: &[Bytes], reading: KeyReading) -> SessionReply {
        self.run(SessionOp::Get { keyspace: "default", keys, reading })
    }

    fn lock(&mut self, keys: &[Bytes], mode: LockMode) -> SessionReply {
        self.run(SessionOp::Lock { locks: locks(keys, mode), wait: NO_WAIT, verifies: false })
    }

    fn lock_rows(&mut self, tries_latest: bool) -> SessionReply {
        let locks = locks(FIRST, LockMode::Update);
        self.run(SessionOp::LockRows { locks, wait: NO_WAIT, filter: None, tries_latest })
    }

    fn commits_write(&mut self) -> bool {
        let (keyspace, key, value) = ("default".into(), FIRST[0].clone(), Some("own".into()));
        self.run(SessionOp::Write(&[SessionWrite {
            record: None,
            keyspace,
            key,
            value,
            condition: Condition::Any,
            lifetime: None,
        }]));
        self.memory.commit(&self.core).is_some()
    }
}

#[test]
fn the_first_read_sees_commits_after_the_id_was_issued() {
    for isolation in [Isolation::Statements, Isolation::Snapshot, Isolation::Serializable] {
        for reading in [KeyReading::Latest, KeyReading::Snapshot, KeyReading::Current, KeyReading::Checked] {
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
    assert_eq!(session.get(SECOND, KeyReading::Latest), value("old"));
}

#[test]
fn constraints_see_other_partitions_as_of_a_lock() {
    let mut session = Session::begin(Isolation::Statements);
    assert_eq!(session.get(SECOND, KeyReading::Snapshot), value("old"));
    commit_other(&mut session.memory, &[(1, "new")]);
    session.lock(FIRST, LockMode::Exclusive);
    assert_eq!(session.get(SECOND, KeyReading::Current), value("new"));
    assert_eq!(session.get(SECOND, KeyReading::Snapshot), value("old"));
}

#[test]
fn a_value_that_came_with_a_lost_lock_fails_the_commit() {
    for is_lost in [false, true] {
        let mut session = Session::begin(Isolation::Statements);
        assert_eq!(session.lock_rows(true), value("old"));
        if is_lost {
            commit_other(&mut session.memory, &[(0, "new"), (1, "new")]);
        }
        assert_eq!(session.lock(FIRST, LockMode::Update), value("old"));
        assert!(session.core.has_reused_values());
        assert_eq!(session.get(FIRST, KeyReading::Latest), value(if is_lost { "new" } else { "old" }));
        assert_eq!(session.commits_write(), !is_lost);
    }
}

#[test]
fn rows_that_are_locked_ahead_keep_both_versions() {
    for isolation in [Isolation::Statements, Isolation::Snapshot, Isolation::Serializable] {
        let mut session = Session::begin(isolation);
        session.get(SECOND, KeyReading::Snapshot);
        commit_other(&mut session.memory, &[(0, "new")]);
        assert_eq!(session.lock_rows(false), SessionReply::Done);
        assert_eq!(session.get(FIRST, KeyReading::Snapshot), value("old"), "{isolation:?}");
        assert_eq!(session.lock(FIRST, LockMode::Update), value("new"), "{isolation:?}");
        assert!(!session.core.has_reused_values());
        assert_eq!(session.commits_write(), isolation == Isolation::Statements, "{isolation:?}");
    }
}

#[test]
fn a_stronger_lock_replaces_a_value_that_was_locked_ahead() {
    let mut session = Session::begin(Isolation::Statements);
    session.run(SessionOp::LockTogether(&[FIRST, SECOND].map(|keys| locks(keys, LockMode::KeyShare))));
    commit_other(&mut session.memory, &[(0, "new")]);
    session.run(SessionOp::Lock { locks: locks(FIRST, LockMode::Update), wait: NO_WAIT, verifies: true });
    assert_eq!(session.lock(FIRST, LockMode::Update), value("new"));
}

#[test]
fn a_rollback_and_a_weak_lock_forget_their_values() {
    let mut session = Session::begin(Isolation::Statements);
    session.run(SessionOp::Other(&TxnOp::Sql(SqlOp::Savepoints(1))));
    session.lock(FIRST, LockMode::Update);
    session.run(SessionOp::Other(&TxnOp::Sql(SqlOp::RollBack)));
    session.lock(SECOND, LockMode::KeyShare);
    commit_other(&mut session.memory, &[(0, "new"), (1, "new")]);
    assert_eq!(session.lock(FIRST, LockMode::Update), value("new"));
    assert_eq!(session.lock(SECOND, LockMode::KeyShare), value("new"));
    assert!(session.commits_write());
}
