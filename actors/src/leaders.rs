//! Logs leader changes. Changes that occur together, as at startup or after the loss of a node, share one line.

use crate::mailboxes::Lead;
use std::collections::BTreeMap;
use std::time::Duration;
use trandb_cluster::{NodeId, PartitionId};

/// The delay between the first change and the line that reports it together with later ones.
pub(crate) const GATHER: Duration = Duration::from_secs(1);

/// The leaders that were last logged.
#[derive(Debug, Default)]
pub(crate) struct Leaders {
    logged: BTreeMap<PartitionId, NodeId>,
    /// A line is due.
    pub(crate) is_due: bool,
}

impl Leaders {
    /// A log line with the groups whose leader has changed since the last one.
    pub(crate) fn describe_changes(&mut self, leads: &BTreeMap<PartitionId, Lead>) -> Option<String> {
        self.is_due = false;
        let mut news: BTreeMap<NodeId, Vec<u32>> = BTreeMap::new();
        for (&group, lead) in leads {
            let Some(leader) = lead.leader else { continue };
            if self.logged.insert(group, leader) != Some(leader) {
                news.entry(leader).or_default().push(group.0);
            }
        }
        let news: Vec<String> =
            news.iter().map(|(leader, groups)| format!("{leader} leads {}", spans(groups))).collect();
        (!news.is_empty()).then(|| news.join("; "))
    }
}

/// Formats ascending group numbers, with consecutive ones as a range: `p0 to p3, p7`.
fn spans(groups: &[u32]) -> String {
    let rows = groups.chunk_by(|before, after| before + 1 == *after).map(|row| match row {
        [one] => format!("p{one}"),
        [first, .., last] => format!("p{first} to p{last}"),
        [] => String::new(),
    });
    rows.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_groups_form_a_range() {
        assert_eq!(spans(&[0, 1, 2, 3, 7, 9, 10]), "p0 to p3, p7, p9 to p10");
    }

    #[test]
    fn only_changes_are_logged() {
        let leads = |leaders: [Option<u64>; 3]| {
            let lead = |leader: Option<u64>| Lead { leader: leader.map(NodeId), ..Lead::default() };
            (0..).map(PartitionId).zip(leaders.map(lead)).collect::<BTreeMap<_, _>>()
        };
        let mut leaders = Leaders::default();
        let all = leads([Some(1), Some(1), Some(2)]);
        assert_eq!(leaders.describe_changes(&all).as_deref(), Some("n1 leads p0 to p1; n2 leads p2"));
        assert_eq!(leaders.describe_changes(&all), None);
        assert_eq!(
            leaders.describe_changes(&leads([Some(1), None, Some(3)])).as_deref(),
            Some("n3 leads p2")
        );
    }
}
