//! The resources that this process uses, as the operating system reports them.

/// Use of memory, processor and file descriptors.
#[derive(Debug, Default, Clone, Copy, PartialEq)]
pub struct ProcessUsage {
    /// The resident set size.
    pub resident_bytes: u64,
    /// Size of the address space.
    pub virtual_bytes: u64,
    /// When the process started, in seconds since 1970.
    pub start_seconds: f64,
    /// User and system time of all threads since the start, in seconds.
    pub cpu_seconds: f64,
    /// Open file descriptors.
    pub open_fds: u64,
    /// The limit of open file descriptors.
    pub max_fds: u64,
    /// Threads.
    pub threads: u64,
}

impl ProcessUsage {
    /// Reads the current usage. `None` if the operating system does not report it.
    pub fn read() -> Option<Self> {
        let metrics = metrics_process::collector::collect();
        Some(Self {
            resident_bytes: metrics.resident_memory_bytes?,
            virtual_bytes: metrics.virtual_memory_bytes?,
            start_seconds: metrics.start_time_seconds? as f64,
            cpu_seconds: metrics.cpu_seconds_total?,
            open_fds: metrics.open_fds?,
            max_fds: metrics.max_fds?,
            threads: metrics.threads?,
        })
    }

    /// The `process_*` metrics that Prometheus's client libraries export, in its text format. The recorder cannot hold them, because its
    /// counters are integers.
    pub(super) fn render(&self) -> String {
        let family = |(name, value, help): (&str, f64, &str)| {
            let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
            format!("# HELP process_{name} {help}\n# TYPE process_{name} {kind}\nprocess_{name} {value}\n\n")
        };
        [
            ("cpu_seconds_total", self.cpu_seconds, "User and system processor time."),
            ("resident_memory_bytes", self.resident_bytes as f64, "Resident memory."),
            ("virtual_memory_bytes", self.virtual_bytes as f64, "Size of the address space."),
            ("open_fds", self.open_fds as f64, "Open file descriptors."),
            ("max_fds", self.max_fds as f64, "Maximum number of open file descriptors."),
            ("threads", self.threads as f64, "Threads."),
            ("start_time_seconds", self.start_seconds, "Start of the process, in seconds since 1970."),
        ]
        .map(family)
        .concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_plausible_process_usage() {
        let usage = ProcessUsage::read().expect("tests run on Linux");
        assert!(usage.resident_bytes > 100_000, "{usage:?}");
        assert!(usage.open_fds >= 3 && usage.max_fds >= usage.open_fds && usage.threads >= 1, "{usage:?}");
    }
}
