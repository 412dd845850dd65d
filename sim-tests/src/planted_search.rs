//! Measures the simulation's ability to find bugs: plants each bug in turn and runs many seeds against it.

use crate::scenario::SPREAD;
use crate::sweep::Sweep;
use std::ops::Range;
use std::process::ExitCode;
use trandb_runtime::fault::{PLANTED, Planted};

/// The scenario for each planted fault that storms rarely find.
const SCENARIOS: &[(Planted, &str)] = &[
    (Planted::RenewalOverwritesInvalidation, "late_catalog_renewal"),
    (Planted::CatalogLogOmitsChanges, "late_catalog_renewal"),
    (Planted::IngestedBlocksLost, "ingest"),
    (Planted::IngestIgnoresGuards, "imports"),
    (Planted::IndexKeepsOutdatedEntries, "ingest"),
    (Planted::VoteAfterRestart, "followers_restart_in_lease"),
    (Planted::ForgetInFlight, "followers_crash"),
    (Planted::LeaseWhenGivenAway, "leadership_transfer"),
    (Planted::WakingRenewsLease, "sleeping_groups"),
    (Planted::LeadWithoutVote, "crash_during_demotion"),
    (Planted::PeersForgotten, "crash_after_join"),
    (Planted::MovingForgotten, "crash_after_join"),
    (Planted::StartingIsFresh, "blackout_with_disk_loss"),
    (Planted::MajorityFounds, "second_cluster"),
    (Planted::FirstAddressOnly, "second_cluster"),
    (Planted::MovedUnsaid, "address_changes"),
    (Planted::LogOverlooked, "overlapping_address_changes"),
    (Planted::LeaseOfOwn, "mixed_election_timeouts"),
    (Planted::OlderCopyUnnoticed, "old_disk_image"),
    (Planted::TakesInAnybody, "uninvited_nodes"),
    (Planted::StandWhenDown, "flapping_link"),
    (Planted::OldMapTaken, "old_map"),
    (Planted::ResolveKeepsTimestamp, "unstamped_steps"),
    (Planted::TrustOwnClock, "wrong_clock"),
    (Planted::SkipWindow, "wrong_clock"),
    (Planted::NeverRelay, "broken_link"),
    (Planted::OrphansSkipAnchor, "failover"),
    (Planted::FixedTimeouts, "slow_links"),
    (Planted::UnfitLeaderStays, "stalled_disk"),
    (Planted::FeedIgnoresIntents, "standby"),
    (Planted::StandbySplitsTransactions, "standby"),
    (Planted::SlotSkipsUnconfirmed, "replication_slot"),
    (Planted::RecordsStayBehind, "lagging_slot"),
    (Planted::TimelinesIgnored, "rollback"),
    (Planted::SwitchoverAssumesDemotion, "switchover"),
    (Planted::PartitionsIgnoreFence, "switchover"),
    (Planted::ReshapeSkipsTail, "reshapes"),
    (Planted::BaseFromOldCheckpoint, "reshapes"),
    (Planted::RerouteIgnoresGather, "gather"),
    (Planted::FenceIgnoresIntents, "reshapes"),
    (Planted::RetiredServesReads, "reshapes"),
    (Planted::FollowerSkipsReadIndex, "reshapes"),
    (Planted::SpatialIndexIgnoresUpdates, "models"),
    (Planted::DeletesSkipInvalidation, "models"),
    (Planted::WritesIgnoreCompressedRows, "models"),
    (Planted::TraversalSkipsLastLevel, "models"),
    (Planted::JobsRunUnclaimed, "models"),
    (Planted::SubscriptionPositionApart, "subscription"),
    (Planted::SubscriptionSkipsReplay, "subscription"),
    (Planted::SubscriptionIgnoresRings, "subscription_ring"),
    (Planted::ForwardedRunsTwice, "forwarding"),
    (Planted::ProbesIgnoreSiblings, "deadlocks"),
    (Planted::DeadlocksUnconfirmed, "late_grant"),
    (Planted::ExclusionChecksUnguarded, "exclusion"),
    (Planted::RevokedLocksCommit, "lost_locks"),
    (Planted::CachedSnapshot, "hot_rows"),
    (Planted::GrantIgnoresPendingWrites, "hot_rows"),
    (Planted::StagedPartsUnguarded, "spills"),
    (Planted::ClosingIgnoresWrites, "stale_reads"),
    (Planted::ClosingIgnoresIntents, "stale_reads"),
    (Planted::TokenSnapshotIgnoresIntents, "tokens"),
    (Planted::FragmentSplitsToken, "tokens"),
    (Planted::ReferenceWritesUnannounced, "placements"),
    (Planted::NodeScanIgnoresSplits, "placements"),
    (Planted::ResultsIgnorePredecessors, "busy_rows"),
    (Planted::PendingValuesUnchecked, "busy_rows"),
    (Planted::ReadsIgnorePredecessors, "busy_rows"),
    (Planted::RolesSkipInquiry, "role_commits"),
    (Planted::LostLinkHidesGap, "notifications"),
    (Planted::UnconfirmedHidesGap, "notifications"),
    (Planted::QueriesTakeNoLocks, "paused_statements"),
    (Planted::IndexBuildSkipsWait, "paused_statements"),
    (Planted::DefinitionsUnchecked, "paused_statements"),
];

/// Whether the simulation can find this fault. No simulated node has an engine on disk, and a slow index violates no invariant.
pub fn is_simulated(fault: Planted) -> bool {
    !matches!(fault, Planted::EngineWithoutSync | Planted::AutomaticIndexRegresses)
}

/// The faults that can be planted: the one of this name, or all.
///
/// # Errors
/// In a release build, and for a name that is unknown or has no effect in a simulation.
pub fn plantable(only: Option<&str>) -> Result<Vec<(&'static str, Planted)>, String> {
    if !cfg!(debug_assertions) {
        return Err("a release build cannot plant faults; use a debug build (just simulate)".to_owned());
    }
    let is_wanted = |name| only.is_none_or(|only| only == name);
    let faults: Vec<_> =
        PLANTED.iter().copied().filter(|&(name, fault)| is_simulated(fault) && is_wanted(name)).collect();
    match only {
        Some(name) if faults.is_empty() => Err(format!("no such planted fault: {name} (see --list)")),
        _ => Ok(faults),
    }
}

/// Plants each fault, or `only` this one, and prints how many seeds violate an invariant. Succeeds if all faults were found.
///
/// # Errors
/// Those of [`plantable`], and when a run does not start.
pub fn run(sweep: &Sweep, only: Option<&str>, seeds: &Range<u64>) -> Result<ExitCode, String> {
    let mut all = true;
    for (name, fault) in plantable(only)? {
        let scenario = scenario(fault);
        let arguments = vec![format!("--scenario={scenario}"), format!("--plant={name}")];
        let (found, tried) = Sweep { arguments, ..sweep.clone() }.violating(seeds.clone())?;
        all &= !found.is_empty();
        println!("planted    {name}, {scenario}: {}", summary(&found, &(seeds.start..seeds.start + tried)));
    }
    Ok(ExitCode::from(u8::from(!all)))
}

fn scenario(fault: Planted) -> &'static str {
    SCENARIOS.iter().find(|(of, _)| *of == fault).map_or(SPREAD, |(_, scenario)| scenario)
}

fn summary(found: &[u64], seeds: &Range<u64>) -> String {
    let tried = seeds.end - seeds.start;
    match found.first() {
        Some(first) => {
            let median = median(found, seeds.start);
            format!(
                "found by {} of {tried} seeds, first by {first}, after {median} at the median",
                found.len()
            )
        }
        None => format!("not found by {tried} seeds"),
    }
}

/// The median number of seeds between two detections.
fn median(found: &[u64], start: u64) -> u64 {
    let mut after: Vec<u64> = std::iter::once(&(start.saturating_sub(1)))
        .chain(found)
        .zip(found)
        .map(|(before, seed)| seed - before)
        .collect();
    after.sort_unstable();
    after[after.len() / 2]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::find;

    #[test]
    fn scenarios_of_faults_exist() {
        for &(_, name) in SCENARIOS {
            assert!(find(name).is_some(), "{name}");
        }
    }

    #[test]
    fn median_counts_seeds_between_detections() {
        assert_eq!(median(&[3], 1), 3);
        assert_eq!(median(&[2, 3, 9], 1), 2);
        assert_eq!(summary(&[], &(1..6)), "not found by 5 seeds");
        assert_eq!(summary(&[2, 3], &(1..6)), "found by 2 of 5 seeds, first by 2, after 2 at the median");
    }
}
