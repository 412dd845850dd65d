//! Replica alarms, which appear in the details of `/readyz`.
//!
//! A faulty replica raises an alarm on its own node, and its leader raises one on the leader's node. Each node clears its alarm when it
//! sees that the problem is gone. The cause is in the log.

use std::collections::BTreeMap;
use std::sync::Mutex;
use trandb_cluster::{NodeId, PartitionId};

/// A node's alarms. Their number is bounded by partitions times replicas.
#[derive(Debug, Default)]
pub(crate) struct Alarms(Mutex<BTreeMap<(PartitionId, About), String>>);

/// The subject of a partition's alarm.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum About {
    /// This node's own replica.
    Own,
    /// The replica on that node, as seen by the local leader.
    Replica(NodeId),
    /// All replicas: they differ, and it is unknown which one is correct.
    All,
}

impl Alarms {
    /// Raises an alarm, and returns whether it is new. An existing alarm keeps its text.
    pub(crate) fn raise(&self, partition: PartitionId, about: About, text: String) -> bool {
        let mut list = self.list();
        let new = !list.contains_key(&(partition, about));
        list.entry((partition, about)).or_insert(text);
        new
    }

    /// Clears an alarm, and returns whether it existed.
    pub(crate) fn end(&self, partition: PartitionId, about: About) -> bool {
        self.list().remove(&(partition, about)).is_some()
    }

    /// Clears the alarms of a partition that match `ends`.
    pub(crate) fn end_all(&self, partition: PartitionId, ends: impl Fn(About) -> bool) {
        self.list().retain(|&(of, about), _| of != partition || !ends(about));
    }

    /// The alarm texts, ordered by partition.
    pub(crate) fn texts(&self) -> Vec<String> {
        self.list().values().cloned().collect()
    }

    fn list(&self) -> std::sync::MutexGuard<'_, BTreeMap<(PartitionId, About), String>> {
        self.0.lock().expect("no holder of the lock panics")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alarm_lasts_until_cleared() {
        let alarms = Alarms::default();
        let (p1, p2) = (PartitionId(1), PartitionId(2));
        assert!(alarms.raise(p1, About::Own, "a".into()));
        assert!(!alarms.raise(p1, About::Own, "b".into()), "it is not new");
        assert!(alarms.raise(p1, About::Replica(NodeId(2)), "c".into()));
        assert!(alarms.raise(p2, About::All, "d".into()));
        assert_eq!(alarms.texts(), ["a", "c", "d"]);
        alarms.end_all(p1, |about| about != About::Own);
        assert_eq!(alarms.texts(), ["a", "d"]);
        assert!(alarms.end(p1, About::Own) && !alarms.end(p1, About::Own));
        assert_eq!(alarms.texts(), ["d"]);
    }
}
