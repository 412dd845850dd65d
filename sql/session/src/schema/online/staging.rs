//! Derives the records by which writers work during an online schema change.

use trandb_sql_catalog::definitions::{Column, Deferral, ForeignKey, Hidden, Index, OnChange, Table};
use trandb_sql_expr::functions::text::quote_text;

/// Whether writers that know the columns of `old` compute the same keys and conditions as with those of `new`.
pub(super) fn keeps_columns(old: &Table, new: &Table) -> bool {
    new.columns.iter().filter(|column| !column.is_dropped).all(|column| match old.column(column.id) {
        Some(known) => {
            (known.type_id, known.modifier, known.collation)
                == (column.type_id, column.modifier, column.collation)
        }
        None => old.column_named(&column.name).is_none(),
    })
}

/// Gives a record the dependencies of another version too. Those of parts that it lacks are pruned when it is stored.
fn add_dependencies(table: &mut Table, other: &Table) {
    if let Some(own) = &mut table.dependencies {
        let missing =
            Vec::from_iter(other.dependencies.iter().flatten().filter(|one| !own.contains(one)).cloned());
        own.extend(missing);
    }
}

/// A hidden foreign key changes no rows. Its check is deferred instead, so that the writer can still remove the references itself.
fn without_actions(key: &ForeignKey) -> ForeignKey {
    let mut key = ForeignKey { parent: None, ..key.clone() };
    for action in [&mut key.on_delete, &mut key.on_update] {
        if action.changes() {
            (*action, key.deferral) = (OnChange::NoAction, Deferral::Always);
        }
    }
    key
}

/// The old definition with the indexes and constraints that the new one adds, all hidden. None if there are none.
pub(super) fn with_additions(old: &Table, new: &Table, owner: u64) -> Option<Table> {
    if new.is_partitioned() {
        return None;
    }
    let (mut staged, mut hidden) = (old.clone(), Hidden { owner, ..Hidden::default() });
    for index in new.indexes.iter().filter(|index| old.indexes.iter().all(|known| known.id != index.id)) {
        hidden.objects.push(index.id);
        staged.indexes.push(Index {
            only_deletes: true,
            parent: None,
            is_deferrable_primary: false,
            ..index.clone()
        });
    }
    for check in new.checks.iter().filter(|check| !check.is_not_valid) {
        if old.checks.iter().all(|known| known.id != check.id) {
            hidden.objects.push(check.id);
            staged.checks.push(check.clone());
        }
    }
    for key in new.foreign_keys.iter().filter(|key| !key.is_not_valid) {
        if old.foreign_keys.iter().all(|known| known.id != key.id) {
            hidden.objects.push(key.id);
            staged.foreign_keys.push(without_actions(key));
        }
    }
    let is_required =
        |column: &&Column| column.not_null && old.column(column.id).is_some_and(|known| !known.not_null);
    hidden.not_null = new.columns.iter().filter(is_required).map(|column| column.id).collect();

    for column in new.columns.iter().skip(old.columns.len()) {
        if column.is_visible() {
            hidden.columns.push(column.id);
            let default = Some(column.missing.as_deref().map_or_else(|| "NULL".to_owned(), quote_text));
            staged.columns.push(Column { is_hidden: true, default, identity: None, ..column.clone() });
        } else {
            staged.columns.push(column.clone());
        }
    }
    let is_required =
        |id: &u32| new.column(*id).is_some_and(|column| column.not_null && column.missing.is_none());
    if hidden.objects.is_empty() && hidden.not_null.is_empty() && !hidden.columns.iter().any(is_required) {
        return None;
    }
    staged.collation_version = old.collation_version.clone().or_else(|| new.collation_version.clone());
    staged.hidden = Some(Box::new(hidden));
    add_dependencies(&mut staged, new);
    Some(staged)
}
