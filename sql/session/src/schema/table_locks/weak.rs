//! The weak locks of statements, which send no message unless the catalog names a strong lock on their table.
//!
//! A statement lists its lock first, and checks the catalog then. A strong lock is announced first, and reads the lists then.
//! So at least one of them notices the other.

use super::records::evict;
use super::wait::{Wait, not_available};
use crate::planning::table_uses::{UseCollector, Uses, uses_of_plan};
use crate::planning::{Planned, Plans};
use crate::schema::catalog_steps::CatalogSteps;
use crate::{Open, Session};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_catalog::definitions::{Catalog, ObjectId, TEMPORARY, TableLocks};
use trandb_sql_catalog::privileges::Authority;
use trandb_sql_catalog::store::{Begin, CATALOG, Lock, LockMode as KeyMode, LockTarget};
use trandb_sql_exec::kv::{Definitions, Feature};
use trandb_sql_exec::locks::{
    HeldTables, changed_definition, excluded_uses, holder_key, lost_table_lock, transaction_entry, with_roots,
};
use trandb_sql_expr::plan::{Change, Plan};
use trandb_sql_types::error::{Result, SqlReason};
use trandb_sql_types::parse::ast::LockMode;

/// A relation or a database, and the token of a strong lock on it.
pub(super) type Obstacle = (ObjectId, u64);

/// The records of a relation, and those of its partitions if the lock extends to them.
fn records((used, mode): (ObjectId, LockMode), catalog: &Catalog) -> Vec<(ObjectId, &TableLocks)> {
    let all = &catalog.access.table_locks;
    if mode == LockMode::AccessShare || !catalog.table(used).is_some_and(|table| table.is_partitioned()) {
        return Vec::from_iter(all.get(&used).map(|locks| (used, &**locks)));
    }
    let within = all.iter().filter(|(locked, _)| with_roots(**locked, catalog).contains(&used));
    within.map(|(locked, locks)| (*locked, &**locks)).collect()
}

/// Finds a strong lock that blocks this weak lock. A request that already waits for this transaction does not block it.
pub(super) fn find_obstacle(
    lock: (ObjectId, LockMode),
    held: &HeldTables,
    catalog: &Catalog,
) -> Option<Obstacle> {
    if catalog.access.table_locks.is_empty() {
        return None;
    }
    records(lock, catalog).into_iter().find_map(|(table, locks)| {
        let holder = locks.holders.iter().find(|holder| {
            lock.1 >= holder.excludes.weakest()
                && held.grants().all(|grant| grant.token != Some(holder.token))
                && !excluded_uses(table, holder.excludes, catalog)
                    .any(|(id, excluded)| held.weak.has(id, excluded.weakest()))
        });
        Some((table, holder?.token))
    })
}

/// Waits until a strong lock has ended, and then for the catalog that its holder has left.
pub(super) async fn wait_for_holder(
    session: &Session,
    (table, token): Obstacle,
    mode: LockMode,
    wait: &mut Wait,
) -> Result<()> {
    let _waiting = session.locks.list.add(LockTarget::table(table, mode), false);
    let mut gate = session.shared.database.begin(Begin::lock_holder()).await?;
    gate.join_session(session.building_for.as_ref().unwrap_or(&session.locks.transactions));
    let waited = async {
        let (keyspace, keys) = (CATALOG.into(), [holder_key(token)]);
        loop {
            let (length, rest) = wait.for_keys()?;
            if gate.try_lock(&keyspace, &keys, Lock::Any(KeyMode::Share), length).await?.is_some() {
                return Ok(());
            }
            if length.is_zero() {
                return Err(not_available(table, &session.cached_catalog()));
            }
            *wait = rest;
            session.check_cancelled()?;
        }
    };
    let waited = waited.await;
    gate.abort().await;
    waited?;
    evict(CatalogSteps::of(session), token).await
}

/// Has the reads of a plan checked against its definitions, and returns the weak locks that it needs.
#[inline]
pub(crate) fn rely_on_planned<'p>(
    session: &mut Session,
    (plans, planned): (&'p Plans, &Arc<Planned>),
    catalog: &Catalog,
    users: Arc<Authority>,
) -> Cow<'p, [(ObjectId, LockMode)]> {
    let (generic, objects) = plans.uses(catalog);
    rely_on_with(session, objects.clone(), users);
    match Arc::ptr_eq(planned, &plans.generic) {
        true => generic[..].into(),
        false => uses_of_plan(planned, &plans.summary.named, catalog).into(),
    }
}

/// The same, and takes the locks. Returns whether the statement must start again, because its catalog is outdated.
pub(crate) async fn use_planned(
    session: &mut Session,
    plans: &Plans,
    planned: &Arc<Planned>,
    catalog: &Catalog,
) -> Result<bool> {
    let uses = rely_on_planned(session, (plans, planned), catalog, session.shared.database.authority());
    use_tables(session, &uses, Wait::of(session)).await
}

/// Does the same as [`use_planned`] for a query or a change that has no cached plan. `named` are the objects that its binder has found.
pub async fn use_bound(
    session: &mut Session,
    (query, change): (Option<&Plan>, Option<&Change>),
    named: &[ObjectId],
    catalog: &Catalog,
) -> Result<bool> {
    let mut needed = UseCollector::new(named, catalog);
    query.into_iter().for_each(|query| needed.plan(query));
    change.into_iter().for_each(|change| needed.change(change));
    let uses = needed.into_uses();
    rely_on(session, uses.iter().map(|(id, _)| *id).chain(named.iter().copied()).collect());
    use_tables(session, &uses, Wait::of(session)).await
}

/// Has the reads of the running statement checked against the definitions of these objects.
pub(crate) fn rely_on(session: &mut Session, objects: Arc<[ObjectId]>) {
    rely_on_with(session, objects, session.shared.database.authority());
}

#[inline]
fn rely_on_with(session: &mut Session, objects: Arc<[ObjectId]>, users: Arc<Authority>) {
    let shares_catalog = session.nesting.shared_catalog.is_some();
    let Open { store, written_by, .. } = session.transaction();
    let of_caller = store.views.current.definitions.take().filter(|_| shares_catalog);
    // A historical read has loaded the catalog of its snapshot.
    if !written_by.is_past() {
        let catalog = of_caller.map_or_else(|| written_by.clone(), |caller| caller.catalog);
        store.views.current.definitions = Some(Definitions::new(catalog, users, objects));
    }
}

/// Takes the lock of a statement that writes a table. The statement must get its catalog afterwards.
pub async fn lock_for_writing(session: &mut Session, table: ObjectId) -> Result<()> {
    use_tables(session, &[(table, LockMode::RowExclusive)], Wait::of(session)).await.map(drop)
}

/// Before a commit, and before the transaction moves to a later catalog: takes the locks of the written tables that no plan has named.
pub(crate) async fn lock_written_tables(session: &mut Session) -> Result<()> {
    let open = session.transaction();
    let (held, catalog) = (&open.store.locks.tables, open.written_by.clone());
    let is_locked =
        |table: ObjectId| held.weak.has(table, LockMode::RowExclusive) || held.rolled_back.contains(&table);
    let is_missing = |table: &ObjectId| {
        !is_locked(*table)
            && !held.excludes_writers(*table)
            && catalog.table(*table).is_some_and(|table| table.schema != TEMPORARY)
            && !with_roots(*table, &catalog).into_iter().any(is_locked)
    };
    let uses: Uses =
        open.store.written_tables().filter(is_missing).map(|id| (id, LockMode::RowExclusive)).collect();
    if !uses.is_empty() && Box::pin(use_tables(session, &uses, Wait::of(session))).await? {
        let now = session.committed_catalog(false).await?;
        let differs = |(id, _): &&(ObjectId, LockMode)| catalog.table(*id) != now.table(*id);
        uses.iter().find(differs).map_or(Ok(()), |(id, _)| Err(lost_table_lock(*id, &catalog)))?;
    }
    Ok(())
}

impl Session {
    #[inline]
    pub(crate) fn holds_weak_locks(&mut self, uses: &[(ObjectId, LockMode)]) -> bool {
        let held = &self.held_tables().weak;
        uses.iter().all(|(table, mode)| held.has(*table, *mode))
    }

    /// The table locks of its transaction, or of the statements that it has parsed for the next one.
    fn held_tables(&mut self) -> &mut HeldTables {
        self.open.as_mut().map_or(&mut self.parse_locks, |open| &mut open.store.locks.tables)
    }
}

/// Takes weak locks. Returns whether it has taken one under a later catalog than that of the transaction.
#[inline]
pub(crate) async fn use_tables(
    session: &mut Session,
    uses: &[(ObjectId, LockMode)],
    wait: Wait,
) -> Result<bool> {
    let version = session.transaction().written_by.version;
    let is_later = take_weak_locks(session, uses, wait).await?.is_some_and(|locked_at| locked_at != version);
    // A function keeps its caller's catalog, whose storage may be gone.
    if is_later && session.nesting.shared_catalog.is_some() {
        let (known, now) = (session.transaction().written_by.clone(), session.cached_catalog());
        let rows = |catalog: &Catalog, id| catalog.table(id).map(|table| table.rows.keyspace.clone());
        let is_replaced = |id: &ObjectId| rows(&known, *id).is_some_and(|then| Some(then) != rows(&now, *id));
        if let Some(table) = uses.iter().map(|(id, _)| *id).find(is_replaced) {
            return Err(changed_definition(table, &known).because(SqlReason::OutdatedDefinition));
        }
    }
    Ok(is_later)
}

/// After a statement has failed to bind: waits for a strong lock on one of the objects that it has named. Returns whether there was one.
pub(crate) async fn wait_for_named(session: &mut Session, named: &[ObjectId]) -> Result<bool> {
    let (catalog, held) = (session.cached_catalog(), session.held_tables());
    let obstacle = named.iter().find_map(|id| find_obstacle((*id, LockMode::AccessShare), held, &catalog));
    let Some(obstacle) = obstacle.filter(|_| !session.shared.database.is_in_recovery()) else {
        return Ok(false);
    };
    session.decline(false)?;
    wait_for_holder(session, obstacle, LockMode::AccessShare, &mut Wait::of(session)).await.map(|()| true)
}

/// Returns the version of the catalog under which it has taken them. None if the session had them all.
pub(crate) async fn take_weak_locks(
    session: &mut Session,
    uses: &[(ObjectId, LockMode)],
    mut wait: Wait,
) -> Result<Option<i64>> {
    if session.holds_weak_locks(uses) {
        return Ok(None);
    }
    // A standby has no locks, and so none to wait for.
    let is_binding = session.shared.has_binding_lease();
    if !is_binding && session.shared.database.is_in_recovery() || is_planted(Planted::TableLocksIgnored) {
        return Ok(None);
    }
    if is_planted(Planted::QueriesTakeNoLocks) && uses.iter().all(|(_, mode)| *mode == LockMode::AccessShare)
    {
        return Ok(None);
    }

    session.register_table_user();
    let list = session.locks.weak_locks.clone();
    if session.held_tables().transaction_entry.is_none() {
        session.lock_number = session.lock_number.wrapping_add(1);
        session.held_tables().transaction_entry = Some(list.insert(transaction_entry(session.lock_number)));
    }
    loop {
        let from = session.held_tables().list_uses(uses, &list);
        let catalog = session.lock_catalog_copy().await?;
        let predates_waits = !is_binding && !session.shared.database.has_feature(Feature::SchemaLocks);

        let held = session.held_tables();
        held.weak.follow(&catalog, const { &BTreeSet::new() })?;
        let obstacle =
            held.uses_from(from).find_map(|lock| Some((find_obstacle(lock, held, &catalog)?, lock.1)));
        let Some((obstacle, mode)) = obstacle else {
            held.weak.predates_waits |= predates_waits;
            held.hold_uses(from, &catalog);
            return Ok(Some(catalog.version));
        };

        held.unlist_uses(from);
        // A worker can commit nothing but its statement, and should not be tied up by a migration.
        session.decline(false)?;
        if session.nesting.shared_catalog.is_some() {
            // The function keeps its caller's catalog, so its snapshot must precede the change.
            session.transaction().store.statement_snapshot().await?;
        }
        Box::pin(wait_for_holder(session, obstacle, mode, &mut wait)).await?;
    }
}

impl Session {
    /// The node's catalog for a check of locks. It is the transaction's own copy while that is current.
    async fn lock_catalog_copy(&self) -> Result<Arc<Catalog>> {
        match &self.open {
            Some(open)
                if !open.written_by.is_past() && self.shared.lease_of(open.written_by.version).is_some() =>
            {
                Ok(open.written_by.clone())
            }
            _ => self.committed_catalog(false).await,
        }
    }
}

/// Fails if a table lock of the transaction was lost, according to a committed catalog that is at least as new as its locks.
pub(crate) fn require_table_locks(open: &mut Open, catalog: &Arc<Catalog>) -> Result<()> {
    let (held, records) = (&mut open.store.locks.tables, &catalog.access.table_locks);
    held.weak.follow(catalog, const { &BTreeSet::new() })?;
    let evicted = held.grants().filter_map(|grant| Some((grant, grant.token?))).flat_map(|(grant, token)| {
        let is_holder =
            move |locks: &Arc<TableLocks>| locks.holders.iter().any(|holder| holder.token == token);
        grant.tables.iter().copied().filter(move |table| !records.get(table).is_some_and(is_holder))
    });
    let mut lost = evicted.filter(|table| catalog.object(*table).is_some());
    lost.next().map_or(Ok(()), |table| Err(lost_table_lock(table, catalog)))
}
