//! Recovery from the permanent loss of a majority: the summary of a survivor's data that the operator sees before anything is changed.

use crate::ids::{ClusterId, NodeId, PartitionId};
use std::collections::BTreeMap;
use std::fmt;

/// The last log entry of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastEntry {
    /// The term in which it was proposed.
    pub term: u64,
    /// Its log index.
    pub index: u64,
}

/// A surviving node's view of its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Survivor {
    /// The node.
    pub node: NodeId,
    /// Its cluster.
    pub cluster: ClusterId,
    /// The other members and their peer addresses.
    pub others: BTreeMap<NodeId, String>,
    /// Every group, the system group first, with the last entry of the replica here; none where there is no replica with data.
    pub groups: BTreeMap<PartitionId, Option<LastEntry>>,
}

impl Survivor {
    /// Partitions that have no replica on this node.
    pub fn lost(&self) -> impl Iterator<Item = PartitionId> {
        self.groups.iter().filter(|(_, last)| last.is_none()).map(|(&id, _)| id)
    }
}

impl fmt::Display for Survivor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "This data directory belongs to {} of cluster {}.", self.node, self.cluster)?;
        writeln!(f, "\nIt has these replicas:\n\n  partition  term  last entry")?;
        for (id, last) in &self.groups {
            if let Some(LastEntry { term, index }) = last {
                writeln!(f, "  {:<9}  {term:<4}  {index}", id.to_string())?;
            }
        }
        writeln!(
            f,
            "\nRecovery makes it the only member of a new cluster with this data. What is lost then:\n"
        )?;
        writeln!(
            f,
            "  - Writes that the other members acknowledged and that had not reached this node. If there are other"
        )?;
        writeln!(
            f,
            "    survivors, compare: the best one has the highest terms, and then the highest last entries."
        )?;
        let lost: Vec<String> = self.lost().map(|id| id.to_string()).collect();
        if !lost.is_empty() {
            writeln!(
                f,
                "  - Everything in {}, of which there is no replica here: empty from then on.",
                lost.join(", ")
            )?;
        }
        writeln!(
            f,
            "  - Transactions over several partitions that were being committed may be there in part."
        )?;
        if !self.others.is_empty() {
            writeln!(
                f,
                "\nThe other members are removed. They must never be started again with the data that they have:\n"
            )?;
            for (node, peer) in &self.others {
                writeln!(f, "  {node} at {peer}")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_lists_replicas_and_losses() {
        let last = |term, index| Some(LastEntry { term, index });
        let groups = [(0, last(3, 40)), (1, last(2, 17)), (2, None), (5, None)];
        let survivor = Survivor {
            node: NodeId(1),
            cluster: ClusterId(10),
            others: [(NodeId(2), "b:7401".to_owned())].into(),
            groups: groups.into_iter().map(|(id, last)| (PartitionId(id), last)).collect(),
        };
        let text = survivor.to_string();
        for part in [
            "n1 of cluster 0000000000000000000000000000000a.",
            "  p0         3     40\n  p1         2     17\n\n",
            "Everything in p2, p5, of which there is no replica here",
            "  n2 at b:7401\n",
        ] {
            assert!(text.contains(part), "{part:?} is not in {text}");
        }
        let whole =
            Survivor { groups: [(PartitionId(0), last(1, 1))].into(), others: BTreeMap::new(), ..survivor };
        assert!(!whole.to_string().contains("no replica here"));
    }
}
