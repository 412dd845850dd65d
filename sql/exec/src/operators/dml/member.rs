//! The tables that store the rows of a statement's target, and the routing of new rows to partitions.

use super::references::Reference;
use super::write;
use crate::lazy::LazyMap;
use crate::operators::Exec;
use bytes::Bytes;
use std::borrow::Cow;
use std::sync::{Arc, OnceLock, PoisonError};
use trandb_sql_catalog::definitions::publications::Operation;
use trandb_sql_catalog::definitions::{Catalog, ObjectId, Partitions, Table};
use trandb_sql_catalog::row_version::RowVersion;
use trandb_sql_catalog::stored::row_key;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{Change, Expr, Rules, TargetKind};
use trandb_sql_planner::bind::{default_value, partition_key, write_rules};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Row, Value, to_text};

/// How the rows of a table appear in those of the target, which is that table or an ancestor.
#[derive(Debug)]
pub(super) struct Layout {
    pub(super) table: Arc<Table>,
    /// The position in the table of each column of the target. None if they are the same.
    places: Option<Vec<Option<usize>>>,
    pub(super) is_tree: bool,
}

impl Layout {
    pub(super) fn new(target: &Table, kind: TargetKind, table: &Arc<Table>) -> Self {
        let is_tree = kind == TargetKind::Tree;
        Self {
            table: table.clone(),
            places: (is_tree || target.id != table.id).then(|| target.places_in(table)),
            is_tree,
        }
    }

    /// The position of the version in a row of the target.
    pub(super) fn version_place(&self) -> usize {
        self.places.as_ref().map_or(self.table.columns.len(), Vec::len) + if self.is_tree { 2 } else { 0 }
    }

    pub(super) fn version_in(&self, row: &[Value]) -> RowVersion {
        RowVersion::of(&row[self.version_place()]).unwrap_or_default()
    }

    /// The position in the table of a column of the target.
    pub(super) fn place(&self, place: usize) -> Option<usize> {
        self.places.as_ref().map_or(Some(place), |places| *places.get(place)?)
    }

    /// Returns a row as a scan of the target does, without its version.
    #[inline]
    pub(super) fn in_target<'r>(&self, row: impl Into<Cow<'r, [Value]>>) -> Cow<'r, [Value]> {
        let row = row.into();
        let Some(places) = &self.places else { return row };
        let mut shown: Row =
            places.iter().map(|place| place.map_or(Value::Null, |place| row[place].clone())).collect();
        if self.is_tree {
            let key = self.table.key_places().map(|place| row[place].clone());
            shown.extend([Value::Int(self.table.id.into()), Value::Record(key.collect())]);
        }
        shown.into()
    }

    /// Sets a column of the target in a row of the table.
    #[inline]
    pub(super) fn set(&self, row: &mut Row, place: usize, value: Value) {
        if let Some(place) = self.place(place) {
            row[place].set(value);
        }
    }
}

/// Returns the table that stores a row of the target, and the row's key there.
pub(super) fn locate<'a>(
    target: &'a Arc<Table>,
    kind: TargetKind,
    row: &[Value],
    catalog: &'a Catalog,
) -> Result<(&'a Arc<Table>, Bytes)> {
    if kind != TargetKind::Tree {
        return Ok((target, row_key(target, row)));
    }
    let lost = || SqlError::internal(format!("a row of \"{}\" has no table", target.name));
    let [Value::Int(id), Value::Record(key), ..] = &row[target.columns.len()..] else { return Err(lost()) };
    let table = ObjectId::try_from(*id).ok().and_then(|id| catalog.table(id)).ok_or_else(lost)?;
    let mut values = vec![Value::Null; table.columns.len()];
    table.key_places().zip(&**key).for_each(|(place, value)| values[place] = value.clone());
    Ok((table, row_key(table, &values)))
}

/// A table that a statement writes to.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) layout: Layout,
    pub(super) rules: Arc<Rules>,
    /// The position and default of the hidden key of a partition without a primary key.
    row_id: Option<(usize, Expr)>,
    references: OnceLock<Vec<Arc<Reference>>>,
}

impl Member {
    pub(super) fn table(&self) -> &Arc<Table> {
        &self.layout.table
    }

    /// Fails if the table publishes this operation, and lacks a replica identity for it.
    #[inline]
    pub(super) fn require_replica_identity(&self, operation: Operation, catalog: &Catalog) -> Result<()> {
        if catalog.access.publications == 0 {
            Ok(())
        } else {
            catalog.require_replica_identity(self.table(), operation)
        }
    }

    /// The foreign keys that refer to its rows.
    pub(super) fn references(&self, catalog: &Catalog) -> &[Arc<Reference>] {
        if self.rules.is_unreferenced {
            return &[];
        }
        self.references.get_or_init(|| Reference::all_to(self.table(), catalog))
    }
}

/// A partitioned table's key, over the target's row, and its partitions.
type Level = (Vec<Expr>, Arc<Partitions>);

/// The target of a statement, and those of its descendants that the statement has needed so far.
#[derive(Debug)]
pub(super) struct Members {
    pub(super) root: Arc<Member>,
    pub(super) kind: TargetKind,
    descendants: LazyMap<ObjectId, Arc<Member>>,
    levels: LazyMap<ObjectId, Level>,
}

impl Members {
    pub(super) fn new(table: &Arc<Table>, kind: TargetKind, rules: Arc<Rules>) -> Self {
        let root = Arc::new(Member {
            layout: Layout::new(table, kind, table),
            rules,
            row_id: None,
            references: OnceLock::new(),
        });
        Self::with_root(root, kind)
    }

    fn with_root(root: Arc<Member>, kind: TargetKind) -> Self {
        Self { root, kind, descendants: LazyMap::default(), levels: LazyMap::default() }
    }

    /// The executions of a change with one catalog share its root, and so find the foreign keys to it once.
    pub(super) fn of_change(change: &Change, catalog: &Arc<Catalog>) -> Self {
        let mut target = change.facts().target.lock().unwrap_or_else(PoisonError::into_inner);
        let known = target.as_ref().filter(|(of, _)| of.as_ptr() == Arc::as_ptr(catalog));
        if let Some(root) = known.and_then(|(_, root)| root.clone().downcast::<Member>().ok())
            && Arc::ptr_eq(root.table(), &change.table)
            && Arc::ptr_eq(&root.rules, &change.rules)
        {
            return Self::with_root(root, change.target);
        }
        let new = Self::new(&change.table, change.target, change.rules.clone());
        *target = Some((Arc::downgrade(catalog), new.root.clone()));
        new
    }

    pub(super) fn get(&mut self, table: &Arc<Table>, environment: &Environment) -> Result<Arc<Member>> {
        if table.id == self.root.table().id {
            return Ok(self.root.clone());
        }
        if let Some(member) = self.descendants.get(&table.id) {
            return Ok(member.clone());
        }
        let row_id = match table.key_places().find(|place| table.columns[*place].is_hidden) {
            Some(place) => default_value(table, place, environment)?.map(|default| (place, default)),
            None => None,
        };
        let (layout, rules) =
            (Layout::new(self.root.table(), self.kind, table), write_rules(table, true, environment)?.into());
        let member = Arc::new(Member { layout, rules, row_id, references: OnceLock::new() });
        self.descendants.insert(table.id, member.clone());
        Ok(member)
    }

    /// Returns the table for a new row of the target, and the row with that table's columns.
    pub(super) async fn route(&mut self, row: Row, exec: &mut Exec<'_>) -> Result<(Arc<Member>, Row)> {
        if !self.root.table().is_partitioned() {
            return Ok((self.root.clone(), row));
        }
        Box::pin(self.route_to_partition(row, exec)).await
    }

    async fn route_to_partition(&mut self, row: Row, exec: &mut Exec<'_>) -> Result<(Arc<Member>, Row)> {
        let mut table = self.root.table().clone();
        write::check_partition(&table, &self.root.rules, &row, exec).await?;
        while table.is_partitioned() {
            let (key, partitions) = self.level(&table, exec.environment)?;
            let mut values = Vec::with_capacity(key.len());
            for expr in key {
                values.push(exec.of_row(expr, &row).await?);
            }
            let found = partitions.find(&values).and_then(|found| exec.environment.catalog.table(found.id));
            table = found.ok_or_else(|| no_partition(&table, &values))?.clone();
        }

        let member = self.get(&table, exec.environment)?;
        let mut routed = vec![Value::Null; table.columns.len()];
        row.into_iter().enumerate().for_each(|(place, value)| member.layout.set(&mut routed, place, value));
        if let Some((place, default)) = &member.row_id {
            routed[*place] = exec.of_row(default, &[]).await?;
        }
        Ok((member, routed))
    }

    fn level(&mut self, table: &Table, environment: &Environment) -> Result<&Level> {
        if !self.levels.contains_key(&table.id) {
            let places = table.places_in(self.root.table());
            let key = partition_key(table, environment)?
                .iter()
                .map(|expr| expr.moved(&|place| places[place].unwrap_or(place)))
                .collect();
            self.levels.insert(table.id, (key, environment.catalog.partitions(table)?));
        }
        Ok(&self.levels[&table.id])
    }
}

fn no_partition(table: &Table, key: &[Value]) -> SqlError {
    let columns = table.partition_columns().iter().filter_map(|id| table.column(*id));
    let (names, values): (Vec<String>, Vec<String>) = columns
        .zip(key)
        .map(|(column, value)| {
            (
                column
                    .generated
                    .as_deref()
                    .map_or_else(|| column.name.clone(), trandb_sql_planner::bind::function_ids::without_ids),
                if value.is_null() { "null".to_owned() } else { to_text(value, column.ty()) },
            )
        })
        .unzip();
    SqlError::new(
        state::CHECK_VIOLATION,
        format!("no partition of relation \"{}\" found for row", table.name),
    )
    .detail(format!(
        "Partition key of the failing row contains ({}) = ({}).",
        names.join(", "),
        values.join(", ")
    ))
    .table(&table.name)
    .in_schema(table.schema)
}
