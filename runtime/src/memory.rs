//! Measures the memory that is available to the process, and the memory that it uses.

use std::sync::{Arc, LazyLock, Mutex};
use sysinfo::{MemoryRefreshKind, Process, ProcessRefreshKind, ProcessesToUpdate, System, get_current_pid};
use trandb_memory::Usage;

/// Measures the memory use of the process.
pub trait Meter: Send + Sync + 'static {
    /// The current use. `None` if it is unknown, in which case no limit is enforced.
    fn usage(&self) -> Option<Usage>;

    /// The resident bytes of the program's code, which the system can drop and read again.
    fn code_bytes(&self) -> u64 {
        0
    }

    /// Returns freed pages to the system now, instead of some seconds later.
    fn release(&self) {}

    /// [`Self::usage`] after a [release](Self::release) if more than `resident_max` bytes are resident.
    fn usage_within(&self, resident_max: u64) -> Option<Usage> {
        let usage = self.usage()?;
        if usage.resident <= resident_max {
            return Some(usage);
        }
        self.release();
        self.usage()
    }
}

/// The part of `memory.limit` that the program's code never takes. Eviction cannot free code, so a small node would stay full.
const DATA_BYTES_MIN: u64 = 96 << 20;

/// Counts at most `code_bytes_max` of the program's code as resident.
struct CappedCode {
    meter: Arc<dyn Meter>,
    code_bytes_max: u64,
}

impl Meter for CappedCode {
    fn usage(&self) -> Option<Usage> {
        let (usage, excess) =
            (self.meter.usage()?, self.meter.code_bytes().saturating_sub(self.code_bytes_max));
        Some(Usage { resident: usage.resident.saturating_sub(excess), ..usage })
    }

    fn release(&self) {
        self.meter.release();
    }
}

/// The meter of a node with this limit. See [`DATA_BYTES_MIN`].
pub fn meter_for(limit: Option<u64>, meter: Arc<dyn Meter>) -> Arc<dyn Meter> {
    match limit.filter(|limit| *limit < 2 * DATA_BYTES_MIN) {
        Some(limit) => Arc::new(CappedCode { meter, code_bytes_max: limit.saturating_sub(DATA_BYTES_MIN) }),
        None => meter,
    }
}

/// The resident bytes of this process that are mapped from files. Zero if the system does not report them.
pub fn mapped_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let kib = status.lines().find_map(|line| line.strip_prefix("RssFile:")?.split_whitespace().next());
    kib.and_then(|kib| kib.parse::<u64>().ok()).unwrap_or(0) << 10
}

/// A meter that measures nothing, for tests and for the simulation, where several nodes share one process.
#[derive(Debug, Default, Clone, Copy)]
pub struct NoMeter;

impl Meter for NoMeter {
    fn usage(&self) -> Option<Usage> {
        None
    }
}

/// A meter that queries the operating system, for programs whose allocator keeps no statistics.
#[derive(Debug, Default, Clone, Copy)]
pub struct SystemMeter;

impl Meter for SystemMeter {
    fn usage(&self) -> Option<Usage> {
        Some(Usage { allocated: None, resident: of_process(Process::memory)? })
    }
}

/// Returns a figure of this process. `None` if the system does not report it.
fn of_process<T>(figure: impl FnOnce(&Process) -> T) -> Option<T> {
    static SYSTEM: LazyLock<Option<Mutex<System>>> = LazyLock::new(|| System::new().ok().map(Mutex::new));
    let (mut system, pid) = (SYSTEM.as_ref()?.lock().ok()?, get_current_pid().ok()?);
    let memory = ProcessRefreshKind::nothing().without_tasks().with_memory();
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), false, memory);
    system.process(pid).map(figure)
}

/// The bytes of memory that the machine and the control groups allow this process. `None` if neither reports a limit.
pub fn available() -> Option<u64> {
    let mut system = System::new().ok()?;
    system.refresh_memory_specifics(MemoryRefreshKind::nothing().with_ram());
    let group = of_process(Process::cgroup_limits).flatten();
    Some(group.map_or(system.total_memory(), |group| group.total_memory)).filter(|&bytes| bytes > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_size_is_capped_on_a_small_node() {
        struct Idle;
        impl Meter for Idle {
            fn usage(&self) -> Option<Usage> {
                Some(Usage { allocated: None, resident: 90 << 20 })
            }

            fn code_bytes(&self) -> u64 {
                60 << 20
            }
        }
        let resident = |mib: u64| meter_for(Some(mib << 20), Arc::new(Idle)).usage().unwrap().resident >> 20;
        assert_eq!([128, 160, 256].map(resident), [62, 90, 90]);
        assert!(mapped_bytes() > 0);
    }

    #[test]
    fn reports_plausible_available_and_resident_memory() {
        let available = available().expect("tests run on Linux");
        let resident = SystemMeter.usage().expect("tests run on Linux").resident;
        assert!(
            available > 64 << 20 && resident > 100_000 && resident < available,
            "{resident} of {available}"
        );
    }
}
