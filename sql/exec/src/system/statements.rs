//! `pg_stat_statements` and `pg_stat_progress_create_index`: see [`trandb_sql_catalog::statistics`].

use super::definition::computed;
use super::pg::table;
use super::{Definition, id, text};
use std::time::Duration;
use trandb_sql_catalog::catalog::{BUILT_IN_DATABASE_OID, Catalog, Object, ObjectId};
use trandb_sql_catalog::privileges::READ_ALL_STATS;
use trandb_sql_catalog::statistics::{Counted, query_id};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::access::role_id;
use trandb_sql_types::types::Type::{Float8, Int4, Int8, Name, Oid, Text};
use trandb_sql_types::value::Value;

fn rows(environment: &Environment) -> Vec<Vec<Value>> {
    let ms = |time: Duration| Value::Float(time.as_secs_f64() * 1000.0);
    let int = |number: u64| Value::Int(number as i64);
    let rights = environment.rights();
    let all = environment.statements.list().into_iter();
    all.map(|Counted { text: query, user, cost }| {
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
        rows,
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
        phase: Text = "building index",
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
