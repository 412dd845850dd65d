//! Measures the memory that is available to the process, and the memory that it uses.
//!
//! A container is limited by its control group, and a group by its ancestors. The available memory is therefore the minimum of the
//! machine's memory and the limits of all groups that contain the process. Both cgroup v1 and v2 are supported.

use std::path::Path;
use std::sync::Arc;
use sysinfo::{MemoryRefreshKind, System};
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

    /// The same as [`Self::usage`], after a [release](Self::release) if more than `resident_max` bytes are resident.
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
        Some(Usage { allocated: None, resident: memory_stats::memory_stats()?.physical_mem as u64 })
    }
}

/// The bytes of memory that the machine and the control groups allow this process. `None` if neither reports a limit.
pub fn available() -> Option<u64> {
    let machine = System::new().ok().map(|mut system| {
        system.refresh_memory_specifics(MemoryRefreshKind::nothing().with_ram());
        system.total_memory()
    });
    let machine = machine.filter(|&bytes| bytes > 0);
    available_by(machine, |path| std::fs::read_to_string(path).ok())
}

/// The same, from the machine's memory and the files that `read` returns.
fn available_by(machine: Option<u64>, read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let groups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    let group = groups.lines().filter_map(Group::of).filter_map(|group| group.limit(&read)).min();
    machine.into_iter().chain(group).min()
}

/// A control group that limits memory.
#[derive(Debug, PartialEq, Eq)]
struct Group<'a> {
    /// The mount point of this cgroup version.
    root: &'static str,
    /// The files with limits. Above `memory.high` the kernel throttles the process almost to a standstill.
    files: &'static [&'static str],
    /// The group's path below the root. Inside a container this path may not exist. The limit of the root, which is the container's own
    /// group, then applies.
    path: &'a str,
}

impl<'a> Group<'a> {
    /// Parses a line of `/proc/self/cgroup`: `0::/path` in version 2, `7:cpu,memory:/path` in version 1.
    fn of(line: &'a str) -> Option<Self> {
        let mut fields = line.splitn(3, ':');
        let (hierarchy, controllers, path) = (fields.next()?, fields.next()?, fields.next()?);
        if hierarchy == "0" && controllers.is_empty() {
            return Some(Self { root: "/sys/fs/cgroup", files: &["memory.max", "memory.high"], path });
        }
        let memory = controllers.split(',').any(|controller| controller == "memory");
        memory.then_some(Self { root: "/sys/fs/cgroup/memory", files: &["memory.limit_in_bytes"], path })
    }

    /// The lowest limit of the group and its ancestors. `max` is ignored. Version 1 reports a number instead that exceeds any machine's
    /// memory, so it has no effect either.
    fn limit(&self, read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
        let within = Path::new(self.path.trim_start_matches('/'));
        let groups = within.ancestors().map(|at| Path::new(self.root).join(at));
        let files = groups.flat_map(|group| self.files.iter().map(move |file| group.join(file)));
        files.filter_map(|file| read(&file)).filter_map(|text| text.trim().parse().ok()).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    fn available(files: &[(&str, &str)]) -> Option<u64> {
        available_by(Some(8 * GIB), |path| {
            let found = files.iter().find(|(name, _)| Path::new(name) == path)?;
            Some(found.1.to_owned())
        })
    }

    #[test]
    fn machine_memory_applies_without_a_lower_group_limit() {
        assert_eq!(available_by(None, |_| None), None);
        assert_eq!(available(&[]), Some(8 * GIB));
        let group = ("/proc/self/cgroup", "0::/a/b\n");
        assert_eq!(available(&[group, ("/sys/fs/cgroup/a/b/memory.max", "max\n")]), Some(8 * GIB));
        let more = ("/sys/fs/cgroup/a/b/memory.max", "17179869184\n");
        assert_eq!(available(&[group, more]), Some(8 * GIB));
    }

    #[test]
    fn lowest_limit_of_a_group_and_its_ancestors_applies() {
        let group = ("/proc/self/cgroup", "0::/a/b\n");
        let (own, around) = ("/sys/fs/cgroup/a/b/memory.max", "/sys/fs/cgroup/a/memory.max");
        assert_eq!(available(&[group, (own, "1073741824\n")]), Some(GIB));
        assert_eq!(available(&[group, (own, "max\n"), (around, "2147483648\n")]), Some(2 * GIB));
        let high = "/sys/fs/cgroup/a/memory.high";
        assert_eq!(available(&[group, (own, "2147483648\n"), (high, "1073741824\n")]), Some(GIB));
        assert_eq!(available(&[group, (own, "1073741824\n"), (high, "max\n")]), Some(GIB));
        // A container sees its own group as the root, regardless of its name outside.
        assert_eq!(available(&[group, ("/sys/fs/cgroup/memory.max", "1073741824\n")]), Some(GIB));
        assert_eq!(available(&[group, (own, "1073741824\n")]), Some(GIB), "the machine says nothing");
    }

    #[test]
    fn version_one_has_a_hierarchy_for_memory() {
        let groups = ("/proc/self/cgroup", "9:cpu,cpuacct:/c\n4:memory:/docker/x:y\n0::/\n");
        let own = "/sys/fs/cgroup/memory/docker/x:y/memory.limit_in_bytes";
        assert_eq!(available(&[groups, (own, "536870912\n")]), Some(GIB / 2));
        assert_eq!(available(&[groups, (own, "9223372036854771712\n")]), Some(8 * GIB), "no limit");
        let cpu = "/sys/fs/cgroup/memory/c/memory.limit_in_bytes";
        assert_eq!(available(&[groups, (cpu, "1\n")]), Some(8 * GIB), "not a group of this process");
    }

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
        let available = super::available().expect("tests run on Linux");
        let resident = SystemMeter.usage().expect("tests run on Linux").resident;
        assert!(
            available > 64 << 20 && resident > 100_000 && resident < available,
            "{resident} of {available}"
        );
    }
}
