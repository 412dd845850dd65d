//! Removes the series of partitions that no longer have a replica on this node, and those of former backup destinations.
//! The recorder itself cannot forget a series.

use std::collections::BTreeSet;

/// The gauge that is 1 while a partition has a replica on this node. At 0, all series of that partition are omitted.
const HOSTED: &str = "trandb_replica_hosted";

/// The series of a backup destination are omitted once they are set to NaN.
fn is_withdrawn(line: &str) -> bool {
    line.starts_with("trandb_backup_") && line.trim_end().ends_with(" NaN")
}

/// The Prometheus text without the series of retired partitions and destinations.
pub(super) fn without_retired(text: String) -> String {
    let is_retired = |line: &&str| line.starts_with(HOSTED) && line.ends_with(" 0");
    let retired: BTreeSet<&str> = text.lines().filter(is_retired).filter_map(partition).collect();
    if retired.is_empty() && !text.lines().any(is_withdrawn) {
        return text;
    }
    text.split_inclusive('\n')
        .filter(|line| !is_withdrawn(line))
        .filter(|line| partition(line).is_none_or(|id| !retired.contains(id)))
        .collect()
}

/// The value of a sample's `partition` label, which is always the first label.
fn partition(line: &str) -> Option<&str> {
    let (_, labels) = line.split_once('{')?;
    Some(labels.strip_prefix("partition=\"")?.split_once('"')?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_series_of_retired_partitions_are_omitted() {
        let lines = [
            ("# TYPE trandb_replica_hosted gauge\n", true),
            ("trandb_replica_hosted{partition=\"1\"} 0\n", false),
            ("trandb_replica_hosted{partition=\"10\"} 1\n", true),
            ("trandb_raft_is_leader{partition=\"1\"} 1\n", false),
            ("trandb_raft_is_leader{partition=\"10\"} 0\n", true),
            ("trandb_replica_divergences_total{partition=\"1\",node=\"2\"} 3\n", false),
            ("trandb_backup_age_seconds{destination=\"/a\"} NaN\n", false),
            ("trandb_keyspace_keys{keyspace=\"1\"} 0\n", true),
        ];
        let kept: String = lines.iter().filter(|(_, is_kept)| *is_kept).map(|(line, _)| *line).collect();
        assert_eq!(without_retired(lines.map(|(line, _)| line).concat()), kept);
    }
}
