//! Golden scripts for three replicas of one partition: the responses, log writes, messages and requests of
//! each turn. `UPDATE_GOLDENFILES=1` regenerates the expected output.

use goldenscript::{Argument, ArgumentConsumer, Command, Context};
use std::collections::{BTreeMap, VecDeque};
use std::error::Error;
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::command::{Condition, Write, WriteOutcome};
use trandb_cluster::exits::Exits;
use trandb_cluster::partition::PartitionState;
use trandb_cluster::raft::{
    EntryLog, Group, GroupMessage, LogId, Membership, MembershipAt, NoArchive, Options, Record, Start, Vote,
};
use trandb_cluster::txn::HeldLock;
use trandb_cluster::txn::{self, LockMode, Prepare, TxnApplied, TxnPut, TxnStep};
use trandb_cluster::wire::{KeyOp, KeyResult, RangeScan};
use trandb_cluster::{EncodedKey, KeyspaceId, NodeId, PartitionId, Timestamp, TxnId};
use trandb_replica::{Effects, Input, LeaderResponse, LockCheck, LockOperation, Now, Replica, Reply, Stamps};

const LEASE: Duration = Duration::from_millis(600);

#[test]
fn replicas_of_a_partition() {
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/turns/scripts");
    let mut scripts: Vec<_> =
        std::fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    scripts.sort();
    assert!(!scripts.is_empty());
    for script in scripts {
        goldenscript::run(&mut Runner::default(), &script)
            .unwrap_or_else(|error| panic!("{}: {error}", script.display()));
    }
}

struct Node {
    replica: Replica<u64>,
    /// Syncs in progress: their number, and the messages to send when they complete.
    syncing: VecDeque<(u64, Vec<(NodeId, GroupMessage)>)>,
    /// The inputs of the next turn.
    inputs: Vec<Input<u64>>,
    /// The batches that wait for timestamps.
    stamping: VecDeque<u64>,
    /// The orphans that it has reported.
    orphans: Vec<TxnId>,
    /// The checks of lock holders that wait for an answer.
    checks: Vec<LockCheck>,
}

pub(crate) struct Runner {
    nodes: BTreeMap<NodeId, Node>,
    /// Messages in flight, with sender and receiver.
    sent: VecDeque<(NodeId, NodeId, GroupMessage)>,
    /// A node that takes no turns and loses all messages.
    frozen: Option<NodeId>,
    time: Duration,
    next_caller: u64,
    exits: Exits,
    /// The locks that the next leader gathers.
    pub(crate) held: Vec<HeldLock>,
}

impl Default for Runner {
    fn default() -> Self {
        let ids = [1, 2, 3].map(NodeId);
        let nodes = ids.map(|me| {
            let applied =
                MembershipAt { id: LogId { term: 1, index: 1 }, membership: Membership::of_voters(ids) };
            let options = Options {
                me,
                lease: LEASE,
                heartbeat: Duration::from_millis(250),
                spread: Duration::from_millis(100),
                votes_from: Duration::ZERO,
                seed: me.0,
            };
            let log = EntryLog::new(applied.id, [], Box::new(NoArchive));
            let start = Start { vote: Vote { term: 1, node: None }, committed: 1, applied, log };
            let group = Group::new(options, start, Duration::ZERO).unwrap();
            let mut state = PartitionState::default();
            state.skip(1);
            let replica = Replica::new(PartitionId(1), me, group, state, 1000);
            (
                me,
                Node {
                    replica,
                    syncing: VecDeque::new(),
                    inputs: Vec::new(),
                    stamping: VecDeque::new(),
                    orphans: Vec::new(),
                    checks: Vec::new(),
                },
            )
        });
        let time = Duration::from_secs(1);
        Self {
            nodes: nodes.into(),
            sent: VecDeque::new(),
            frozen: None,
            time,
            next_caller: 1,
            exits: Exits::default(),
            held: Vec::new(),
        }
    }
}

fn next(args: &mut ArgumentConsumer<'_>) -> Result<String, Box<dyn Error>> {
    Ok(args.next_pos().ok_or("an argument is missing")?.to_owned())
}

fn node(text: &str) -> Result<NodeId, Box<dyn Error>> {
    Ok(NodeId(text.strip_prefix('n').ok_or_else(|| format!("{text} is no node"))?.parse()?))
}

pub(crate) fn key(text: &str) -> EncodedKey {
    EncodedKey::from_parts(KeyspaceId::DEFAULT, text.as_bytes())
}

/// A transaction that begins at the timestamp `text`. It runs on n1, or on the node that follows a hyphen.
fn txn(text: &str) -> Result<TxnId, Box<dyn Error>> {
    let (begin, node) = text.split_once('-').unwrap_or((text, "1"));
    Ok(TxnId { begin: Timestamp(begin.parse()?), node: NodeId(node.parse()?) })
}

fn show_record(record: &Record) -> String {
    match record {
        Record::Entry(id, _) => format!("entry {id}"),
        Record::Vote(Vote { term, node }) => {
            format!("term {term}, vote for {}", node.map_or("nobody".to_owned(), |node| node.to_string()))
        }
        Record::Committed(index) => format!("committed {index}"),
        Record::Restart(at) => format!("restart at {}", at.id),
    }
}

fn show_result(result: &Result<KeyResult, trandb_cluster::Error>) -> String {
    match result {
        Ok(KeyResult::Write(WriteOutcome::Done { version, .. })) => format!("done @{version}"),
        Ok(KeyResult::Value(Some(found))) => {
            format!("{}@{}", String::from_utf8_lossy(&found.value), found.version)
        }
        Ok(KeyResult::Value(None)) => "nothing".to_owned(),
        Ok(other) => format!("{other:?}"),
        Err(error) => error.to_string(),
    }
}

fn show_reply(reply: &Reply) -> String {
    match reply {
        Reply::Keys(LeaderResponse::Done(results)) => {
            results.iter().map(show_result).collect::<Vec<_>>().join(", ")
        }
        Reply::Keys(LeaderResponse::NotLeader { leader: Some(leader) }) => format!("ask {leader}"),
        Reply::Keys(LeaderResponse::NotLeader { leader: None }) => "no leader".to_owned(),
        Reply::Keys(LeaderResponse::CutOff(why) | LeaderResponse::Failed(why)) => why.to_string(),
        Reply::Group(Ok(())) => "done".to_owned(),
        Reply::Group(Err(why)) => why.clone(),
        other => format!("{other:?}"),
    }
}

impl Runner {
    pub(crate) fn state(&self, node: u64) -> &PartitionState {
        self.nodes[&NodeId(node)].replica.state()
    }

    fn at(&mut self, id: NodeId) -> &mut Node {
        self.nodes.get_mut(&id).expect("one of three")
    }

    /// Queues an input, and runs a turn unless the input may be deferred.
    fn give(&mut self, id: NodeId, input: Input<u64>) -> String {
        let node = self.at(id);
        let waits = input.may_wait(node.replica.batching_policy());
        node.inputs.push(input);
        if waits { format!("{id} waits\n") } else { self.turn(id) }
    }

    fn turn(&mut self, id: NodeId) -> String {
        if self.frozen == Some(id) {
            return String::new();
        }
        let now = Now {
            time: self.time,
            clock_ms: self.time.as_millis() as u64,
            lease: LEASE,
            exits: self.exits.clone(),
            ..Now::default()
        };
        let node = self.at(id);
        let inputs = std::mem::take(&mut node.inputs);
        let effects = node.replica.turn(&now, inputs).expect("nothing is damaged");
        self.execute_effects(id, effects)
    }

    fn execute_effects(&mut self, id: NodeId, effects: Effects<u64>) -> String {
        let mut text = String::new();
        for (caller, reply) in effects.answers {
            let _ = writeln!(text, "{id} answers #{caller}: {}", show_reply(&reply));
        }
        if !effects.applied.is_empty() {
            let applied: Vec<String> = effects.applied.iter().map(LogId::to_string).collect();
            let _ = writeln!(text, "{id} applies {}", applied.join(", "));
        }
        if let Some(Stamps { batch, count }) = effects.stamps {
            self.at(id).stamping.push_back(batch);
            let _ = writeln!(text, "{id} wants timestamps: {count}");
        }
        for push in effects.pushes {
            let _ = writeln!(text, "{id} pushes {} (push {})", push.by.txn.begin, push.number);
        }
        self.at(id).orphans.extend(effects.orphans.iter().map(|orphan| orphan.txn));
        self.at(id).checks.extend(effects.lock_checks);
        if let Some(term) = effects.gather_locks {
            let locks = std::mem::take(&mut self.held);
            self.at(id).inputs.push(Input::LocksGathered { term, locks, spans: Vec::new() });
            text += &self.turn(id);
        }
        if let Some(number) = effects.number {
            let records: Vec<String> = effects.records.iter().map(show_record).collect();
            let _ = writeln!(text, "{id} writes {}", records.join("; "));
            self.at(id).syncing.push_back((number, effects.promises));
        }
        for (to, message) in effects.messages {
            let _ = writeln!(text, "{id} to {to}: {message}");
            self.sent.push_back((id, to, message));
        }
        text
    }

    fn sync(&mut self, id: NodeId) -> String {
        let mut text = String::new();
        while let Some((number, promises)) = self.at(id).syncing.pop_front() {
            for (to, message) in promises {
                let _ = writeln!(text, "{id} to {to}: {message}");
                self.sent.push_back((id, to, message));
            }
            text += &self.give(id, Input::Synced(number));
        }
        text
    }

    /// Delivers the messages now in flight that `wanted` selects.
    fn deliver(&mut self, wanted: impl Fn(NodeId, NodeId) -> bool) -> String {
        let mut text = String::new();
        for (from, to, message) in std::mem::take(&mut self.sent) {
            if self.frozen == Some(to) {
                continue;
            }
            if wanted(from, to) {
                text += &self.give(to, Input::Peer(from, message));
            } else {
                self.sent.push_back((from, to, message));
            }
        }
        text
    }

    /// Delivers messages and completes syncs until none is left.
    fn settle(&mut self) -> String {
        let mut text = String::new();
        while !self.sent.is_empty() || self.nodes.values().any(|node| !node.syncing.is_empty()) {
            text += &self.deliver(|_, _| true);
            for id in [1, 2, 3].map(NodeId) {
                text += &self.sync(id);
            }
        }
        text
    }

    fn pass(&mut self, time: Duration) -> String {
        self.time += time;
        let due: Vec<NodeId> = self
            .nodes
            .iter()
            .filter(|(_, node)| node.replica.next_due() <= self.time)
            .map(|(&id, _)| id)
            .collect();
        due.into_iter().map(|id| self.turn(id)).collect()
    }

    fn keys(&mut self, id: NodeId, ops: Vec<KeyOp>) -> String {
        self.call(id, |caller| Input::Keys { ops: Arc::new(ops), refused: None, caller })
    }

    pub(crate) fn call(&mut self, id: NodeId, input: impl FnOnce(u64) -> Input<u64>) -> String {
        let caller = self.next_caller;
        self.next_caller += 1;
        self.give(id, input(caller))
    }
}

impl goldenscript::Runner for Runner {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        let mut args = command.consume_args();
        let text = match command.name.as_str() {
            // lead NODE: runs only this node's timers until it is elected, and settles.
            "lead" => {
                let id = node(&next(&mut args)?)?;
                while !self.at(id).replica.group().is_ready_leader() {
                    self.time = self.time.max(self.at(id).replica.next_due());
                    self.turn(id);
                    self.settle();
                }
                format!("{id} leads in term {}", self.at(id).replica.group().term())
            }
            // put NODE KEY=VALUE...
            "put" => {
                let id = node(&next(&mut args)?)?;
                let mut ops = Vec::new();
                for argument in args.by_ref() {
                    let Argument::KeyValue(name, value) = argument else { return Err("KEY=VALUE".into()) };
                    let value = Some(bytes::Bytes::copy_from_slice(value.as_bytes()));
                    ops.push(KeyOp::Write(Write::new(key(name), value, Condition::Any)));
                }
                self.keys(id, ops)
            }
            // get NODE KEY [SNAPSHOT]. Reports whether it could be served without a turn.
            "get" => {
                let (id, name) = (node(&next(&mut args)?)?, next(&mut args)?);
                let at = args.next_pos().map(str::parse).transpose()?.map(Timestamp);
                let ops = vec![KeyOp::Get { key: key(&name), at }];
                let at_once = self.nodes[&id].replica.read_inline(&ops, self.time, LEASE);
                let at_once = at_once
                    .map(|results| format!("{id} could answer at once: {}\n", show_result(&results[0])));
                at_once.unwrap_or_default() + &self.keys(id, ops)
            }
            // stamp NODE TIMESTAMP: the first of the timestamps that it wants.
            "stamp" => {
                let (id, first) = (node(&next(&mut args)?)?, next(&mut args)?.parse()?);
                let batch = self.at(id).stamping.pop_front().ok_or("no timestamps are wanted")?;
                self.give(id, Input::Stamped(batch, Ok(Timestamp(first))))
            }
            // announce NODE: a follower has asked for the read index.
            "announce" => {
                let (id, time) = (node(&next(&mut args)?)?, self.time);
                self.at(id).replica.group_mut().announce_commit(time);
                self.turn(id)
            }
            "sync" => {
                let id = node(&next(&mut args)?)?;
                self.sync(id)
            }
            // deliver FROM TO
            "deliver" => {
                let (from, to) = (node(&next(&mut args)?)?, node(&next(&mut args)?)?);
                self.deliver(|sender, receiver| (sender, receiver) == (from, to))
            }
            // lose NODE: drops the messages in flight from and to the node.
            "lose" => {
                let id = node(&next(&mut args)?)?;
                self.sent.retain(|(from, to, _)| *from != id && *to != id);
                String::new()
            }
            "freeze" | "wake" => {
                let id = node(&next(&mut args)?)?;
                self.frozen = (command.name == "freeze").then_some(id);
                String::new()
            }
            "settle" => self.settle(),
            // pass MS: advances the time, and runs the turns that are due.
            "pass" => {
                let time = Duration::from_millis(next(&mut args)?.parse()?);
                self.pass(time)
            }
            // hand_over FROM TO
            "hand_over" => {
                let (from, to) = (node(&next(&mut args)?)?, node(&next(&mut args)?)?);
                self.call(from, |caller| Input::HandOver { to, caller })
            }
            // lock NODE TXN KEY. Reports whether it could be granted without a turn.
            "lock" => {
                let (id, txn) = (node(&next(&mut args)?)?, txn(&next(&mut args)?)?);
                let (keys, mode, time) = (vec![key(&next(&mut args)?)], LockMode::Exclusive, self.time);
                match self.at(id).replica.lock_inline(txn, &keys, mode, time, LEASE) {
                    Some(answer) => format!("{id} answers at once: {answer:?}\n"),
                    None => self.call(id, |caller| Input::Lock {
                        txn,
                        operation: LockOperation::Free { keys, mode },
                        caller,
                    }),
                }
            }
            // prepare NODE TXN KEY: a write, which another partition decides.
            "prepare" => {
                let (id, txn) = (node(&next(&mut args)?)?, txn(&next(&mut args)?)?);
                let key = key(&next(&mut args)?);
                let put =
                    TxnPut { key, value: None, since: Timestamp::MAX, lifetime: None, is_locked: false };
                let effects = txn::Effects { writes: vec![put], ..Default::default() };
                let step = TxnStep::Prepare(Prepare {
                    txn,
                    anchor: PartitionId(2),
                    part: 0,
                    effects,
                    is_draining: false,
                    is_staged: false,
                });
                self.call(id, |caller| Input::Step { step, caller })
            }
            // resolve NODE TXN TIMESTAMP: the transaction has committed.
            "resolve" => {
                let (id, txn) = (node(&next(&mut args)?)?, txn(&next(&mut args)?)?);
                let step = TxnStep::Resolve { txn, committed: Some(Timestamp(next(&mut args)?.parse()?)) };
                self.call(id, |caller| Input::Step { step, caller })
            }
            // scan NODE SNAPSHOT
            "scan" => {
                let (id, at) = (node(&next(&mut args)?)?, Timestamp(next(&mut args)?.parse()?));
                let (start, end) = (key(""), Some(key("z")));
                let scan = RangeScan {
                    start,
                    end,
                    at,
                    limit: 10,
                    bytes_max: 1000,
                    keys_only: false,
                    is_reverse: false,
                };
                self.call(id, |caller| Input::Scan { scan, caller })
            }
            // pushed NODE TXN PUSH TIMESTAMP: the transaction is open, and will commit above that timestamp.
            "pushed" => {
                let (id, txn) = (node(&next(&mut args)?)?, txn(&next(&mut args)?)?);
                let (number, above) = (next(&mut args)?.parse()?, Timestamp(next(&mut args)?.parse()?));
                self.give(id, Input::Pushed { txn, number, answer: Ok(TxnApplied::Pushed(above)) })
            }
            // linked NODE BOOT, refused NODE BOOT: notifies all replicas of a process's state.
            "linked" | "refused" => {
                let (id, boot) = (node(&next(&mut args)?)?, next(&mut args)?.parse()?);
                match command.name.as_str() {
                    "linked" => self.exits.linked(id, boot),
                    _ => self.exits.refused(id, boot),
                };
                [1, 2, 3].map(|id| self.give(NodeId(id), Input::PeerExited)).concat()
            }
            // ended NODE: answers its checks of lock holders, with all of their transactions.
            "ended" => {
                let (id, mut text) = (node(&next(&mut args)?)?, String::new());
                for check in std::mem::take(&mut self.at(id).checks) {
                    let txns = Vec::from_iter(check.txns.iter().map(|txn| txn.begin.0));
                    let _ = writeln!(text, "{id} has asked {} about {txns:?}", check.node);
                    text += &self.give(id, Input::LocksChecked(check));
                }
                text
            }
            // orphans NODE: lists the orphans that it has reported so far.
            "orphans" => {
                let id = node(&next(&mut args)?)?;
                let orphans: Vec<String> = self.at(id).orphans.iter().map(TxnId::to_string).collect();
                format!("{id} has reported [{}]\n", orphans.join(", "))
            }
            name => return Err(format!("no command {name}").into()),
        };
        args.reject_next()?;
        Ok(text)
    }
}
