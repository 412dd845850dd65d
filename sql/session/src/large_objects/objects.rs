//! Finds, creates and removes large objects for the current role.

use super::storage::{Storage, missing};
use crate::errors::concurrent_change;
use crate::schema::catalog_steps::CatalogSteps;
use crate::schema::ddl::{edit_catalog, open_schema};
use crate::{Open, Session, Shared};
use bytes::Bytes;
use std::future::ready;
use trandb_sql_catalog::definitions::{
    AccessRecord, Catalog, FIRST_ID, LargeObjectStore, ObjectAccess, Privileges, RoleId,
};
use trandb_sql_catalog::large_objects::LargeObject;
use trandb_sql_catalog::privileges::{Authority, Rights};
use trandb_sql_catalog::store::Begin;
use trandb_sql_ddl::access::role_name;
use trandb_sql_types::error::{Result, SqlError, state};

/// The counter from which OIDs are assigned, in the catalog's keyspace.
const COUNTER: Bytes = Bytes::from_static(b"next-large-object");

/// Assigned OIDs wrap around within this range. They fit a signed integer, and are rarely those of other objects.
const ASSIGNED_IDS: std::ops::Range<i64> = 1 << 28..1 << 31;

/// The OIDs that are tried for a new object before it fails with `54000`. The distance doubles, to pass restored objects quickly.
const ATTEMPTS_MAX: u32 = 32;

/// The requirement on the current role.
#[derive(Clone, Copy)]
pub(super) enum Requirement {
    Privileges(Privileges),
    Ownership,
}

pub(super) fn open_storage<'a>(open: &'a mut Open, store: &LargeObjectStore) -> Storage<'a> {
    Storage::new(&mut open.store, store)
}

/// The store may be newer than the catalog of the statement, and than that of the node.
async fn large_object_store(session: &Session) -> Result<Option<LargeObjectStore>> {
    if let Some(store) = session.committed_catalog(false).await?.large_objects() {
        return Ok(Some(store.clone()));
    }
    Ok(session.committed_catalog(true).await?.large_objects().cloned())
}

/// Commits the record in a transaction of its own, so that concurrent creators of objects do not wait for the client's.
async fn add_large_object_store(session: &mut Session) -> Result<LargeObjectStore> {
    let (shared, environment) = (session.shared.clone(), session.current_environment());
    let name = environment.catalog.database_name();
    let key = environment.catalog.find_database(name)?;
    let schema = open_schema(session, &shared, &environment, Catalog::clone(&environment.catalog))?;
    let new = schema.create_large_object_store().await?;
    drop(schema);

    let record = |catalog: &Catalog| {
        let is_needed =
            catalog.find_database(name).ok() == Some(key) && catalog.large_objects_in(key).is_none();
        is_needed.then(|| new.clone().into_record(key))
    };
    CatalogSteps::of(session).change_record(LargeObjectStore::id_for(key), record).await?;
    shared.database.wait_for_nodes().await;

    let store = large_object_store(session).await?;
    if shared.catalog(true).await?.large_objects_in(key) != Some(&new) {
        session.drop_keyspaces(new.keyspaces().map(str::to_owned).into()).await;
    }
    store.ok_or_else(concurrent_change)
}

/// The OID under which rows refer to a role. A role that was created outside of SQL first needs a record, which is a schema change.
pub(super) async fn stored_role(session: &mut Session, name: &str) -> Result<RoleId> {
    let authority = session.authority();
    let name = role_name(name, &authority);
    let directory = authority.directory(&*session.open_catalog()?);
    let entry = directory.named(name)?;
    if entry.id < FIRST_ID || entry.record.is_some() {
        return Ok(entry.id);
    }
    edit_catalog(session, &[], |schema| schema.record_role(name.to_owned())).await?;
    Ok(authority.directory(&*session.open_catalog()?).named(name)?.id)
}

/// Creates an object with these contents. An OID of zero asks for an unused one.
pub(super) async fn create_large_object(
    session: &mut Session,
    requested: u32,
    contents: &[u8],
) -> Result<u32> {
    let store = match large_object_store(session).await? {
        Some(store) => store,
        None => Box::pin(add_large_object_store(session)).await?,
    };
    let access = ObjectAccess::owned_by(stored_role(session, "current_user").await?);
    let id = match requested {
        0 => reserve_unused_id(session, &store).await?,
        _ if open_storage(session.transaction(), &store).reserve(requested).await? => requested,
        _ => {
            return Err(SqlError::new(
                state::UNIQUE_VIOLATION,
                format!("large object {requested} already exists"),
            ));
        }
    };
    let identity = session.shared.database.random() as i64;
    let object = LargeObject { id, access, identity, version: identity, ..LargeObject::default() };
    open_storage(session.transaction(), &store).write(object, 0, contents).await?;
    Ok(id)
}

async fn reserve_unused_id(session: &mut Session, store: &LargeObjectStore) -> Result<u32> {
    for attempt in 0..ATTEMPTS_MAX {
        let number = session.shared.database.allocate(COUNTER, 1 << attempt).await?;
        let id = (ASSIGNED_IDS.start + number % (ASSIGNED_IDS.end - ASSIGNED_IDS.start)) as u32;
        if open_storage(session.transaction(), store).reserve(id).await? {
            return Ok(id);
        }
    }
    Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, "no unused OID was found for a large object"))
}

pub(super) fn with_new_version(shared: &Shared, object: LargeObject) -> LargeObject {
    LargeObject { version: shared.database.random() as i64, ..object }
}

fn authorize_large_object(session: &Session, object: &LargeObject, needs: Requirement) -> Result<()> {
    let authority = session.authority();
    require(&authority, &authority.rights(&*session.open_catalog()?), object, needs)
}

fn require(authority: &Authority, rights: &Rights, object: &LargeObject, needs: Requirement) -> Result<()> {
    let problem = match needs {
        Requirement::Privileges(all) if !object.privileges(rights).contains(all) => "permission denied for",
        Requirement::Ownership if !rights.inherits(object.access.owner) => "must be owner of",
        _ => return Ok(()),
    };
    Err(authority.refusal(format!("{problem} large object {}", object.id)))
}

/// Reads the metadata of an object at the statement's snapshot.
pub(super) async fn find_large_object(
    session: &mut Session,
    id: u32,
    needs: Requirement,
) -> Result<(LargeObjectStore, LargeObject)> {
    let store = large_object_store(session).await?.ok_or_else(|| missing(id))?;
    let object = open_storage(session.transaction(), &store).get(id).await?.ok_or_else(|| missing(id))?;
    match session.modes().at {
        Some(_) => Box::pin(authorize_history(session, &store, &object, needs)).await?,
        None => authorize_large_object(session, &object, needs)?,
    }
    Ok((store, object))
}

/// A historical read needs the privileges of both moments, or present ownership. Only the owner can read an object that has been removed.
async fn authorize_history(
    session: &mut Session,
    store: &LargeObjectStore,
    past: &LargeObject,
    needs: Requirement,
) -> Result<()> {
    let mut now = session.shared.database.begin(Begin { read_only: true, ..Begin::default() }).await?;
    let present = Storage::new(&mut now, store).get(past.id).await;
    now.abort().await;
    let Some(present) = present?.filter(|present| present.identity == past.identity) else {
        return authorize_large_object(session, past, Requirement::Ownership);
    };
    authorize_large_object(session, &present, needs)?;

    let authority = session.authority();
    let rights = authority.rights(&*session.open_catalog()?);
    match rights.inherits(present.access.owner) {
        true => Ok(()),
        false => require(&authority, rights.earlier().unwrap_or(&rights), past, needs),
    }
}

/// Locks an object. A role that may not change it takes no lock.
pub(super) async fn lock_large_object(
    session: &mut Session,
    id: u32,
    needs: Requirement,
) -> Result<(LargeObjectStore, LargeObject)> {
    let (store, _) = find_large_object(session, id, needs).await?;
    let object = open_storage(session.transaction(), &store).lock(id).await?.ok_or_else(|| missing(id))?;
    authorize_large_object(session, &object, needs)?;
    Ok((store, object))
}

/// Removes a locked object, with its comment and its descriptors.
pub(super) async fn remove_large_object(
    session: &mut Session,
    store: &LargeObjectStore,
    object: &LargeObject,
) -> Result<()> {
    if object.has_comment {
        put_large_object_comment(session, object.id, None).await?;
    }
    session.transaction().descriptors.close_object(object.id);
    open_storage(session.transaction(), store).remove(object).await
}

pub(super) async fn put_large_object_comment(
    session: &mut Session,
    id: u32,
    text: Option<&str>,
) -> Result<()> {
    let record = AccessRecord::id_for_database(session.open_catalog()?.own_database_key());
    edit_catalog(session, &[record], |schema| Box::pin(ready(schema.comment_on_large_object(id, text)))).await
}
