//! No replica is reported as diverged or corrupt. The simulation never damages memory, so such a report is a bug. The final comparison
//! would miss it, because the replica is rebuilt automatically.

use super::Evidence;

/// The log messages that report a bad replica.
const ALARMS: [&str; 4] = [
    "a replica has diverged",
    "a replica's in-memory state is corrupt",
    "replicas have diverged, and none is known to be correct",
    "a replica has lost entries that it had acknowledged",
];

pub(super) fn violations(evidence: &Evidence<'_>) -> Vec<String> {
    let logged = ALARMS.iter().map(|&alarm| (alarm, evidence.observer.count(alarm)));
    logged.filter(|&(_, times)| times > 0).map(|(alarm, times)| format!("{alarm:?}, {times} times")).collect()
}
