//! The weak locks of statements, which send no message unless the catalog names a strong lock on their table.
//!
//! A statement lists its lock first, and checks the catalog then. A strong lock is announced first, and reads the lists then.
//! So at least one of them notices the other.

use super::strong::{exclusive, holder_records, lock_keys, request_tables};
use super::{Registration, Wait, is_permanent, table_name, with_roots};
use crate::planning::table_uses::{UseCollector, Uses, uses_of_plan};
use crate::planning::{Planned, Plans};
use crate::schema::catalog_steps::{CatalogSteps, RetryPolicy};
use crate::schema::conflicts::rows_agree;
use crate::{Open, Session};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{AccessRecord, Catalog, Lockers, ObjectId, TEMPORARY, TableLocks};
use trandb_sql_catalog::store::{Begin, LockMode as KeyMode, LockTarget};
use trandb_sql_exec::kv::{Fault, Feature};
use trandb_sql_exec::locks::{HeldTables, TableRequest, Use, holder_key, table_keys};
use trandb_sql_expr::plan::{Change, Plan};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::LockMode;

/// The reason why a statement cannot have its lock on a table yet.
enum Obstacle {
    /// The token of a strong lock.
    Holder(u64),
    /// The table's record is [permanent](TableLocks::permanent).
    Keys,
}

/// The records of a table and of its partitions.
fn records(table: ObjectId, catalog: &Catalog) -> Vec<(ObjectId, &TableLocks)> {
    let all = &catalog.access.table_locks;
    if all.is_empty() || !catalog.table(table).is_some_and(|table| table.is_partitioned()) {
        return Vec::from_iter(all.get(&table).map(|locks| (table, &**locks)));
    }
    let within = all.iter().filter(|(locked, _)| with_roots(**locked, catalog).contains(&table));
    within.map(|(locked, locks)| (*locked, &**locks)).collect()
}

fn needs_keys(locks: &TableLocks, mode: LockMode) -> bool {
    locks.permanent().is_some_and(|lockers| mode > LockMode::AccessShare || lockers == Lockers::All)
}

fn find_obstacle(
    uses: &[(ObjectId, LockMode)],
    held: &HeldTables,
    catalog: &Catalog,
) -> Option<(ObjectId, LockMode, Obstacle)> {
    for &(used, mode) in uses {
        for (table, locks) in records(used, catalog) {
            if needs_keys(locks, mode) && !held.covers(table, TableRequest::against_requests(mode)) {
                return Some((table, mode, Obstacle::Keys));
            }
            for holder in locks.holders.iter().filter(|holder| mode >= holder.excludes.weakest()) {
                let is_own = held.grants().any(|grant| grant.token == Some(holder.token));
                let is_awaited = |table: &ObjectId| held.has_used(*table, holder.excludes.weakest());
                if !is_own && !with_roots(table, catalog).iter().any(is_awaited) {
                    return Some((table, mode, Obstacle::Holder(holder.token)));
                }
            }
        }
    }
    None
}

fn revocations(table: ObjectId, mode: LockMode, catalog: &Catalog) -> u32 {
    catalog.access.table_locks.get(&table).map_or(0, |locks| locks.revocations(mode))
}

/// Takes the weak locks of a plan. Returns whether the statement must start again, because its catalog may be outdated.
pub(crate) async fn use_planned(
    session: &mut Session,
    plans: &Plans,
    planned: &Arc<Planned>,
    catalog: &Catalog,
) -> Result<bool> {
    let find = || uses_of_plan(planned, catalog);
    match Arc::ptr_eq(planned, &plans.generic) {
        true => use_tables(session, plans.summary.uses.get_or_init(find), Wait::Yes).await,
        false => use_tables(session, &find(), Wait::Yes).await,
    }
}

/// The same for the query or the change of a `COPY`.
pub(crate) async fn use_copied(
    session: &mut Session,
    query: Option<&Plan>,
    change: Option<&Change>,
    catalog: &Catalog,
) -> Result<bool> {
    let mut needed = UseCollector::new(catalog);
    query.into_iter().for_each(|query| needed.plan(query));
    change.into_iter().for_each(|change| needed.change(change));
    use_tables(session, &needed.into_uses(), Wait::Yes).await
}

/// Makes schema changes wait for a cursor that has just taken its snapshot, as they do for a transaction that has locked rows.
/// False if one has begun already: a query never waits for that.
pub(crate) async fn use_for_cursor(
    session: &mut Session,
    planned: &Planned,
    catalog: &Catalog,
) -> Result<bool> {
    let uses = uses_of_plan(planned, catalog);
    let uses: Uses = uses.into_iter().map(|(table, mode)| (table, mode.max(LockMode::RowShare))).collect();
    for index in uses.iter().filter_map(|(table, _)| catalog.table(*table)).flat_map(|table| &table.indexes) {
        if session.transaction().store.require_maintained(&index.keyspace).await.is_err() {
            return Ok(false);
        }
    }
    match use_tables(session, &uses, Wait::No).await {
        Err(error) if error.state() == state::LOCK_NOT_AVAILABLE => Ok(false),
        result => result.map(|is_outdated| !is_outdated),
    }
}

/// Takes the lock of a statement that writes a table.
pub(crate) async fn lock_for_writing(session: &mut Session, table: ObjectId) -> Result<()> {
    use_tables(session, &[(table, LockMode::RowExclusive)], Wait::Yes).await.map(drop)
}

/// Before a commit: takes the locks of the written tables that no plan has named.
pub(crate) async fn lock_written_tables(session: &mut Session, wait: Wait) -> Result<()> {
    let open = session.transaction();
    let (held, catalog) = (&open.store.locks.tables, &open.written_by);
    let is_missing = |table: &ObjectId| {
        !held.has_used(*table, LockMode::RowExclusive) || catalog.access.table_locks.contains_key(table)
    };
    let tables = open.store.written_tables().filter(is_missing);
    let shared = tables.filter(|id| catalog.table(*id).is_some_and(|table| table.schema != TEMPORARY));
    let uses: Uses = shared.map(|table| (table, LockMode::RowExclusive)).collect();
    if !uses.is_empty() {
        Box::pin(use_tables(session, &uses, wait)).await?;
    }
    Ok(())
}

/// Whether a lock has yet to be listed. A query that is its whole transaction is simply ordered before a strong lock.
fn is_unlisted(session: &Session, &(table, mode): &(ObjectId, LockMode)) -> bool {
    session.open.as_ref().is_some_and(|open| {
        (mode > LockMode::AccessShare || !open.store.is_single_statement())
            && !open.store.locks.tables.has_used(table, mode)
    })
}

/// Makes the session's list visible to strong locks.
pub(super) fn register_table_user(session: &mut Session) {
    if session.table_user.is_none() {
        let activity = session.worker_activity(session.connection);
        session.table_user = Some(Registration::new(session.shared.node.clone(), activity));
    }
}

/// Takes weak locks, and returns whether the catalog may have changed since the statement began.
pub(super) async fn use_tables(
    session: &mut Session,
    uses: &[(ObjectId, LockMode)],
    wait: Wait,
) -> Result<bool> {
    let Some(open) = session.open.as_ref().filter(|open| open.begin.at.is_none()) else { return Ok(false) };
    let is_free = open.written_by.access.table_locks.is_empty()
        || find_obstacle(uses, &open.store.locks.tables, &open.written_by).is_none();
    if is_free && !uses.iter().any(|used| is_unlisted(session, used)) {
        return Ok(false);
    }
    // A standby has no locks, and so none to wait for.
    if session.shared.database.is_in_recovery()
        || session.shared.database.is_planted(Fault::TableLocksIgnored)
    {
        return Ok(false);
    }

    register_table_user(session);
    let mut is_outdated = false;
    loop {
        let list = |&(table, mode): &(ObjectId, LockMode)| {
            (table, mode, session.locks.weak_locks.insert((table, mode as u8)))
        };
        let entries = Vec::from_iter(uses.iter().filter(|used| is_unlisted(session, used)).map(list));
        let catalog = session.shared.catalog(false).await?;
        let open = session.transaction();
        if let Some((table, mode, obstacle)) = find_obstacle(uses, &open.store.locks.tables, &catalog) {
            drop(entries);
            Box::pin(resolve_obstacle(session, table, mode, obstacle, wait)).await?;
            is_outdated = true;
            continue;
        }

        for (table, mode, listed) in entries {
            // A strong lock waits for the keys instead, so that a stream of such statements cannot starve it in the lists.
            if !records(table, &catalog).iter().any(|(_, locks)| needs_keys(locks, mode)) {
                let used = Use { revocations: revocations(table, mode, &catalog), listed };
                open.store.locks.tables.add_use(table, mode, used);
                is_outdated |= catalog.version != open.written_by.version;
            }
        }
        if session.nesting.is_catalog_fixed && catalog.version > session.transaction().written_by.version {
            advance_fixed_catalog(session, uses, catalog);
        }
        return Ok(is_outdated);
    }
}

/// A trigger keeps the catalog of its statement, unless a migration has changed a table that only the trigger uses.
fn advance_fixed_catalog(session: &mut Session, uses: &[(ObjectId, LockMode)], now: Arc<Catalog>) {
    let now = session.catalog_view(now);
    let open = session.transaction();
    let (then, written) = (&open.written_by, open.store.written_keyspaces());
    let generation = |catalog: &Catalog, table| catalog.table(table).map(|table| table.generation);
    let is_migrated = |&(table, mode): &(ObjectId, LockMode)| {
        mode > LockMode::AccessShare && generation(then, table) != generation(&now, table)
    };
    if !open.has_new_catalog
        && uses.iter().any(is_migrated)
        && then.tables_in(&written) == now.tables_in(&written)
        && rows_agree(then, &written, &now)
    {
        (open.written_by, open.catalog) = (now.clone(), now);
    }
}

async fn resolve_obstacle(
    session: &mut Session,
    table: ObjectId,
    mode: LockMode,
    obstacle: Obstacle,
    wait: Wait,
) -> Result<()> {
    // A worker can commit nothing but its statement, and should not be tied up by a migration.
    session.decline(false)?;
    match obstacle {
        Obstacle::Holder(token) => wait_for_holder(session, table, mode, token, wait).await,
        Obstacle::Keys => {
            if wait == Wait::AtCommit
                || !session.shared.database.has_feature(Feature::ValidatedLocks)
                || !remove_permanent(CatalogSteps::of(session), table).await
            {
                request_tables(session, vec![table], TableRequest::against_requests(mode), wait).await?;
            }
            Ok(())
        }
    }
}

/// Removes a record that an earlier cluster version has left, unless the table is locked.
async fn remove_permanent(steps: CatalogSteps<'_>, table: ObjectId) -> bool {
    let remove = |catalog: &Catalog| {
        Vec::from_iter(is_permanent(catalog, table).then_some((AccessRecord::id_for_locks(table), None)))
    };
    let key = table_keys(table, LockMode::RowExclusive, true).pop();
    // The statement can do without it.
    steps.take_step(key, &remove, RetryPolicy::Brief).await.is_ok()
        && steps.shared.catalog(true).await.is_ok()
}

async fn wait_for_holder(
    session: &mut Session,
    table: ObjectId,
    mode: LockMode,
    token: u64,
    wait: Wait,
) -> Result<()> {
    let _waiting = session.locks.list.add(LockTarget::table(table, mode), false);
    let mut gate = session.shared.database.begin(Begin::lock_holder()).await?;
    gate.join_session(&session.locks.transactions);
    let waited =
        lock_keys(session, Some(&mut *gate), (&[holder_key(token)], KeyMode::Share), table, wait).await;
    gate.abort().await;
    waited?;

    // A holder removes its name before it releases its key. So this one has died or lost its lock, and must not commit.
    let evict = |catalog: &Catalog| {
        let tables = catalog.access.table_locks.keys().copied();
        holder_records(tables, catalog, |locks| locks.holders.retain(|holder| holder.token != token))
    };
    if !evict(&*session.shared.catalog(true).await?).is_empty() {
        CatalogSteps::of(session)
            .take_step(exclusive(holder_key(token)), &evict, RetryPolicy::UntilCancelled)
            .await?;
        session.shared.catalog(true).await?;
    }
    Ok(())
}

/// Fails if a table lock of the transaction was revoked, according to a catalog that is at least as new as its locks.
pub(crate) fn require_table_locks(open: &Open, catalog: &Catalog) -> Result<()> {
    let (held, records) = (&open.store.locks.tables, &catalog.access.table_locks);
    let revoked =
        held.uses().filter(|(table, mode, used)| used.revocations != revocations(*table, *mode, catalog));
    let evicted = held.grants().filter_map(|grant| Some((grant, grant.token?))).flat_map(|(grant, token)| {
        let is_holder =
            move |locks: &Arc<TableLocks>| locks.holders.iter().any(|holder| holder.token == token);
        grant.tables.iter().copied().filter(move |table| !records.get(table).is_some_and(is_holder))
    });
    match revoked.map(|(table, ..)| table).chain(evicted).find(|table| catalog.table(*table).is_some()) {
        None => Ok(()),
        Some(table) => {
            let name = table_name(table, catalog);
            let message = format!("could not serialize access: the lock on table \"{name}\" was lost");
            Err(SqlError::new(state::SERIALIZATION_FAILURE, message)
                .detail("The transaction's node was unreachable when another transaction locked the table."))
        }
    }
}
