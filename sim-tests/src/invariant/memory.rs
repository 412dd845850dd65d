//! A run's memory stays bounded. This covers the mailboxes of all nodes, and the data recorded for the checks.

use super::Evidence;

/// The limit on the peak memory of the process. Seven nodes with large values use about a third of it.
const RESIDENT_BYTES_MAX: u64 = 1 << 30;

/// The same for each pair of nodes, if that is more: all links of a large cluster are in one process.
const BYTES_PER_PAIR_MAX: u64 = 3 << 20;

pub(super) fn violations(evidence: &Evidence<'_>) -> Vec<String> {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    check(highest_bytes(&status), evidence.plan.nodes as u64)
}

/// The peak resident memory, if the operating system reports it.
fn highest_bytes(status: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    line.split_whitespace().next()?.parse::<u64>().ok().map(|kib| kib << 10)
}

fn check(highest: Option<u64>, nodes: u64) -> Vec<String> {
    let limit = RESIDENT_BYTES_MAX.max(nodes * nodes / 2 * BYTES_PER_PAIR_MAX);
    match highest {
        Some(bytes) if bytes > limit => {
            vec![format!("the run took {bytes} bytes of memory, the limit is {limit}")]
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_excessive_memory() {
        assert_eq!(highest_bytes("VmPeak:  9 kB\nVmHWM:\t    2048 kB\n"), Some(2 << 20));
        assert!(check(highest_bytes("VmHWM: 2048 kB"), 7).is_empty());
        assert_eq!(check(highest_bytes("VmHWM: 1048577 kB"), 7).len(), 1);
        assert_eq!([13 << 30, 15 << 30].map(|bytes| check(Some(bytes), 100).len()), [0, 1]);
    }
}
