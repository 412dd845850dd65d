//! Compares the logs and states of all replicas, entry by entry, as they grow.
//!
//! 1. **Log matching.** An entry is identified by its group, index and term. Every log that has it holds the same content, after an entry
//!    of the same term, so two logs that share an entry are identical up to it. The sole member of a group is elected before its term
//!    is durable, so after a crash it may reuse the identity of an entry that was never replicated or applied.
//! 2. **Applied prefixes agree.** All replicas apply the same entry at each index, regardless of crashes and leader changes, and only
//!    entries that were appended to some log. An entry that was applied anywhere is therefore never lost.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::hash::{BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tracing::Event;
use tracing::field::{Field, Visit};

/// The maximum number of violations reported. One violation usually repeats for every later entry.
const REPORTED_MAX: usize = 8;

/// Receives the entry events of all replicas. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct Entries(Arc<Mutex<Seen>>);

/// A transaction: its begin timestamp and its node.
type Txn = (u64, u64);

/// One run of a node, from its start to its crash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Process {
    /// The machine's name.
    pub host: Arc<str>,
    /// The number of earlier starts there.
    pub boot: u64,
}

#[derive(Debug)]
struct Appended {
    content: u64,
    /// The term of the preceding entry, if known.
    before: Option<u64>,
    /// Set while no other process has appended it.
    sole_writer: Option<Process>,
}

/// A map that is queried for every entry and never iterated. Its hasher is the same in every process.
type Known<K, V> = HashMap<K, V, BuildHasherDefault<DefaultHasher>>;

#[derive(Debug, Default)]
struct Seen {
    /// By group, index and term.
    appended: Known<(u64, u64, u64), Appended>,
    /// By group and index: the term.
    applied: Known<(u64, u64), u64>,
    /// By transaction: the commit timestamp, or zero if it was aborted.
    decided: Known<Txn, u64>,
    /// By group and transaction: the index of its latest entry, and whether it still held keys after that entry.
    held: BTreeMap<(u64, Txn), (u64, bool)>,
    violations: Vec<String>,
}

impl Entries {
    /// Records that a replica has appended or applied an entry.
    pub fn event(&self, event: &Event<'_>, process: Option<Process>) {
        let mut entry = Entry::default();
        event.record(&mut entry);
        let Entry { group, index, term, before, content, begin, node, held, decided } = entry;
        match (content, begin) {
            (Some(content), _) => self.seen().appended((group, index, term), content, before, process),
            (None, Some(begin)) => self.seen().stepped(group, index, (begin, node), held, decided),
            (None, None) => self.seen().applied(group, index, term),
        }
    }

    /// The violations found so far.
    pub fn violations(&self) -> Vec<String> {
        self.seen().violations.clone()
    }

    /// How many different entries were applied.
    pub fn applied(&self) -> usize {
        self.seen().applied.len()
    }

    /// How many transactions were decided.
    pub fn decided(&self) -> usize {
        self.seen().decided.len()
    }

    /// Names each transaction that still holds keys in a group for which `exists` is true, with the index of its latest entry.
    pub fn held(&self, exists: impl Fn(u64) -> bool) -> Vec<(String, u64)> {
        let seen = self.seen();
        let held = seen.held.iter().filter(|((group, _), (_, held))| *held && exists(*group));
        held.map(|((group, (begin, node)), (index, _))| (format!("{begin}-{node} at p{group}"), *index))
            .collect()
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Seen {
    fn appended(
        &mut self,
        name: (u64, u64, u64),
        content: u64,
        before: Option<u64>,
        writer: Option<Process>,
    ) {
        let (group, index, term) = name;
        let entry = || Appended { content, before, sole_writer: writer.clone() };
        let known = self.appended.entry(name).or_insert_with(entry);
        let writers = known.sole_writer.as_ref().zip(writer.as_ref());
        let has_restarted = writers.is_some_and(|(old, new)| old.host == new.host && old.boot < new.boot);
        if has_restarted && self.applied.get(&(group, index)) != Some(&term) {
            *known = entry();
        }
        known.sole_writer.take_if(|first| Some(&*first) != writer.as_ref());

        let differs = known.content != content
            || known.before.zip(before).is_some_and(|(known, before)| known != before);
        known.before = known.before.or(before);
        if differs {
            let known = (known.content, known.before);
            self.report(format!(
                "logs differ: entry {index} of p{group} in term {term} is {known:?} here and {:?} there",
                (content, before)
            ));
        }
    }

    fn applied(&mut self, group: u64, index: u64, term: u64) {
        let known = *self.applied.entry((group, index)).or_insert(term);
        if known != term {
            self.report(format!(
                "applied prefixes differ: entry {index} of p{group} is of term {known} here and {term} there"
            ));
        }
        if !self.appended.contains_key(&(group, index, term)) {
            self.report(format!("entry {index} of p{group} in term {term} was applied, and is in no log"));
        }
    }

    fn stepped(&mut self, group: u64, index: u64, txn: Txn, held: bool, decided: Option<u64>) {
        let last = self.held.entry((group, txn)).or_insert((index, held));
        if last.0 <= index {
            *last = (index, held);
        }
        let Some(decided) = decided else { return };
        let known = *self.decided.entry(txn).or_insert(decided);
        if known != decided {
            let (begin, node) = txn;
            self.report(format!(
                "two decisions: {begin}-{node} was committed at {known} and, as entry {index} of p{group} has it, at {decided} \
                 (zero: aborted)"
            ));
        }
    }

    fn report(&mut self, violation: String) {
        if self.violations.len() < REPORTED_MAX {
            self.violations.push(violation);
        }
    }
}

/// An event's fields.
#[derive(Default)]
struct Entry {
    group: u64,
    index: u64,
    term: u64,
    before: Option<u64>,
    content: Option<u64>,
    begin: Option<u64>,
    node: u64,
    held: bool,
    decided: Option<u64>,
}

impl Visit for Entry {
    fn record_u64(&mut self, field: &Field, value: u64) {
        match field.name() {
            "group" => self.group = value,
            "index" => self.index = value,
            "term" => self.term = value,
            "before" => self.before = Some(value),
            "content" => self.content = Some(value),
            "begin" => self.begin = Some(value),
            "node" => self.node = value,
            "decided" => self.decided = Some(value),
            _ => {}
        }
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        if field.name() == "held" {
            self.held = value;
        }
    }

    fn record_debug(&mut self, _: &Field, _: &dyn fmt::Debug) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matching_replicas_pass() {
        let mut seen = Seen::default();
        for _replica in 0..3 {
            seen.appended((1, 5, 2), 77, Some(1), None);
            seen.appended((1, 6, 2), 78, Some(2), None);
            seen.applied(1, 5, 2);
        }
        // A leader of a later term may replace uncommitted entries.
        seen.appended((1, 6, 3), 79, Some(2), None);
        seen.applied(1, 6, 3);
        assert!(seen.violations.is_empty(), "{:?}", seen.violations);
    }

    #[test]
    fn detects_different_content_or_predecessor() {
        let mut seen = Seen::default();
        seen.appended((1, 5, 2), 77, Some(1), None);
        seen.appended((1, 5, 2), 70, Some(1), None);
        assert_eq!(seen.violations.len(), 1);
        seen.appended((1, 6, 2), 78, None, None);
        seen.appended((1, 6, 2), 78, Some(2), None);
        assert_eq!(seen.violations.len(), 1);
        seen.appended((1, 6, 2), 78, Some(1), None);
        assert_eq!(seen.violations.len(), 2);
    }

    #[test]
    fn a_restarted_node_may_replace_only_an_entry_that_it_never_shared_or_applied() {
        let violations = |appends: &[(&str, _, u64)], applies: bool| {
            let mut seen = Seen::default();
            for &(host, boot, content) in appends {
                seen.appended((1, 5, 2), content, Some(1), Some(Process { host: host.into(), boot }));
                if applies {
                    seen.applied(1, 5, 2);
                }
            }
            seen.violations.len()
        };
        assert_eq!(violations(&[("a", 0, 77), ("a", 1, 70), ("b", 0, 70)], false), 0);
        assert_eq!(violations(&[("a", 0, 77), ("a", 1, 70)], true), 1);
        assert_eq!(violations(&[("a", 0, 77), ("a", 0, 70)], false), 1);
        assert_eq!(violations(&[("a", 0, 77), ("b", 1, 70)], false), 1);
        assert_eq!(violations(&[("a", 0, 77), ("b", 0, 77), ("a", 1, 70)], false), 1);
        assert_eq!(violations(&[("a", 0, 77), ("a", 1, 70), ("b", 0, 77)], false), 1);
    }

    #[test]
    fn detects_second_decision_and_tracks_held_keys() {
        let mut seen = Seen::default();
        let txn = (77, 1);
        seen.stepped(1, 5, txn, true, None);
        seen.stepped(2, 9, txn, false, Some(80));
        seen.stepped(1, 6, txn, false, Some(80));
        // A replica that is behind.
        seen.stepped(1, 5, txn, true, None);
        assert!(seen.violations.is_empty(), "{:?}", seen.violations);
        assert!(seen.held.values().all(|(_, held)| !held));
        seen.stepped(3, 4, txn, false, Some(0));
        assert_eq!(seen.violations.len(), 1);
    }

    #[test]
    fn detects_diverging_states_and_unlogged_entries() {
        let mut seen = Seen::default();
        seen.appended((1, 5, 2), 77, Some(1), None);
        seen.appended((1, 5, 3), 78, Some(1), None);
        seen.applied(1, 5, 2);
        seen.applied(1, 5, 3);
        assert_eq!(seen.violations.len(), 1);
        seen.applied(1, 6, 3);
        assert_eq!(seen.violations.len(), 2);
    }
}
