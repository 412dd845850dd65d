//! Table locks, and `LOCK TABLE`. `docs/internals/schema-changes.md` describes the protocol.

pub(crate) mod databases;
mod records;
pub(crate) mod schema_changes;
pub(crate) mod strong;
pub mod turns;
mod users;
pub mod wait;
pub mod weak;

pub(crate) use users::Registration;
pub use users::TableUsers;

use crate::{Session, StatementResult};
use std::collections::BTreeSet;
use std::sync::Arc;
use strong::{request_tables, retain_unlocked};
use trandb_sql_catalog::definitions::{Catalog, Object, ObjectId, Relation};
use trandb_sql_catalog::privileges::{Authority, Privileges};
use trandb_sql_exec::locks::TableRequest;
use trandb_sql_planner::bind::Binder;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{LockMode, LockTables};
use wait::{Wait, not_available};
use weak::use_tables;

/// Authorizes the lock of a relation, and returns it with its tables. Those of a view need the privileges of the view's owner.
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
                tables.push(id);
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
    if !session.is_in_block() {
        return Err(SqlError::new(
            state::NO_ACTIVE_SQL_TRANSACTION,
            "LOCK TABLE can only be used in transaction blocks",
        ));
    }
    let mut wait = if lock.nowait { Wait::of(session).at_most(0) } else { Wait::of(session) };
    let request = TableRequest::of(lock.mode);

    // After a wait, a name may belong to another table.
    loop {
        let catalog = session.statement_catalog().await?;
        let mut tables = resolve_locks(session, lock, &catalog)?;
        if lock.mode <= LockMode::RowExclusive {
            tables.retain(|id| catalog.object(*id).is_some_and(|object| !object.is_temporary()));
            if use_tables(session, &Vec::from_iter(tables.into_iter().map(|id| (id, lock.mode))), wait)
                .await?
            {
                continue;
            }
            break;
        }
        retain_unlocked(session, &mut tables, request);
        // Below cluster version 13, a node may remove the lock records of views.
        if turns::require_schema_locks(session).is_err() {
            tables.retain(|id| catalog.table(*id).is_some());
        }
        let Some(&first) = tables.first() else { break };
        if !request_tables(session, &tables, request, &mut wait).await? {
            return Err(not_available(first, &catalog));
        }
    }
    Ok(StatementResult::Done("LOCK TABLE".to_owned()))
}

/// Whether `LOCK` accepts a relation. A continuous aggregate is a view in TimescaleDB.
fn is_lockable(relation: &Relation) -> bool {
    match relation {
        Relation::Table(table) => table.holds.is_none() || table.continuous.is_some(),
        relation => !matches!(relation, Relation::Sequence(_)),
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
            relation if !is_lockable(&relation) && lock.mode > LockMode::AccessShare => {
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
