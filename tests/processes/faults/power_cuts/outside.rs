//! External recording: `strace` traces the system calls of a real process on its data directory.

use super::cuts::{self, Cut, Run, Until};
use super::{load, settings, trace_file};
use crate::harness::{HOOKS, Node, Ports, TEST_TIMEOUT};
use rand::rngs::StdRng;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::runtime::Runtime;
use trandb_disk_trace::image::Image;
use trandb_disk_trace::strace;
use trandb_runtime::config::Secret;
use trandb_runtime::disk::RealDisk;
use trandb_server::{NodeOptions, StorageSource};

/// The data directory within a node's directory. The latter is the root of the recording.
const DATA: &str = "data";

/// The minimum number of checkpoints in a recording, over all partitions.
const CHECKPOINTS: f64 = 24.0;

/// How often a recording is attempted, because a trace may be unusable.
const ATTEMPTS: usize = 3;

/// `storage.cipher`; empty for a directory that is not encrypted.
const PLAIN: &str = "";
const AES: &str = "aes-256-gcm";
const CHACHA: &str = "chacha20-poly1305";

/// `storage.key` of an encrypted directory.
const KEY: &str = "0123456789abcdef0123456789abcdef";

fn record(cipher: &str, seed: u64, fault: Option<&str>) -> Run {
    let attempt =
        |_| record_once(cipher, seed, fault).inspect_err(|why| println!("recording again: {why}")).ok();
    (0..ATTEMPTS).find_map(attempt).expect("a trace of what was done")
}

fn record_once(cipher: &str, seed: u64, fault: Option<&str>) -> Result<Run, String> {
    let folder = tempfile::tempdir().expect("a folder");
    let (home, trace) = (folder.path().join("node"), folder.path().join("trace"));
    let mut environment = settings::environment();
    environment.push(("TRANDB_TXN__SPILL_BYTES", settings::SPILL_BYTES.to_string()));
    if cipher != PLAIN {
        environment
            .extend([("TRANDB_STORAGE__KEY", KEY.to_owned()), ("TRANDB_STORAGE__CIPHER", cipher.to_owned())]);
    }
    if let Some(fault) = fault {
        environment.extend([("TRANDB_PLANT", fault.to_owned()), (HOOKS, "1".to_owned())]);
    }
    let ports = Ports::free(1).remove(0);
    let mut node = Node::start_by(strace::wrapper(&trace), &home, ports, &[], environment);
    node.wait_ready();
    let micros = || SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_micros() as u64;
    let runtime = Runtime::new().expect("a runtime");
    let mut history = runtime.block_on(load::run(
        [&node.ports.native, &node.ports.postgres],
        is_checkpointed(&node),
        seed,
        Arc::new(micros),
    ));
    node.kill9();
    let trace = trace_file::read_when_done(&trace, &home)?;
    for attempt in history.values_mut().flatten() {
        // A request is sent before the node writes it, and acknowledged afterwards.
        attempt.sent = trace.clock_at(attempt.sent);
        attempt.acked = attempt.acked.map(|acked| trace.clock_at(acked));
    }
    Ok(Run { recording: trace.recording, history })
}

/// Completes once the load has run for its duration and the node has written enough checkpoints to purge its log several times. Until then,
/// the log alone could recover all acknowledged writes and would hide any loss in the engine. Slow machines take longer.
async fn is_checkpointed(node: &Node) {
    tokio::time::sleep(settings::load_time()).await;
    // This blocks no writer, because they run on the runtime's worker threads.
    let written = || node.metric("trandb_checkpoint_seconds_count", &[]);
    while written() < CHECKPOINTS {
        // Each checkpoint has its own deadline: a stalled node fails the test, a slow one does not.
        let (count, until) = (written(), Instant::now() + TEST_TIMEOUT);
        while written() <= count {
            assert!(
                Instant::now() < until,
                "no checkpoint within {TEST_TIMEOUT:?} after {count} checkpoints"
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

fn restore(cipher: &str, image: &Image, folder: &Path) -> NodeOptions {
    image.write_to(&RealDisk, folder).expect("is written");
    let mut config = settings::judged(settings::config(&folder.join(DATA)));
    if cipher != PLAIN {
        config.storage.key = Secret::new(KEY);
        config.storage.cipher = serde_json::from_value(cipher.into()).expect("is a cipher");
    }
    cuts::options(config, StorageSource::Configured)
}

fn plain(cut: &Cut<'_>, image: &Image, _: &mut StdRng) -> Result<(), String> {
    cut.judge(restore(PLAIN, image, cut.folder)).map(drop)
}

fn encrypted(cut: &Cut<'_>, image: &Image, _: &mut StdRng) -> Result<(), String> {
    cut.judge(restore(AES, image, cut.folder)).map(drop)
}

fn encrypted_with_chacha(cut: &Cut<'_>, image: &Image, _: &mut StdRng) -> Result<(), String> {
    cut.judge(restore(CHACHA, image, cut.folder)).map(drop)
}

/// A fault shows in about one of seven cuts, so this many cuts practically cannot miss it.
const CUTS_UNTIL_FOUND: usize = 400;

/// Records a run, and returns the number of cuts that failed the check.
fn failed_cuts(cipher: &str, fault: Option<&str>) -> usize {
    strace::require();
    let seed = settings::seed();
    let (cuts, until) = match fault {
        Some(_) => (settings::cuts().max(CUTS_UNTIL_FOUND), Until::Failure),
        None => (settings::cuts(), Until::Done),
    };
    let judged = match cipher {
        CHACHA => encrypted_with_chacha,
        AES => encrypted,
        _ => plain,
    };
    record(cipher, seed, fault).cut(cuts, until, seed, judged)
}

#[test]
#[ignore = "ci/system: needs strace"]
fn no_cut_loses_synced_data() {
    assert_eq!(failed_cuts(PLAIN, None), 0);
}

#[test]
#[ignore = "ci/system: needs strace"]
fn no_cut_loses_synced_data_with_encryption() {
    for cipher in [AES, CHACHA] {
        assert_eq!(failed_cuts(cipher, None), 0, "{cipher}");
    }
}

#[cfg(debug_assertions)]
fn is_found(fault: &str) {
    assert!(failed_cuts(PLAIN, Some(fault)) > 0, "{fault} was not found");
}

#[test]
#[cfg(debug_assertions)]
#[ignore = "ci/system: needs strace"]
fn detects_an_omitted_log_sync() {
    is_found("ack-before-sync");
}

#[test]
#[cfg(debug_assertions)]
#[ignore = "ci/system: needs strace"]
fn detects_an_omitted_engine_sync() {
    is_found("engine-without-sync");
}
