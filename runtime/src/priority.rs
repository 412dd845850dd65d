//! Lowers the priority of background threads. On a busy machine, a small request waits for a core several times before it completes, each
//! time behind the other runnable threads. A checkpoint should not be among them.

/// Lowers the priority of the calling thread, and of the threads that it starts later, to about a quarter of a contended core. That is
/// enough for background work to make progress, and for checkpoints to keep up with writes that saturate the node. With a tenth of a core,
/// the log was a third longer under such a load.
///
/// It has no effect if the system rejects the call, or has no per-thread priorities.
pub(crate) fn lower_priority() {
    /// A thread's weight is 1024 at 0, and 335 at 5.
    #[cfg(target_os = "linux")]
    const NICE: i32 = 5;
    // Linux takes "this process" to mean the calling thread.
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::process::setpriority_process(None, NICE) {
        tracing::debug!(%error, "cannot lower a thread's priority");
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::lower_priority;

    /// The nice value of the calling thread.
    fn nice() -> i32 {
        rustix::process::getpriority_process(None).expect("the system knows this thread")
    }

    #[test]
    #[allow(clippy::disallowed_methods, reason = "about threads")]
    fn lower_priority_affects_only_the_thread_and_its_children() {
        let before = nice();
        let (own, child) = std::thread::spawn(|| {
            lower_priority();
            (nice(), std::thread::spawn(nice).join().expect("no panic"))
        })
        .join()
        .expect("no panic");
        assert!(own > before || before >= 5, "{own} after {before}");
        assert_eq!(child, own);
        assert_eq!(nice(), before);
    }
}
