//! `trandb_auto_indexes` and `hypopg_list_indexes`: see [`trandb_sql_catalog::advisor`].

use super::definition::{Cell, Definition, computed};
use super::pg::table;
use crate::kv::Database;
use trandb_sql_catalog::advisor::{Mode, Report, estimated_bytes, recommend};
use trandb_sql_catalog::definitions::auto_index::{Decision, Evidence, KeyColumn, Reason, State};
use trandb_sql_catalog::definitions::{Catalog, ObjectId, Table};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_types::data_types::Type::{Array, Float8, Int8, Name, Oid, Text, Timestamptz};
use trandb_sql_types::value::{Row, Value};

pub(super) const DECISIONS_ID: ObjectId = 12_970;

pub(super) const TABLES: &[Definition] = &[
    table(
        DECISIONS_ID,
        "trandb_auto_indexes",
        &[
            ("schema_name", Name),
            ("table_name", Name),
            ("index_name", Name),
            ("definition", Text),
            ("state", Text),
            ("reason", Text),
            ("decided_at", Timestamptz),
            ("last_used_at", Timestamptz),
            ("estimated_bytes", Int8),
            ("calls", Int8),
            ("cost_before", Float8),
            ("cost_after", Float8),
            ("write_cost", Float8),
            ("ms_before", Float8),
            ("ms_after", Float8),
            ("queries", Array(&Text)),
        ],
        // Only the planner counts these. A scan calls `decision_rows`.
        |environment| rows(environment, &Report::default()),
    ),
    computed! {
        12_971 PG_CATALOG.hypopg_list_indexes(environment, catalog) for index in environment.hypothetical.all();
        indexrelid: Oid = index.id,
        index_name: Text = index.name,
        schema_name: Name = catalog.table(index.table).map(|table| catalog.schema_name(table.schema)),
        table_name: Name = catalog.table(index.table).map_or("<dropped>", |table| table.name.as_str()),
        am_name: Name = index.method.name(),
    },
];

/// The stored decisions, and the recommendations for the current workload of all reachable nodes.
pub(super) async fn decision_rows(environment: &Environment, database: &dyn Database) -> Vec<Row> {
    let peers = database.peer_workloads().await;
    rows(environment, &environment.statements.workload.report(database.is_under_pressure()).with_peers(peers))
}

/// A recommendation or a decision.
struct Entry<'a> {
    table: &'a Table,
    key: &'a [KeyColumn],
    evidence: &'a Evidence,
    decision: Option<&'a Decision>,
}

/// Costs tell the selectivity of values, so a row needs the same privileges as the columns' rows in `pg_stats`.
fn rows(environment: &Environment, report: &Report) -> Vec<Row> {
    let catalog = &environment.catalog;
    let recommended =
        if Mode::of(catalog) == Mode::Off { Vec::new() } else { recommend(report, catalog, |_, _| true) };
    let recommended = recommended.iter().filter_map(|(candidate, evidence)| {
        Some(Entry { table: catalog.table(candidate.table)?, key: &candidate.key, evidence, decision: None })
    });
    let decided = catalog.tables().flat_map(|table| {
        table.index_decisions.iter().map(move |decision| Entry {
            table,
            key: &decision.key,
            evidence: &decision.evidence,
            decision: Some(decision),
        })
    });

    let rights = environment.authority.rights(catalog);
    let is_visible = |entry: &Entry<'_>| {
        rights.sees_values(entry.table, &Vec::from_iter(entry.key.iter().map(|part| part.column)), catalog)
    };
    let query = |id: &i64| {
        let labels = || report.labels().filter(|label| label.query_id == *id);
        let own =
            labels().find(|label| rights.owns_everything || *label.user == *environment.authority.user());
        own.map(|label| &*label.text).or(labels().next().map(|_| "<insufficient privilege>"))
    };
    let entries = recommended.chain(decided).filter(is_visible);
    entries
        .map(|entry| entry.row(entry.evidence.queries.iter().filter_map(query).collect(), report, catalog))
        .collect()
}

impl Entry<'_> {
    fn row(&self, queries: Vec<&str>, report: &Report, catalog: &Catalog) -> Row {
        let Self { table, key, evidence, decision } = *self;
        let (index, measured) = (table.automatic_index(key), decision.and_then(|decision| decision.measured));
        let (state, reason) = self.state(report);
        let stored_use =
            decision.filter(|decision| decision.used_at > decision.since).map(|decision| decision.used_at);
        let per_call = |cost: f64| (cost / evidence.calls).round().cell();
        vec![
            catalog.schema_name(table.schema).cell(),
            table.name.cell(),
            index.map(|index| &index.name).cell(),
            self.definition(catalog).cell(),
            state.cell(),
            reason.cell(),
            decision.map(|decision| Value::Timestamp(decision.since)).cell(),
            index.and_then(|index| report.last_use(index.id)).max(stored_use).map(Value::Timestamp).cell(),
            (estimated_bytes(table, key) as i64).cell(),
            (evidence.calls as i64).cell(),
            per_call(evidence.cost_before),
            per_call(evidence.cost_after),
            per_call(evidence.write_cost),
            measured.map(|measured| measured.before_ms).cell(),
            measured.map(|measured| measured.after_ms).cell(),
            queries.cell(),
        ]
    }

    fn definition(&self, catalog: &Catalog) -> String {
        let part = |part: &KeyColumn| {
            Some(
                quote_name(&self.table.column(part.column)?.name)
                    + if part.descending { " DESC" } else { "" },
            )
        };
        let (schema, columns) =
            (catalog.schema_name(self.table.schema), Vec::from_iter(self.key.iter().filter_map(part)));
        format!(
            "CREATE INDEX ON {}.{} ({})",
            quote_name(&schema),
            quote_name(&self.table.name),
            columns.join(", ")
        )
    }

    fn state(&self, report: &Report) -> (&'static str, &'static str) {
        let Some(decision) = self.decision else {
            return ("recommended", "its estimated savings exceed the cost of its writes");
        };
        match decision.state {
            State::Building if report.is_under_pressure => {
                ("building", "paused: a node is short of memory or disk space")
            }
            State::Building => ("building", "queries do not read it yet"),
            State::Verifying => ("verifying", "too few executions have been measured"),
            State::Kept => ("kept", "no regression was measured"),
            State::Removed(Reason::Regressed) => ("reverted", "statements became slower"),
            State::Removed(Reason::Oversized) => ("dropped", "an entry exceeded the maximum key size"),
            State::Removed(Reason::WriteCost) => ("dropped", "its writes cost more than it saved"),
            State::Removed(Reason::Unused) => ("dropped", "unused for trandb.auto_index_unused_after"),
            State::Removed(Reason::Redundant) => ("dropped", "another index begins with the same columns"),
            State::Removed(Reason::OverBudget) => ("dropped", "trandb.auto_index_budget was exceeded"),
            State::Removed(Reason::Disabled) => ("dropped", "trandb.auto_index was changed during the build"),
            State::Removed(Reason::BulkWrite) => {
                ("dropped", "a very large or slow transaction did not maintain it")
            }
            State::Removed(Reason::Stalled) => ("dropped", "the build did not finish within a day"),
        }
    }
}
