//! Logs match, applied entries agree, and each transaction has one decision. [`crate::entries`] checks this during the run.

use super::Evidence;

pub(super) fn violations(evidence: &Evidence<'_>) -> Vec<String> {
    let mut violations = evidence.entries.violations();
    if evidence.entries.applied() == 0 {
        violations.push("no replica was seen to apply anything".to_owned());
    }
    violations
}
