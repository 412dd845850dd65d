//! Table locks, and `LOCK TABLE`. `docs/internals/schema-changes.md` describes the protocol.

pub(crate) mod schema_changes;
pub(crate) mod strong;
mod users;
pub(crate) mod weak;

pub(crate) use users::Registration;
pub use users::TableUsers;

use crate::{Session, StatementResult};
use std::collections::BTreeSet;
use std::sync::Arc;
use strong::request_tables;
use trandb_sql_catalog::definitions::{Catalog, Object, ObjectId, Relation};
use trandb_sql_catalog::privileges::{Authority, Privileges};
use trandb_sql_exec::locks::TableRequest;
use trandb_sql_planner::bind::Binder;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{LockMode, LockTables};
use weak::use_tables;

/// How long a request waits for a conflicting lock.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Wait {
    No,
    /// Up to `lock_timeout`.
    Yes,
    /// A few seconds. The holder may be waiting for all running commits, and no deadlock detection sees that.
    AtCommit,
}

/// A table, and the partitioned tables whose weak locks count for it too.
fn with_roots(table: ObjectId, catalog: &Catalog) -> Vec<ObjectId> {
    let partition = catalog.table(table).filter(|table| table.is_partition());
    let roots = partition.map(|table| catalog.ancestors(table)).unwrap_or_default();
    std::iter::once(table).chain(roots.into_iter().map(|root| root.id)).collect()
}

/// Whether statements must lock the table's keys, as below cluster version 12.
pub(super) fn is_permanent(catalog: &Catalog, table: ObjectId) -> bool {
    catalog.access.table_locks.get(&table).is_some_and(|locks| locks.permanent().is_some())
}

fn table_name(table: ObjectId, catalog: &Catalog) -> String {
    catalog.table(table).map_or_else(|| table.to_string(), |table| table.name.clone())
}

fn not_available(table: ObjectId, wait: Wait, catalog: &Catalog) -> SqlError {
    let state = if wait == Wait::No { state::LOCK_NOT_AVAILABLE } else { state::SERIALIZATION_FAILURE };
    SqlError::new(state, format!("could not obtain lock on relation \"{}\"", table_name(table, catalog)))
}

/// Authorizes the lock of a relation, and returns its tables. Those of a view need the privileges of the view's owner.
fn tables_to_lock(
    (id, only): (ObjectId, bool),
    mode: LockMode,
    user: &Arc<Authority>,
    catalog: &Catalog,
) -> Result<Vec<ObjectId>> {
    let writing = Privileges::UPDATE | Privileges::DELETE | Privileges::TRUNCATE;
    let any_of = match mode {
        LockMode::AccessShare => Privileges::SELECT,
        LockMode::RowExclusive => writing | Privileges::INSERT,
        _ => writing,
    };
    let (mut tables, mut seen, mut pending) = (Vec::new(), BTreeSet::new(), vec![(id, only, user.clone())]);
    while let Some((id, only, role)) = pending.pop() {
        match catalog.object(id).filter(|_| seen.insert(id)) {
            Some(Object::View(view)) => {
                let reader = if view.option("security_invoker") == Some("true") {
                    user.clone()
                } else {
                    user.as_owner_of(id, catalog)
                };
                pending.extend(view.needs.iter().map(|id| (*id, false, reader.clone())));
            }
            Some(Object::Table(_)) if only => tables.push(id),
            Some(Object::Table(_)) => {
                tables.extend(catalog.descendants(id).into_iter().map(|table| table.id))
            }
            _ => continue,
        }
        role.require(id, any_of, catalog)?;
    }
    Ok(tables)
}

pub(crate) async fn lock_tables(session: &mut Session, lock: &LockTables) -> Result<StatementResult> {
    if !session.is_nested()
        && session.open.as_ref().is_none_or(|open| open.is_implicit && open.store.is_single_statement())
    {
        return Err(SqlError::new(
            state::NO_ACTIVE_SQL_TRANSACTION,
            "LOCK TABLE can only be used in transaction blocks",
        ));
    }
    let wait = if lock.nowait { Wait::No } else { Wait::Yes };
    let reads_past = session.transaction().begin.at.is_some() && lock.mode == LockMode::AccessShare;

    // After a wait, a name may belong to another table.
    loop {
        let catalog = session.statement_catalog().await?;
        let tables = resolve_locks(session, lock, &catalog)?;
        if reads_past
            || !request_tables(session, tables.clone(), TableRequest::explicit(lock.mode), wait).await?
        {
            return Ok(StatementResult::Done("LOCK TABLE".to_owned()));
        }
        if lock.mode <= LockMode::RowExclusive {
            use_tables(session, &Vec::from_iter(tables.into_iter().map(|id| (id, lock.mode))), wait).await?;
        }
    }
}

fn resolve_locks(session: &Session, lock: &LockTables, catalog: &Arc<Catalog>) -> Result<Vec<ObjectId>> {
    let (environment, mut tables) = (session.environment(catalog.clone()), Vec::new());
    for (name, only) in lock.tables.iter().zip(&lock.only) {
        let name = catalog.object_name(name)?;
        Binder::new(&environment, Vec::new()).require_schema(&name)?;
        match catalog.relation(&name, &environment.path)? {
            Relation::System(_) if lock.mode > LockMode::AccessShare => {
                return Err(SqlError::unsupported("locking a system catalog"));
            }
            Relation::Sequence(_) if lock.mode > LockMode::AccessShare => {
                return Err(SqlError::new(
                    state::WRONG_OBJECT_TYPE,
                    format!("cannot lock relation \"{name}\""),
                ));
            }
            relation => tables.extend(tables_to_lock(
                (relation.id(), *only),
                lock.mode,
                &environment.authority,
                catalog,
            )?),
        }
    }
    Ok(tables)
}
