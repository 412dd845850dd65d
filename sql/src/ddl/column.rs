//! Renaming and dropping a column, with the checks, indexes and other columns that depend on it.

use super::Schema;
use crate::bind::of_row;
use crate::catalog::{Index, Object, Table};
use crate::error::{Result, SqlError, state};
use crate::functions::text::quote_name;
use crate::parse::token::{Token, tokens};
use std::sync::Arc;

/// Renames a column in an expression. Names of functions, tables and types stay. It goes by tokens alone, so the caller checks the result.
fn with_column_renamed(text: &str, old: &str, new: &str) -> String {
    let tokens: Vec<Token<'_>> = tokens(text).collect();
    let is = |at: Option<usize>, symbols: &[&str]| {
        at.and_then(|at| tokens.get(at)).is_some_and(|token| symbols.contains(&token.text))
    };
    let is_column = |at: usize| {
        let is_type = is(at.checked_sub(1), &[":"]) && is(at.checked_sub(2), &[":"]);
        tokens[at].name().as_deref() == Some(old) && !is_type && !is(Some(at + 1), &["(", "."])
    };
    (0..tokens.len()).map(|at| if is_column(at) { new } else { tokens[at].text }).collect()
}

impl Schema<'_> {
    /// Whether an expression about a table's rows reads the column at a place.
    fn reads(&self, table: &Table, text: &str, place: usize) -> bool {
        let mut is_read = false;
        if let Ok(bound) = of_row(table, text, None, self.environment) {
            bound.columns(0, &mut |read| is_read |= read == place);
        }
        is_read
    }

    pub(super) fn rename_column(&self, table: &mut Table, id: u32, new: String) -> Result<()> {
        let Some(place) = table.place(id) else { return Ok(()) };
        let (before, quoted) = (table.clone(), quote_name(&new));
        let old = std::mem::replace(&mut table.columns[place].name, new);
        let after = table.clone();
        let generated = table.columns.iter_mut().filter_map(|column| column.generated.as_mut());
        let texts = table.checks.iter_mut().map(|check| &mut check.expression).chain(generated);
        for text in texts.filter(|text| self.reads(&before, text, place)) {
            let renamed = with_column_renamed(text, &old, &quoted);
            if of_row(&after, &renamed, None, self.environment)
                != of_row(&before, text, None, self.environment)
            {
                return Err(SqlError::unsupported(format!("renaming the column {old} within {text}")));
            }
            *text = renamed;
        }
        Ok(())
    }

    pub(super) async fn drop_column(&mut self, table: &mut Table, id: u32, cascade: bool) -> Result<()> {
        let Some(place) = table.place(id) else { return Ok(()) };
        if table.rows.columns.iter().any(|part| part.column == id) {
            return Err(SqlError::unsupported("dropping a column of the primary key"));
        }
        let before = table.clone();
        let in_use = |by: String| {
            let (column, table) = (&before.columns[place].name, &before.name);
            let message =
                format!("cannot drop column {column} of table {table} because other objects depend on it");
            SqlError::new(state::DEPENDENT_OBJECTS_STILL_EXIST, message).detail(format!("{by} depends on it"))
        };
        if let Some(view) = self.drop_views_using((table.id, id), cascade).await? {
            return Err(in_use(view));
        }
        for (from, key) in
            self.catalog.references_to(table.id).into_iter().filter(|(_, key)| key.to_columns.contains(&id))
        {
            if !cascade {
                return Err(in_use(format!("constraint {} on table {}", key.name, from.name)));
            }
            let mut from = Table::clone(self.catalog.table(from.id).unwrap_or(&from));
            for side in [&mut from, &mut *table] {
                side.foreign_keys.retain(|other| other.id != key.id);
            }
            self.put(Object::Table(Arc::new(from)));
        }
        // The expressions of indexes are hidden columns, which go without being asked for.
        for other in before.columns.iter().filter(|other| !other.is_dropped) {
            if other.generated.as_ref().is_some_and(|text| self.reads(&before, text, place)) {
                if other.is_visible() && !cascade {
                    return Err(in_use(format!("column {}", other.name)));
                }
                Box::pin(self.drop_column(table, other.id, cascade)).await?;
            }
        }
        let goes = |index: &Index| index.needs().any(|needed| needed == id);
        self.keyspaces
            .dropped
            .extend(table.indexes.iter().filter(|index| goes(index)).map(|index| index.keyspace.to_string()));
        table.remove_indexes(goes);
        table.foreign_keys.retain(|key| !key.columns.contains(&id));
        table.checks.retain(|check| !self.reads(&before, &check.expression, place));
        let owned =
            self.sequences_of(table.id).into_iter().filter(|sequence| sequence.owner == Some((table.id, id)));
        let owned: Vec<Object> = owned.map(Object::Sequence).collect();
        let column = &mut table.columns[place];
        (column.is_dropped, column.not_null, column.default, column.generated) = (true, false, None, None);
        column.name = format!("........pg.dropped.{id}........");
        if !owned.is_empty() {
            // The cascade may reach the defaults of the table's other columns.
            self.put(Object::Table(Arc::new(table.clone())));
            Box::pin(self.drop_together(owned, cascade)).await?;
            table.clone_from(self.catalog.table(table.id).map_or(&before, |stored| stored));
        }
        Ok(())
    }
}
