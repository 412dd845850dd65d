//! `trandb soak` runs real nodes under faults. TranDB's own checkers and the independent crate `adya` both check the clients' histories.
//! Both must find the faults that are planted in debug nodes.

use crate::harness::SOAK_PORTS;
use adya::{Opts, Report, Valid, Workload, check};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};

/// The histories of a soak, each with its workload and consistency model as `adya` names them.
const HISTORIES: [(&str, Workload, &str); 4] = [
    ("lists-serializable", Workload::ListAppend, "strict-serializable"),
    ("lists-snapshot", Workload::ListAppend, "strong-snapshot-isolation"),
    ("lists-sql", Workload::ListAppend, "strict-serializable"),
    ("bank", Workload::RwRegister, "strict-serializable"),
];

/// The planted faults, each with the duration of its soaks in seconds. A timestamp window is reused only when the oracle moves, which
/// requires killing it.
#[cfg(debug_assertions)]
const PLANTED: [(&str, u64); 5] = [
    ("skip-validation", 12),
    ("pass-intent", 12),
    ("reuse-window", 30),
    ("resolve-wrong-timestamp", 12),
    ("read-ahead-of-log", 12),
];

/// The size of the port range that three nodes use.
const SPAN: u16 = 26;

/// A base port whose range is currently free. The search starts at an offset that differs between concurrent test processes.
fn port_base() -> u16 {
    let count = (SOAK_PORTS.end - SOAK_PORTS.start) / SPAN;
    let first = std::process::id() as u16 % count;
    let bases = (0..count).map(|at| SOAK_PORTS.start + (first + at) % count * SPAN);
    let free = |base: &u16| (*base..base + SPAN).all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok());
    bases.into_iter().find(free).expect("some ports are free")
}

/// The duration of the soak in the regular suite.
const SHORT_SECONDS: u64 = 6;

/// The directory, exit code and output of a soak.
struct Soaked {
    folder: tempfile::TempDir,
    code: i32,
    printed: String,
}

fn soak(seconds: u64, planted: Option<&str>) -> Soaked {
    // Two concurrent clusters would compete for ports and CPU time.
    static ONE: Mutex<()> = Mutex::new(());
    let _one = ONE.lock().unwrap_or_else(PoisonError::into_inner);
    let folder = tempfile::tempdir().expect("a folder");
    let program = match std::env::var_os("TRANDB_BIN_DIR") {
        Some(programs) if planted.is_none() => PathBuf::from(programs).join("trandb"),
        _ => env!("CARGO_BIN_EXE_trandb").into(),
    };
    let mut command = Command::new(program);
    // The planted faults need kills. Only the explicitly requested long runs create a network besides the machine's own.
    let network = if planted.is_none() && seconds > SHORT_SECONDS { "auto" } else { "never" };
    command
        .args(["soak", "--network", network, "--time", &format!("{seconds}s")])
        .args(["--port-base", &port_base().to_string(), "--data-dir"])
        .arg(folder.path())
        .env_remove("TRANDB_PLANT")
        .envs(planted.map(|fault| ("TRANDB_PLANT", fault)))
        .stdin(Stdio::null());
    let output = command.output().expect("the program runs");
    let printed =
        [output.stdout, output.stderr].map(|printed| String::from_utf8_lossy(&printed).into_owned()).concat();
    Soaked { folder, code: output.status.code().expect("it ends by itself"), printed }
}

/// Checks a history with `adya`.
fn check_with_adya(folder: &Path, name: &str, workload: Workload, model: &str) -> Report {
    let text = std::fs::read_to_string(folder.join(format!("{name}.jsonl"))).expect("a history");
    let history = adya::History::from_json(&text).expect("the format of that family");
    check(&history, workload, &Opts { models: vec![model.to_owned()], wfr_keys: true, ..Opts::default() })
}

/// Runs a soak, and asserts that neither checker finds an anomaly.
fn assert_no_anomalies(seconds: u64) {
    let soaked = soak(seconds, None);
    assert_eq!(soaked.code, 0, "{}", soaked.printed);
    for (name, workload, model) in HISTORIES {
        let report = check_with_adya(soaked.folder.path(), name, workload, model);
        assert_eq!(report.valid, Valid::True, "{name}: {:?}", report.anomalies);
    }
    println!("{}", soaked.printed);
}

/// Repeats soaks until both checkers find a planted fault, and returns the number of soaks. The fault may need a well-timed failover, so a
/// soak may miss it. But if `adya` finds it, TranDB's checker must find it in the same soak.
#[cfg(debug_assertions)]
fn found_after(fault: &str, seconds: u64, tries: usize) -> usize {
    for nth in 1..=tries {
        let soaked = soak(seconds, Some(fault));
        let broken = |(name, workload, model): (&str, Workload, &str)| {
            check_with_adya(soaked.folder.path(), name, workload, model).valid == Valid::False
        };
        let theirs = HISTORIES.into_iter().any(broken);
        let ours = soaked.code == 1;
        assert!(ours || !theirs, "{fault} was found by the other judge alone: {}", soaked.printed);
        if ours && theirs {
            return nth;
        }
    }
    panic!("{fault} was not found by both judges in {tries} soaks of {seconds} s");
}

#[test]
#[ignore = "ci"]
fn a_short_soak_has_no_anomalies() {
    assert_no_anomalies(SHORT_SECONDS);
}

#[test]
#[ignore = "long/histories: searches for a planted fault"]
#[cfg(debug_assertions)]
fn both_checkers_find_a_planted_fault() {
    found_after("pass-intent", 6, 5);
}

#[test]
#[ignore = "long/histories: takes five minutes"]
fn histories() {
    let seconds =
        std::env::var("TRANDB_SOAK_SECONDS").map_or(300, |text| text.parse().expect("a number of seconds"));
    assert_no_anomalies(seconds);
}

#[test]
#[ignore = "long/histories: takes minutes"]
#[cfg(debug_assertions)]
fn planted() {
    for (fault, seconds) in PLANTED {
        let took: Vec<usize> = (0..5).map(|_| found_after(fault, seconds, 5)).collect();
        println!("{fault}: found by both judges after {took:?} soaks of {seconds} s");
    }
}
