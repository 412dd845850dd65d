//! The views of [`trandb_sql_catalog::counters`]. Figures that are not counted are zero, because programs do not expect NULL.

use super::databases::each_database;
use super::definition::{Definition, computed};
use super::relations::{Class, classes};
use crate::kv::Database;
use trandb_sql_catalog::counters::{Event, Request};
use trandb_sql_catalog::definitions::{BUILT_IN_DATABASE_OID, ObjectId, PUBLIC, SystemTable, TEMPORARY};
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::data_types::Type::{Float8, Int4, Int8, Name, Oid, Timestamptz};
use trandb_sql_types::value::Value;

/// Fetches the counters of the other nodes, if a system table shows them.
pub(crate) async fn fetch_for(table: &SystemTable, environment: &Environment, database: &dyn Database) {
    let (counters, statement) =
        (&environment.statements.counters, (environment.connection, environment.statement_time));
    if TABLES.iter().any(|own| own.table.id == table.id) && counters.needs_reports(statement) {
        let answers = database.call_peer_statistics(Request::Report.encoded()).await;
        counters.receive(statement, answers);
    }
}

fn is_counted(class: Class<'_>) -> bool {
    class.object.is_some() && class.schema != TEMPORARY
}

fn count(class: Class<'_>, event: Event, environment: &Environment) -> i64 {
    if is_counted(class) { environment.statements.counters.get(class.record_id(), event) } else { 0 }
}

/// None for a table without an index.
fn index_scans(class: Class<'_>, environment: &Environment) -> Option<i64> {
    let Some(table) = class.table.filter(|_| is_counted(class)) else { return Some(0) };
    environment.statements.counters.index_scans(table)
}

/// The estimate of the last `ANALYZE`, or else the balance of the counted changes.
fn live_rows(class: Class<'_>, environment: &Environment) -> i64 {
    let balance = || count(class, Event::Insert, environment) - count(class, Event::Delete, environment);
    class.statistics().map_or_else(|| balance().max(0), |known| known.rows as i64)
}

/// The OID, key and name of each database. As in PostgreSQL, the first row stands for shared objects.
fn databases(environment: &Environment) -> impl Iterator<Item = (ObjectId, ObjectId, Option<String>)> {
    let key = |id| if id == BUILT_IN_DATABASE_OID { PUBLIC } else { id };
    std::iter::once((0, 0, None))
        .chain(each_database(environment).map(move |(id, name, _)| (id, key(id), Some(name))))
}

pub(super) const TABLES: &[Definition] = &[
    computed! {
        14_266 PG_CATALOG.pg_stat_database(environment, _)
        for (id, key, name) in databases(environment);
        datid: Oid = id,
        datname: Name = name,
        numbackends: Int4,
        xact_commit: Int8 = environment.statements.counters.get(key, Event::Commit),
        xact_rollback: Int8 = environment.statements.counters.get(key, Event::Rollback),
        blks_read: Int8 = 0,
        blks_hit: Int8 = 0,
        tup_returned: Int8 = 0,
        tup_fetched: Int8 = 0,
        tup_inserted: Int8 = environment.statements.counters.get(key, Event::Insert),
        tup_updated: Int8 = environment.statements.counters.get(key, Event::Update),
        tup_deleted: Int8 = environment.statements.counters.get(key, Event::Delete),
        conflicts: Int8 = 0,
        temp_files: Int8 = 0,
        temp_bytes: Int8 = 0,
        deadlocks: Int8 = environment.statements.counters.get(key, Event::Deadlock),
        checksum_failures: Int8,
        checksum_last_failure: Timestamptz,
        blk_read_time: Float8 = 0.0,
        blk_write_time: Float8 = 0.0,
        session_time: Float8 = 0.0,
        active_time: Float8 = 0.0,
        idle_in_transaction_time: Float8 = 0.0,
        sessions: Int8 = environment.statements.counters.get(key, Event::Session),
        sessions_abandoned: Int8 = 0,
        sessions_fatal: Int8 = 0,
        sessions_killed: Int8 = 0,
        stats_reset: Timestamptz = environment.statements.counters.reset_time(key).map(Value::Timestamp),
    },
    computed! {
        14_142 PG_CATALOG.pg_stat_all_tables(environment, catalog, listing)
        by [relid: Object, schemaname: Schema, relname: Name] density 0.3
        for class in classes(listing).filter(|class| "rmp".contains(class.kind));
        relid: Oid = class.id,
        schemaname: Name = catalog.schema_name(class.schema),
        relname: Name = class.name,
        seq_scan: Int8 = count(class, Event::SequentialScan, environment),
        seq_tup_read: Int8 = 0,
        idx_scan: Int8 = index_scans(class, environment),
        idx_tup_fetch: Int8 = index_scans(class, environment).map(|_| 0),
        n_tup_ins: Int8 = count(class, Event::Insert, environment),
        n_tup_upd: Int8 = count(class, Event::Update, environment),
        n_tup_del: Int8 = count(class, Event::Delete, environment),
        n_tup_hot_upd: Int8 = 0,
        n_live_tup: Int8 = live_rows(class, environment),
        n_dead_tup: Int8 = 0,
        n_mod_since_analyze: Int8 = 0,
        n_ins_since_vacuum: Int8 = 0,
        last_vacuum: Timestamptz = Some(count(class, Event::VacuumTime, environment)).filter(|time| *time != 0).map(Value::Timestamp),
        last_autovacuum: Timestamptz,
        last_analyze: Timestamptz = class.statistics().map(|known| Value::Timestamp(known.at)),
        last_autoanalyze: Timestamptz,
        vacuum_count: Int8 = count(class, Event::Vacuum, environment),
        autovacuum_count: Int8 = 0,
        analyze_count: Int8 = count(class, Event::Analyze, environment),
        autoanalyze_count: Int8 = count(class, Event::AutoAnalyze, environment),
    },
    computed! {
        14_183 PG_CATALOG.pg_stat_all_indexes(environment, catalog, listing)
        by [relid: Object, indexrelid: Object, schemaname: Schema, relname: Name, indexrelname: Name] density 0.5
        for class in classes(listing).filter(|class| class.kind == 'i');
        relid: Oid = class.record_id(),
        indexrelid: Oid = class.id,
        schemaname: Name = catalog.schema_name(class.schema),
        relname: Name = catalog.table(class.record_id()).map(|table| &table.name),
        indexrelname: Name = class.name,
        idx_scan: Int8 = count(class, Event::IndexScan(class.id), environment),
        idx_tup_read: Int8 = 0,
        idx_tup_fetch: Int8 = 0,
    },
];
