//! Copies a template into a database that the transaction has just created.
//!
//! Definitions, sequences and rows are read at one snapshot, so the template stays in use. The rows go directly to new keyspaces, which no
//! session can name before the transaction commits. After a crash they are dropped as orphans.

use crate::Session;
use crate::errors::concurrent_change;
use crate::external::DatabaseCopy;
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{
    AccessData, AccessRecord, Catalog, DatabaseAccess, Object, ObjectId, Sequence, TEMPORARY,
};
use trandb_sql_catalog::legacy_record::RECORDS;
use trandb_sql_catalog::store::{
    Begin, CATALOG, Isolation, KeyspaceHome, KeyspaceName, Mutation, Placement, Range, ReadMode,
};
use trandb_sql_catalog::stored::{read_row, row_key};
use trandb_sql_ddl::{NEXT_ID, ROWS_PER_BATCH, rows_from};
use trandb_sql_exec::kv::rows::scan_columns;
use trandb_sql_exec::kv::{self, SortedLoad, SqlTransaction};
use trandb_sql_exec::sequences;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

/// The requests that are in flight at once.
const CONCURRENCY: usize = 128;

/// The rows of small keyspaces are written together, up to this size.
const BATCH_BYTES: usize = 1 << 20;

/// The end of all keys of a keyspace, large values included.
const KEYS_END: &[u8] = &[u8::MAX, u8::MAX];

fn sequences_of(catalog: &Catalog) -> impl Iterator<Item = &Arc<Sequence>> {
    catalog.objects().filter(|object| !object.is_temporary()).filter_map(|object| match object {
        Object::Sequence(sequence) => Some(sequence),
        _ => None,
    })
}

fn database_in(catalog: &Catalog, name: &str) -> Result<Catalog> {
    let is_built_in = catalog.find_database(name)? == trandb_sql_catalog::definitions::PUBLIC;
    Ok(catalog.of_database((!is_built_in).then(|| name.to_owned())))
}

/// The snapshot would lack the transaction's own changes.
pub(super) fn refuse_after_changes(session: &Session) -> Result<()> {
    let open = session.require_open()?;
    if open.changes_schema() || open.store.written_tables().next().is_some() {
        let message = "CREATE DATABASE with a template cannot run after other changes in a transaction";
        return Err(SqlError::new(state::ACTIVE_SQL_TRANSACTION, message));
    }
    Ok(())
}

/// Copies the rows and sequences, and returns the objects for the catalog. None if the database existed `before` or has been created by
/// another transaction.
pub(super) async fn clone_template(
    session: &mut Session,
    before: &Catalog,
    template: &str,
    name: &str,
) -> Result<Option<Vec<Object>>> {
    let catalog = session.open_catalog()?;
    let key = catalog.find_database(name)?;
    if before.find_database(name).is_ok() || !session.transaction().changed.contains(&key) {
        return Ok(None);
    }
    // The copy continues a sequence after the values that nodes hold.
    let (shared, source) = (session.shared.clone(), database_in(&catalog, template)?);
    let releases: Vec<_> =
        sequences_of(&source).map(|sequence| shared.sequences.release(sequence, &*shared.database)).collect();
    stream::iter(releases).buffer_unordered(CONCURRENCY).try_collect::<()>().await?;

    let begin = Begin { isolation: Isolation::RepeatableRead, read_only: true, ..Begin::default() };
    let mut snapshot = shared.database.begin(begin).await?;
    let result = copy_snapshot(session, &mut snapshot, &source, name).await;
    snapshot.abort().await;
    result.map(Some)
}

async fn copy_snapshot(
    session: &mut Session,
    snapshot: &mut SqlTransaction,
    authorized: &Catalog,
    name: &str,
) -> Result<Vec<Object>> {
    let committed = session.transaction().written_by.clone();
    let all = kv::catalog::load(snapshot, &committed).await?;
    let source = Arc::new(database_in(&all, authorized.database_name())?).without_hidden();
    if source.placement_id() != authorized.placement_id() {
        return Err(concurrent_change());
    }
    let mut copy = plan_copy(session, &source, &read_counters(snapshot, &source).await?, name).await?;

    refuse_stale_oids(session, snapshot, &source, &copy).await?;
    create_keyspaces(session, &copy).await?;
    copy_rows(session, snapshot, &copy).await?;
    if !copy.rewritten.is_empty() {
        let user = session.environment(committed).user;
        Session::new(session.shared.clone(), &user, 0).rewrite_copied_rows(&copy).await?;
    }

    let open = session.transaction();
    open.ddl.keyspaces.dropped.extend(copy.loaded_as.values().map(ToString::to_string));
    let counters =
        copy.entries.drain(..).map(|(key, value)| Mutation::new(CATALOG.into(), key, Some(value), false));
    open.store.write_all(counters.collect()).await?;
    Ok(copy.objects)
}

/// A value of type `oid` may be mere data, so it cannot be renumbered. One that names an object of the template would name none of the
/// copy, unless it is also that of a large object, which keeps its OID.
async fn refuse_stale_oids(
    session: &Session,
    snapshot: &mut SqlTransaction,
    source: &Catalog,
    copy: &DatabaseCopy,
) -> Result<()> {
    let large_objects = source.large_objects().map(|store| store.metadata_table());
    for table in source.tables().filter(|table| !table.is_partitioned() && table.schema != TEMPORARY) {
        let has_oids = |id: u32| {
            table
                .column(id)
                .is_some_and(|column| column.is_visible() && column.ty().contains(&|ty| ty == Type::Oid))
        };
        let mut next = table.columns.iter().any(|column| has_oids(column.id)).then(Bytes::new);
        while let Some(start) = next {
            session.check_cancelled()?;
            let page =
                scan_columns(snapshot, table, rows_from(table, start, ROWS_PER_BATCH), &has_oids).await?;
            let mut found = BTreeSet::new();
            for (key, value) in page.entries {
                let row = read_row(table, key, value)?;
                for (value, column) in
                    row.values.iter().zip(&table.columns).filter(|(_, column)| has_oids(column.id))
                {
                    copy.find_stale_oids(value, column.ty(), &mut found);
                }
            }

            let mut is_stale = !found.is_empty();
            if let Some(metadata) = large_objects.as_ref().filter(|_| is_stale) {
                let keys: Vec<_> =
                    found.iter().map(|id| row_key(metadata, &[Value::Int((*id).into())])).collect();
                is_stale = snapshot
                    .get_all(&metadata.rows.keyspace, &keys, ReadMode::Snapshot)
                    .await?
                    .contains(&None);
            }
            if is_stale {
                let message = format!(
                    "table \"{}\" has values of type oid that name objects of the template",
                    table.name
                );
                return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message)
                    .detail("The copied objects get new OIDs.")
                    .hint("Change the column to regclass or another OID alias type, whose values follow."));
            }
            next = page.next;
        }
    }
    Ok(())
}

/// The entries of the catalog's keyspace that hold the state of a database's sequences.
async fn read_counters(snapshot: &mut SqlTransaction, source: &Catalog) -> Result<BTreeMap<Bytes, Bytes>> {
    let range = |sequence: &Arc<Sequence>| {
        let start = sequences::key_of(sequence.id);
        let end = Some([&start[..], &[u8::MAX]].concat().into());
        Range { keyspace: CATALOG.into(), start, end, limit: ROWS_PER_BATCH, read_mode: ReadMode::Snapshot }
    };
    let (mut pending, mut entries) = (Vec::from_iter(sequences_of(source).map(range)), BTreeMap::new());
    while !pending.is_empty() {
        let ranges = pending.split_off(pending.len().saturating_sub(CONCURRENCY));
        for (page, range) in snapshot.scan_all(ranges.clone()).await?.into_iter().zip(ranges) {
            entries.extend(page.entries);
            pending.extend(page.next.map(|start| Range { start, ..range }));
        }
    }
    Ok(entries)
}

/// Allocates the OIDs of the copy, and renumbers the definitions.
async fn plan_copy(
    session: &mut Session,
    source: &Catalog,
    counters: &BTreeMap<Bytes, Bytes>,
    name: &str,
) -> Result<DatabaseCopy> {
    let target = session.open_catalog()?;
    let (key, directory) =
        (target.find_database(name)?, session.shared.database.authority().directory(&target));
    let roles = [&*directory.cluster; 2];
    let numbered = |counter| DatabaseCopy::new(source, counters, name, (&target, roles), counter, Some(key));
    let count = i64::from(numbered(0)?.oids);
    let mut copy = numbered(session.shared.database.allocate(NEXT_ID.into(), count).await? - count)?;
    if copy.roles.iter().any(|role| role.has_new_record) {
        let message = "the template has objects whose owner has been dropped";
        return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .hint("Give them another owner with ALTER ... OWNER TO."));
    }
    add_own_properties(&mut copy.objects, key, target.database_access(key));
    Ok(copy)
}

/// As in PostgreSQL, the owner, privileges, settings and limits of the database itself are not copied.
fn add_own_properties(objects: &mut [Object], key: ObjectId, own: DatabaseAccess) {
    let id = AccessRecord::id_for_database(key);
    let Some(object) = objects.iter_mut().find(|object| object.id() == id) else { return };
    if let Object::Access(record) = object
        && let AccessData::Database(copied) = &record.data
    {
        let DatabaseAccess {
            default_acls,
            publications,
            change_log,
            extensions,
            large_object_comments,
            corrections,
            ..
        } = copied.clone();
        let database = DatabaseAccess {
            default_acls,
            publications,
            change_log,
            extensions,
            large_object_comments,
            corrections,
            ..own
        };
        *object = AccessRecord::object(id, AccessData::Database(database));
    }
}

async fn create_keyspaces(session: &mut Session, copy: &DatabaseCopy) -> Result<()> {
    let mut catalog = session.open_catalog()?.of_database(Some(copy.name.clone()));
    copy.objects.iter().for_each(|object| catalog.put(object.clone()));
    let mut policies = BTreeMap::new();
    for table in catalog.tables() {
        let loaded = table.keyspaces().filter_map(|name| Some(&**copy.loaded_as.get(name)?));
        policies.extend(table.keyspaces().chain(loaded).map(|name| (name, catalog.table_policy(table))));
    }

    let (database, default_policy) = (session.shared.database.clone(), catalog.database_policy());
    let (mut neighbor, mut pending) = (None, Vec::new());
    for (old, new) in copy.keyspaces.iter().chain(&copy.rewritten) {
        session.transaction().ddl.keyspaces.made.push(new.clone());
        let (placement, policy) = (database.placement(old)?, policies.get(&**new).unwrap_or(&default_policy));
        let home = KeyspaceHome { database: catalog.placement_id(), neighbor, policy };
        let created = database.create_keyspace(new, placement, home);
        // The first table decides where the others go.
        if neighbor.is_none() && placement == Placement::Column {
            created.await?;
            neighbor = Some(&**new);
        } else {
            pending.push(created);
        }
    }
    stream::iter(pending).buffer_unordered(CONCURRENCY).try_collect().await
}

async fn copy_rows(session: &Session, snapshot: &mut SqlTransaction, copy: &DatabaseCopy) -> Result<()> {
    let (database, bytes_max) = (&session.shared.database, session.shared.statement_bytes_max);
    let (mut batch, mut batch_bytes) = (Vec::new(), 0);
    for (old, new) in &copy.keyspaces {
        let (old, new): (KeyspaceName, KeyspaceName) = (old.as_str().into(), new.as_str().into());
        let (mut next, mut load) = (Some(Bytes::new()), None);
        while let Some(start) = next {
            session.check_cancelled()?;
            let (keyspace, end) = (old.clone(), Some(Bytes::from_static(KEYS_END)));
            let range = Range { keyspace, start, end, limit: ROWS_PER_BATCH, read_mode: ReadMode::Snapshot };
            let page = snapshot.scan(range).await?;
            next = page.next;
            let entries = page.entries.into_iter().filter(|(key, _)| !key.starts_with(RECORDS));
            if next.is_none() && load.is_none() {
                for put in entries.map(|(key, value)| Mutation::new(new.clone(), key, Some(value), false)) {
                    batch_bytes += put.bytes();
                    batch.push(put);
                }
                break;
            }
            let load = load.get_or_insert_with(|| {
                let refused = SqlError::internal("an unconditional write was refused");
                SortedLoad::new(database.clone(), new.clone(), bytes_max, refused)
            });
            entries.for_each(|(key, value)| load.push(&key, &value, false));
            if next.is_none() {
                load.flush();
            }
            while load.advance().await? {
                session.check_cancelled()?;
            }
        }
        if batch_bytes >= BATCH_BYTES {
            batch_bytes = 0;
            database.ingest(std::mem::take(&mut batch)).await?;
        }
    }
    if batch.is_empty() { Ok(()) } else { database.ingest(batch).await.map(drop) }
}
