//! Rewrites the rows of a restored database that contain OIDs, from the keyspaces that were loaded to the final ones.
//!
//! The copy's catalog is not committed yet, so no other session uses them. Each page is a transaction that can be repeated.

use super::DatabaseCopy;
use crate::Session;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_catalog::columnar::{Batch, BatchKey, series_of};
use trandb_sql_catalog::definitions::{Catalog, Index, Table};
use trandb_sql_catalog::index::entries;
use trandb_sql_catalog::large::{Encoded, split};
use trandb_sql_catalog::store::{Begin, KeyspaceName, Mutation, Range, ReadMode};
use trandb_sql_catalog::stored::{StoredRow, read_row, row_key};
use trandb_sql_ddl::{ROWS_PER_BATCH, SchemaHost, write_entries};
use trandb_sql_exec::kv::SqlTransaction;
use trandb_sql_exec::kv::rows::scan_stored;
use trandb_sql_expr::eval::{Context, eval};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::Expr;
use trandb_sql_planner::bind::{partition_key, rules};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::zone::Clock;
use trandb_sql_types::value::{Row, Value};

/// The compressed batches in a page.
const BATCHES_PER_PAGE: usize = 4;

/// A page is attempted so often while the cluster is unavailable or short of memory. After each failure it has half the size.
const ATTEMPTS_MAX: usize = 600;
const PAUSE_MICROS: u64 = 200_000;

/// The rows or the compressed batches of a table.
struct Source<'a> {
    copy: &'a DatabaseCopy,
    table: &'a Arc<Table>,
    /// The keyspace that was loaded.
    loaded: &'a KeyspaceName,
    /// The final keyspace, if they are batches.
    batches: Option<&'a KeyspaceName>,
}

/// The writes of a page, with the table and the index that they belong to, by keyspace.
type Writes = BTreeMap<KeyspaceName, (Arc<Table>, Index, Vec<Mutation>)>;

/// The expressions of one table, which are bound once per page.
struct Bound {
    environment: Environment,
    generated: Vec<(usize, Expr)>,
    /// The generated columns whose values may change with the OIDs.
    dependent: BTreeSet<usize>,
    partition_key: Vec<Expr>,
}

/// The state of a page.
struct Rewriter<'a> {
    session: &'a mut Session,
    catalog: Arc<Catalog>,
    bound: BTreeMap<u32, Arc<Bound>>,
}

/// A row with the columns of another table of its partition tree.
fn moved(row: &[Value], from: &Table, to: &Table) -> Row {
    let mut values: Row =
        to.places_in(from).into_iter().map(|place| place.map_or(Value::Null, |at| row[at].clone())).collect();
    // Without a primary key, the key is a hidden row ID.
    let row_id =
        |table: &Table| table.place(table.rows.columns.last().filter(|_| !table.has_primary_key())?.column);
    if let Some((from, to)) = row_id(from).zip(row_id(to)) {
        values[to] = row[from].clone();
    }
    values
}

/// The generated columns that use OIDs, directly or through an earlier one.
fn dependent_on_oids(generated: &[(usize, Expr)]) -> BTreeSet<usize> {
    let is_oid = |ty: Type| ty == Type::Oid || ty.is_catalog_name();
    let mut dependent = BTreeSet::<usize>::new();
    for (place, expr) in generated {
        let mut uses_oids = expr.any(&mut |part| part.ty.contains(&is_oid));
        expr.columns(0, &mut |input| uses_oids |= dependent.contains(&input));
        if uses_oids {
            dependent.insert(*place);
        }
    }
    dependent
}

impl Rewriter<'_> {
    fn bind(&mut self, table: &Table) -> Result<Arc<Bound>> {
        if let Some(bound) = self.bound.get(&table.id) {
            return Ok(bound.clone());
        }
        let unrestricted = self.session.unrestricted(self.catalog.clone());
        let generated = rules(table, &unrestricted)?.generated;
        let bound = Arc::new(Bound {
            environment: self
                .session
                .environment_for(table.id, &self.session.environment(self.catalog.clone())),
            dependent: dependent_on_oids(&generated),
            generated,
            partition_key: partition_key(table, &unrestricted)?,
        });
        self.bound.insert(table.id, bound.clone());
        Ok(bound)
    }

    async fn compute(&mut self, expr: &Expr, row: &[Value], environment: &Environment) -> Result<Value> {
        if expr.needs_database() {
            return SchemaHost::evaluate(self.session, expr, row, environment).await;
        }
        eval(expr, row, Context { params: &[], outer: &[], slots: &BTreeMap::new(), environment })
    }

    /// Other stored values are kept: their functions may have been replaced since, or need the writer's search path.
    async fn generate(&mut self, table: &Table, row: &mut [Value], has_moved: bool) -> Result<()> {
        let bound = self.bind(table)?;
        for (place, expr) in &bound.generated {
            // An index expression has no value in a row of another partition, or one that its build has not reached.
            let is_unknown =
                table.columns[*place].is_computed() && (has_moved || matches!(row[*place], Value::Null));
            if is_unknown || bound.dependent.contains(place) {
                row[*place] = Clock::without(self.compute(expr, row, &bound.environment)).await?;
            }
        }
        Ok(())
    }

    /// The table for a row of `table`. With new OIDs in its key, it may belong to another partition.
    async fn route(&mut self, table: &Arc<Table>, row: &[Value]) -> Result<Arc<Table>> {
        let root = self.catalog.ancestors(table).last().filter(|_| table.is_partition()).map(|root| root.id);
        let mut level = root.and_then(|id| self.catalog.table(id)).unwrap_or(table).clone();
        while level.is_partitioned() {
            let (bound, row, mut key) = (self.bind(&level)?, moved(row, table, &level), Vec::new());
            for expr in &bound.partition_key {
                key.push(self.compute(expr, &row, &bound.environment).await?);
            }
            let found =
                self.catalog.partitions(&level)?.find(&key).and_then(|found| self.catalog.table(found.id));
            let message =
                || format!("no partition of relation \"{}\" found for a row with new OIDs", level.name);
            level = found.ok_or_else(|| SqlError::new(state::CHECK_VIOLATION, message()))?.clone();
        }
        Ok(level)
    }

    async fn row(&mut self, source: &Source<'_>, mut row: StoredRow, writes: &mut Writes) -> Result<()> {
        source.renumber(&mut row.values);
        let table = self.route(source.table, &row.values).await?;
        let has_moved = table.id != source.table.id;
        if has_moved {
            (row.values, row.others) = (moved(&row.values, source.table, &table), Vec::new());
        }
        self.generate(&table, &mut row.values, has_moved).await?;

        let mut put = |index: &Index, key, value, is_new| {
            let keyspace = index.keyspace.clone();
            let group =
                writes.entry(keyspace.clone()).or_insert_with(|| (table.clone(), index.clone(), Vec::new()));
            group.2.push(Mutation::new(keyspace, key, Some(value), is_new));
        };
        let key = row_key(&table, &row.values);
        for index in &table.indexes {
            for entry in entries(&table, index, &row.values, &key) {
                let is_new = entry.is_unique();
                put(index, entry.key, entry.value, is_new);
            }
        }
        // With a constant salt, a page that is repeated writes the same keys.
        let Encoded { row, writes: values } = split(&table, &key, row.value(&table)?, &|| Some(0.into()))?;
        put(&table.rows, key, row, true);
        for (key, value) in values {
            put(&table.rows, key, value.unwrap_or_default(), false);
        }
        Ok(())
    }

    /// The key of a batch contains hashes of its segment columns, so its rows may now belong to several.
    async fn batch(&mut self, source: &Source<'_>, key: Bytes, value: Bytes) -> Result<Vec<(Bytes, Bytes)>> {
        if !key.starts_with(BatchKey::FIRST) {
            return Ok(vec![(key, value)]);
        }
        let (table, batch) = (source.table, Batch::parse(&value)?);
        let mut by_series = BTreeMap::<_, Vec<Row>>::new();
        for mut row in batch.select(table, 0..table.columns.len())? {
            source.renumber(&mut row);
            self.generate(table, &mut row, false).await?;
            by_series.entry(series_of(table, &row)).or_default().push(row);
        }
        let mut batches = Vec::new();
        for (series, rows) in by_series {
            let plain_bytes = batch.plain_bytes as usize * rows.len() / batch.rows;
            batches.push((BatchKey::with_series(&key, &series)?, Batch::encode(table, &rows, plain_bytes)?));
        }
        Ok(batches)
    }

    /// Returns the start of the next page.
    async fn page(
        &mut self,
        source: &Source<'_>,
        range: Range,
        store: &mut SqlTransaction,
    ) -> Result<Option<Bytes>> {
        let page = match source.batches {
            Some(_) => store.scan(range).await?,
            None => scan_stored(store, range, &|column| !source.table.has_dropped(column)).await?,
        };
        let (mut writes, mut batches) = (Writes::new(), Vec::new());
        for (key, value) in page.entries {
            let Some(keyspace) = source.batches else {
                self.row(source, read_row(source.table, key, value)?, &mut writes).await?;
                continue;
            };
            let put = |(key, value)| Mutation::new(keyspace.clone(), key, Some(value), false);
            batches.extend(self.batch(source, key, value).await?.into_iter().map(put));
        }
        store.write_all(batches).await?;
        for (table, index, puts) in writes.into_values() {
            write_entries(store, puts, &table, &index).await?;
        }
        Ok(page.next)
    }
}

impl Source<'_> {
    fn renumber(&self, row: &mut [Value]) {
        for (value, column) in row.iter_mut().zip(&self.table.columns) {
            *value = self.copy.map_value(value, column.ty());
        }
    }
}

impl Session {
    /// Rewrites the rows of a copy, in this new session.
    ///
    /// # Errors
    /// Those of the expressions of indexes and generated columns, and of a cluster that stays unavailable.
    pub fn rewrite_copied_rows(mut self, copy: &DatabaseCopy) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let mut catalog = self.shared.catalog(true).await?.of_database(Some(copy.name.clone()));
            copy.objects.iter().for_each(|object| catalog.put(object.clone()));
            catalog.version += 1;
            let catalog = Arc::new(catalog);

            let large_objects = catalog.large_objects().map(|store| Arc::new(store.metadata_table()));
            let tables: Vec<&Arc<Table>> = catalog.tables().chain(&large_objects).collect();
            for table in tables {
                let keyspaces = [(&table.rows.keyspace, None)];
                let batches = table.batch_keyspace().map(|keyspace| (keyspace, Some(keyspace)));
                for (keyspace, batches) in keyspaces.into_iter().chain(batches) {
                    if let Some(loaded) = copy.loaded_as.get(keyspace) {
                        rewrite_keyspace(&mut self, &Source { copy, table, loaded, batches }, &catalog)
                            .await?;
                    }
                }
            }
            Ok(())
        })
    }
}

async fn rewrite_keyspace(session: &mut Session, source: &Source<'_>, catalog: &Arc<Catalog>) -> Result<()> {
    let limit_max = if source.batches.is_some() { BATCHES_PER_PAGE } else { ROWS_PER_BATCH };
    let (mut next, mut limit, mut attempts) = (Some(Bytes::new()), limit_max, 0);
    while let Some(start) = next.clone() {
        let range =
            Range { keyspace: source.loaded.clone(), start, end: None, limit, read_mode: ReadMode::Snapshot };
        let result = rewrite_page(session, source, range, catalog).await;
        session.end_reading().await;

        let may_pass = |error: &SqlError| {
            error.is_retryable()
                || error.is_open()
                || matches!(error.state(), state::CANNOT_CONNECT_NOW | state::OUT_OF_MEMORY)
                || error.state() == state::PROGRAM_LIMIT_EXCEEDED && limit > 1
        };
        match result {
            Ok(rest) => (next, limit, attempts) = (rest, limit_max.min(limit + 1), 0),
            Err(error) if may_pass(&error) && attempts < ATTEMPTS_MAX => {
                (limit, attempts) = (limit.div_ceil(2), attempts + 1);
                session.shared.database.sleep(PAUSE_MICROS).await;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Leaves the session in the transaction in which user-defined functions have run.
async fn rewrite_page(
    session: &mut Session,
    source: &Source<'_>,
    range: Range,
    catalog: &Arc<Catalog>,
) -> Result<Option<Bytes>> {
    session.begin(None, Some(true), true, None).await?;
    let open = session.transaction();
    (open.catalog, open.has_new_catalog) = (catalog.clone(), true);

    let mut store = session.shared.database.begin(Begin::default()).await?;
    let mut rewriter = Rewriter { session, catalog: catalog.clone(), bound: BTreeMap::new() };
    match rewriter.page(source, range, &mut store).await {
        Ok(next) => store.commit().await.map(|()| next),
        Err(error) => {
            store.abort().await;
            Err(error)
        }
    }
}
