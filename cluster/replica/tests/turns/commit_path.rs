//! The requests and messages of commits, on the three replicas of the golden scripts.

use crate::runner::Runner;
use trandb_cluster::Timestamp;

/// A timestamp near the replicas' clocks, which start at one second.
pub(crate) fn at(ms: u64) -> Timestamp {
    Timestamp::from_millis(1000 + ms)
}

/// Runs commands, separated by semicolons, and returns their output.
pub(crate) fn run(runner: &mut Runner, commands: &str) -> String {
    goldenscript::generate(runner, &format!("{}\n---\n", commands.replace("; ", "\n"))).unwrap()
}

/// `n1` leads, and its followers know all that it has committed.
pub(crate) fn led() -> Runner {
    let mut runner = Runner::default();
    run(&mut runner, "lead n1; pass 50; settle");
    runner
}

#[test]
fn prepares_and_resolutions_request_no_timestamps() {
    let mut runner = led();
    let (txn, committed) = (at(0), at(500));
    let output = run(&mut runner, &format!("prepare n1 {txn} a; settle"));
    assert!(output.contains("Done(Prepared)") && !output.contains("wants timestamps"), "{output}");
    assert_eq!(runner.state(1).last_timestamp(), Timestamp::ZERO);
    assert!(runner.state(1).held().all(|held| held.expires >= at(3000)));

    let output = run(&mut runner, &format!("resolve n1 {txn} {committed}; pass 50; settle"));
    assert!(output.contains("Done(Resolved)") && !output.contains("wants timestamps"), "{output}");
    assert_eq!(runner.state(1).last_timestamp(), committed);

    // The key's versions increase even if an older timestamp arrives now.
    let output = run(&mut runner, &format!("put n1 a=1; stamp n1 {}; settle", at(400)));
    assert!(!output.contains("done @") && output.matches("wants timestamps").count() == 2, "{output}");
}

#[test]
fn a_prepare_takes_a_timestamp_if_the_clock_is_far_off() {
    let output = run(&mut led(), &format!("prepare n1 {} a", at(60_000)));
    assert!(output.contains("wants timestamps") && !output.contains("writes entry"), "{output}");
}

#[test]
fn a_prepare_overtakes_only_writes_of_other_keys() {
    let mut runner = led();
    let output = run(&mut runner, &format!("put n1 a=1; prepare n1 {} b; settle", at(0)));
    assert!(output.contains("answers #2: Step(Done(Prepared))"), "{output}");

    let output = run(&mut runner, &format!("prepare n1 {} a; settle", at(1)));
    assert!(!output.contains("writes entry"), "{output}");
    let output = run(&mut runner, &format!("stamp n1 {}; settle", at(2)));
    assert!(output.contains("answers #1: done") && output.contains("#3: Step(Done(Prepared))"), "{output}");
}

#[test]
fn a_write_waits_for_one_round_trip_to_a_distant_oracle() {
    let mut runner = led();
    for round in 0..5 {
        run(&mut runner, &format!("put n1 a=1; pass 10; stamp n1 {}; settle", at(round)));
    }
    let output = run(&mut runner, "put n1 a=2; put n1 a=3");
    assert_eq!(output.matches("wants timestamps: 1").count(), 2, "{output}");
    let output = run(&mut runner, &format!("stamp n1 {}; stamp n1 {}; settle; get n1 a", at(10), at(11)));
    assert!(output.contains(&format!("3@{}", at(11))), "{output}");
}

#[test]
fn a_write_costs_four_messages_unless_a_follower_reads() {
    let mut runner = led();
    let output = run(&mut runner, &format!("put n1 a=1; stamp n1 {}; settle; pass 60; settle", at(0)));
    let messages = output.lines().filter(|line| line.contains(" to n"));
    let is_heartbeat = |line: &&str| line.contains("leads in term") || line.contains("follows in term");
    assert_eq!(messages.filter(|line| !is_heartbeat(line)).count(), 4, "{output}");

    run(&mut runner, &format!("put n1 a=2; stamp n1 {}; settle; announce n1; settle", at(1)));
    assert_eq!([2, 3].map(|node| runner.state(node).last_timestamp()), [at(1); 2]);
}
