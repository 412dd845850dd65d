//! No two writes share a version, and a write that began after another was acknowledged has a higher one. This holds across keys, system
//! leaders and clock errors. While most clocks are correct, no version is far ahead of them.

use super::Evidence;
use crate::clock;
use std::collections::BTreeMap;
use std::time::Duration;
use trandb_client::Timestamp;

/// An acknowledged write: its key, version, beginning and end.
type Write<'a> = (&'a str, Timestamp, Duration, Duration);

/// How far a version may be ahead of the latest correct clock, beyond the plan's own error.
const LEAD_MAX: Duration = Duration::from_secs(1);

pub(super) fn violations(evidence: &Evidence<'_>) -> Vec<String> {
    let writes: Vec<Write<'_>> = evidence.history.written().collect();
    let mut violations = check(&writes);
    if let Some(error) = clock::error_max(evidence.plan) {
        let ahead_ms = evidence.plan.clocks_ms.iter().copied().max().unwrap_or_default();
        let begin = Duration::from_millis(clock::BEGIN_MS.saturating_add_signed(ahead_ms));
        violations.extend(leap(&writes, begin + error + LEAD_MAX));
    }
    violations
}

/// The first write whose version is later than `begin` plus the simulated time of its end.
fn leap(writes: &[Write<'_>], begin: Duration) -> Option<String> {
    writes.iter().find_map(|write @ &(_, version, _, ended)| {
        let lead = Duration::from_millis(version.millis()).checked_sub(begin + ended)?;
        Some(format!("{write:?} has a version that is {lead:?} too far ahead of the clocks"))
    })
}

fn check(writes: &[Write<'_>]) -> Vec<String> {
    let mut violations = Vec::new();
    let mut by_version = BTreeMap::new();
    for write in writes {
        if let Some(other) = by_version.insert(write.1, write) {
            violations.push(format!("two writes of one version: {other:?} and {write:?}"));
        }
    }
    let (mut begins, mut ends) = (writes.to_vec(), writes.to_vec());
    begins.sort_by_key(|&(_, _, began, _)| began);
    ends.sort_by_key(|&(_, _, _, ended)| ended);
    let mut ends = ends.into_iter().peekable();
    let mut newest: Option<Write<'_>> = None;
    for write in begins {
        while let Some(ended) = ends.next_if(|ended| ended.3 < write.2) {
            if newest.is_none_or(|newest| newest.1 < ended.1) {
                newest = Some(ended);
            }
        }
        if let Some(newest) = newest
            && write.1 < newest.1
        {
            violations.push(format!("{write:?} came after {newest:?} and has a lower version"));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(key: &'static str, version: u64, began: u64, ended: u64) -> Write<'static> {
        (key, Timestamp(version), Duration::from_millis(began), Duration::from_millis(ended))
    }

    #[test]
    fn a_version_from_the_future_is_found() {
        let at = |ms| write("a", Timestamp::from_millis(ms).0, 0, 5);
        let begin = Duration::from_secs(1);
        assert_eq!(leap(&[at(1_004)], begin), None);
        assert!(leap(&[at(1_004), at(1_006)], begin).is_some());
    }

    #[test]
    fn versions_follow_real_time_across_keys() {
        assert!(check(&[write("a", 1, 0, 5), write("b", 2, 6, 9)]).is_empty());
        assert!(check(&[write("a", 2, 0, 7), write("b", 1, 6, 9)]).is_empty(), "they overlap");
        assert_eq!(check(&[write("a", 2, 0, 5), write("b", 1, 6, 9)]).len(), 1);
        assert_eq!(check(&[write("a", 1, 0, 5), write("b", 1, 0, 9)]).len(), 1);
    }
}
