//! `pg_stat_statements`, `trandb_cluster_statements` and `pg_stat_progress_create_index`: see [`trandb_sql_catalog::statistics`].

use super::definition::computed;
use super::pg::table;
use super::{Definition, id, text};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use trandb_sql_catalog::advisor::Report;
use trandb_sql_catalog::definitions::{BUILT_IN_DATABASE_OID, Catalog, Object, ObjectId};
use trandb_sql_catalog::privileges::READ_ALL_STATS;
use trandb_sql_catalog::statistics::{Cost, Counted, query_id};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::access::role_id;
use trandb_sql_types::data_types::Type::{Float8, Int4, Int8, Name, Oid, Text};
use trandb_sql_types::value::Value;

pub(super) const CLUSTER_ID: ObjectId = 12_972;

/// The statements of this node and of the nodes that have responded, summed by text and user.
pub(super) fn cluster_rows(environment: &Environment, peers: Vec<Option<Bytes>>) -> Vec<Vec<Value>> {
    let others = Report::default().with_peers(peers).costliest;
    let mut sums = BTreeMap::<_, (Cost, Option<Arc<str>>)>::new();
    for Counted { text, user, cost, tokens } in environment.statements.list().into_iter().chain(others) {
        let (sum, known) = sums.entry((text, user)).or_default();
        sum.merge(cost);
        *known = known.take().or(tokens);
    }

    let all = Vec::from_iter(sums.into_iter().map(|((text, user), (cost, tokens))| Counted {
        text,
        user,
        cost,
        tokens,
    }));
    let mut rows = rows(all.clone(), environment);
    for (row, Counted { cost, tokens, .. }) in rows.iter_mut().zip(all) {
        // An estimate tells the selectivity of values, and the tokens name tables, so both are hidden with the text.
        let is_visible = !matches!(row[1], Value::Null);
        row.push(cost.estimated_rows.filter(|_| is_visible).map_or(Value::Null, Value::Float));
        row.push(tokens.filter(|_| is_visible).map_or(Value::Null, |tokens| text(&*tokens)));
    }
    rows
}

fn rows(all: Vec<Counted>, environment: &Environment) -> Vec<Vec<Value>> {
    let ms = |time: Duration| Value::Float(time.as_secs_f64() * 1000.0);
    let int = |number: u64| Value::Int(number as i64);
    let rights = environment.rights();
    all.into_iter()
        .map(|Counted { text: query, user, cost, .. }| {
            let is_visible =
                rights.owns_everything || rights.inherits(READ_ALL_STATS) || *user == *environment.user;
            vec![
                role_id(&user, environment).map_or(Value::Null, id),
                if is_visible { Value::Int(query_id(&query)) } else { Value::Null },
                text(if is_visible { &*query } else { "<insufficient privilege>" }),
                int(cost.plans),
                int(cost.calls),
                int(cost.failures),
                ms(cost.total),
                ms(cost.least),
                ms(cost.most),
                ms(cost.total / cost.calls.max(1) as u32),
                int(cost.rows),
            ]
        })
        .collect()
}

/// The OID and name of the database that has a table.
fn database_of(table: ObjectId, catalog: &Catalog) -> Option<(ObjectId, String)> {
    match catalog.object(catalog.table(table)?.schema) {
        Some(Object::Schema(schema)) if let Some(name) = &schema.database => {
            Some((catalog.find_database(name).ok()?, name.clone()))
        }
        _ => Some((BUILT_IN_DATABASE_OID, trandb_sql_types::DATABASE.to_owned())),
    }
}

pub(super) const TABLES: &[Definition] = &[
    table(
        12_989,
        "pg_stat_statements",
        &[
            ("userid", Oid),
            ("queryid", Int8),
            ("query", Text),
            ("plans", Int8),
            ("calls", Int8),
            ("failures", Int8),
            ("total_exec_time", Float8),
            ("min_exec_time", Float8),
            ("max_exec_time", Float8),
            ("mean_exec_time", Float8),
            ("rows", Int8),
        ],
        |environment| rows(environment.statements.list(), environment),
    ),
    table(
        CLUSTER_ID,
        "trandb_cluster_statements",
        &[
            ("userid", Oid),
            ("queryid", Int8),
            ("query", Text),
            ("plans", Int8),
            ("calls", Int8),
            ("failures", Int8),
            ("total_exec_time", Float8),
            ("min_exec_time", Float8),
            ("max_exec_time", Float8),
            ("mean_exec_time", Float8),
            ("rows", Int8),
            ("estimated_rows", Float8),
            ("tokens", Text),
        ],
        // Only the planner counts these. A scan passes the other nodes' statements.
        |environment| cluster_rows(environment, Vec::new()),
    ),
    computed! {
        12_990 PG_CATALOG.pg_stat_progress_create_index(environment, catalog)
        for (index, (table, done)) in environment.builds.all().clone();
        pid: Int4,
        datid: Oid = database_of(table, catalog).map(|(id, _)| id),
        datname: Name = database_of(table, catalog).map(|(_, name)| name),
        relid: Oid = table,
        index_relid: Oid = index,
        command: Text = "CREATE INDEX",
        phase: Text = if done == 0 { "waiting for writers before build" } else { "building index" },
        lockers_total: Int8,
        lockers_done: Int8,
        current_locker_pid: Int8,
        blocks_total: Int8,
        blocks_done: Int8,
        tuples_total: Int8 = catalog.table(table).and_then(|table| table.statistics.as_ref()).map_or(0, |known| known.rows as i64),
        tuples_done: Int8 = done,
        partitions_total: Int8,
        partitions_done: Int8,
    },
];
