//! Changes of users that commit with a transaction, through the system group's commands.

use super::*;
use crate::access::{Password, UserChange};
use crate::backup::{Manifest, metadata_at};
use crate::jobs::{JobSpec, Primary};
use crate::metadata::JournalEntry;
use crate::stored::Applied;

const FIRST: TxnId = TxnId { begin: Timestamp(1), node: NodeId(1) };
const SECOND: TxnId = TxnId { begin: Timestamp(2), node: NodeId(2) };

struct Model {
    state: SystemState,
    index: u64,
}

impl Model {
    /// A cluster that has the administrator `ada`, and keeps its journal.
    fn new() -> Self {
        let state = SystemState { active_version: ClusterVersion::V13, ..SystemState::default() };
        let mut model = Self { state, index: 0 };
        model.accept(SystemCommand::Access(admin("ada")));
        model.accept(SystemCommand::Job(JobCommand::Hold {
            name: "test".into(),
            from: None,
            lasts_ms: 1000,
        }));
        model
    }

    fn apply(&mut self, command: SystemCommand) -> SystemApplied {
        self.index += 1;
        self.state.apply(self.index, command)
    }

    fn accept(&mut self, command: SystemCommand) {
        let applied = self.apply(command);
        assert!(!matches!(applied, SystemApplied::Refused(_) | SystemApplied::Blocked(..)), "{applied:?}");
    }

    fn roles(&self) -> Vec<&str> {
        self.state.access.roles.keys().map(String::as_str).collect()
    }

    fn journal(&self) -> Vec<JournalEntry> {
        self.state.jobs.journal.since(1).expect("is held").cloned().collect()
    }
}

fn admin(name: &str) -> AccessCommand {
    let password = Password {
        salt: [0; 16],
        iterations: 1,
        stored_key: [1; 32],
        server_key: [2; 32],
        is_normalized: true,
    };
    AccessCommand::put_admin(name.to_owned(), password)
}

fn role(name: &str) -> AccessCommand {
    AccessCommand::PutRole { name: name.to_owned(), grants: Vec::new(), was: None }
}

fn alter(user: &str, change: UserChange) -> AccessCommand {
    AccessCommand::AlterUser(user.to_owned(), change)
}

fn prepare(txn: TxnId, commands: Vec<AccessCommand>) -> SystemCommand {
    let command = AccessCommand::All(commands);
    SystemCommand::PrepareAccess(Arc::new(PreparedAccess { txn, catalog_version: 1, command }))
}

fn commit(txn: TxnId) -> SystemCommand {
    SystemCommand::ResolveAccess(txn, Some(Timestamp(100)))
}

#[test]
fn changes_take_effect_only_with_the_commit_of_their_transaction() {
    let mut model = Model::new();
    let before = model.state.metadata();
    model.accept(prepare(FIRST, vec![role("a b"), alter("ada", UserChange::Member("a b".into(), true))]));
    model.accept(commit(SECOND));
    assert_eq!((model.state.metadata(), model.journal()), (before, vec![]));

    let stored = crate::wire::generic::encode(&Applied { state: model.state, ..Applied::default() });
    model.state = crate::wire::generic::decode::<Applied>(&stored).expect("decodes").state;
    model.accept(commit(FIRST));
    assert!(model.state.access.users["ada"].roles.contains("a b"));

    let resolved = model.state.clone();
    model.accept(commit(FIRST));
    model.accept(SystemCommand::ResolveAccess(FIRST, None));
    assert_eq!(model.state, resolved);
}

#[test]
fn abort_discards_the_changes() {
    let mut model = Model::new();
    model.accept(prepare(FIRST, vec![role("lost")]));
    model.accept(SystemCommand::ResolveAccess(FIRST, None));
    model.accept(SystemCommand::Access(role("later")));
    assert_eq!((model.roles(), model.journal().len()), (vec!["later"], 1));
}

#[test]
fn prepare_is_refused_unless_all_changes_apply() {
    let new = |name: &str, is_role| AccessCommand::RequireNew { name: name.to_owned(), is_role };
    for (wrong, reason) in [
        (new("ada", false), "concurrently"),
        (new("early", false), "concurrently"),
        (new("missing", true), "concurrently"),
        (role("a\nb"), "not a valid name"),
        (alter("bob", UserChange::Disabled(false)), "no user bob"),
        (alter("ada", UserChange::Member("missing".into(), true)), "no role missing"),
        (alter("ada", UserChange::Connections(Some(0))), "at least 1"),
        (alter("ada", UserChange::ValidUntil(Some(1))), "no user would be left"),
    ] {
        let mut model = Model::new();
        let before = model.state.clone();
        let applied = model.apply(prepare(FIRST, vec![role("early"), wrong]));
        assert!(
            matches!(&applied, SystemApplied::Refused(why) if why.contains(reason)),
            "{reason}: {applied:?}"
        );
        assert_eq!(model.state, before);
    }
}

#[test]
fn only_the_final_state_needs_an_administrator() {
    let mut model = Model::new();
    model.accept(prepare(FIRST, vec![AccessCommand::DropUser { name: "ada".into() }, admin("bob")]));
    model.accept(commit(FIRST));
    assert!(model.state.access.users.keys().eq(["bob"]));
}

fn start_standby() -> SystemCommand {
    let primary = Primary { addresses: String::new(), tls_dir: None, credentials: None };
    SystemCommand::Job(JobCommand::Submit(1, Box::new(JobSpec::Standby(primary)), NodeId(1)))
}

#[test]
fn prepared_changes_block_all_other_changes_of_users() {
    for other in [SystemCommand::Access(role("other")), prepare(SECOND, vec![role("other")]), start_standby()]
    {
        let mut model = Model::new();
        model.accept(prepare(FIRST, vec![role("first")]));
        let prepared = model.state.clone();
        let stamped = SystemCommand::Stamped(Timestamp::ZERO, Box::new(other.clone()));
        assert_eq!(model.apply(stamped), SystemApplied::Blocked(FIRST, prepared.epoch));
        assert_eq!(model.state, prepared);
        model.accept(commit(FIRST));
        model.accept(other);
    }
}

#[test]
fn read_only_cluster_prepares_nothing() {
    let mut model = Model::new();
    model.accept(start_standby());
    assert!(matches!(model.apply(prepare(FIRST, vec![role("first")])), SystemApplied::Refused(_)));
}

#[test]
fn restore_has_the_changes_from_their_commit_timestamp_on() {
    let mut model = Model::new();
    let metadata = Some(model.state.metadata());
    model.accept(prepare(FIRST, vec![role("first")]));
    model.state.jobs.now = Timestamp(200);
    model.state.record(crate::metadata::MetadataChange::Keyspace(KeyspaceId::DEFAULT, None));
    model.accept(commit(FIRST));

    let chain = [Manifest {
        number: 1,
        base: 1,
        base_at: Timestamp::ZERO,
        cluster: ClusterId(1),
        cluster_version: 13,
        since: None,
        upto: Timestamp(200),
        metadata,
        changes: model.journal(),
        journal_next: 3,
        files: Vec::new(),
        origin: None,
        settings: None,
    }];
    let has_role = |at| metadata_at(&chain, Timestamp(at)).expect("applies").access.has_role("first");
    assert_eq!([99, 100].map(has_role), [false, true]);
}
