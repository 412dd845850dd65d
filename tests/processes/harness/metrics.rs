//! Reads a node's metrics, in Prometheus's text format.

use super::Node;

impl Node {
    /// The peak resident memory of the process.
    pub(crate) fn peak_bytes(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.process_id())).expect("it runs");
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).expect("the kernel's format");
        let kib: u64 = line.trim_end_matches("kB").trim().parse().expect("the kernel's format");
        kib * 1024
    }

    /// The samples of a metric, each as its labels (in braces) and its value.
    pub(crate) fn samples(&self, name: &str) -> Vec<(String, f64)> {
        self.samples_with(&[], name)
    }

    /// Like [`Self::samples`], with these request headers.
    pub(crate) fn samples_with(&self, headers: &[(&str, &str)], name: &str) -> Vec<(String, f64)> {
        let text = self.http("GET", "/metrics", headers, b"").text();
        let sample = |line: &str| {
            let rest = line.strip_prefix(name).filter(|rest| rest.starts_with(['{', ' ']))?;
            let (labels, value) = rest.rsplit_once(' ').expect("a sample has a value");
            Some((labels.to_owned(), value.parse().expect("a number")))
        };
        text.lines().filter_map(sample).collect()
    }

    /// The sum of a metric's samples that have all these labels, or zero if there are none.
    pub(crate) fn metric(&self, name: &str, labels: &[&str]) -> f64 {
        let is_wanted = |actual: &str| labels.iter().all(|label| actual.contains(label));
        self.samples(name).iter().filter(|(actual, _)| is_wanted(actual)).map(|(_, value)| value).sum()
    }
}
