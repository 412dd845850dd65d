//! Only injected panics occur. Any other panic is a bug, even if a supervisor recovers from it.

use super::Evidence;
use std::panic::{set_hook, take_hook};
use std::sync::{Mutex, PoisonError};
use trandb_runtime::fault::INJECTED_PANIC;

/// The first unexpected panics of this process.
static SEEN: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// The number of panics kept. Later ones are mostly repetitions.
const SEEN_MAX: usize = 5;

/// Installs a panic hook that records panics and then calls the previous hook.
pub fn watch() {
    let show = take_hook();
    set_hook(Box::new(move |panic| {
        let what = panic.to_string();
        let mut seen = SEEN.lock().unwrap_or_else(PoisonError::into_inner);
        if !what.contains(INJECTED_PANIC) && seen.len() < SEEN_MAX {
            seen.push(what);
        }
        drop(seen);
        show(panic);
    }));
}

pub(super) fn violations(_: &Evidence<'_>) -> Vec<String> {
    let seen = SEEN.lock().unwrap_or_else(PoisonError::into_inner);
    seen.iter().map(|what| what.replace('\n', " ")).collect()
}
