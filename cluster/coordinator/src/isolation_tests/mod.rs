//! Runs small programs concurrently on the production operations, coordinator, commit protocol and partitions, and compares the results
//! with the definition of each isolation level.
//!
//! `TRANDB_STRIDE=1` enumerates all pairs instead of a sample. `TRANDB_SCHEDULES` sets the number of random schedules.

mod batches;
mod interface;
mod judge;
mod operations;
mod pages;
mod sessions;

use crate::memory::MemoryCluster;
use crate::native;
use bytes::Bytes;
use futures_util::FutureExt;
use judge::{State, Txn, has_serial_order};
use operations::{KEYS, Op, Outcome};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use trandb_cluster::txn::{Coordinator, Isolation, TxnOp, TxnResponse};
use trandb_cluster::{EncodedKey, Error, ErrorCode, KeyspaceId, Timestamp};

const LEVELS: [Isolation; 4] =
    [Isolation::ReadCommitted, Isolation::Statements, Isolation::Snapshot, Isolation::Serializable];

fn setting(name: &str, default: usize) -> usize {
    std::env::var(name).map_or(default, |text| text.parse().expect("is a number"))
}

fn encoded(key: &str) -> EncodedKey {
    EncodedKey::from_parts(KeyspaceId::DEFAULT, key.as_bytes())
}

fn execute(memory: &mut MemoryCluster, core: &mut Coordinator, op: TxnOp) -> Result<TxnResponse, Error> {
    native::run(memory, core, op).now_or_never().expect("nothing waits")
}

#[derive(Debug, Clone)]
struct Program<'a> {
    isolation: Isolation,
    read_only: bool,
    ops: Vec<&'a Op>,
    /// Set if it uses the interface of SQL, which it must for the operations that only SQL has. It selects among the ways to request a lock.
    sql_variant: Option<usize>,
}

/// The partitions in [`State::INITIAL`], and the version of the first key.
fn initial() -> (MemoryCluster, Timestamp) {
    let memory = MemoryCluster::default();
    let mut core = memory.coordinator(Isolation::Snapshot, false, None);
    core.write(encoded(KEYS[0]), Some(Bytes::from_static(&[0])), None).expect("is within bounds");
    let version = memory.commit(&core).expect("commits");
    (memory, version)
}

fn with_value(op: &Op, value: u8) -> Op {
    let mut op = op.clone();
    let writes = match &mut op {
        Op::Client(TxnOp::Write(write)) => std::slice::from_mut(write),
        Op::Client(TxnOp::Writes(writes)) => writes,
        _ => &mut [],
    };
    writes.iter_mut().filter_map(|write| write.value.as_mut()).for_each(|old| *old = vec![value].into());
    op
}

/// Runs programs in one interleaving. `schedule` names the program that takes the next step: its begin, an operation or its commit.
fn run(programs: &[Program<'_>], schedule: impl Iterator<Item = usize>) -> Result<(), String> {
    let (mut memory, mut now) = (initial().0, State::INITIAL);
    let mut running: Vec<Option<(Coordinator, Txn, usize)>> = vec![None; programs.len()];
    for (step, which) in schedule.enumerate() {
        let Program { isolation, read_only, ops, sql_variant } = &programs[which];
        let Some((core, txn, next)) = &mut running[which] else {
            let txn = Txn::new(*isolation, *read_only, now, step);
            running[which] = Some((memory.coordinator(*isolation, *read_only, None), txn, 0));
            continue;
        };
        let mut is_refused = false;
        if let Some(op) = ops.get(*next) {
            let op = with_value(op, step as u8 + 1);
            let sql =
                sql_variant.and_then(|variant| interface::execute(&mut memory, core, &op, variant + step));
            txn.may_reuse_values = sql.is_some();
            let natively = || match &op {
                Op::Client(op) => execute(&mut memory, core, op.clone()).map(Outcome::Response),
                other => panic!("only SQL has {other:?}"),
            };
            match sql.unwrap_or_else(natively) {
                Err(error) if error.code == ErrorCode::Conflict => is_refused = true,
                result => txn.observe(&op, &result, now).map_err(|why| format!("step {step}: {why}"))?,
            }
        } else if *next == ops.len() {
            match memory.commit(core) {
                Ok(_) => now = txn.commit(now, step).map_err(|why| format!("step {step}: {why}"))?,
                Err(_) => is_refused = true,
            }
        }
        if is_refused && (*read_only || txn.ran_alone(now)) {
            return Err(format!("step {step}: refused without a conflict"));
        }
        *next = if is_refused { ops.len() + 1 } else { *next + 1 };
    }

    if KEYS.map(|key| memory.latest(&encoded(key)).map(|found| found.value[0])) != now.values {
        return Err("the stored values are not those that were committed".to_owned());
    }
    let txns: Vec<&Txn> = running.iter().flatten().map(|(_, txn, _)| txn).collect();
    if has_serial_order(&txns, State::INITIAL, now) { Ok(()) } else { Err("not serializable".to_owned()) }
}

/// Program 0 commits first. Operations read multi-version data and buffer their writes, so steps other than commits commute. All
/// interleavings therefore reduce to the position of that commit among the steps of program 1.
fn interleavings(first: usize, second: usize) -> impl Iterator<Item = Vec<usize>> {
    (0..second + 2)
        .map(move |before| [vec![1; before], vec![0; first + 2], vec![1; second + 2 - before]].concat())
}

/// Runs every `stride`-th pair of programs of four operations in total, at every level.
fn enumerate(stride: usize) {
    let all = operations::of_clients(initial().1);
    for (offset, (first, isolation)) in
        [1, 2, 3].into_iter().flat_map(|first| LEVELS.map(|level| (first, level))).enumerate()
    {
        for number in (offset % stride..all.len().pow(4)).step_by(stride) {
            let ops = [0, 1, 2, 3].map(|place| &all[number / all.len().pow(place) % all.len()]);
            let programs = [&ops[..first], &ops[first..]].map(|ops| Program {
                isolation,
                read_only: false,
                ops: ops.to_vec(),
                sql_variant: None,
            });
            for schedule in interleavings(first, 4 - first) {
                if let Err(why) = run(&programs, schedule.iter().copied()) {
                    panic!("isolation violated: {why}\nschedule {schedule:?}\n{programs:?}");
                }
            }
        }
    }
}

#[test]
fn pairs_of_transactions_keep_their_level_in_every_interleaving() {
    if let Ok(fault) = std::env::var("TRANDB_PLANT") {
        assert!(trandb_cluster::fault::plant_named(&fault), "{fault} cannot be planted");
    }
    enumerate(setting("TRANDB_STRIDE", 41));
}

#[test]
fn random_programs_of_all_operations_keep_their_level() {
    let all = operations::all(initial().1);
    let native: Vec<&Op> = all.iter().filter(|op| matches!(op, Op::Client(_))).collect();
    let ops = prop::collection::vec(0..all.len(), 1..7);
    let programs = prop::collection::vec(
        (0..LEVELS.len(), prop::bool::weighted(0.1), ops, prop::option::of(0..interface::VARIANTS)),
        3,
    );
    let schedule = Just([0, 1, 2].repeat(8)).prop_shuffle();
    let config = Config {
        cases: setting("TRANDB_SCHEDULES", 20_000) as u32,
        failure_persistence: None,
        ..Config::default()
    };
    let mut runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::XorShift));
    let result = runner.run(&(programs, schedule), |(drawn, schedule)| {
        let program = |(level, read_only, ops, variant): &(usize, bool, Vec<usize>, Option<usize>)| {
            let sql_variant = variant.filter(|_| LEVELS[*level] != Isolation::ReadCommitted);
            let ops = ops
                .iter()
                .map(|&op| if sql_variant.is_some() { &all[op] } else { native[op % native.len()] });
            Program { isolation: LEVELS[*level], read_only: *read_only, ops: ops.collect(), sql_variant }
        };
        let programs: Vec<_> = drawn.iter().map(program).collect();
        run(&programs, schedule.into_iter())
            .map_err(|why| TestCaseError::fail(format!("{why}\n{programs:?}")))
    });
    result.unwrap_or_else(|error| panic!("isolation violated: {error}"));
}

/// In a process of its own, since a planted fault affects the whole process.
#[test]
#[cfg(debug_assertions)]
fn the_enumeration_finds_a_lock_that_weakens_checks() {
    let mut process = std::process::Command::new(std::env::current_exe().expect("has a path"));
    process.arg("pairs_of_transactions_keep_their_level").env("TRANDB_PLANT", "lock-weakens-checks");
    let text = String::from_utf8_lossy(&process.output().expect("runs").stdout).into_owned();
    assert!(
        text.contains("isolation violated") && (text.contains("Lock(") || text.contains("GetForUpdate(")),
        "{text}"
    );
}
