//! Changes the records that announce strong locks and revocations.

use crate::schema::catalog_steps::{CatalogSteps, Records, RetryPolicy};
use std::collections::{BTreeMap, BTreeSet};
use trandb_sql_catalog::definitions::{AccessData, AccessRecord, Catalog, Excluded, ObjectId, TableLocks};
use trandb_sql_catalog::store::LockMode;
use trandb_sql_exec::locks::{Grant, holder_key};
use trandb_sql_types::error::Result;

/// Whether a stored record is empty, or has lost its object.
fn is_unused(id: ObjectId, catalog: &Catalog) -> bool {
    catalog.access.table_locks.get(&id).is_some_and(|locks| locks.is_empty() || catalog.object(id).is_none())
}

/// Edits the lock records of these objects, and returns those that have changed. An empty record is removed.
pub(super) fn edit_records(
    objects: impl Iterator<Item = ObjectId>,
    catalog: &Catalog,
    edit: impl Fn(ObjectId, &mut TableLocks),
) -> Records {
    let record = |object: ObjectId| {
        let old =
            catalog.access.table_locks.get(&object).map(|locks| TableLocks::clone(locks)).unwrap_or_default();
        let (mut new, id) = (old.clone(), AccessRecord::id_for_locks(object));
        edit(object, &mut new);
        let is_kept = !new.is_empty() && catalog.object(object).is_some();
        (new != old || is_unused(object, catalog))
            .then(|| (id, is_kept.then(|| AccessRecord::object(id, AccessData::TableLocks(new)))))
    };
    objects.filter_map(record).collect()
}

/// Revokes the weak locks that a silent node may hold, and waits until no commit that relies on them can succeed.
pub(super) async fn revoke(
    steps: CatalogSteps<'_>,
    locks: &BTreeMap<ObjectId, Excluded>,
    spared_from: Option<i64>,
) -> Result<()> {
    let revoke = |catalog: &Catalog| {
        edit_records(locks.keys().copied(), catalog, |id, record| record.revoke(locks[&id], spared_from))
    };
    steps.take_step(None, &revoke, RetryPolicy::UntilCancelled).await?;
    steps.wait_for_commits().await
}

/// Removes the grants' holders from the catalog. If that fails, the next statement that finds their keys free does it.
pub(super) async fn withdraw(steps: CatalogSteps<'_>, grants: &[&Grant]) {
    let tokens = Vec::from_iter(grants.iter().filter_map(|grant| grant.token));
    if tokens.is_empty() {
        return;
    }
    let change = |catalog: &Catalog| {
        let mut objects = BTreeSet::from_iter(grants.iter().flat_map(|grant| &grant.tables).copied());
        objects.extend(catalog.access.table_locks.keys().filter(|id| is_unused(**id, catalog)));
        edit_records(objects.into_iter(), catalog, |_, locks| {
            locks.holders.retain(|holder| !tokens.contains(&holder.token))
        })
    };
    drop(steps.take_step(None, &change, RetryPolicy::Brief).await);
}

/// Follows the release of a holder's key. A holder removes its token first, so one that is still named has died or lost its lock.
pub(super) async fn evict(steps: CatalogSteps<'_>, token: u64) -> Result<()> {
    let evict = |catalog: &Catalog| {
        let records = catalog.access.table_locks.iter();
        let held = records.filter(|(_, locks)| locks.holders.iter().any(|holder| holder.token == token));
        edit_records(held.map(|(id, _)| *id), catalog, |_, locks| {
            locks.holders.retain(|holder| holder.token != token)
        })
    };
    if !evict(&*steps.shared.catalog(true).await?).is_empty() {
        // With this lock, the former holder can no longer commit.
        steps
            .take_step(Some((holder_key(token), LockMode::Exclusive)), &evict, RetryPolicy::UntilCancelled)
            .await?;
        steps.shared.catalog(true).await?;
    }
    Ok(())
}
