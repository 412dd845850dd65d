//! Discards hidden objects that no running statement needs.

use super::Staged;
use crate::Session;
use crate::schema::catalog_steps::{CatalogSteps, Records, RetryPolicy, record_lock, table_record};
use crate::schema::table_locks::wait::{Wait, wait_for_writers};
use futures_util::future::BoxFuture;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, Mark, Object, ObjectId, Table};
use trandb_sql_types::error::{Result, state};

/// The steps for which the drop of a discarded index's keyspace waits for writers. After that, the job for orphaned keyspaces drops it.
const WRITERS_STEPS: u32 = 5;

fn removed_keyspaces(old: &Table, new: &Table) -> Vec<String> {
    old.keyspaces()
        .filter(|keyspace| new.keyspaces().all(|kept| kept != *keyspace))
        .map(str::to_owned)
        .collect()
}

/// A statement runs on a catalog without hidden objects. This puts back those of the tables that it has not touched, and returns the
/// keyspaces of the others. These are abandoned, because the statement will lock their tables' records.
pub(crate) fn strip_abandoned(
    original: &Catalog,
    after: &mut Catalog,
    changed: &mut BTreeSet<ObjectId>,
) -> Vec<String> {
    let mut keyspaces = Vec::new();
    for table in original.marked_tables(Mark::Hidden) {
        let object = Object::Table(table.clone());
        let parents = table.foreign_keys.iter().filter(|key| table.hides(key.id)).map(|key| key.to);
        let mut needed = original.requirements(&object).into_iter().chain(parents).chain([table.id]);
        if !needed.any(|id| changed.contains(&id)) {
            after.put(object);
            continue;
        }
        changed.insert(table.id);
        let hidden = table.indexes.iter().filter(|index| table.hides(index.id));
        keyspaces.extend(hidden.map(|index| index.keyspace.to_string()));
    }
    keyspaces
}

/// Discards what is left of a transaction's hidden objects. If that fails, the job does it.
pub(crate) async fn discard_staged(session: &mut Session, all: Vec<Staged>, locks_records: bool) {
    let discard = |table: &mut Table| {
        let owner = table.hidden.as_ref().map(|hidden| hidden.owner);
        if all.iter().any(|staged| (staged.table, Some(staged.owner)) == (table.id, owner)) {
            table.discard_hidden();
        }
    };
    let tables = Vec::from_iter(all.iter().map(|staged| staged.table));
    drop(discard_in(session, &tables, &discard, locks_records).await);
}

/// The tables with objects that a statement is building, or has abandoned. Unfinished indexes of cluster version 11 are not hidden.
pub fn unfinished_tables(catalog: &Catalog) -> impl Iterator<Item = ObjectId> {
    let has_visible = |table: &&Arc<Table>| table.all_indexes().any(|index| index.is_building);
    let visible = catalog.marked_tables(Mark::UnfinishedIndex).filter(has_visible);
    catalog.marked_tables(Mark::Hidden).chain(visible).map(|table| table.id)
}

/// The job's part. The statement that builds hidden objects has locked their table's record.
pub fn discard_abandoned(session: &mut Session) -> BoxFuture<'_, Result<()>> {
    Box::pin(async move {
        let discard = |table: &mut Table| {
            table.discard_hidden();
            table.remove_indexes(|index| index.is_building && !index.is_automatic);
        };
        let tables = Vec::from_iter(unfinished_tables(&session.cached_catalog()));
        discard_in(session, &tables, &discard, true).await
    })
}

async fn discard_in(
    session: &mut Session,
    tables: &[ObjectId],
    discard: &(dyn Fn(&mut Table) + Send + Sync),
    locks_records: bool,
) -> Result<()> {
    let changed = |catalog: &Catalog, id: ObjectId| {
        let old = catalog.table(id)?;
        let mut new = Table::clone(old);
        discard(&mut new);
        (new.hidden != old.hidden || new.indexes.len() != old.indexes.len()).then_some(new)
    };
    let before = session.shared.catalog(true).await?;
    let due = Vec::from_iter(tables.iter().copied().filter(|id| changed(&before, *id).is_some()));
    for &id in &due {
        let change = |catalog: &Catalog| -> Records {
            Vec::from_iter(changed(catalog, id).map(|table| (id, Some(table_record(table)))))
        };
        match CatalogSteps::of(session)
            .take_step(record_lock(id).filter(|_| locks_records), &change, RetryPolicy::Brief)
            .await
        {
            Err(error) if error.state() == state::LOCK_NOT_AVAILABLE => {}
            result => result?,
        }
    }
    if due.is_empty() {
        return Ok(());
    }

    let after = session.shared.catalog(true).await?;
    let versions = |id: &ObjectId| Some((Arc::clone(before.table(*id)?), after.table(*id)?));
    let removed =
        Vec::from_iter(due.iter().filter_map(versions).flat_map(|(old, new)| removed_keyspaces(&old, new)));
    if removed.is_empty() {
        session.shared.database.wait_for_nodes().await;
    } else if wait_for_writers(session, &due, Wait::of(session).at_most(WRITERS_STEPS)).await.is_ok() {
        session.drop_keyspaces(removed).await;
    }
    Ok(())
}
