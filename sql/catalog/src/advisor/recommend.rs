//! Selects indexes greedily: the candidate with the highest net benefit, then the best one for the remaining costs, and so on.

use super::report::Observed;
use super::{Analysis, Report, Write};
use crate::definitions::auto_index::{Evidence, Key, KeyColumn, State};
use crate::definitions::{Catalog, Column, Index, ObjectId, TEMPORARY, Table};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use trandb_sql_types::data_types::Type;

/// A smaller table is scanned about as fast as an index is read.
const TABLE_ROWS_MIN: u64 = 500;

/// The cost of writing one index entry, in rows of a sequential scan.
const ENTRY_COST: f64 = 60.0;

/// The bytes of an entry beside its columns.
const ENTRY_OVERHEAD_BYTES: u64 = 48;

/// A column with wider values on average is not indexed.
const COLUMN_BYTES_MAX: u32 = 256;

/// An index counts for a statement only if it saves this share of the cost. Estimates cannot tell smaller differences.
const SAVING_MIN: f64 = 0.5;

/// A recommendation needs this many executions, and a net benefit of this many scans of the table.
const CALLS_MIN: f64 = 3.0;
const SCANS_SAVED_MIN: f64 = 1.5;

/// Each key column lowers a candidate's rank by this share, so that the narrower of two similar ones wins.
const COLUMN_PENALTY: f64 = 0.02;

const RECOMMENDATIONS_MAX: usize = 32;
const EVIDENCE_QUERIES_MAX: usize = 5;

/// A possible index: a non-unique B-tree on plain columns, so computing an entry cannot fail.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Candidate {
    pub table: ObjectId,
    pub key: Key,
}

fn rows(table: &Table) -> u64 {
    table.statistics.as_ref().map_or(0, |statistics| statistics.rows)
}

fn width(table: &Table, column: u32) -> u32 {
    table.statistics.as_ref().and_then(|statistics| statistics.of(column)).map_or(0, |known| known.width)
}

/// Whether a table may get automatic indexes.
pub fn is_eligible(table: &Table) -> bool {
    rows(table) >= TABLE_ROWS_MIN
        && table.schema != TEMPORARY
        && table.holds.is_none()
        && table.hypertable.is_none()
        && !table.is_partitioned()
}

/// Whether a column may be in the key of an automatic index.
pub fn is_indexable(table: &Table, column: &Column) -> bool {
    use Type::*;
    let is_scalar =
        matches!(column.ty(), Bool | Int2 | Int4 | Int8 | Float4 | Float8 | Numeric | Uuid | Enum(_))
            || matches!(column.ty(), Text | Varchar | Char | Citext | Bytea | Inet)
            || matches!(column.ty(), Date | Time | Timestamp | Timestamptz | Interval);
    is_scalar && column.is_visible() && width(table, column.id) <= COLUMN_BYTES_MAX
}

/// The size of one replica of an index.
pub fn estimated_bytes(table: &Table, key: &[KeyColumn]) -> u64 {
    let columns = key.iter().map(|part| part.column).chain(table.rows.columns.iter().map(|part| part.column));
    rows(table) * (ENTRY_OVERHEAD_BYTES + columns.map(|column| u64::from(width(table, column))).sum::<u64>())
}

/// Whether an index, read forward or backward, begins with a key.
pub(super) fn covers(index: &Index, key: &[KeyColumn]) -> bool {
    let is_backward = index.columns.first().is_some_and(|part| part.descending);
    let parts = index
        .columns
        .iter()
        .map(|part| KeyColumn { column: part.column, descending: part.descending != is_backward });
    index.only_if.is_none()
        && index.options.method.is_ordered()
        && parts.take(key.len()).eq(key.iter().copied())
}

impl Candidate {
    pub fn exists_on(&self, table: &Table) -> bool {
        std::iter::once(&table.rows).chain(&table.indexes).any(|index| covers(index, &self.key))
    }

    /// Whether it can do the work of another candidate.
    fn serves(&self, other: &Self) -> bool {
        self.table == other.table && self.key.starts_with(&other.key)
    }

    /// An extension of a reverted key would most likely fail in the same way.
    fn is_allowed_on(&self, table: &Table) -> bool {
        let mut related = table.index_decisions.iter().filter(|decision| self.key.starts_with(&decision.key));
        is_eligible(table)
            && self
                .key
                .iter()
                .all(|part| table.column(part.column).is_some_and(|column| is_indexable(table, column)))
            && !related.any(|decision| matches!(decision.state, State::Removed(reason) if reason.is_final()))
    }
}

/// The cost of maintaining an index for the recent writes. Those through a parent table are spread evenly over its descendants.
pub(super) fn write_cost(report: &Report, table: &Table, key: &[KeyColumn], catalog: &Catalog) -> f64 {
    let columns =
        || key.iter().map(|part| part.column).chain(table.rows.columns.iter().map(|part| part.column));
    let entries = |target: &Table| {
        let count = |write| report.writes.get(&(target.id, write)).copied().unwrap_or(0.0);
        let of_target = columns().filter_map(|id| target.column_named(&table.column(id)?.name));
        count(Write::Row) + 2.0 * of_target.map(|column| count(Write::Column(column.id))).fold(0.0, f64::max)
    };
    let share = |parent: &Table| entries(parent) / catalog.members(parent.id).len().max(1) as f64;
    ENTRY_COST * (entries(table) + catalog.ancestors(table).iter().map(|parent| share(parent)).sum::<f64>())
}

/// An analysis or one partition's part of it, with the executions that it stands for.
struct Demand<'a> {
    query_id: i64,
    calls: f64,
    /// With the existing indexes and those selected so far.
    cost: f64,
    alternatives: Vec<(&'a Candidate, f64)>,
}

impl<'a> Demand<'a> {
    /// Each partition of a table is judged by its share of the cost. No single one would save enough of the whole.
    fn all_of(statement: &'a Observed, analysis: &'a Analysis, catalog: &Catalog) -> Vec<Self> {
        let (query_id, calls) = (statement.label.query_id, statement.calls / statement.analyses.len() as f64);
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (candidate, cost) in &analysis.alternatives {
            let partition =
                catalog.table(candidate.table).filter(|table| !catalog.ancestors(table).is_empty());
            groups
                .entry(partition.map(|table| (table.id, rows(table))))
                .or_default()
                .push((candidate, *cost));
        }

        let all_rows = groups.keys().flatten().map(|(_, rows)| rows).sum::<u64>().max(1);
        let demands = groups.into_iter().map(|(partition, mut alternatives)| {
            let cost = analysis.cost * partition.map_or(1.0, |(_, rows)| rows as f64 / all_rows as f64);
            alternatives
                .iter_mut()
                .for_each(|(_, lower)| *lower = (*lower - (analysis.cost - cost)).max(0.0));
            Self { query_id, calls, cost, alternatives }
        });
        demands.collect()
    }

    fn cost_with(&self, is_available: impl Fn(&Candidate) -> bool) -> f64 {
        let available = self.alternatives.iter().filter(|(candidate, _)| is_available(candidate));
        available.map(|(_, cost)| *cost).fold(self.cost, f64::min)
    }
}

impl Evidence {
    pub(crate) fn net_benefit(&self) -> f64 {
        self.cost_before - self.cost_after - self.write_cost
    }

    fn of<'a>(candidate: &Candidate, demands: impl Iterator<Item = &'a Demand<'a>>, write_cost: f64) -> Self {
        let (mut evidence, mut savings) =
            (Self { write_cost, ..Self::default() }, BTreeMap::<i64, f64>::new());
        for demand in demands {
            let cost = demand.cost_with(|other| candidate.serves(other));
            if cost < demand.cost * (1.0 - SAVING_MIN) {
                evidence.calls += demand.calls;
                evidence.cost_before += demand.calls * demand.cost;
                evidence.cost_after += demand.calls * cost;
                *savings.entry(demand.query_id).or_default() += demand.calls * (demand.cost - cost);
            }
        }
        evidence.calls = evidence.calls.round();
        evidence.queries = savings.keys().copied().collect();
        evidence.queries.sort_by(|left, right| savings[right].total_cmp(&savings[left]));
        evidence.queries.truncate(EVIDENCE_QUERIES_MAX);
        evidence
    }
}

/// The indexes that the catalog's database lacks, the most useful first. `is_wanted` can exclude candidates.
pub fn recommend(
    report: &Report,
    catalog: &Catalog,
    is_wanted: impl Fn(&Table, &Key) -> bool,
) -> Vec<(Candidate, Evidence)> {
    let tables: BTreeMap<ObjectId, &Table> = catalog.tables().map(|table| (table.id, &**table)).collect();
    let exists =
        |candidate: &Candidate| tables.get(&candidate.table).is_some_and(|table| candidate.exists_on(table));
    let mut demands = Vec::new();
    for statement in report.statements.values() {
        demands.extend(
            statement.analyses.iter().flat_map(|analysis| Demand::all_of(statement, analysis, catalog)),
        );
    }

    // Only the demands with an alternative on the same leading column can gain from a candidate.
    let leading = |candidate: &Candidate| (candidate.table, candidate.key.first().copied());
    let (mut related, mut write_costs) = (BTreeMap::<_, BTreeSet<usize>>::new(), BTreeMap::new());
    for (at, demand) in demands.iter_mut().enumerate() {
        demand.cost = demand.cost_with(exists);
        for &(candidate, _) in &demand.alternatives {
            related.entry(leading(candidate)).or_default().insert(at);
            if let Some(table) = tables.get(&candidate.table)
                && candidate.is_allowed_on(table)
                && is_wanted(table, &candidate.key)
            {
                write_costs
                    .entry(candidate)
                    .or_insert_with(|| write_cost(report, table, &candidate.key, catalog));
            }
        }
    }

    let rank = |(candidate, evidence): &(&Candidate, Evidence)| {
        evidence.net_benefit() * (1.0 - COLUMN_PENALTY * candidate.key.len() as f64)
    };
    let next = || {
        let judged = write_costs.iter().map(|(&candidate, &write_cost)| {
            (
                candidate,
                Evidence::of(
                    candidate,
                    related[&leading(candidate)].iter().map(|at| &demands[*at]),
                    write_cost,
                ),
            )
        });
        let useful = judged.filter(|(candidate, evidence)| {
            evidence.calls >= CALLS_MIN
                && evidence.net_benefit() >= SCANS_SAVED_MIN * rows(tables[&candidate.table]) as f64
        });
        let (best, evidence) = useful.max_by(|left, right| rank(left).total_cmp(&rank(right)))?;
        demands.iter_mut().for_each(|demand| demand.cost = demand.cost_with(|other| best.serves(other)));
        Some((best.clone(), evidence))
    };
    std::iter::from_fn(next).take(RECOMMENDATIONS_MAX).collect()
}
