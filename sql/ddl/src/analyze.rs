//! `ANALYZE`: samples the rows of tables, and collects statistics for the planner.

use super::validation::evaluate;
use super::{Schema, SchemaHost};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{
    ExtendedStatistics, Object, ObjectId, Sample, StatisticsObject, Table, TableStatistics,
};
use trandb_sql_catalog::store::{Range, ReadMode};
use trandb_sql_catalog::stored::read_row;
use trandb_sql_expr::functions::Environment;
use trandb_sql_planner::bind::statistics_keys;
use trandb_sql_types::budget::reserve;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// Rows that are read together.
const ROWS_PER_BATCH: usize = 4096;

/// Collects the statistics of a table.
///
/// # Errors
/// Database errors.
pub fn sample_table<'f>(
    host: &'f mut dyn SchemaHost,
    table: &'f Table,
    environment: &'f Environment,
) -> BoxFuture<'f, Result<TableStatistics>> {
    Box::pin(async move {
        let mut sample = Sample::default();
        let mut next = Some(Bytes::new());
        while let Some(start) = next {
            let (keyspace, read_mode) = (table.rows.keyspace.clone(), ReadMode::Snapshot);
            let page = trandb_sql_exec::kv::rows::scan_columns(
                host.store_mut(),
                table,
                Range { keyspace, start, end: None, limit: ROWS_PER_BATCH, read_mode },
                &|_| false,
            )
            .await?;
            for (key, value) in page.entries {
                if let Some(at) = sample.next(environment.random()) {
                    sample.keep(at, read_row(table, key, value)?.values);
                }
            }
            next = page.next;
        }

        let mut statistics =
            TableStatistics::new(table, &sample.rows, sample.seen, environment.statement_time);
        let mut objects = Vec::from_iter(&table.statistics_objects);
        if table.is_partition() {
            objects.extend(
                environment
                    .catalog
                    .ancestors(table)
                    .into_iter()
                    .flat_map(|parent| &parent.statistics_objects),
            );
        }
        objects.retain(|object| object.target != Some(0));
        for object in objects {
            statistics.extended.extend(collect_extended(host, (table, object), &sample, environment).await?);
        }
        Ok(statistics)
    })
}

/// None without any rows. Expressions run as the table's owner, and rows with large values in the keys are left out.
async fn collect_extended(
    host: &mut dyn SchemaHost,
    (table, object): (&Table, &StatisticsObject),
    sample: &Sample,
    environment: &Environment,
) -> Result<Option<ExtendedStatistics>> {
    let environment = host.environment_for(table.id, environment);
    let (keys, mut places) = (statistics_keys(table, object.id, &environment)?, Vec::new());
    keys.iter().for_each(|key| key.columns(0, &mut |place| places.push(place)));

    let mut rows = Vec::with_capacity(sample.rows.len());
    for row in &sample.rows {
        if places.iter().any(|place| row[*place].is_unloaded()) {
            continue;
        }
        let mut values = Vec::with_capacity(keys.len());
        for key in &keys {
            values.push(match key.needs_database() {
                true => host.evaluate(key, row, &environment).await?,
                false => evaluate(key, row, &environment)?,
            });
        }
        reserve(values.iter().skip(object.columns.len()).map(Value::weight).sum())?;
        rows.push(values);
    }
    if rows.is_empty() || keys.is_empty() {
        return Ok(None);
    }
    let types: Vec<_> = keys.iter().map(|key| key.ty).collect();
    ExtendedStatistics::new(object, &types, &rows, sample.seen).map(Some)
}

impl Schema<'_> {
    /// Stores the statistics of the tables that still exist.
    ///
    /// # Errors
    /// Database errors.
    pub fn remember(&mut self, found: Vec<(ObjectId, TableStatistics)>) -> Result<()> {
        for (id, statistics) in found {
            if let Some(table) = self.catalog.table(id) {
                let table = Table { statistics: Some(Arc::new(statistics)), ..(**table).clone() };
                self.put(Object::Table(Arc::new(table)));
            }
        }
        Ok(())
    }
}
