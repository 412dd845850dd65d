//! `pg_stat_statements` and `pg_stat_progress_create_index`: see [`trandb_sql_catalog::statistics`].

use super::pg::table;
use super::{Definition, id, text};
use std::time::Duration;
use trandb_sql_catalog::catalog::ObjectId;
use trandb_sql_catalog::statistics::{Counted, query_id};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::system::OWNER;
use trandb_sql_types::types::Type::{Float8, Int8, Oid, Text};
use trandb_sql_types::value::Value;

fn rows(environment: &Environment) -> Vec<Vec<Value>> {
    let ms = |time: Duration| Value::Float(time.as_secs_f64() * 1000.0);
    let int = |number: u64| Value::Int(number as i64);
    let all = environment.statements.list().into_iter();
    all.map(|Counted { text: query, user, cost }| {
        let is_visible =
            environment.authority.rights(&environment.catalog).owns_everything || *user == *environment.user;
        vec![
            id(OWNER),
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

fn builds(environment: &Environment) -> Vec<Vec<Value>> {
    let row = |(&index, &(table, done)): (&ObjectId, &(ObjectId, usize))| {
        let known = environment.catalog.table(table).and_then(|table| table.statistics.as_ref());
        let total = known.map_or(0, |known| known.rows as i64);
        vec![id(table), id(index), text("building index"), Value::Int(total), Value::Int(done as i64)]
    };
    environment.builds.all().iter().map(row).collect()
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
    table(
        12_990,
        "pg_stat_progress_create_index",
        &[
            ("relid", Oid),
            ("index_relid", Oid),
            ("phase", Text),
            ("tuples_total", Int8),
            ("tuples_done", Int8),
        ],
        builds,
    ),
];
