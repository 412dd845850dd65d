//! Judges whether a node or one of its partitions stays short of processor time, and whether the node has some to spare.

use crate::ids::PartitionId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The time constant of the averages, in seconds. Full load counts as saturation after about 25 s.
const SMOOTHING: f64 = 15.0;

/// The share of its cores at which a node is saturated, and of one core at which a partition is.
const SATURATED: f64 = 0.8;

/// The share of its cores that a node must be able to add to take over work.
const SPARE: f64 = 0.5;

/// The processor time of one interval, in seconds.
#[derive(Debug, Clone, Default)]
pub struct CpuUse {
    /// The length of the interval.
    pub elapsed: f64,
    /// Used by this node.
    pub process: f64,
    /// Left unused by the whole machine, which other nodes and clients may share.
    pub idle: f64,
    /// Used by the turns of each partition that this node leads.
    pub partitions: BTreeMap<PartitionId, f64>,
}

/// A node's verdict on its processors. The default reports nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CpuReport {
    /// The node uses nearly all of its cores.
    pub is_saturated: bool,
    /// It could use many more, and the machine has them free.
    pub has_spare: bool,
    /// Partitions that are limited by their one core while another one is free.
    pub saturated: BTreeSet<PartitionId>,
}

impl CpuReport {
    /// Whether a message can omit it.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// Moving averages of [`CpuUse`], in cores.
#[derive(Debug, Default)]
pub struct CpuMeter {
    process: f64,
    idle: f64,
    partitions: BTreeMap<PartitionId, f64>,
}

impl CpuMeter {
    /// Adds an interval of a node that may use so many cores.
    pub fn add(&mut self, used: &CpuUse, cores: usize) -> CpuReport {
        if used.elapsed > 0.0 {
            let kept = (-used.elapsed / SMOOTHING).exp();
            let average = |old: f64, seconds: f64| old * kept + seconds / used.elapsed * (1.0 - kept);
            let old = |id: &PartitionId| self.partitions.get(id).copied().unwrap_or(0.0);
            *self = Self {
                process: average(self.process, used.process),
                idle: average(self.idle, used.idle),
                partitions: used
                    .partitions
                    .iter()
                    .map(|(id, seconds)| (*id, average(old(id), *seconds)))
                    .collect(),
            };
        }

        let (cores, free) = (cores as f64, self.idle.min(cores as f64 - self.process));
        let saturated = self.partitions.iter().filter(|(_, share)| **share >= SATURATED && free >= 1.0);
        CpuReport {
            is_saturated: self.process >= SATURATED * cores,
            has_spare: free >= SPARE * cores,
            saturated: saturated.map(|(id, _)| *id).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether the node is saturated, has spare cores, and has a saturated partition.
    fn verdict(seconds: u32, cores: usize, [process, idle, partition]: [f64; 3]) -> [bool; 3] {
        let used = CpuUse { elapsed: 1.0, process, idle, partitions: [(PartitionId(1), partition)].into() };
        let (mut meter, mut report) = (CpuMeter::default(), CpuReport::default());
        for _ in 0..seconds {
            report = meter.add(&used, cores);
        }
        [report.is_saturated, report.has_spare, !report.saturated.is_empty()]
    }

    #[test]
    fn nodes_that_share_a_busy_machine_have_nothing_to_spare() {
        assert_eq!(verdict(600, 2, [1.2, 0.05, 0.9]), [false; 3]);
        assert_eq!(verdict(600, 2, [0.2, 0.05, 0.0]), [false; 3]);
    }

    #[test]
    fn only_sustained_load_saturates() {
        assert_eq!(verdict(10, 8, [8.0, 0.0, 0.5]), [false; 3]);
        assert_eq!(verdict(40, 8, [8.0, 0.0, 0.5]), [true, false, false]);
        assert_eq!(verdict(40, 8, [1.0, 7.0, 0.0]), [false, true, false]);
        assert_eq!(verdict(40, 16, [10.0, 6.0, 1.0]), [false, false, true]);
    }
}
