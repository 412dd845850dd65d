//! Preserves the meaning of views, policies and function bodies when the relations that they read change.
//!
//! They are stored as text. When a relation or its columns get other names, or a new column would capture a name in the text, each
//! column is qualified and given its new name. Where that is not enough, as for `USING` and `NATURAL`, the query keeps the old names as
//! an alias: `FROM t` becomes `FROM u AS t (a, b, x_1)`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, Dependent, Mark, Object, ObjectId};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::names::relation_name;
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_planner::bind::{FromItem, References, Stored, edited, is_valid, map_definitions};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::Span;

/// The number and name of each visible column.
fn columns_of(object: &Object) -> Vec<(u32, &str)> {
    match object {
        Object::Table(table) => {
            let visible = table.columns.iter().filter(|column| column.is_visible());
            visible.map(|column| (column.id, &*column.name)).collect()
        }
        Object::View(view) if view.graph.is_none() => {
            (1..).zip(&view.columns).map(|(number, (name, ..))| (number, &**name)).collect()
        }
        _ => Vec::new(),
    }
}

/// How much of its old naming a `FROM` item keeps. The first that preserves the view's meaning is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Alias {
    AsWritten,
    /// Like `AsWritten`, but the references to its columns get their new names.
    None,
    Relation,
    Columns,
}

/// One definition, and the relations that a statement has changed.
struct Rewrite<'a> {
    query: &'a str,
    kind: Stored<'a>,
    before: References,
    /// The new names of relations and row types.
    objects: Vec<(Span, String)>,
    changed: &'a [ObjectId],
    /// The catalog before the statement. None for a graph, whose elements keep the names of their definition.
    earlier: Option<&'a Catalog>,
    after: &'a Environment,
}

impl Rewrite<'_> {
    /// None if no alias preserves the meaning.
    fn query(&self) -> Option<String> {
        [Alias::AsWritten, Alias::None, Alias::Relation, Alias::Columns].into_iter().find_map(|alias| {
            let mut new_names = Vec::new();
            let items = self.before.items.iter().filter(|item| self.changed.contains(&item.relation));
            let mut edits = match alias {
                Alias::None => self.before.column_edits(self.query, self.earlier?, &self.after.catalog),
                _ => items
                    .map(|item| Some(item.replace_with(self.item(item, alias, &mut new_names)?)))
                    .collect::<Option<_>>()?,
            };
            edits.extend(self.objects.iter().cloned());
            let query = edited(self.query, edits);
            References::of(&query, self.kind, self.after).ok()?.agree_with(&self.before).then_some(query)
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
        } else if item.alias.is_some() || alias != Alias::AsWritten {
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
pub fn follow_relations(
    before: &Environment,
    after: &Catalog,
    environment_of: impl Fn(Arc<Catalog>) -> Environment,
) -> Result<Vec<Object>> {
    super::graph::check_readers(before, after, &environment_of)?;
    let has_changed = |id: &ObjectId| {
        before.catalog.object(*id).zip(after.object(*id)).is_some_and(|(old, new)| match old {
            Object::Table(_) | Object::View(_) | Object::Sequence(_) => {
                old.qualified_name() != new.qualified_name() || columns_of(old) != columns_of(new)
            }
            Object::Type(_) => old.type_members().len() < new.type_members().len(),
            _ => false,
        })
    };
    let changed: BTreeSet<ObjectId> =
        after.changed_ids(&before.catalog).into_iter().filter(has_changed).collect();
    let changed_in = |view: &Object| -> Vec<ObjectId> {
        queried(view, after).into_iter().filter(|id| changed.contains(id)).collect()
    };
    let mut users: Vec<&Object> =
        changed.iter().filter_map(|id| after.object(*id)).flat_map(|object| after.users_of(object)).collect();
    let functions = users.iter().filter(|user| matches!(user, Object::Function(_)));
    let callers: Vec<&Object> = functions.flat_map(|function| after.users_of(function)).collect();
    users.extend(callers);
    users.retain(|user| !changed_in(user).is_empty());
    if users.is_empty() {
        return Ok(Vec::new());
    }

    let (mut environment, mut rewritten) = (environment_of(Arc::new(after.clone())), Vec::new());
    for view in readers_last(users, after) {
        let changed = changed_in(view);
        if changed.is_empty() {
            continue;
        }
        let new = follow_queries(view, &changed, before, &environment)?;
        if new != *view {
            let mut catalog = (*environment.catalog).clone();
            catalog.put(new.clone());
            environment = environment_of(Arc::new(catalog));
            rewritten.push(new);
        }
    }
    Ok(rewritten)
}

/// Returns some objects and all views beneath them, each once, and after the views that it reads. A view binds only after those are rewritten.
fn readers_last<'a>(mut objects: Vec<&'a Object>, catalog: &'a Catalog) -> Vec<&'a Object> {
    objects.sort_by_key(|object| std::cmp::Reverse(object.id()));
    let mut pending: Vec<(&Object, bool)> = objects.into_iter().map(|object| (object, false)).collect();
    let (mut ordered, mut seen) = (Vec::new(), BTreeSet::new());
    while let Some((object, is_ready)) = pending.pop() {
        if is_ready {
            ordered.push(object);
        } else if seen.insert(object.id()) {
            pending.push((object, true));
            let read = queried(object, catalog).into_iter().filter_map(|id| catalog.object(id));
            pending.extend(read.filter(|other| other.query().is_some()).map(|other| (other, false)));
        }
    }
    ordered
}

/// The objects whose definitions can reach a value of the type that one of some objects defines, in any number of steps.
fn reaching<'a>(ids: &BTreeSet<ObjectId>, catalog: &'a Catalog) -> Vec<&'a Object> {
    let mut pending: Vec<&Object> = ids.iter().filter_map(|id| catalog.own_object(*id)).collect();
    pending.extend(catalog.marked(Mark::Legacy));
    let mut all = BTreeMap::new();
    while let Some(object) = pending.pop() {
        if all.insert(object.id(), object).is_none() {
            pending.extend(catalog.users_of(object));
        }
    }
    all.into_values().collect()
}

/// Returns the objects that the query of a view, the body of a function or the policies of a table name, and the relations and types
/// whose rows the functions in them return.
fn queried(object: &Object, catalog: &Catalog) -> Vec<ObjectId> {
    let in_queries = object.dependencies().unwrap_or_default().iter().filter(|one| {
        matches!(one.dependent, Dependent::Policy(_) | Dependent::Query) && one.column.is_none()
    });
    let named = in_queries.map(|one| one.object).chain(object.needs().iter().copied());
    let returned = |id| catalog.type_definer(catalog.routine(id)?.returns);
    named.flat_map(|id| std::iter::once(id).chain(returned(id))).collect()
}

fn follow_queries(
    object: &Object,
    changed: &[ObjectId],
    before: &Environment,
    after: &Environment,
) -> Result<Object> {
    let mut is_preserved = true;
    let new = map_definitions(object, &after.catalog, |_, text, kind| {
        if !matches!(kind, Stored::Query | Stored::Body(_)) {
            return None;
        }
        let rewrite = |query: &str| {
            let (references, objects) = References::with_object_edits(query, kind, before, &after.catalog)?;
            let earlier =
                (!matches!(object, Object::View(view) if view.graph.is_some())).then_some(&*before.catalog);
            Ok::<_, SqlError>(
                Rewrite { query, kind, before: references, objects, changed, earlier, after }.query(),
            )
        };
        let has_whole_row = || References::of(text, kind, before).is_ok_and(|found| found.has_whole_row());
        let explicit = || kind.explicit(text, before).and_then(|query| rewrite(&query)).ok().flatten();
        let new = match rewrite(text) {
            Ok(Some(new)) if new == text && !text.contains(".*") => Some(new),
            Ok(new) if text.contains(".*") || has_whole_row() => explicit().or(new),
            Ok(new) => new.or_else(explicit),
            Err(_) if !changed.iter().any(|id| loses_names(*id, &before.catalog, &after.catalog)) => {
                return None;
            }
            Err(_) => None,
        };
        is_preserved &= new.is_some();
        new
    });
    is_preserved.then_some(new).ok_or_else(|| {
        SqlError::unsupported(format!("this change of a relation that {} reads", object.description()))
    })
}

/// Whether a change does more to a relation than add columns.
fn loses_names(id: ObjectId, before: &Catalog, after: &Catalog) -> bool {
    before.object(id).zip(after.object(id)).is_some_and(|(old, new)| {
        old.qualified_name() != new.qualified_name() || !columns_of(new).starts_with(&columns_of(old))
    })
}

/// Refuses a change of a composite type that breaks a stored definition. References to fields, and literals of the type, are not recorded.
pub fn check_field_references(
    before: &Environment,
    after: &Environment,
    changed: &BTreeSet<ObjectId>,
) -> Result<()> {
    let (mut lost, mut checks_all) = (Vec::new(), false);
    for (old, new) in
        changed.iter().filter_map(|id| before.catalog.object(*id).zip(after.catalog.object(*id)))
    {
        let kept: BTreeSet<&str> = new.type_members().iter().map(|member| member.1).collect();
        checks_all |= new.type_members() != old.type_members()
            && (matches!(new, Object::Type(_)) || !after.catalog.columns_containing(new.id()).is_empty());
        let gone = old.type_members().into_iter().filter(|member| !kept.contains(member.1));
        lost.extend(gone.map(|member| member.1.to_lowercase()));
    }
    let invalid = |object: &Object, environment: &Environment| {
        let mut found = BTreeSet::new();
        map_definitions(object, &environment.catalog, |dependent, text, kind| {
            let may_break = checks_all || lost.iter().any(|name| text.to_lowercase().contains(name));
            found.extend((may_break && !is_valid(text, kind, environment)).then_some(dependent));
            None
        });
        found
    };
    if !checks_all && lost.is_empty() {
        return Ok(());
    }
    for object in reaching(changed, &after.catalog) {
        let broken = invalid(object, after);
        if !broken.is_empty()
            && before.catalog.object(object.id()).is_some_and(|old| !broken.is_subset(&invalid(old, before)))
        {
            let message = format!("cannot change the fields that {} depends on", object.description());
            return Err(SqlError::new(state::DEPENDENT_OBJECTS_STILL_EXIST, message));
        }
    }
    Ok(())
}
