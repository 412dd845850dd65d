//! Preserves the meaning of views when the relations that they read change.
//!
//! A view is stored as text. When a relation or its columns get other names, or a new column would capture a name in the text, the view
//! keeps the old names as an alias: `FROM t` becomes `FROM u AS t (a, b, x_1)`.

use super::Schema;
use crate::bind::{ColumnId, FromItem, References, edited};
use crate::catalog::{Catalog, Dependent, Object, ObjectId};
use crate::error::{Result, SqlError, state};
use crate::functions::Environment;
use crate::functions::names::relation_name;
use crate::functions::text::quote_name;
use std::sync::Arc;

/// The number and name of each visible column.
fn columns_of(object: &Object) -> Vec<(u32, &str)> {
    match object {
        Object::Table(table) => {
            let visible = table.columns.iter().filter(|column| column.is_visible());
            visible.map(|column| (column.id, &*column.name)).collect()
        }
        Object::View(view) => {
            (1..).zip(&view.columns).map(|(number, (name, ..))| (number, &**name)).collect()
        }
        _ => Vec::new(),
    }
}

fn with_query(view: &Object, query: String) -> Object {
    let mut view = view.clone();
    match &mut view {
        Object::View(view) => Arc::make_mut(view).query = query,
        Object::Table(table) => {
            if let Some(held) = &mut Arc::make_mut(table).holds {
                held.query = query;
            }
        }
        _ => {}
    }
    view
}

/// How much of its old naming a `FROM` item keeps. The first that preserves the view's meaning is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Alias {
    AsWritten,
    Relation,
    Columns,
}

/// One view, and the relations that a statement has changed.
struct Rewrite<'a> {
    query: &'a str,
    before: References,
    changed: &'a [ObjectId],
    after: &'a Environment,
}

impl Rewrite<'_> {
    /// None if no alias preserves the meaning.
    fn query(&self) -> Option<String> {
        [Alias::AsWritten, Alias::Relation, Alias::Columns].into_iter().find_map(|alias| {
            let mut new_names = Vec::new();
            let items = self.before.items.iter().filter(|item| self.changed.contains(&item.relation));
            let edits = items.map(|item| Some(item.replace_with(self.item(item, alias, &mut new_names)?)));
            let query = edited(self.query, edits.collect::<Option<_>>()?);
            (References::of(&query, self.after).ok()?.columns == self.before.columns).then_some(query)
        })
    }

    fn item(&self, item: &FromItem, alias: Alias, new_names: &mut Vec<String>) -> Option<String> {
        let catalog = &self.after.catalog;
        let relation = relation_name(item.relation, catalog, &[])?;
        let columns = columns_of(catalog.object(item.relation)?);
        let kept =
            if alias == Alias::Columns { &item.columns[..] } else { &item.columns[..item.aliased_columns] };
        let mut names: Vec<String> = Vec::new();
        for &(id, name) in &columns {
            names.push(match kept.iter().find(|(old, _)| *old == id) {
                Some((_, old_name)) => old_name.clone(),
                None if alias == Alias::Columns => self.unused_name(name, new_names),
                None => break,
            });
        }

        if alias == Alias::Columns {
            while names.len() > item.aliased_columns
                && names.last().is_some_and(|last| last == columns[names.len() - 1].1)
            {
                names.pop();
            }
            // A record would show the aliases as its field names.
            if names.len() > item.aliased_columns && self.before.whole_rows.contains(&item.relation) {
                return None;
            }
        }
        let name = quote_name(&item.name);
        Some(if !names.is_empty() {
            let names: Vec<String> = names.iter().map(|name| quote_name(name)).collect();
            format!("{relation} AS {name} ({})", names.join(", "))
        } else if item.has_alias || alias != Alias::AsWritten {
            format!("{relation} AS {name}")
        } else {
            relation
        })
    }

    /// A name for a new column that neither the text nor a natural join can refer to.
    fn unused_name(&self, name: &str, new_names: &mut Vec<String>) -> String {
        let text = self.query.to_lowercase();
        let is_used = |name: &String| {
            text.contains(&quote_name(name).to_lowercase())
                || new_names.contains(name)
                || self.before.items.iter().flat_map(|item| &item.columns).any(|(_, other)| other == name)
        };
        let stem = &name[..name.floor_char_boundary(55)];
        let numbered = (1..).map(|number| format!("{stem}_{number}"));
        let unused = std::iter::once(name.to_owned()).chain(numbered).find(|name| !is_used(name));
        new_names.extend(unused.clone());
        unused.unwrap_or_default()
    }
}

/// The views that must be stored again after a statement has changed the catalog of `before` into `after`.
///
/// # Errors
/// `0A000` if the meaning of a view cannot be preserved.
pub(crate) fn follow_relations(
    before: &Environment,
    after: &Arc<Catalog>,
    environment_of: impl Fn(Arc<Catalog>) -> Environment,
) -> Result<Vec<Object>> {
    let has_changed = |id: &ObjectId| {
        before.catalog.object(*id).zip(after.object(*id)).is_some_and(|(old, new)| {
            matches!(old, Object::Table(_) | Object::View(_))
                && (old.qualified_name() != new.qualified_name() || columns_of(old) != columns_of(new))
        })
    };
    let mut views: Vec<&Object> = after.objects().filter(|object| object.query().is_some()).collect();
    let mut changed: Vec<ObjectId> = views.iter().flat_map(|view| view.needs()).copied().collect();
    changed.sort_unstable();
    changed.dedup();
    changed.retain(has_changed);
    if changed.is_empty() {
        return Ok(Vec::new());
    }

    let (mut environment, mut rewritten) = (environment_of(after.clone()), Vec::new());
    while !views.is_empty() {
        // A view binds only after those that it reads are rewritten.
        let is_ready = |view: &&Object| !views.iter().any(|other| view.reads(other.id()));
        let view = views.remove(views.iter().position(is_ready).unwrap_or(0));
        let Some(query) = view.query().filter(|_| changed.iter().any(|&id| view.reads(id))) else { continue };
        let is_renamed = |id: &ObjectId| view.reads(*id) && loses_names(*id, &before.catalog, after);
        let new_query = match References::of(query, before) {
            Ok(references) => {
                Rewrite { query, before: references, changed: &changed, after: &environment }.query()
            }
            Err(_) if !changed.iter().any(is_renamed) => continue,
            Err(_) => None,
        };
        let new_query = new_query.ok_or_else(|| {
            SqlError::unsupported(format!("this change of a relation that {} reads", view.description()))
        })?;

        if new_query != query {
            let (view, mut catalog) = (with_query(view, new_query), (*environment.catalog).clone());
            catalog.put(view.clone());
            environment = environment_of(Arc::new(catalog));
            rewritten.push(view);
        }
    }
    Ok(rewritten)
}

/// Whether a change does more to a relation than add columns.
fn loses_names(id: ObjectId, before: &Catalog, after: &Catalog) -> bool {
    before.object(id).zip(after.object(id)).is_some_and(|(old, new)| {
        old.qualified_name() != new.qualified_name() || !columns_of(new).starts_with(&columns_of(old))
    })
}

impl Schema<'_> {
    fn views_using(&self, (table, column): ColumnId) -> Vec<Object> {
        let dependents = self.catalog.dependents(table, Some(column)).into_iter();
        let views = dependents.filter(|(_, dependent)| *dependent == Dependent::Query);
        views.filter_map(|(id, _)| self.catalog.object(id).cloned()).collect()
    }

    /// Drops the views that use a column if `cascade` allows it. Otherwise returns the description of one.
    pub(super) async fn drop_views_using(
        &mut self,
        column: ColumnId,
        cascade: bool,
    ) -> Result<Option<String>> {
        for view in self.views_using(column) {
            if !cascade {
                return Ok(Some(view.description()));
            }
            if self.catalog.object(view.id()).is_some() {
                self.notices.push(format!("drop cascades to {}", view.description()));
                Box::pin(self.drop_object(view, true)).await?;
            }
        }
        Ok(None)
    }

    pub(super) fn refuse_type_change(&self, column: ColumnId, name: &str) -> Result<()> {
        let Some(view) = self.views_using(column).pop() else { return Ok(()) };
        let message = "cannot alter type of a column used by a view or rule";
        Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message)
            .detail(format!("{} depends on column \"{name}\"", view.description())))
    }
}
