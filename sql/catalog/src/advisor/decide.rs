//! Decides the advisor's next actions from the catalog and the merged workload.

use super::recommend::{covers, write_cost};
use super::report::{Observed, Timing, Variant};
use super::{HOUR, Mode, Report, SECOND, Settings, estimated_bytes, recommend};
use crate::definitions::auto_index::{Decision, Key, Measurement, Reason, State};
use crate::definitions::{Catalog, Index, ObjectId, Table};
use std::collections::BTreeMap;

/// A table with this many automatic indexes gets no more.
pub(super) const PER_TABLE_MAX: usize = 6;

/// The executions before a build, which are the baseline, and those before a verdict.
const RUNS_MIN: f64 = 10.0;

/// A statement with fewer executions before or after the build is not compared.
const COMPARED_RUNS_MIN: f64 = 3.0;

/// How long the next build waits for the verdict on the previous one.
const VERDICT_WAIT: i64 = 30 * SECOND;

/// How long a kept index can still be reverted, for the sake of rarer statements. Later, the baseline is too old.
const PROBATION: i64 = HOUR;

/// An index is reverted if its statements together are slower by this factor.
const SLOWDOWN_MAX: f64 = 1.2;

/// It is also reverted if one of them is slower by both this factor and these milliseconds.
const SINGLE_SLOWDOWN_MAX: (f64, f64) = (3.0, 10.0);

/// An index is dropped if its writes cost this many times its savings. The margin keeps a burst of writes from dropping it.
const WRITE_COST_FACTOR: f64 = 10.0;

/// A build is given up after this time, and a dropped index is not built again before it.
const DAY: i64 = 24 * HOUR;

/// A change of one table.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Start or continue the build of an index.
    Build(Decision),
    /// Store the decision, and remove the index if it says so.
    Record(Decision),
}

/// The inputs of the decisions about one database.
pub struct Situation<'a> {
    pub catalog: &'a Catalog,
    pub report: &'a Report,
    pub settings: Settings,
    /// The automatic indexes that have a marker.
    pub incomplete: &'a BTreeMap<ObjectId, Reason>,
    pub now: i64,
}

/// A statement's times with an index, and those of the plan that it had before.
fn timings(statement: &Observed, index: ObjectId) -> Option<(Timing, Timing)> {
    let with = statement.variants.iter().filter(|variant| variant.indexes.contains(&index));
    let after = with.map(|variant| variant.timing).reduce(Timing::plus)?;
    // OIDs grow, so they give the order of the builds.
    let is_baseline = |variant: &&Variant| {
        variant.timing.runs >= COMPARED_RUNS_MIN && variant.indexes.iter().all(|other| *other < index)
    };
    let before =
        statement.variants.iter().filter(is_baseline).max_by_key(|variant| variant.indexes.last())?;
    (after.runs >= COMPARED_RUNS_MIN).then_some((before.timing, after))
}

/// The effect of an index, and whether it is a regression. None without enough executions.
fn measure(report: &Report, index: ObjectId) -> Option<(Measurement, bool)> {
    let (mut runs, mut calls, mut total_before, mut total_after) = (0.0, 0.0, 0.0, 0.0);
    for statement in report.statements.values() {
        let Some((before, after)) = timings(statement, index) else { continue };
        let (before_ms, after_ms, (factor, margin_ms)) =
            (before.mean_ms(), after.mean_ms(), SINGLE_SLOWDOWN_MAX);
        if after.runs >= RUNS_MIN && after_ms > (before_ms * factor).max(before_ms + margin_ms) {
            return Some((Measurement { before_ms, after_ms }, true));
        }
        runs += after.runs;
        calls += statement.calls;
        total_before += statement.calls * before_ms;
        total_after += statement.calls * after_ms;
    }
    let measured = Measurement { before_ms: total_before / calls, after_ms: total_after / calls };
    (runs >= RUNS_MIN).then_some((measured, total_after > total_before * SLOWDOWN_MAX))
}

impl<'a> Situation<'a> {
    /// The changes to existing indexes. Only if there are none, at most one build.
    pub fn actions(&self) -> Vec<(ObjectId, Action)> {
        let reviewed = self.indexes().filter_map(|(table, index, decision)| {
            Some((table.id, Action::Record(self.review(table, index, decision)?)))
        });
        let actions: Vec<_> = reviewed.collect();
        if actions.is_empty() {
            Vec::from_iter(self.enforce_budget().or_else(|| self.next_build()))
        } else {
            actions
        }
    }

    fn indexes(&self) -> impl Iterator<Item = (&'a Table, &'a Index, &'a Decision)> {
        self.catalog.tables().flat_map(|table| {
            table
                .automatic_indexes()
                .filter_map(move |index| Some((&**table, index, table.index_decision(&index.key_columns())?)))
        })
    }

    fn enter(&self, state: State, decision: &Decision) -> Decision {
        Decision { state, since: self.now, ..decision.clone() }
    }

    fn review(&self, table: &Table, index: &Index, decision: &Decision) -> Option<Decision> {
        if let Some(reason) = self.reason_to_drop(table, index, decision) {
            return Some(self.enter(State::Removed(reason), decision));
        }
        if decision.state == State::Building {
            return None;
        }

        let (is_verifying, is_recent) =
            (decision.state == State::Verifying, self.now - decision.since < PROBATION);
        match measure(self.report, index.id).filter(|_| is_verifying || is_recent) {
            Some((measured, has_regressed)) if has_regressed || is_verifying => {
                let state = if has_regressed { State::Removed(Reason::Regressed) } else { State::Kept };
                Some(Decision { measured: Some(measured), ..self.enter(state, decision) })
            }
            // A restart has lost the baseline.
            None if is_verifying && self.now - decision.since > DAY => {
                Some(self.enter(State::Kept, decision))
            }
            _ => {
                let precision = self.settings.unused_after_micros.map_or(DAY, |period| DAY.min(period / 4));
                let used_at =
                    self.report.last_use(index.id).filter(|at| at - decision.used_at > precision)?;
                Some(Decision { used_at, ..decision.clone() })
            }
        }
    }

    fn reason_to_drop(&self, table: &Table, index: &Index, decision: &Decision) -> Option<Reason> {
        let is_settled = |other: &Index| match other.is_automatic {
            true => {
                table.index_decision(&other.key_columns()).is_some_and(|other| other.state == State::Kept)
            }
            false => !other.is_building,
        };
        // A longer key does not give the order of the primary key, so an index that queries still prefer stays.
        let idle = self.now - self.report.last_use(index.id).unwrap_or(0).max(decision.used_at);
        let replaces = |other: &Index| {
            other.id != index.id
                && is_settled(other)
                && covers(other, &decision.key)
                && (other.columns.len() == decision.key.len() || idle > HOUR)
        };
        // Downtime, or the age of a restored backup, is not enough.
        let is_unused = |period: i64| {
            idle > period && self.report.since.is_some_and(|since| self.now - since > period.min(DAY))
        };
        let is_on = self.settings.mode == Mode::On;
        Some(match decision.state {
            _ if let Some(reason) = self.incomplete.get(&index.id) => *reason,
            _ if table.indexes.iter().any(replaces) => Reason::Redundant,
            State::Building if !is_on => Reason::Disabled,
            State::Building if self.now - decision.since > DAY => Reason::Stalled,
            State::Building => return None,
            _ if !is_on || self.report.is_partial => return None,
            _ if self.settings.unused_after_micros.is_some_and(is_unused) => Reason::Unused,
            _ if self.costs_too_much(table, index, decision) => Reason::WriteCost,
            _ => return None,
        })
    }

    /// The reads count at least as at the time of the build, so that a quiet night does not drop an index.
    fn costs_too_much(
        &self,
        table: &Table,
        index: &Index,
        Decision { key, evidence, .. }: &Decision,
    ) -> bool {
        let calls = self.report.usage.get(&index.id).map_or(0.0, |usage| usage.calls);
        let saving = (evidence.cost_before - evidence.cost_after) * (calls / evidence.calls).max(1.0);
        write_cost(self.report, table, key, self.catalog) > WRITE_COST_FACTOR * saving
    }

    fn used_bytes(&self) -> u64 {
        self.indexes().map(|(table, _, decision)| estimated_bytes(table, &decision.key).max(1)).sum()
    }

    /// Drops the index with the least benefit per byte, after tables have grown or the budget was lowered.
    fn enforce_budget(&self) -> Option<(ObjectId, Action)> {
        if self.used_bytes() <= self.settings.budget_bytes {
            return None;
        }
        let value = |(table, _, decision): &(&Table, &Index, &Decision)| {
            decision.evidence.net_benefit() / estimated_bytes(table, &decision.key).max(1) as f64
        };
        let (table, _, decision) =
            self.indexes().min_by(|left, right| value(left).total_cmp(&value(right)))?;
        Some((table.id, Action::Record(self.enter(State::Removed(Reason::OverBudget), decision))))
    }

    fn next_build(&self) -> Option<(ObjectId, Action)> {
        if self.settings.mode != Mode::On || self.report.is_under_pressure {
            return None;
        }
        if let Some((table, _, decision)) =
            self.indexes().find(|(.., decision)| decision.state == State::Building)
        {
            return Some((table.id, Action::Build(decision.clone())));
        }
        let awaits_verdict = |decision: &Decision| {
            decision.state == State::Verifying && self.now - decision.since < VERDICT_WAIT
        };
        if self.report.is_partial || self.indexes().any(|(.., decision)| awaits_verdict(decision)) {
            return None;
        }

        let free_bytes = self.settings.budget_bytes.saturating_sub(self.used_bytes());
        let is_resting = |decision: &Decision| {
            matches!(decision.state, State::Removed(Reason::Unused | Reason::WriteCost | Reason::Stalled))
                && self.now - decision.since < DAY
        };
        let fits = |table: &Table, key: &Key| {
            table.automatic_indexes().count() < PER_TABLE_MAX
                && estimated_bytes(table, key) <= free_bytes
                && !table
                    .index_decisions
                    .iter()
                    .any(|decision| key.starts_with(&decision.key) && is_resting(decision))
        };
        let (candidate, evidence) = recommend(self.report, self.catalog, fits)
            .into_iter()
            .find(|(_, evidence)| evidence.calls >= RUNS_MIN)?;
        let decision = Decision {
            key: candidate.key,
            state: State::Building,
            since: self.now,
            used_at: self.now,
            evidence,
            measured: None,
        };
        Some((candidate.table, Action::Build(decision)))
    }
}
