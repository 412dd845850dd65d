//! Renaming and dropping a column, with the checks, indexes and other columns that depend on it.

use super::Schema;
use super::cascade::Part;
use super::errors::{column_error, invalid_table, place_of};
use super::renames::with_column_renamed;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Dependent, Object, ObjectId, StatisticsObject, Table};
use trandb_sql_planner::bind::{Stored, columns_in, map_definitions};
use trandb_sql_types::error::{Result, SqlError, state};

impl Schema<'_> {
    /// Returns the tables in which a column is renamed or gets another type.
    pub(super) fn column_family(
        &self,
        table: &Table,
        name: &str,
        only: bool,
        verb: &str,
    ) -> Result<Vec<ObjectId>> {
        place_of(table, name)?;
        let family = self.family(table.id, false);
        if self.inherits_from_outside(&family, |parent| parent.column_named(name).is_some()) {
            return invalid_table(format!("cannot {verb} inherited column \"{name}\""));
        }
        if only && family.len() > 1 {
            return invalid_table(format!("cannot {verb} column \"{name}\" without the child tables"));
        }
        Ok(family)
    }

    pub(super) fn rename_column_tree(
        &mut self,
        table: &Table,
        (old, new): (&str, &str),
        only: bool,
    ) -> Result<()> {
        for id in self.column_family(table, old, only, "rename")? {
            self.rename_column(self.table_copy(id)?, old, new)?;
        }
        Ok(())
    }

    fn rename_column(&mut self, before: Table, old: &str, new: &str) -> Result<()> {
        if before.column_named(new).is_some() {
            return Err(column_error(state::DUPLICATE_COLUMN, &before, new, "already exists"));
        }
        let (mut after, mut outcome) = (before.clone(), Ok(()));
        new.clone_into(&mut after.columns[place_of(&before, old)?].name);
        let renamed = map_definitions(&Object::Table(Arc::new(after)), &self.catalog, |_, text, kind| {
            if matches!(kind, Stored::Query | Stored::Default(_)) {
                return None;
            }
            let columns = kind.on_table(&before).columns(text, self.environment);
            let is_same = |text: &String| kind.columns(text, self.environment) == columns;
            let found = [text.to_owned(), with_column_renamed(text, old, new)].into_iter().find(is_same);
            if found.is_none() {
                outcome = Err(SqlError::unsupported(format!("renaming the column {old} within {text}")));
            }
            found
        });
        self.put(renamed);
        outcome
    }

    /// Drops a column, also from the descendants that have it from no other source.
    pub(super) async fn drop_column_tree(
        &mut self,
        table: Table,
        name: &str,
        only: bool,
        cascade: bool,
    ) -> Result<()> {
        let place = place_of(&table, name)?;
        if self.catalog.column_parents(&table, name) > 0 {
            return invalid_table(format!("cannot drop inherited column \"{name}\""));
        }
        self.refuse_only_partitioned(&table, only, "drop column from")?;
        self.drop_column(table.id, table.columns[place].id, cascade).await?;

        for id in self.child_ids(table.id) {
            let child = self.table_copy(id)?;
            let Ok(place) = place_of(&child, name) else { continue };
            if only {
                self.edit_table(id, |child| child.columns[place].is_only_inherited = false)?;
            } else if child.columns[place].is_only_inherited && self.catalog.column_parents(&child, name) == 0
            {
                Box::pin(self.drop_column_tree(child, name, false, cascade)).await?;
            }
        }
        Ok(())
    }

    /// Drops a column of one table.
    pub(super) async fn drop_column(&mut self, table: ObjectId, id: u32, cascade: bool) -> Result<()> {
        let before = self.table_copy(table)?;
        let Some(place) = before.place(id) else { return Ok(()) };
        self.refuse_partition_column(&before, place, "drop")?;

        let reads = |text: &String| columns_in(text, &before, self.environment).contains(&id);
        let readers = before
            .columns
            .iter()
            .filter(|other| !other.is_dropped && other.generated.as_ref().is_some_and(reads));
        let readers: Vec<u32> = readers.map(|other| other.id).collect();
        let checks = before.checks.iter().filter(|check| !reads(&check.expression)).cloned().collect();
        let is_covering =
            |object: &&StatisticsObject| object.columns.contains(&id) || object.expressions.iter().any(reads);
        let statistics: Vec<ObjectId> =
            before.statistics_objects.iter().filter(is_covering).map(|object| object.id).collect();
        self.edit_table(table, |table| {
            table.checks = checks;
            table.remove_statistics_objects(|object| statistics.contains(&object.id));
            table.foreign_keys.retain(|key| !key.columns.contains(&id));
        })?;

        let description = format!("column {} of table {}", before.columns[place].name, before.name);
        self.drop_parts(&description, self.parts_using_column(&before, id, &readers), cascade).await?;
        self.drop_automatic_indexes_on(table, id).await?;
        let current = self.table_copy(table)?;
        for index in current
            .all_indexes()
            .filter(|index| index.needs().any(|needed| needed == id || readers.contains(&needed)))
        {
            Box::pin(self.drop_index_tree(table, index, cascade)).await?;
        }

        self.edit_table(table, |table| {
            let column = &mut table.columns[place];
            (column.is_dropped, column.not_null, column.default, column.generated) =
                (true, false, None, None);
            column.name = format!("........pg.dropped.{id}........");
        })?;
        let owned =
            self.sequences_of(table).into_iter().filter(|sequence| sequence.owner == Some((table, id)));
        Box::pin(self.drop_together(owned.map(Object::Sequence).collect(), cascade)).await
    }

    /// Returns the dependents of a column that only `CASCADE` drops. `readers` are the columns that are computed from it.
    fn parts_using_column(&self, table: &Table, id: u32, readers: &[u32]) -> Vec<(ObjectId, Part)> {
        let mut definitions = self.catalog.dependents(table.id, Some(id));
        definitions
            .retain(|(_, dependent)| !matches!(dependent, Dependent::Check(_) | Dependent::Generated(_)));
        let keys =
            self.catalog.references_to(table.id).into_iter().filter(|(_, key)| key.to_columns.contains(&id));
        let generated =
            table.visible_columns().filter(|column| readers.contains(&column.id) && column.id != id);

        let mut parts: Vec<_> =
            definitions.into_iter().map(|(owner, dependent)| (owner, Part::of(dependent))).collect();
        parts.extend(keys.map(|(from, key)| (from.id, Part::ForeignKey(key.id))));
        parts.extend(generated.map(|column| (table.id, Part::Column(column.id))));

        // A constraint is dropped with its plain columns, but not with those of its expressions or its predicate.
        let exclusions = table.indexes.iter().filter(|index| {
            index.is_exclusion()
                && index.needs().all(|needed| needed != id)
                && index.needs().any(|needed| readers.contains(&needed))
        });
        parts.extend(exclusions.map(|index| (table.id, Part::Index(index.id))));
        parts
    }
}
