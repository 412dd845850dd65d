//! CPU profiles of this process, sampled by the `pprof` crate with `SIGPROF`.
//!
//! **Caveats.** A signal handler cannot safely unwind the C library, so samples there and in system calls are discarded. Their time
//! appears as one frame, computed from the process's CPU time. The sampler keeps its table, about 70 MB, after the first profile.

mod encoding;

use crate::clock::{Clock, SystemClock};
use crate::node_request::{PROFILE_SECONDS_MAX, Profile, ProfileFormat};
use encoding::{Stacks, Timing};
use std::time::Duration;
use tokio::sync::Semaphore;
use trandb_cluster::Error;

/// The most memory that taking a profile needs: the sampler replaces its table at the end.
pub const PROFILE_MEMORY_BYTES: u64 = 150 << 20;

/// Samples per second of CPU time. It is no divisor of the timers' periods, which would bias the samples.
const FREQUENCY_MAX: u32 = 99;

/// The frequency falls so that all cores together cannot yield more samples. Each distinct one takes 4 KiB until it is resolved.
const SAMPLES_MAX: u32 = 10_000;

/// Libraries in which unwinding could deadlock or crash. Each is matched anywhere in a path, also in that of the program.
const NOT_UNWOUND: [&str; 7] =
    ["/libc.so", "/libc-2.", "/libgcc_s", "/libpthread", "/libsystem_", "/ld-musl-", "vdso.so"];

/// The frame that stands for the samples in those libraries.
const NOT_UNWOUND_FRAME: &str = "[system calls and C library]";

/// Samples the process's stacks for `seconds`.
///
/// # Errors
/// `invalid` for a duration out of range, during another profile, and without a writable temporary directory.
#[allow(clippy::disallowed_methods, reason = "a simulated node takes no profiles")]
pub async fn take_profile(seconds: u32, format: ProfileFormat) -> Result<Profile, Error> {
    static SAMPLER: Semaphore = Semaphore::const_new(1);
    if !(1..=PROFILE_SECONDS_MAX).contains(&seconds) {
        return Err(Error::invalid(format!("a profile lasts from 1 to {PROFILE_SECONDS_MAX} seconds")));
    }
    let permit = SAMPLER.try_acquire().map_err(|_| Error::invalid("the node is already taking a profile"))?;

    // The permit moves to the thread, which continues if the caller is cancelled.
    let sampling = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        let (stacks, timing) = sample(seconds)?;
        let bytes = match format {
            ProfileFormat::Pprof => stacks.to_pprof(&timing),
            ProfileFormat::Folded => stacks.to_folded(),
        };
        Ok(Profile { samples: stacks.samples(), bytes: bytes.into() })
    });
    sampling.await.map_err(|error| Error::internal(format!("the profiler failed: {error}")))?
}

#[allow(clippy::disallowed_methods, reason = "runs on a thread of its own")]
fn sample(seconds: u32) -> Result<(Stacks, Timing), Error> {
    // If the sampler cannot create its file at the first use, it never tries again.
    tempfile::tempfile().map_err(|error| {
        Error::invalid(format!("the profiler needs a writable temporary directory (TMPDIR): {error}"))
    })?;
    let failed = |error: pprof::Error| Error::internal(format!("the profiler failed: {error}"));
    let cpu_time = || SystemClock.cpu_times().map_or(Duration::ZERO, |times| times.process);
    let cores = std::thread::available_parallelism().map_or(1, |cores| cores.get() as u32);
    let frequency = (SAMPLES_MAX / (seconds * cores)).clamp(1, FREQUENCY_MAX);

    let builder = pprof::ProfilerGuardBuilder::default().frequency(frequency as i32).blocklist(&NOT_UNWOUND);
    let sampler = builder.build().map_err(failed)?;
    let timing = Timing { began_ms: SystemClock.now_ms(), seconds, frequency };
    let cpu_before = cpu_time();
    std::thread::sleep(Duration::from_secs(seconds.into()));
    let cpu_used = cpu_time().saturating_sub(cpu_before);
    let report = sampler.report().build_unresolved().map_err(failed)?;

    let mut stacks = Stacks::default();
    for (unresolved, count) in report.data {
        let resolved = pprof::Frames::from(unresolved);
        let innermost_first = resolved.frames.iter().flatten().map(pprof::Symbol::name);
        let is_sampler = |name: &String| name.starts_with("backtrace::") || name.contains("pprof::");
        let frames = innermost_first.skip_while(is_sampler).chain([resolved.thread_name_or_id()]);
        stacks.add(frames, count as u64);
    }
    drop(sampler);

    let expected = (cpu_used.as_secs_f64() * f64::from(frequency)) as u64;
    stacks.add([NOT_UNWOUND_FRAME.to_owned()], expected.saturating_sub(stacks.samples()));
    Ok((stacks, timing))
}
