//! Checks that some seeds of each scenario pass, and that runs are deterministic. Each simulation runs in its own process.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// The simulator that cargo built with these tests, or the one in `TRANDB_BIN_DIR`. A build without assertions and planted faults fails
/// these tests.
fn program() -> PathBuf {
    let built = env!("CARGO_BIN_EXE_trandb-sim").into();
    std::env::var_os("TRANDB_BIN_DIR").map_or(built, |programs| Path::new(&programs).join("trandb-sim"))
}

/// A seed whose storm has three nodes, clients on several of them, and background faults.
const SQL_SEED: &str = "103";

/// Runs the simulation with these arguments. Returns its exit code and output.
fn exit_of(arguments: &[&str]) -> (Option<i32>, String) {
    let Output { status, stdout, stderr } =
        Command::new(program()).args(arguments).output().expect("the simulation is built with its tests");
    let text = format!("{}{}", String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    (status.code(), text)
}

/// The same, with whether it succeeded.
fn simulate(arguments: &[&str]) -> (bool, String) {
    let (code, report) = exit_of(arguments);
    (code == Some(0), report)
}

/// Runs the simulation twice, and returns the report that both runs must give.
fn replay(arguments: &[&str]) -> String {
    let (ok, first) = simulate(arguments);
    assert!(ok, "{first}");
    assert_eq!(first, simulate(arguments).1, "two runs of one seed differ; compare their --trace files");
    first
}

/// How often a run took a rare path.
fn covered(report: &str, path: &str) -> u64 {
    let count = report.lines().find_map(|line| line.strip_prefix("covered    ")?.strip_prefix(path));
    count.and_then(|count| count.trim().parse().ok()).unwrap_or_else(|| panic!("no {path} in {report}"))
}

#[test]
fn partition_scenario_passes_and_is_deterministic() {
    replay(&["--scenario", "partition", "--seed", "7"]);
}

/// A sole member restarts on a full disk, is elected twice in one term, and proposes different entries that it cannot write.
#[test]
#[ignore = "ci/scenarios"]
fn entries_that_a_sole_member_never_wrote_may_be_replaced() {
    let (ok, report) = simulate(&["--seed", "436"]);
    assert!(ok, "{report}");
}

/// A keyspace is dropped and created again while the leader of its partition is isolated, and that node then gets a write.
#[test]
#[ignore = "ci/scenarios"]
fn a_write_for_a_reused_name_does_not_reach_the_dropped_keyspace() {
    let (ok, report) = simulate(&["--seed", "405", "--scenario", "spread"]);
    assert!(ok, "{report}");
}

/// No fault here makes an actor panic: the message would name the thread, which differs between runs.
#[test]
#[ignore = "ci/scenarios"]
fn a_storm_with_sql_holds_and_replays() {
    let report = replay(&["--seed", SQL_SEED, "--only-fault", "crash", "--workload", "sql"]);
    for path in [
        "commits across partitions",
        "SQL transfers",
        "SQL schema changes",
        "SQL audits",
        "SQL document audits",
    ] {
        assert!(covered(&report, path) > 0, "{report}");
    }
}

#[test]
fn the_example_scenario_file_holds() {
    let (ok, report) =
        simulate(&["--file", concat!(env!("CARGO_MANIFEST_DIR"), "/../config/simulation.toml")]);
    assert!(ok && report.contains("partition into [[1, 2], [3, 4, 5]]"), "{report}");
}

#[test]
#[ignore = "ci/scenarios"]
fn a_false_expectation_in_a_scenario_file_is_a_violation() {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("scenario-{}.toml", std::process::id()));
    let run = |steps: &str| {
        std::fs::write(&path, format!("partitions = 1\nworkloads = []\nstep = [{steps}]"))
            .expect("is writable");
        let ended = exit_of(&["--file", path.to_str().expect("is UTF-8")]);
        std::fs::remove_file(&path).expect("was written");
        ended
    };

    let partition = "{ action = 'partition', groups = [[1], [2, 3]] }";
    for (expectation, code, expected) in [
        ("{ action = 'expect-service', nodes = [1] }", 1, "step 2: n1 does not serve"),
        ("{ action = 'expect-unavailable', nodes = [2] }", 1, "step 2: n2 should be unavailable"),
        ("{ action = 'expect-service', nodes = [4] }", 2, ".toml: step 2: there is no node 4"),
    ] {
        let (ended, report) = run(&format!("{partition}, {expectation}"));
        assert!(ended == Some(code) && report.contains(expected), "{expectation}: {report}");
    }
}

#[test]
fn flags_that_would_be_ignored_are_refused() {
    for (arguments, expected) in [
        ("--seeds 1..3 --trace file", "--trace"),
        ("--seeds 1..3 --log info", "--log"),
        ("--seeds 1..3 --seed 5", "--seed"),
        ("--seeds 1..3 --without-fault 0", "--without-fault"),
        ("--seeds 1..3 --jobs 0", "--jobs"),
        ("--seeds 1..3 --hunt --scenario partition", "--scenario"),
        ("--seeds 1..3 --hunt --without-weather", "cannot be used with --hunt"),
        ("--seeds 1..3 --hunt --plant nothing", "plant"),
        ("--seed 3 --hunt", "--hunt needs --seeds"),
        ("--seed 3 --jobs 4", "--jobs needs --seeds"),
        ("--seed 3 --fail-fast", "--fail-fast needs --seeds"),
        ("--seed 3 --require-coverage", "--require-coverage needs --seeds"),
        ("--minimise --trace file", "--trace"),
        ("--list --seed 3", "--list"),
        ("--plant engine-without-sync", "plant"),
        ("--without-fault 9", "has no fault 9"),
        ("--without-workload nothing", "invalid value"),
        ("--scenario partition --only-fault crash", "applies only to the scenario storm"),
        ("--scenario partition --partitions 0", "applies only to the scenario storm"),
        ("--file missing.toml", "missing.toml: "),
    ] {
        let (code, report) = exit_of(&arguments.split(' ').collect::<Vec<_>>());
        assert!(code == Some(2) && report.contains(expected), "{arguments}: {report}");
    }
}

/// A failing seed's report shows its plan.
#[test]
#[cfg(debug_assertions)]
fn a_sweep_passes_its_flags_to_each_run() {
    let flags = "--seeds 1..20 --jobs 1 --fail-fast --plant apply-twice --without-weather --workload counter";
    let (code, report) = exit_of(&flags.split(' ').collect::<Vec<_>>());
    assert_eq!(code, Some(1), "{report}");
    assert!(report.contains("\nworkloads  counter, through") && !report.contains("\nweather "), "{report}");
}

#[test]
fn a_few_storms_hold() {
    let (ok, report) = simulate(&["--seeds", "1..4"]);
    assert!(ok, "{report}");
}

#[test]
#[ignore = "long/searches"]
fn storms_include_splits_and_data_models() {
    let (ok, report) = simulate(&["--seeds", "4..11"]);
    assert!(ok, "{report}");
    for path in [
        "splits and merges",
        "bytes of runs shared",
        "pages copied by a source's leader",
        "leveled merges",
        "size-tiered merges",
        "data model audits",
    ] {
        assert!(report.contains(path) && !report.contains(&format!("{path}: 0 times")), "{report}");
    }
}

/// The first seed has spread data, and the second the default placement.
#[test]
#[ignore = "ci/scenarios"]
fn storms_split_and_merge_under_sql() {
    for (seed, placement) in [("13", " partitions, "), ("14", " default placement, ")] {
        let (ok, report) = simulate(&["--seed", seed]);
        assert!(ok && report.contains(placement) && covered(&report, "reshapes under SQL") > 0, "{report}");
    }
}

#[test]
#[ignore = "ci/scenarios"]
fn round_trips_are_within_budget() {
    let (ok, report) = simulate(&["--scenario", "round_trips"]);
    assert!(ok, "{report}");
}

#[test]
#[ignore = "ci/scenarios"]
fn round_trips_with_spread_data_are_within_budget() {
    let (ok, report) = simulate(&["--scenario", "round_trips_spread"]);
    assert!(ok && covered(&report, "commits across partitions") > 0, "{report}");
}

#[test]
#[ignore = "ci/scenarios"]
fn allocations_and_messages_are_within_budget() {
    let (ok, report) = simulate(&["--scenario", "costs"]);
    assert!(ok, "{report}");
}

#[test]
#[ignore = "ci/scenarios"]
fn only_row_counts_return_before_a_predecessor_has_committed() {
    let (ok, report) = simulate(&["--scenario", "predecessors"]);
    assert!(ok && covered(&report, "early locks") > 20, "{report}");
}

#[test]
#[ignore = "ci/scenarios"]
fn hot_rows_hold_across_partitions() {
    let (ok, report) = simulate(&["--scenario", "hot_rows"]);
    assert!(ok, "{report}");
    for path in [
        "commits across partitions",
        "SQL blocks read in real-time order",
        "SQL filtered updates",
        "SQL jobs taken",
    ] {
        assert!(covered(&report, path) > 0, "{report}");
    }
}

#[test]
#[ignore = "ci/scenarios"]
fn spilled_transactions_hold() {
    let (ok, report) = simulate(&["--scenario", "spills"]);
    assert!(ok && covered(&report, "staged commits") > 0, "{report}");
}

#[test]
#[ignore = "ci/scenarios"]
fn ingested_rows_survive_crashes() {
    let (ok, report) = simulate(&["--scenario", "ingest", "--seed", "1"]);
    assert!(ok && covered(&report, "keys ingested") > 0, "{report}");
}

#[test]
#[ignore = "long/searches"]
#[cfg(debug_assertions)]
fn faults_of_ingest_are_found() {
    find("ingested-blocks-lost", 1);
    find("index-keeps-outdated-entries", 1);
    find("ingest-ignores-guards", 3);
}

#[test]
#[ignore = "long/searches"]
fn imports_do_not_pass_transactions() {
    let (ok, report) = simulate(&["--scenario", "imports", "--seed", "1"]);
    assert!(ok && covered(&report, "batches imported") > 0, "{report}");
}

/// Almost every seed finds each fault.
#[test]
#[ignore = "ci/scenarios"]
#[cfg(debug_assertions)]
fn hot_rows_find_a_stale_read_and_a_lost_update() {
    for (fault, finding) in
        [("cached-snapshot", "rows: stale read"), ("grant-ignores-pending-writes", "rows: lost update")]
    {
        let finds = |seed: u32| {
            let (code, report) =
                exit_of(&["--scenario", "hot_rows", "--seed", &seed.to_string(), "--plant", fault]);
            code == Some(1) && report.contains(finding)
        };
        assert!((1..=8).any(finds), "{fault} was not found");
    }
}

#[test]
#[ignore = "ci/scenarios"]
fn a_sweep_fails_if_a_required_counter_stays_at_zero() {
    let (code, report) = exit_of(&["--scenario", "partition", "--seeds", "7..8", "--require-coverage"]);
    assert!(code == Some(1) && report.contains("\nuncovered  SQL transfers\n"), "{report}");
}

#[test]
#[ignore = "ci/scenarios"]
fn name_lookups_and_a_damaged_entry_do_not_stop_a_cluster() {
    for scenario in ["name_lookups", "damaged_entry"] {
        let (ok, report) = simulate(&["--scenario", scenario, "--seed", "1"]);
        assert!(ok, "{scenario}: {report}");
    }
}

#[test]
#[ignore = "ci/scenarios"]
#[cfg(debug_assertions)]
fn a_second_cluster_is_founded_only_if_planted() {
    let (ok, report) = simulate(&["--scenario", "second_cluster", "--seed", "1"]);
    assert!(ok, "{report}");
    for fault in ["majority-founds", "first-address-only"] {
        let (code, report) = exit_of(&["--scenario", "second_cluster", "--seed", "1", "--plant", fault]);
        assert!(code == Some(1) && report.contains("is in a second cluster"), "{fault}: {report}");
    }
}

/// The scenarios of bugs that the simulation found, one seed of each: `just simulate --scenario NAME --seeds 1..31` runs more.
#[test]
#[ignore = "long/searches"]
fn named_scenarios_hold() {
    for scenario in [
        "voter_demotion",
        "timestamps_ahead",
        "followers_crash",
        "panic_with_entries_in_flight",
        "panic_during_startup",
        "leader_disk_full",
        "leadership_transfer",
        "followers_restart_in_lease",
        "crash_during_demotion",
        "crash_after_join",
        "blackout_with_disk_loss",
        "address_changes",
        "overlapping_address_changes",
        "mixed_election_timeouts",
        "old_disk_image",
        "flapping_link",
        "uninvited_nodes",
        "old_map",
        "wrong_clock",
        "broken_link",
        "slow_links",
        "standby",
        "switchover",
        "rollback",
        "elastic",
        "gather",
        "scale",
    ] {
        let (ok, report) = simulate(&["--scenario", scenario, "--seed", "1"]);
        assert!(ok, "{scenario}: {report}");
    }
}

/// Each of these scenarios finds its planted fault with about one seed in eight, or more.
#[test]
#[ignore = "long/searches"]
#[cfg(debug_assertions)]
fn named_scenarios_find_their_bugs() {
    for planted in [
        "vote-after-restart",
        "starting-is-fresh",
        "moved-unsaid",
        "older-copy-unnoticed",
        "old-map-taken",
        "stand-when-down",
        "takes-in-anybody",
        "trust-own-clock",
        "skip-window",
        "never-relay",
        "fixed-timeouts",
        "feed-ignores-intents",
        "standby-splits-transactions",
        "timelines-ignored",
        "reshape-skips-tail",
        "base-from-old-checkpoint",
        "reroute-ignores-gather",
        "follower-skips-read-index",
        "staged-parts-unguarded",
    ] {
        find(planted, 1);
    }
    find("lead-without-vote", 5);
    find("log-overlooked", 5);
    find("peers-forgotten", 5);
    find("moving-forgotten", 12);
    find("forget-in-flight", 4);
    find("lease-of-own", 2);
    find("retired-serves-reads", 3);
    find("fence-ignores-intents", 18);
    find("partitions-ignore-fence", 3);
    find("switchover-assumes-demotion", 9);
}

/// A passing storm is only meaningful if storms find planted faults.
#[test]
#[ignore = "long/searches"]
#[cfg(debug_assertions)]
fn planted_faults_are_found() {
    find("ack-before-sync", 2);
    find("double-session", 3);
    find("resolve-wrong-timestamp", 2);
    find("lock-weakens-checks", 4);
    find("apply-without-load", 1);
    find("merge-drops-tombstones", 14);
    find("evicted-values-never-expire", 9);
    find("leveled-merge-skips-run", 12);
}

#[test]
#[ignore = "long/searches"]
#[cfg(debug_assertions)]
fn storms_find_a_keyspace_drop_that_ignores_intents() {
    let flags = "--seeds 49..149 --jobs 1 --fail-fast --workload keyspaces --only-fault coordinator --plant drop-ignores-intents";
    let (code, report) = exit_of(&flags.split(' ').collect::<Vec<_>>());
    assert!(code == Some(1) && report.contains("\nverdict    violated"), "{report}");
}

#[test]
#[ignore = "long/searches"]
#[cfg(debug_assertions)]
fn storms_find_conflicting_schema_changes() {
    let flags = "--seeds 111..150 --jobs 1 --fail-fast --workload sql --only-fault crash --plant schema-conflicts-ignored";
    let (code, report) = exit_of(&flags.split(' ').collect::<Vec<_>>());
    assert!(code == Some(1) && report.contains("concurrent schema changes have left"), "{report}");
}

#[test]
#[ignore = "long/searches"]
#[cfg(debug_assertions)]
fn storms_find_faults_of_triggers_inverted_indexes_and_table_locks() {
    for (fault, first, finding) in [
        ("triggers-ignore-deletes", 8, "the trigger yields"),
        ("inverted-index-ignores-updates", 1, "the GIN index"),
        ("updates-free-kept-values", 1, "a large value of a stored row is missing"),
        ("table-locks-ignored", 11, "a locked table changed"),
    ] {
        let flags = format!(
            "--seeds {first}..50 --jobs 1 --fail-fast --workload sql --only-fault crash --plant {fault}"
        );
        let (code, report) = exit_of(&flags.split(' ').collect::<Vec<_>>());
        assert!(code == Some(1) && report.contains(finding), "{report}");
    }
}

#[test]
#[ignore = "long/searches"]
#[cfg(debug_assertions)]
fn a_replication_slot_loses_no_change_when_nodes_crash_or_rows_move() {
    for (scenario, fault) in
        [("replication_slot", "slot-skips-unconfirmed"), ("lagging_slot", "records-stay-behind")]
    {
        let flags = ["--scenario", scenario, "--seed", "1"];
        let (ok, report) = simulate(&flags);
        assert!(ok, "{report}");
        let (code, report) = exit_of(&[&flags[..], &["--plant", fault]].concat());
        assert!(code == Some(1) && report.contains("the subscriber has diverged"), "{report}");
    }
}

#[test]
#[ignore = "ci/scenarios"]
#[cfg(debug_assertions)]
fn former_holders_of_locks_do_not_commit() {
    let (ok, report) = simulate(&["--scenario", "lost_locks", "--seed", "1"]);
    assert!(ok && covered(&report, "locks revoked") > 0, "{report}");
    // The fault shows only if a holder is cut off between its last lock and its commit, which most seeds do.
    let finds = |seed: u32| {
        let (code, report) = exit_of(&[
            "--scenario",
            "lost_locks",
            "--seed",
            &seed.to_string(),
            "--plant",
            "revoked-locks-commit",
        ]);
        code == Some(1) && report.contains("have both committed")
    };
    assert!((2..=5).any(finds), "the fault was not found");
}

#[test]
#[ignore = "ci/scenarios"]
#[cfg(debug_assertions)]
fn exclusion_constraints_hold_when_locks_are_lost() {
    let flags = ["--scenario", "exclusion", "--seed", "1"];
    let (ok, report) = simulate(&flags);
    assert!(ok, "{report}");
    let (code, report) = exit_of(&[&flags[..], &["--plant", "exclusion-checks-unguarded"]].concat());
    assert!(code == Some(1) && report.contains("bookings overlap after lost locks"), "{report}");
}

#[test]
#[ignore = "ci/scenarios"]
#[cfg(debug_assertions)]
fn work_with_one_token_holds_under_splits_and_a_crash() {
    let flags = ["--scenario", "tokens", "--seed", "1"];
    let (ok, report) = simulate(&flags);
    assert!(ok, "{report}");
    for (fault, symptom) in
        [("token-snapshot-ignores-intents", "a stale read"), ("fragment-splits-token", "a wrong report")]
    {
        let (code, report) = exit_of(&[&flags[..], &["--plant", fault]].concat());
        assert!(code == Some(1) && report.contains(symptom), "{fault}: {report}");
    }
}

#[test]
#[ignore = "ci/scenarios"]
#[cfg(debug_assertions)]
fn reference_tables_and_local_indexes_hold_under_splits_and_failures() {
    let (ok, report) = simulate(&["--scenario", "placements", "--seed", "1"]);
    assert!(ok, "{report}");
    for (fault, symptom) in
        [("reference-writes-unannounced", "a stale read"), ("node-scan-ignores-splits", "a wrong scan")]
    {
        let finds_it = |seed: u64| {
            let (code, report) =
                exit_of(&["--scenario", "placements", "--seed", &seed.to_string(), "--plant", fault]);
            code == Some(1) && report.contains(symptom)
        };
        assert!((1..=12).any(finds_it), "no seed finds {fault}");
    }
}

#[test]
#[ignore = "ci/scenarios"]
#[cfg(debug_assertions)]
fn chains_of_commits_on_a_busy_row_survive_the_loss_of_predecessors() {
    let (ok, report) = simulate(&["--scenario", "busy_rows", "--seed", "1"]);
    assert!(ok && covered(&report, "early locks") > 0, "{report}");
    for (fault, symptom) in [
        ("results-ignore-predecessors", "a dirty read"),
        ("pending-values-unchecked", "a lost update"),
        ("reads-ignore-predecessors", "missed the ticket of its predecessor"),
    ] {
        let finds_it = |seed: u64| {
            let (code, report) =
                exit_of(&["--scenario", "busy_rows", "--seed", &seed.to_string(), "--plant", fault]);
            code == Some(1) && report.contains(symptom)
        };
        // About one even seed in fifteen finds the lost update.
        assert!((42..=140).step_by(2).any(finds_it), "no seed finds {fault}");
    }
}

#[test]
#[ignore = "ci/scenarios"]
#[cfg(debug_assertions)]
fn a_paused_statement_keeps_definitions_that_fit_its_rows() {
    let flags = ["--scenario", "paused_statements", "--seed", "1"];
    let (ok, report) = simulate(&flags);
    assert!(ok, "{report}");
    for (fault, violation) in [
        ("queries-take-no-locks", "a change did not wait for a reader"),
        ("index-build-skips-wait", "an index lacks a row"),
        ("definitions-unchecked", "a row was read with an old type"),
    ] {
        let (code, report) = exit_of(&[&flags[..], &["--plant", fault]].concat());
        assert!(code == Some(1) && report.contains(violation), "{fault}: {report}");
    }
}

#[test]
#[ignore = "ci/scenarios"]
#[cfg(debug_assertions)]
fn listeners_receive_every_notification_or_are_disconnected() {
    let flags = ["--scenario", "notifications", "--seed", "1"];
    let (ok, report) = simulate(&flags);
    assert!(ok, "{report}");
    for (fault, trouble) in
        [("lost-link-hides-gap", "after Crash"), ("unconfirmed-hides-gap", "after Refusal")]
    {
        let (code, report) = exit_of(&[&flags[..], &["--plant", fault]].concat());
        assert!(code == Some(1) && report.contains(trouble), "{fault}: {report}");
    }
}

#[test]
#[ignore = "ci/scenarios"]
#[cfg(debug_assertions)]
fn roles_commit_with_their_transaction_when_its_node_fails() {
    let flags = ["--scenario", "role_commits", "--seed", "1"];
    let (ok, report) = simulate(&flags);
    assert!(ok, "{report}");
    let (code, report) = exit_of(&[&flags[..], &["--plant", "roles-skip-inquiry"]].concat());
    assert!(code == Some(1) && report.contains("a part of a transaction took effect"), "{report}");
}

#[test]
#[ignore = "ci/scenarios"]
#[cfg(debug_assertions)]
fn storms_find_undetected_deadlocks_of_sessions() {
    let flags = ["--scenario", "deadlocks", "--seed", "1"];
    let (ok, report) = simulate(&flags);
    assert!(ok, "{report}");
    let (code, report) = exit_of(&[&flags[..], &["--plant", "probes-ignore-siblings"]].concat());
    assert!(code == Some(1) && report.contains("a deadlock was not detected"), "{report}");
}

#[test]
#[ignore = "ci/scenarios"]
#[cfg(debug_assertions)]
fn a_stale_edge_is_no_deadlock() {
    let flags = ["--scenario", "late_grant", "--seed", "1"];
    let (ok, report) = simulate(&flags);
    assert!(ok, "{report}");
    let (code, report) = exit_of(&[&flags[..], &["--plant", "deadlocks-unconfirmed"]].concat());
    assert!(code == Some(1) && report.contains("40P01"), "{report}");
}

#[test]
#[ignore = "ci/scenarios"]
#[cfg(debug_assertions)]
fn a_stale_read_by_a_woken_leader_is_found() {
    let flags = ["--scenario", "sleeping_groups", "--seed", "1"];
    let (ok, report) = simulate(&flags);
    assert!(ok && covered(&report, "replicas that woke") > 0, "{report}");
    let (code, report) = exit_of(&[&flags[..], &["--plant", "waking-renews-lease"]].concat());
    assert!(code == Some(1) && report.contains("a stale read of"), "{report}");
}

#[test]
#[ignore = "ci/scenarios"]
fn transactions_fail_over_within_a_second_in_both_placements() {
    for seed in ["1", "2"] {
        let (ok, report) = simulate(&["--scenario", "failover", "--seed", seed]);
        assert!(ok && covered(&report, "orphans ended early") > 0, "{report}");
    }
}

/// Odd seeds spread the leaders, and even seeds use the default placement.
#[test]
#[ignore = "ci/scenarios"]
fn a_cluster_serves_with_stalled_and_slow_disks() {
    for (scenario, seed) in
        [("stalled_disk", "2"), ("slow_disk", "1"), ("flapping_disk", "1"), ("all_disks_slow", "2")]
    {
        let (ok, report) = simulate(&["--scenario", scenario, "--seed", seed]);
        assert!(ok, "{scenario}: {report}");
    }
}

#[test]
#[ignore = "long/searches"]
fn further_seeds_with_stalled_and_slow_disks_hold() {
    for scenario in [
        "stalled_disk",
        "slow_disk",
        "slow_disk_beside_probation",
        "flapping_disk",
        "all_disks_slow",
        "all_disks_stalled",
    ] {
        let (ok, report) = simulate(&["--scenario", scenario, "--seeds", "1..5", "--jobs", "1"]);
        assert!(ok, "{scenario}: {report}");
    }
}

#[test]
#[ignore = "ci/scenarios"]
#[cfg(debug_assertions)]
fn an_unfit_leader_that_stays_is_found() {
    let (code, report) =
        exit_of(&["--scenario", "stalled_disk", "--seed", "2", "--plant", "unfit-leader-stays"]);
    let is_found = ["the other nodes do not serve", "still leads"].iter().any(|text| report.contains(text));
    assert!(code == Some(1) && is_found, "{report}");
}

#[test]
#[ignore = "long/searches"]
#[cfg(debug_assertions)]
fn false_exits_find_intents_that_are_dropped_without_a_decision() {
    find("orphans-skip-anchor", 1);
}

#[test]
#[ignore = "ci/scenarios"]
#[cfg(debug_assertions)]
fn a_resolution_above_the_applied_timestamp_is_found() {
    let flags = ["--scenario", "unstamped_steps", "--seed", "1"];
    let (ok, report) = simulate(&flags);
    assert!(ok, "{report}");
    let (code, report) = exit_of(&[&flags[..], &["--plant", "resolve-keeps-timestamp"]].concat());
    assert!(code == Some(1) && report.contains("a stale read of"), "{report}");
}

#[test]
#[ignore = "ci/scenarios"]
#[cfg(debug_assertions)]
fn stale_copies_of_the_catalog_are_found() {
    let flags = ["--scenario", "late_catalog_renewal", "--seed", "1"];
    let (ok, report) = simulate(&flags);
    assert!(ok, "{report}");
    for fault in ["renewal-overwrites-invalidation", "catalog-log-omits-changes"] {
        let (code, report) = exit_of(&[&flags[..], &["--plant", fault]].concat());
        assert!(code == Some(1) && report.contains("a stale catalog was used"), "{fault}: {report}");
    }
}

#[test]
#[ignore = "ci/scenarios"]
#[cfg(debug_assertions)]
fn a_forwarded_statement_that_runs_twice_is_found() {
    let flags = ["--scenario", "forwarding", "--seed", "1"];
    let (ok, report) = simulate(&flags);
    assert!(ok, "{report}");
    let (code, report) = exit_of(&[&flags[..], &["--plant", "forwarded-runs-twice"]].concat());
    // The scenario and its workload both count their increments.
    let is_counted_twice =
        ["of a counter returned", "after at most"].iter().any(|text| report.contains(text));
    assert!(code == Some(1) && is_counted_twice, "{report}");
}

#[test]
#[ignore = "long/searches"]
#[cfg(debug_assertions)]
fn a_subscription_that_applies_a_transaction_twice_is_found() {
    let flags = ["--scenario", "subscription", "--seeds", "1..4", "--jobs", "1", "--fail-fast"];
    let (ok, report) = simulate(&flags);
    assert!(ok, "{report}");
    let (code, report) = exit_of(&[&flags[..], &["--plant", "subscription-position-apart"]].concat());
    assert!(code == Some(1) && report.contains("not applied exactly once"), "{report}");
    let (code, report) = exit_of(&[&flags[..], &["--plant", "subscription-skips-replay"]].concat());
    assert!(code == Some(1) && report.contains("follows a publisher that was rolled back"), "{report}");
}

#[test]
#[ignore = "long/searches"]
#[cfg(debug_assertions)]
fn a_change_that_returns_through_a_ring_is_found() {
    let flags = ["--scenario", "subscription_ring", "--seed", "1"];
    let (ok, report) = simulate(&flags);
    assert!(ok, "{report}");
    let (code, report) = exit_of(&[&flags[..], &["--plant", "subscription-ignores-rings"]].concat());
    assert!(code == Some(1) && report.contains("has returned to its source"), "{report}");
}

/// Three nodes, of which the one in the leader region crashes.
#[test]
#[ignore = "ci/scenarios"]
fn regions_have_their_latencies_and_survive_a_loss() {
    let (ok, report) = simulate(&["--scenario", "regions", "--seed", "1"]);
    assert!(ok && report.contains("after r1 crashed"), "{report}");
}

#[test]
#[ignore = "ci/scenarios"]
fn stale_reads_are_consistent_and_recent() {
    let (ok, report) = simulate(&["--scenario", "stale_reads", "--seed", "1"]);
    assert!(ok && covered(&report, "splits and merges") > 0, "{report}");
}

/// With the first seed, these lose each region in both ways, with three nodes and with six.
#[test]
#[ignore = "long/searches"]
fn further_seeds_with_regions_hold() {
    for (scenario, seeds) in [("regions", "2..13"), ("stale_reads", "2..9")] {
        let (ok, report) = simulate(&["--scenario", scenario, "--seeds", seeds, "--jobs", "1"]);
        assert!(ok, "{scenario}: {report}");
    }
}

#[test]
#[ignore = "long/searches"]
#[cfg(debug_assertions)]
fn timestamps_that_are_closed_too_early_are_found() {
    find("closing-ignores-writes", 1);
    find("closing-ignores-intents", 1);
}

/// Only some storms last long enough for an automatic index.
#[test]
#[ignore = "long/searches"]
fn storms_on_the_data_models_hold() {
    let covers_all = |seed: u32| {
        let (ok, report) = simulate(&["--scenario", "models", "--seed", &seed.to_string()]);
        assert!(ok, "{report}");
        ["data model audits", "SQL policies", "automatic indexes"]
            .iter()
            .all(|path| covered(&report, path) > 0)
    };
    assert!((2..20).any(covers_all));
}

#[test]
#[ignore = "long/searches"]
#[cfg(debug_assertions)]
fn storms_find_faults_of_the_data_models() {
    for (fault, finding) in [
        ("spatial-index-ignores-updates", "the spatial index"),
        ("deletes-skip-invalidation", "the continuous aggregate yields"),
        ("writes-ignore-compressed-rows", "the hypertable yields"),
        ("traversal-skips-last-level", "the graph"),
        ("jobs-run-unclaimed", "a job that was due once"),
    ] {
        let flags = format!("--scenario models --seeds 4..20 --jobs 1 --fail-fast --plant {fault}");
        let (code, report) = exit_of(&flags.split(' ').collect::<Vec<_>>());
        assert!(code == Some(1) && report.contains(finding), "{report}");
    }
}

/// Only storms in which one node grows to several voters can find this fault. The first seed is such a storm.
#[test]
#[ignore = "long/searches"]
#[cfg(debug_assertions)]
fn storms_find_an_unsaved_commit_index() {
    let flags = "--scenario spread --seeds 20..200 --jobs 1 --fail-fast --workload counter --plant commit-index-unsaved";
    let (code, report) = exit_of(&flags.split(' ').collect::<Vec<_>>());
    assert!(code == Some(1) && report.contains("\nverdict    violated"), "{report}");
}

/// Searches seeds from `first` on until one violates an invariant with this fault planted. Any change of code changes what a seed does, so
/// `first` is only a shortcut.
#[cfg(debug_assertions)]
fn find(planted: &str, first: u32) {
    const SEEDS_MAX: u32 = 40;
    let seeds = format!("{first}..{}", first + SEEDS_MAX);
    let (ok, report) =
        simulate(&["--hunt", "--plant", planted, "--seeds", &seeds, "--jobs", "1", "--fail-fast"]);
    assert!(ok && report.contains("found by 1 of"), "{report}");
}

/// Runs one storm for each fault that storms rarely repeat, with no other faults.
#[test]
#[ignore = "long/searches"]
fn single_faults_hold() {
    for fault in ["amnesia", "pause", "full-disk", "io-error", "clock-drift"] {
        let (ok, report) = simulate(&["--seed", "17", "--without-weather", "--only-fault", fault]);
        assert!(ok, "{fault}: {report}");
    }
}
