//! Table rewrites: changes that copy all rows, to give them another key or another value in a column.

use super::Schema;
use super::errors::{missing_schema, wrong_object};
use super::index::{BULK_PAGE_ROWS, duplicate, duplicate_stored_row, rows_from};
use super::names::Target;
use super::validation::contains_nulls;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{LoadState, Object, Sequence, Table};
use trandb_sql_catalog::encoding::KeyBuilder;
use trandb_sql_catalog::large::{Encoded, may_split, split};
use trandb_sql_catalog::rewritten::RowRewriter;
use trandb_sql_catalog::store::{DuplicateError, Page, Placement, Range, ReadMode};
use trandb_sql_catalog::stored::build_key;
use trandb_sql_exec::kv::SortedLoad;
use trandb_sql_exec::kv::rows::scan_rows;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::Expr;
use trandb_sql_planner::bind::of_row;
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::data_types::Modifier;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::{ObjectKind, QualifiedName};
use trandb_sql_types::value::Value;
use trandb_sql_types::value::zone::Clock;

/// The source of a column's new value.
pub(super) enum Source {
    /// An expression on the old row.
    Expr(Box<Expr>),
    /// The next value of a sequence that the statement has created, which the session does not know yet.
    Sequence(Arc<Sequence>),
}

/// After a row of this size, a load does not wait for the end of the page.
const LARGE_ROW_BYTES: usize = 1 << 10;

/// A rewriter that decodes the columns which these expressions read.
fn rewriter<'t>(
    before: &Table,
    table: &'t Table,
    new: &[(usize, Source)],
    generated: &[(usize, Expr)],
) -> Result<RowRewriter<'t>> {
    let sources = new.iter().filter_map(|(_, source)| match source {
        Source::Expr(expr) => Some(&**expr),
        Source::Sequence(_) => None,
    });
    let mut read = BTreeSet::new();
    for expr in sources.chain(generated.iter().map(|(_, expr)| expr)) {
        expr.columns(0, &mut |place| _ = read.insert(place));
    }
    let changed = new.iter().map(|(place, _)| *place).chain(generated.iter().map(|(place, _)| *place));
    RowRewriter::new(before, table, &changed.collect(), read)
}

impl Schema<'_> {
    /// The source for the expression of a table's column.
    pub(super) fn source_of(&self, table: &Table, place: usize, text: String) -> Result<Source> {
        let column = &table.columns[place];
        let number = text.strip_prefix("nextval(").and_then(|rest| rest.strip_suffix("::regclass)"));
        if let Some(sequence) = number
            .and_then(|id| self.catalog.sequence(id.parse().ok()?))
            .filter(|sequence| self.changed.contains(&sequence.id))
        {
            return Ok(Source::Sequence(sequence.clone()));
        }
        let wanted = (column.ty(), Modifier(column.modifier));
        Ok(Source::Expr(Box::new(of_row(table, &text, Some(wanted), self.environment)?)))
    }

    /// Rewrites all rows of a table into new keyspaces. `before` is the old definition, `table` the new one, and `new` lists the columns
    /// that get new values. All of these are computed from the old row.
    pub(super) async fn rewrite_table(
        &mut self,
        before: &Table,
        table: &mut Table,
        new: &[(usize, Source)],
    ) -> Result<()> {
        self.rewrite_placed(before, table, new, self.placement(table, &before.rows.keyspace)?).await
    }

    /// Like [`Self::rewrite_table`], with any placement of the rows.
    pub(super) async fn rewrite_placed(
        &mut self,
        before: &Table,
        table: &mut Table,
        new: &[(usize, Source)],
        placement: Placement,
    ) -> Result<()> {
        self.drop_automatic_indexes(table);
        // The version of a partitioned table stands for the rows of its partitions.
        if !table.is_partitioned() {
            table.collation_version = None;
        }
        table.rows.keyspace = self.replace_keyspace_with(table, &before.rows.keyspace, placement).await?;
        self.replace_batches(table).await?;
        self.copy_rows(before, table, new).await?;
        for (_, source) in new {
            // The next value may be drawn on another node.
            if let Source::Sequence(sequence) = source {
                self.sequences.release(sequence, self.database).await?;
            }
        }
        // The existing index entries point to the old rows.
        for place in 0..table.indexes.len() {
            let keyspace = self.replace_keyspace(table, &table.indexes[place].keyspace).await?;
            table.indexes[place].keyspace = keyspace;
            // One that a job is loading is loaded again.
            let index = &table.indexes[place];
            if index.load_state == LoadState::None {
                self.fill_in_transaction(table, index).await?;
            }
        }
        table.statistics = None;
        Ok(())
    }

    /// Converts all rows of `before`, and writes them to the keyspace of `table`.
    async fn copy_rows(&mut self, before: &Table, table: &Table, new: &[(usize, Source)]) -> Result<()> {
        let mut generated = trandb_sql_planner::bind::rules(table, self.environment)?.generated;
        if before.has_primary_key() && !table.has_primary_key() {
            generated.push((before.columns.len(), of_row(table, "row_id()", None, self.environment)?));
        }
        let (environment, mut rewriter) =
            (self.environment_for(table), rewriter(before, table, new, &generated)?);
        let (keyspace, has_new_key) = (&table.rows.keyspace, before.rows.columns != table.rows.columns);
        let shared = Arc::new(table.clone());

        let (mut page, mut load) = (self.old_rows(before, Bytes::new()).await?, None);
        if self.is_bulk(&page) {
            load = self.store.begin_load(keyspace, &duplicate(table, &table.rows));
            if load.is_none() {
                self.store.expect_bulk();
            }
        }
        let mut new_key = KeyBuilder::default();
        loop {
            for (key, old) in &page.entries {
                rewriter.row.read(key, old)?;
                let row = &mut rewriter.row.values;
                if !new.is_empty() || !generated.is_empty() {
                    self.convert_row(row, new, &generated, &environment).await?;
                }
                if has_new_key {
                    self.sequences.row_ids.assign(table, row, self.environment);
                }
                if let Some(column) = rewriter.null_column() {
                    return Err(contains_nulls(table, &column.name));
                }

                build_key(table, &table.rows, &rewriter.row.values, &mut new_key);
                let (key, value) = (new_key.as_bytes(), rewriter.value(old)?);
                match &mut load {
                    Some(load) if !may_split(table, value) => load.push(key, value, true),
                    load => {
                        let encoded = split(table, key, Bytes::copy_from_slice(value), &|| {
                            Some(self.database.random().into())
                        })?;
                        let key = Bytes::copy_from_slice(key);
                        self.put_row(&shared, (key, encoded), load.as_mut()).await?;
                    }
                }
                // New values may be far larger than the page that they come from.
                if let Some(load) = load.as_mut().filter(|_| value.len() >= LARGE_ROW_BYTES) {
                    self.advance_rows(table, load, false).await?;
                }
            }
            if let Some(load) = &mut load {
                self.advance_rows(table, load, page.next.is_none()).await?;
            }
            let Some(start) = page.next else { return self.store.flush().await };
            page = self.old_rows(before, start).await?;
        }
    }

    /// Advances the load of a table's rows. The error for a duplicate names its key.
    async fn advance_rows(&mut self, table: &Table, load: &mut SortedLoad, is_last: bool) -> Result<()> {
        let result = self.advance_load(load, is_last).await;
        load.take_duplicate().map_or(result, |row| Err(duplicate_stored_row(table, &table.rows, row)))
    }

    /// Adds a row and its large values to the load, if there is one, or else to the transaction.
    async fn put_row(
        &mut self,
        table: &Arc<Table>,
        (key, Encoded { row, writes }): (Bytes, Encoded),
        load: Option<&mut SortedLoad>,
    ) -> Result<()> {
        if let Some(load) = load {
            load.push(&key, &row, true);
            for (key, value) in &writes {
                value.iter().for_each(|value| load.push(key, value, false));
            }
            return Ok(());
        }

        let (keyspace, stored) = (&table.rows.keyspace, (key.clone(), row.clone()));
        let taken = || -> DuplicateError {
            let (table, stored) = (table.clone(), stored.clone());
            Box::new(move || duplicate_stored_row(&table, &table.rows, stored.clone()))
        };
        self.store.put(keyspace, &key, Some(row), Some(&taken)).await?;
        for (key, value) in writes {
            self.store.put(keyspace, &key, value, None).await?;
        }
        Ok(())
    }

    /// A page of the rows that are rewritten, which must not change before the commit.
    async fn old_rows(&mut self, table: &Table, start: Bytes) -> Result<Page> {
        let is_latest = self.store.has_single_snapshot() && !self.is_own(table);
        let read_mode = if is_latest { ReadMode::Current } else { ReadMode::Checked };
        let range = Range { read_mode, ..rows_from(table, start, BULK_PAGE_ROWS) };
        let page = scan_rows(&mut self.store, table, range).await?;
        spend(page.entries.len() * STEP)?;
        Ok(page)
    }

    async fn convert_row(
        &mut self,
        row: &mut [Value],
        new: &[(usize, Source)],
        generated: &[(usize, Expr)],
        environment: &Environment,
    ) -> Result<()> {
        let mut values = Vec::with_capacity(new.len());
        for (_, source) in new {
            values.push(match source {
                Source::Expr(expr) => self.compute(expr, row, environment).await?,
                Source::Sequence(sequence) => {
                    Value::Int(self.sequences.next(sequence, 1, self.database).await?)
                }
            });
        }
        for ((place, _), value) in new.iter().zip(values) {
            row[*place] = value;
        }
        for (place, expr) in generated {
            row[*place] = Clock::without(self.compute(expr, row, environment)).await?;
        }
        Ok(())
    }

    /// Moves a table's rows to new keyspaces. False, and nothing is done, if its definition is no longer `expected`.
    pub fn rewrite_unchanged<'f>(&'f mut self, expected: &'f Table) -> BoxFuture<'f, Result<bool>> {
        Box::pin(async move {
            let is_unchanged = |table: &Arc<Table>| {
                (&table.columns, &table.rows) == (&expected.columns, &expected.rows)
                    && table.all_indexes().eq(expected.all_indexes())
                    && table.all_indexes().all(|index| !index.is_building)
            };
            let Some(before) = self.catalog.table(expected.id).cloned().filter(is_unchanged) else {
                return Ok(false);
            };
            let mut table = (*before).clone();
            self.rewrite_table(&before, &mut table, &[]).await?;
            self.put(Object::Table(Arc::new(table)));
            Ok(true)
        })
    }

    /// `REINDEX`. Rows store the values of index expressions, so the tables are rewritten with all their indexes.
    /// An invalid index becomes valid, or the statement fails.
    pub(super) async fn reindex(&mut self, kind: ObjectKind, name: &QualifiedName) -> Result<()> {
        let tables = match kind {
            ObjectKind::Database if name.name() != self.catalog.database_name() => {
                return Err(SqlError::unsupported("REINDEX of another database"));
            }
            ObjectKind::Database => self.catalog.tables().collect(),
            ObjectKind::Schema => {
                let schema = self.catalog.schema(name.name()).ok_or_else(|| missing_schema(name.name()))?;
                self.catalog.in_schema(schema).filter_map(Object::as_table).collect()
            }
            _ => match self.target(kind, name, false)? {
                Some(Target::Relation(Object::Table(table)) | Target::Index(table, _))
                    if table.is_partitioned() =>
                {
                    self.catalog.descendants(table.id)
                }
                Some(Target::Relation(Object::Table(table)) | Target::Index(table, _)) => {
                    Vec::from_iter(self.catalog.table(table.id))
                }
                _ => return wrong_object(format!("\"{name}\" is not a table or materialized view")),
            },
        };
        let (parents, tables): (Vec<_>, Vec<_>) =
            tables.into_iter().cloned().partition(|table| table.is_partitioned());
        for before in tables.iter().filter(|table| {
            table.has_stale_collation() || table.indexes.iter().any(|index| !index.is_automatic)
        }) {
            let mut valid = Table::clone(before);
            for index in valid.indexes.iter_mut().filter(|index| index.is_invalid) {
                (index.is_invalid, index.is_unique) =
                    (false, !index.is_deferrable_key() && !index.is_exclusion());
            }
            self.move_rows(&valid).await?;
            if before.indexes.iter().any(|index| index.is_invalid && index.is_deferrable_key()) {
                self.check_deferrable_keys(&self.table_copy(before.id)?, ReadMode::Checked).await?;
            }
        }

        // In another order, a row may belong to another partition.
        let stale = Vec::from_iter(
            parents.iter().filter(|parent| parent.has_stale_collation()).map(|parent| parent.id),
        );
        stale.iter().try_for_each(|id| self.edit_table(*id, |parent| parent.collation_version = None))?;
        for member in Vec::from_iter(stale.iter().flat_map(|id| self.catalog.members(*id)).cloned()) {
            self.check_bounds(&member).await?;
        }
        Ok(())
    }

    /// Moves a table's rows and indexes to new keyspaces.
    pub(super) async fn move_rows(&mut self, before: &Table) -> Result<()> {
        let mut table = before.clone();
        self.rewrite_table(before, &mut table, &[]).await?;
        self.put_table(Table { statistics: before.statistics.clone(), ..table });
        Ok(())
    }
}
