//! Collects the workload of a node, in bounded memory.

use super::report::Observed;
use super::{Analysis, HOUR, Label, Report, SECOND, Write};
use crate::definitions::ObjectId;
use crate::statement_cost::Counted;
use bytes::Bytes;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Beyond this number of statements, the half with the least total time is forgotten.
pub(super) const STATEMENTS_MAX: usize = 400;

/// Beyond these numbers per statement, the oldest is forgotten.
const ANALYSES_MAX: usize = 3;
const VARIANTS_MAX: usize = 4;

/// All counts are halved after this time, and forgotten below [`COUNT_MIN`].
const HALF_LIFE: i64 = HOUR;
const COUNT_MIN: f64 = 0.01;

/// The time between two analyses of a statement: normally, and while it has few or the catalog has changed.
const ANALYSIS_INTERVAL: i64 = 60 * SECOND;
const ANALYSIS_INTERVAL_MIN: i64 = SECOND;

/// The workload of a node's sessions, in all databases.
#[derive(Debug, Default)]
pub struct Workload(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    report: Report,
    halved_at: Option<i64>,
}

impl State {
    fn decay(&mut self, now: i64) {
        self.report.since.get_or_insert(now);
        let halved_at = self.halved_at.get_or_insert(now);
        let periods = (now - *halved_at) / HALF_LIFE;
        if periods <= 0 {
            return;
        }
        *halved_at += periods * HALF_LIFE;

        let remains = |count: &mut f64| {
            *count *= (-periods as f64).exp2();
            *count >= COUNT_MIN
        };
        self.report.statements.retain(|_, statement| remains(&mut statement.calls));
        self.report.writes.retain(|_, rows| remains(rows));
        self.report.usage.retain(|_, usage| remains(&mut usage.calls));
    }

    fn evict(&mut self) {
        let time = |statement: &Observed| {
            statement.calls * statement.variants.last().map_or(0.0, |variant| variant.timing.mean_ms())
        };
        let mut ranked: Vec<_> =
            self.report.statements.iter().map(|(key, statement)| (time(statement), *key)).collect();
        ranked.sort_by(|left, right| left.0.total_cmp(&right.0));
        for (_, key) in &ranked[..ranked.len() / 2] {
            self.report.statements.remove(key);
        }
    }
}

impl Observed {
    /// Whether the current execution should be analyzed. A statement that runs only once never is.
    fn claim_analysis(&mut self, now: i64, version: i64) -> bool {
        let is_stale = self.analyzed.is_some_and(|(_, known)| known < version);
        let interval = if is_stale || self.analyses.len() < ANALYSES_MAX {
            ANALYSIS_INTERVAL_MIN
        } else {
            ANALYSIS_INTERVAL
        };
        let is_due = self.analyzed.map_or(self.calls > 1.0, |(at, _)| (now - at).abs() >= interval);
        if is_due {
            self.analyzed = Some((now, version));
            self.analyses.retain(|_| !is_stale);
        }
        is_due
    }
}

impl Workload {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn at(&self, now: i64) -> MutexGuard<'_, State> {
        let mut state = self.lock();
        state.decay(now);
        state
    }

    /// Counts an execution that has read these automatic indexes, under this catalog version. Returns whether to analyze it.
    pub fn record_run(
        &self,
        (fingerprint, label): &(u64, Label),
        indexes: &[ObjectId],
        time: std::ops::Range<i64>,
        version: i64,
    ) -> bool {
        let mut state = self.at(time.end);
        for index in indexes {
            let usage = state.report.usage.entry(*index).or_default();
            (usage.calls, usage.last_at) = (usage.calls + 1.0, time.end);
        }
        if state.report.statements.len() >= STATEMENTS_MAX {
            state.evict();
        }

        let new = || Observed { label: label.clone(), ..Observed::default() };
        let statement = state.report.statements.entry(*fingerprint).or_insert_with(new);
        statement.calls += 1.0;
        statement.timing(indexes).record(time.end - time.start);
        if statement.variants.len() > VARIANTS_MAX {
            statement.variants.remove(0);
        }
        statement.claim_analysis(time.end, version)
    }

    pub fn record_analysis(&self, fingerprint: u64, analysis: Analysis) {
        if let Some(statement) = self.lock().report.statements.get_mut(&fingerprint) {
            statement.analyses.insert(0, analysis);
            statement.analyses.truncate(ANALYSES_MAX);
        }
    }

    pub fn record_writes(&self, table: ObjectId, writes: impl Iterator<Item = Write>, rows: u64, now: i64) {
        let mut state = self.at(now);
        writes.for_each(|write| *state.report.writes.entry((table, write)).or_default() += rows as f64);
    }

    /// Forgets the statements and the writes.
    pub fn clear(&self) {
        let report = &mut self.lock().report;
        report.statements.clear();
        report.writes.clear();
    }

    /// Ages the counts of a node that runs no statements.
    pub fn tick(&self, now: i64) {
        drop(self.at(now));
    }

    pub fn report(&self, is_under_pressure: bool) -> Report {
        Report { is_under_pressure, ..self.lock().report.clone() }
    }

    /// The report for another node.
    pub fn encoded(&self, is_under_pressure: bool, costliest: Vec<Counted>) -> Bytes {
        let report = Report { costliest, ..self.report(is_under_pressure) };
        rmp_serde::to_vec_named(&report).expect("a report is plain data").into()
    }
}
