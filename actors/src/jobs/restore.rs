//! Restores a cluster or a keyspace. The backups of a chain are applied in order, each with the versions that were newest at the chosen moment.

use super::loader::Loader;
use super::restore_database;
use super::run::{Run, persist, request};
use super::source::Source;
use bytes::Bytes;
use std::collections::BTreeMap;
use trandb_backend::CATALOG_VERSION;
use trandb_cluster::history::KeyVersion;
use trandb_cluster::jobs::{Destination, RestorePoint, RestoreScope};
use trandb_cluster::keyspace::{NewKeyspace, SQL_CATALOG, is_hidden};
use trandb_cluster::{EncodedKey, Error};
use trandb_runtime::calendar::format_time;

pub(super) async fn restore(
    run: &Run,
    destination: &Destination,
    point: RestorePoint,
    scope: &RestoreScope,
) -> Result<String, Error> {
    let is_complete = match scope {
        RestoreScope::Database { .. } => restore_database::is_committed(run).await?,
        _ => run.job()?.is_published,
    };
    if is_complete {
        run.database.expire_catalogs(false).await;
        return Ok("restored".to_owned());
    }

    let source = Source::open(run, destination, point).await?;
    let restored = match scope {
        RestoreScope::Cluster => cluster(run, &source).await.map(|()| "the cluster".to_owned()),
        RestoreScope::Keyspace { name, new_name } => keyspace(run, &source, name, new_name)
            .await
            .map(|()| format!("the keyspace {name} as {new_name}")),
        RestoreScope::Database { name, new_name } => restore_database::restore(run, &source, name, new_name)
            .await
            .map(|()| format!("the database {name} as {new_name}")),
    };
    Ok(format!("restored {} to {}", restored?, format_time(source.at)))
}

async fn keyspace(run: &Run, source: &Source, name: &str, new_name: &str) -> Result<(), Error> {
    let (id, definition) = source.keyspace(name)?;
    let loader = Loader::stage(
        run,
        BTreeMap::from([(id, NewKeyspace { name: new_name.to_owned(), ..definition.clone() })]),
    )
    .await?;
    source.load(run, &loader).await?;
    loader.publish(None, None).await
}

/// The cluster refuses the writes of clients while this job is active.
async fn cluster(run: &Run, source: &Source) -> Result<(), Error> {
    let check_empty = || persist(|context| Box::pin(async move { run.database.check_empty(&context).await }));
    run.database.until_heard(run.context.system().epoch, &request()).await;
    check_empty().await?;

    let mut keyspaces = source.metadata.keyspaces.clone();
    keyspaces.retain(|_, keyspace| !is_hidden(&keyspace.name));
    let loader = Loader::stage(run, keyspaces).await?;
    source.load(run, &loader).await?;
    outdate_caches(run, source, &loader).await?;

    check_empty().await?;
    loader.publish(Some(source.metadata.access.clone()), None).await?;
    run.database.expire_catalogs(false).await;
    Ok(())
}

/// If this cluster has had SQL objects, its nodes may cache a catalog and sequence values with the same numbers as the restored ones.
async fn outdate_caches(run: &Run, source: &Source, loader: &Loader<'_>) -> Result<(), Error> {
    let own = persist(|context| {
        Box::pin(async move { run.database.value_at((SQL_CATALOG, CATALOG_VERSION), None, &context).await })
    })
    .await?;
    let (Some(_), Ok((catalog, _))) = (own, source.keyspace(SQL_CATALOG)) else { return Ok(()) };
    let entries = source.entries(catalog).await?;
    let generations = run.context.sql.parse_catalog(&mut entries.iter())?.sequence_generations();

    // A time in milliseconds is above any count of changes, also one that an earlier restore has set.
    let counter = Bytes::from(run.now().await?.millis().to_string());
    let keys = generations.into_iter().chain([Bytes::from_static(CATALOG_VERSION)]);
    let version = |key: Bytes| KeyVersion {
        key: EncodedKey::from_parts(catalog, &key),
        timestamp: source.at,
        value: Some(counter.clone()),
        expires: None,
    };
    let versions: Vec<KeyVersion> = keys.map(version).collect();
    loader.write(versions.into_iter()).await
}
