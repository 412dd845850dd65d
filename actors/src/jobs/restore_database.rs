//! Restores one SQL database under a new name. Its keyspaces are published first; no session can use them before the catalog commits.

use super::run::{PAUSE, RETRY_TIMEOUT, Run, is_transient, persist, request};
use super::source::Source;
use super::transaction::{Transaction, put};
use crate::admin::{KeyspaceAdmin, UserAdmin};
use crate::context::Principal;
use crate::sql_catalog::CatalogReader;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::Instant;
use trandb_backend::{CATALOG_VERSION, CatalogSnapshot, DatabaseCopy, OID_COUNTER};
use trandb_cluster::access::{Access, AccessRequest, Acl, AclChange, Grantee};
use trandb_cluster::change::{Change, Increment};
use trandb_cluster::command::{Condition, Write, WriteOutcome};
use trandb_cluster::keyspace::{KeyspaceRequest, NewKeyspace, SQL_CATALOG};
use trandb_cluster::wire::{KeyOp, KeyResult};
use trandb_cluster::{EncodedKey, Error, ErrorCode, payload};

/// The catalog transaction writes this key, so that a later attempt knows that it has committed.
fn marker(run: &Run) -> Bytes {
    format!("restore/{}/{}", run.kv.cluster_id().unwrap_or_default(), run.attempt.job).into()
}

pub(super) async fn is_committed(run: &Run) -> Result<bool, Error> {
    let key = &marker(run);
    let found =
        persist(|context| Box::pin(async move { run.kv.value_at((SQL_CATALOG, key), None, &context).await }))
            .await?;
    Ok(found.is_some())
}

pub(super) async fn restore(run: &Run, source: &Source, name: &str, new_name: &str) -> Result<(), Error> {
    let no_sql = |_| Error::not_found("the backup has no SQL database at that time");
    let (catalog, definition) = source.keyspace(SQL_CATALOG).map_err(no_sql)?;
    let entries = source.entries(catalog).await?;
    let snapshot = run.context.sql.parse_catalog(&mut entries.iter())?;

    if run.kv.keyspace(Some(SQL_CATALOG)).is_err() {
        change_keyspace(run, &KeyspaceRequest::Make(definition.clone())).await?;
    }
    let target = persist(|_| Box::pin(check_name_is_free(run, new_name))).await?;
    let own = run.context.system().access.clone();
    let access = ([&source.metadata.access, &*own], run.context.system().version());
    let copy = |counter| snapshot.copy_database(&entries, (name, new_name), &*target, access, counter);
    let oids = i64::from(copy(0)?.oids);
    // The new OIDs follow those of the source too, so that a stored OID of a dropped object names no object of the copy.
    let used =
        entries.get(OID_COUNTER).and_then(|counter| String::from_utf8_lossy(counter).parse::<i64>().ok());
    let mut counter = allocate_oids(run, oids).await?;
    if let Some(used) = used.filter(|used| counter - oids < *used) {
        counter = allocate_oids(run, oids.max(used + oids - counter)).await?;
    }
    let copy = copy(counter - oids)?;

    let mut keyspaces = BTreeMap::new();
    for (old, new) in &copy.keyspaces {
        let (id, definition) = source.keyspace(old)?;
        keyspaces.insert(id, NewKeyspace { name: new.clone(), ..definition.clone() });
    }
    let loader = source.stage(run, keyspaces).await?;
    source.load(run, &loader).await?;
    loader.publish(None, None).await?;

    create_roles(run, &copy).await?;
    change_acls(run, &copy.markers).await?;
    let grants = grants(&source.metadata.access, &run.context.system().access, &copy);
    change_acls(run, &grants).await?;
    if !copy.rewritten.is_empty() {
        rewrite_rows(run, source, &copy).await?;
    }
    commit_catalog(run, new_name, &copy).await
}

async fn change_acls(run: &Run, changes: &[AclChange]) -> Result<(), Error> {
    if changes.is_empty() {
        return Ok(());
    }
    persist(|context| {
        Box::pin(async move { UserAdmin::of(&run.kv).change_acls(changes.to_vec(), &context).await })
    })
    .await
}

/// Creates the roles that replace missing owners.
async fn create_roles(run: &Run, copy: &DatabaseCopy) -> Result<(), Error> {
    for name in &copy.new_roles {
        let system = run.context.system();
        if system.access.has_role(name) || system.access.users.contains_key(name) {
            return Err(Error::invalid(format!("the role {name} already exists: run the restore again")));
        }
        let create = &AccessRequest::PutRole { name: name.clone(), grants: Vec::new(), was: None };
        persist(|context| {
            Box::pin(async move { UserAdmin::of(&run.kv).access(create.clone(), &context).await })
        })
        .await?;
    }
    Ok(())
}

/// Fills the keyspaces of the tables whose rows contain OIDs, and drops those that were loaded for them.
async fn rewrite_rows(run: &Run, source: &Source, copy: &DatabaseCopy) -> Result<(), Error> {
    run.phase("rewriting the rows that contain OIDs", 0);
    let mut targets = BTreeMap::new();
    for (old, new) in &copy.rewritten {
        let (id, definition) = source.keyspace(old)?;
        let definition = NewKeyspace { name: new.clone(), ..definition.clone() };
        let made = change_keyspace(run, &KeyspaceRequest::Make(definition)).await;
        // A request whose outcome was unknown may have created it.
        let target = run.kv.keyspace(Some(new.as_str()));
        targets.insert(id, target.map_err(|missing| made.err().unwrap_or(missing))?);
    }
    source.place(run, &targets).await?;
    run.context.sql.rewrite_rows(run.kv.backend(Principal::Job), copy).await?;

    for name in &copy.temporary {
        match change_keyspace(run, &KeyspaceRequest::Drop { name: name.clone() }).await {
            Err(error) if error.code != ErrorCode::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

async fn change_keyspace(run: &Run, change: &KeyspaceRequest) -> Result<(), Error> {
    persist(|context| {
        Box::pin(async move { KeyspaceAdmin::of(&run.kv).keyspaces(change.clone(), &context).await })
    })
    .await
    .map(drop)
}

/// Fails if a role or a keyspace of the copy was dropped during the restore.
fn check_references(run: &Run, copy: &DatabaseCopy) -> Result<(), Error> {
    let dropped =
        |what: String| Error::invalid(format!("{what} was dropped during the restore: run it again"));
    let system = run.context.system();
    let acls = &system.access.acls;
    for (name, marker) in &copy.roles {
        if !acls.users.values().chain(acls.roles.values()).any(|acl| acl.contains_key(marker)) {
            return Err(dropped(format!("the role {name}")));
        }
    }
    let mut names = copy.keyspaces.iter().chain(&copy.rewritten).map(|(_, name)| name);
    match names.find(|name| !system.keyspaces.contains_key(*name) && !copy.temporary.contains(name)) {
        Some(name) => Err(dropped(format!("the keyspace {name}"))),
        None => Ok(()),
    }
}

/// Returns the current catalog.
async fn check_name_is_free(run: &Run, name: &str) -> Result<Arc<dyn CatalogSnapshot>, Error> {
    let entries = CatalogReader::of(&run.kv).catalog_objects(run.now().await?, &request()).await?;
    let catalog =
        run.context.sql.parse_catalog(&mut entries.iter().map(|entry| (&entry.key, &entry.value)))?;
    match catalog.has_database(name) {
        true => Err(Error::invalid(format!("database \"{name}\" already exists"))),
        false => Ok(catalog),
    }
}

/// Returns the counter after the allocation. A repeated one only leaves a gap.
async fn allocate_oids(run: &Run, count: i64) -> Result<i64, Error> {
    let key = EncodedKey::from_parts(run.kv.keyspace(Some(SQL_CATALOG))?, OID_COUNTER);
    let write = &Write {
        change: Some(Change::Increment(Increment { by: count })),
        ..Write::new(key, None, Condition::Any)
    };
    persist(|context| {
        Box::pin(async move {
            let mut replies = run.kv.execute_settled(vec![KeyOp::Write(write.clone())], &context).await;
            let response = replies.pop().map(|reply| reply.result).transpose()?;
            payload!(response, Some(KeyResult::Write(WriteOutcome::Changed { result, .. })) => result)
        })
    })
    .await
}

/// The privileges on the copied objects, for the users and roles that exist here under the same names.
fn grants(source: &Access, own: &Access, copy: &DatabaseCopy) -> Vec<AclChange> {
    let users = source.users.iter().filter(|(name, _)| own.users.contains_key(*name));
    let users = users
        .filter_map(|(name, user)| Some((Grantee::User(name.clone()), source.acls.users.get(&user.id)?)));
    let roles = source.acls.roles.iter().filter(|(name, _)| own.has_role(name));
    let roles = roles.map(|(name, acl)| (Grantee::Role(name.clone()), acl));
    let changes = users.chain(roles).chain([(Grantee::Public, &source.acls.public)]).map(|(grantee, acl)| {
        let grant = acl.iter().filter_map(|(id, bits)| Some((*copy.ids.get(id)?, *bits))).collect();
        AclChange { grantee, grant, revoke: Acl::new(), converted: None }
    });
    changes.filter(|change| !change.grant.is_empty()).collect()
}

/// If this fails, SQL drops the published keyspaces as orphans.
async fn commit_catalog(run: &Run, name: &str, copy: &DatabaseCopy) -> Result<(), Error> {
    let until = Instant::now() + RETRY_TIMEOUT;
    loop {
        match try_commit(run, name, copy).await {
            Err(error)
                if (is_transient(&error) || error.code == ErrorCode::Conflict) && Instant::now() < until => {}
            result => {
                run.expire_catalogs(false).await;
                return result;
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn try_commit(run: &Run, name: &str, copy: &DatabaseCopy) -> Result<(), Error> {
    let transaction = Transaction::begin(&run.kv).await?;
    // Every schema change takes this lock, so the catalog stays as it is read below.
    let version = transaction.lock(SQL_CATALOG, CATALOG_VERSION).await?;
    if is_committed(run).await? {
        return Ok(());
    }
    check_name_is_free(run, name).await?;
    check_references(run, copy)?;

    let version = version.map_or(Ok(0), |version| String::from_utf8_lossy(&version).parse::<i64>());
    let version = version.map_err(|_| Error::internal("the catalog's version is not a number"))? + 1;
    let own = [(marker(run), Bytes::new()), (CATALOG_VERSION.into(), version.to_string().into())];
    let writes =
        copy.entries.iter().cloned().chain(own).map(|(key, value)| put(SQL_CATALOG, key, Some(value), None));
    transaction.write(writes.collect()).await?;
    run.expire_catalogs(true).await;
    transaction.commit().await
}
