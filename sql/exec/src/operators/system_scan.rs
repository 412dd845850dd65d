//! Reads system tables. A filter or a join above the scan tells it the OIDs or names that it needs, and it computes only the rows of those objects.
//!
//! A statement whose lookups have cost as much as the whole table computes that once, and indexes its OID columns: the catalog queries of drivers
//! run a subquery for every type or column.

use super::{Exec, Outer};
use crate::system::{Key, Wanted, counters, dump, estimated_rows, listed_rows, lookup_of};
use std::collections::{BTreeMap, BTreeSet};
use trandb_sql_catalog::definitions::SystemTable;
use trandb_sql_expr::plan::Expr;
use trandb_sql_planner::optimize::{CatalogKey, catalog_key};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

/// The cost of a lookup beside its rows, in rows.
const LOOKUP_ROWS: usize = 4;

/// What a statement has read of a system table.
#[derive(Default)]
pub(super) struct SystemRows {
    /// The cost of its lookups so far, in rows.
    looked_up: usize,
    all: Option<Vec<Row>>,
    /// By column: each OID with the position of its row in `all`.
    indexes: BTreeMap<usize, BTreeSet<(i64, usize)>>,
}

impl SystemRows {
    /// Returns the rows that have one of these OIDs in a column, in their order.
    fn find(&mut self, column: usize, ids: &[i64]) -> Vec<Row> {
        let rows = self.all.as_deref().unwrap_or_default();
        let entries =
            rows.iter().enumerate().filter_map(|(position, row)| Some((row[column].as_int()?, position)));
        let index = self.indexes.entry(column).or_insert_with(|| entries.collect());
        let found = ids.iter().flat_map(|&id| index.range((id, 0)..=(id, usize::MAX)));
        let positions: BTreeSet<usize> = found.map(|(_, position)| *position).collect();
        positions.into_iter().map(|position| rows[position].clone()).collect()
    }
}

/// How much of the catalog an operator is going to read. A join runs its narrower input first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Breadth {
    /// The rows of some schemas themselves. They narrow a search by name, which matters with a schema per tenant.
    Namespaces,
    /// Objects that are given by name or OID.
    Objects,
    /// It is no scan of a system table.
    Unknown,
    Schemas,
    All,
}

/// A scan that has not begun. It may skip rows that the operators above it would discard.
pub(super) struct SystemScan<'p> {
    table: &'p SystemTable,
    /// The condition of the filter above it.
    pub(super) condition: Option<&'p Expr>,
    /// Columns, and the values that joins above it can match.
    join_keys: Vec<(usize, Wanted)>,
}

impl<'p> SystemScan<'p> {
    pub(super) fn new(table: &'p SystemTable) -> Self {
        Self { table, condition: None, join_keys: Vec::new() }
    }

    /// Whether objects can be looked up by a column.
    pub(super) fn is_key(&self, column: usize) -> bool {
        self.key(column).is_some()
    }

    fn key(&self, column: usize) -> Option<Key> {
        lookup_of(self.table)?.key(self.table, column)
    }

    pub(super) fn restrict(&mut self, column: usize, values: &[Value]) {
        self.join_keys.extend(Wanted::of(values).map(|wanted| (column, wanted)));
    }

    fn filter_keys(&self) -> Vec<(usize, CatalogKey<'p>)> {
        Expr::conjuncts_of(self.condition).into_iter().filter_map(catalog_key).collect()
    }

    pub(super) fn breadth(&self) -> Breadth {
        let filtered = self.filter_keys().into_iter().map(|(column, _)| column);
        let keys = filtered
            .chain(self.join_keys.iter().map(|(column, _)| *column))
            .filter_map(|column| self.key(column));
        let breadth_of = |key| match key {
            Key::Namespace => Breadth::Namespaces,
            Key::Schema => Breadth::Schemas,
            _ => Breadth::Objects,
        };
        keys.map(breadth_of).min().unwrap_or(Breadth::All)
    }

    /// Evaluates its restrictions. Those by constants come last, because they tend to be the least selective.
    async fn wanted(&mut self, outer: &Outer, exec: &mut Exec<'_>) -> Result<Vec<(usize, Wanted)>> {
        let (mut all, mut keys) = (std::mem::take(&mut self.join_keys), self.filter_keys());
        keys.sort_by_key(|(_, key)| matches!(key, CatalogKey::OneOf([value]) if value.as_const().is_some()));
        for (column, key) in keys {
            let wanted = match key {
                CatalogKey::OneOf(exprs) => Wanted::of(&exec.compute_all(exprs, &[], outer).await?),
                CatalogKey::Element(array) => match exec.compute(array, &[], outer).await? {
                    Value::Array(array) => Wanted::of(&array.elements),
                    _ => None,
                },
                CatalogKey::Name(name) => Some(Wanted::Names(vec![name])),
                CatalogKey::Prefix(prefix) => Some(Wanted::Prefix(prefix)),
            };
            all.extend(wanted.map(|wanted| (column, wanted)));
        }
        Ok(all)
    }

    /// Adds the values that are not in the catalog.
    async fn complete(&self, mut rows: Vec<Row>, exec: &mut Exec<'_>) -> Result<Vec<Row>> {
        if self.table.name == "pg_sequences" {
            exec.sequences.fill_last_values(&mut rows, exec.environment, &*exec.database).await?;
        }
        if self.table.name == "pg_attribute" && exec.environment.is_dump() {
            dump::extend_column_options(self.table, &mut rows, exec.environment, &*exec.database)?;
        }
        rows.iter_mut().for_each(|row| row.push(Value::Int(self.table.id.into())));
        Ok(rows)
    }

    pub(super) async fn rows(&mut self, outer: &Outer, exec: &mut Exec<'_>) -> Result<Vec<Row>> {
        exec.store.0.require_own_session()?;
        let (table, wanted) = (self.table, self.wanted(outer, exec).await?);
        if wanted.iter().any(|(_, wanted)| wanted.count() == 0) {
            return Ok(Vec::new());
        }
        let fewest_oids = || {
            let by_oids = (0..wanted.len()).filter(|at| matches!(wanted[*at].1, Wanted::Oids(_)));
            by_oids.min_by_key(|at| wanted[*at].1.count())
        };
        let best = lookup_of(table).and_then(|lookup| lookup.best(table, &wanted)).or_else(fewest_oids);
        let oids = best.and_then(|at| {
            if let (column, Wanted::Oids(ids)) = &wanted[at] { Some((*column, ids)) } else { None }
        });

        if !exec.caches.system_rows.contains_key(&table.id) {
            Box::pin(counters::fetch_for(table, exec.environment, &*exec.database)).await;
        }
        let mut known = exec.caches.system_rows.remove(&table.id).unwrap_or_default();
        let prefers_index = oids.is_some()
            && (known.all.is_some()
                || estimated_rows(table, exec.environment).is_some_and(|rows| known.looked_up as f64 > rows));
        let rows = if !prefers_index && let Some(rows) = listed_rows(table, &wanted, exec.environment) {
            known.looked_up += rows.len() + LOOKUP_ROWS;
            self.complete(rows, exec).await?
        } else {
            if known.all.is_none() {
                let rows = match Box::pin(super::chunks::view_rows(table, exec)).await? {
                    Some(rows) => rows,
                    None if let Some(rows) = exec.store.0.session_rows(table.name, exec.environment) => rows,
                    None => crate::system::rows_of(table, exec.environment, &*exec.database).await?,
                };
                known.all = Some(self.complete(rows, exec).await?);
            }
            match oids {
                Some((column, ids)) => known.find(column, ids),
                None => known.all.clone().unwrap_or_default(),
            }
        };
        exec.caches.system_rows.insert(table.id, known);
        Ok(rows)
    }
}
