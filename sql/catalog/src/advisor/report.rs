//! The observed workload of one node or of several. It holds counts, costs and times, and no constants or parameter values.

use super::Candidate;
use crate::definitions::ObjectId;
use crate::statement_cost::Counted;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Names a statement, as `pg_stat_statements` does.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub struct Label {
    pub query_id: i64,
    /// The beginning of the text, without constants.
    pub text: Arc<str>,
    pub user: Arc<str>,
}

/// The estimated cost of one execution, and its cost with each candidate that would lower it.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub struct Analysis {
    pub cost: f64,
    pub alternatives: Vec<(Candidate, f64)>,
}

/// Execution times. Their geometric mean is used, on which a rare lock wait has little effect.
#[derive(Debug, Default, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Timing {
    pub(super) runs: f64,
    log_micros: f64,
}

impl Timing {
    /// Older executions lose weight beyond this number, so that the mean follows a growing table.
    const RUNS_MAX: f64 = 200.0;

    pub(super) fn record(&mut self, micros: i64) {
        if self.runs >= Self::RUNS_MAX {
            (self.runs, self.log_micros) = (self.runs / 2.0, self.log_micros / 2.0);
        }
        *self = self.plus(Self { runs: 1.0, log_micros: (micros.max(1) as f64).ln() });
    }

    pub(super) fn plus(self, other: Self) -> Self {
        Self { runs: self.runs + other.runs, log_micros: self.log_micros + other.log_micros }
    }

    pub(super) fn mean_ms(self) -> f64 {
        (self.log_micros / self.runs).exp() / 1000.0
    }
}

/// The executions of a statement that read the same automatic indexes.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub(super) struct Variant {
    pub(super) indexes: Vec<ObjectId>,
    pub(super) timing: Timing,
}

#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub(super) struct Observed {
    pub(super) label: Label,
    pub(super) calls: f64,
    /// Of a few executions, whose values may differ in selectivity.
    pub(super) analyses: Vec<Analysis>,
    /// The most recently used last.
    pub(super) variants: Vec<Variant>,
    /// The time and the catalog version of the latest analysis.
    #[serde(skip)]
    pub(super) analyzed: Option<(i64, i64)>,
}

impl Observed {
    /// Moves the variant with these indexes to the end, and returns its times.
    pub(super) fn timing(&mut self, indexes: &[ObjectId]) -> &mut Timing {
        match self.variants.iter().position(|variant| variant.indexes == indexes) {
            Some(at) => self.variants[at..].rotate_left(1),
            None => self.variants.push(Variant { indexes: indexes.to_vec(), ..Variant::default() }),
        }
        &mut self.variants.last_mut().expect("it was just placed there").timing
    }
}

/// The part of a row that a statement writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Write {
    /// An insertion or a deletion.
    Row,
    Column(u32),
}

/// The reads of an automatic index.
#[derive(Debug, Default, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Usage {
    pub(super) calls: f64,
    pub(super) last_at: i64,
}

#[derive(Debug, Default, Clone, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// By a hash of the text, the user and the tables.
    pub(super) statements: BTreeMap<u64, Observed>,
    /// Numbers of rows, by table.
    pub(super) writes: BTreeMap<(ObjectId, Write), f64>,
    pub(super) usage: BTreeMap<ObjectId, Usage>,
    /// When the longest-running node began to observe.
    pub(super) since: Option<i64>,
    /// A node is short of memory or disk space.
    pub is_under_pressure: bool,
    /// A node has not responded.
    pub is_partial: bool,
    /// The costliest entries of each other node's `pg_stat_statements`. A node's report may lack them.
    pub costliest: Vec<Counted>,
}

impl Report {
    /// Adds the encoded reports of other nodes.
    pub fn with_peers(mut self, peers: Vec<Option<bytes::Bytes>>) -> Self {
        for peer in peers {
            match peer.and_then(|bytes| rmp_serde::from_slice(&bytes).ok()) {
                Some(report) => self.merge(report),
                None => self.is_partial = true,
            }
        }
        self
    }

    fn merge(&mut self, other: Self) {
        for (fingerprint, Observed { label, calls, analyses, variants, .. }) in other.statements {
            let known = self
                .statements
                .entry(fingerprint)
                .or_insert_with(|| Observed { label, ..Observed::default() });
            known.calls += calls;
            known.analyses.extend(analyses);
            for variant in variants {
                let timing = known.timing(&variant.indexes);
                *timing = timing.plus(variant.timing);
            }
        }
        for (write, rows) in other.writes {
            *self.writes.entry(write).or_default() += rows;
        }
        for (index, usage) in other.usage {
            let known = self.usage.entry(index).or_default();
            *known = Usage { calls: known.calls + usage.calls, last_at: known.last_at.max(usage.last_at) };
        }
        self.since = self.since.into_iter().chain(other.since).min();
        self.is_under_pressure |= other.is_under_pressure;
        self.costliest.extend(other.costliest);
    }

    pub fn labels(&self) -> impl Iterator<Item = &Label> {
        self.statements.values().map(|statement| &statement.label)
    }

    pub fn last_use(&self, index: ObjectId) -> Option<i64> {
        self.usage.get(&index).map(|usage| usage.last_at)
    }
}
