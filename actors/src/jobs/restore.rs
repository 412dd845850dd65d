//! Restores a cluster or a keyspace. The backups of a chain are applied in order, each with the versions that were newest at the chosen moment.

use super::loader::Loader;
use super::restore_database;
use super::run::{Run, persist};
use super::source::Source;
use crate::admin::JobAdmin;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use trandb_backend::CATALOG_VERSION;
use trandb_cluster::history::KeyVersion;
use trandb_cluster::jobs::{Destination, RestorePoint, RestoreScope};
use trandb_cluster::keyspace::{NewKeyspace, SQL_CATALOG, is_hidden};
use trandb_cluster::{EncodedKey, Error, KeyspaceId, settings};
use trandb_runtime::calendar::format_time;
use trandb_runtime::maintenance::NOTATION;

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
        run.expire_catalogs(false).await;
        return Ok("restored".to_owned());
    }

    let source = Source::open(run, destination, point).await?;
    let restored = match scope {
        RestoreScope::Cluster => cluster(run, &source).await.map(|note| ("the cluster".to_owned(), note)),
        RestoreScope::Keyspace { name, new_name } => keyspace(run, &source, name, new_name)
            .await
            .map(|note| (format!("the keyspace {name} as {new_name}"), note)),
        RestoreScope::Database { name, new_name } => restore_database::restore(run, &source, name, new_name)
            .await
            .map(|()| (format!("the database {name} as {new_name}"), String::new())),
    };
    let (restored, note) = restored?;
    Ok(format!("restored {restored} to {}{note}", format_time(source.at)))
}

/// A note on the node groups that restored keyspaces name and this cluster lacks.
fn missing_groups<'a>(run: &Run, keyspaces: impl Iterator<Item = &'a NewKeyspace>) -> String {
    let state = run.context.system();
    let named = keyspaces.flat_map(|keyspace| keyspace.settings.directory.values());
    let missing: BTreeSet<&str> = named
        .map(String::as_str)
        .filter(|group| state.members().all(|(_, node)| node.addresses.group != *group))
        .collect();
    match Vec::from_iter(missing).join(", ") {
        groups if groups.is_empty() => groups,
        groups => format!("; prefixes are stored on any node while their group has none: {groups:.1000}"),
    }
}

/// A note on the backup's cluster settings that differ from this cluster's.
fn omitted_settings(run: &Run, source: &Source) -> String {
    let Some(theirs) = source.settings() else { return String::new() };
    let own = run.context.system().layout.settings.clone();
    let differing = settings::ALL.iter().filter(|setting| theirs.get(**setting) != own.get(**setting));
    let omitted: Vec<String> = differing
        .map(|setting| format!("{} {}", setting.name, setting.format(theirs.get(*setting), &NOTATION)))
        .collect();
    match omitted.is_empty() {
        true => String::new(),
        false => format!(
            "; cluster settings were left out without --settings, and `trandb setting set` applies them: {}",
            omitted.join(", ")
        ),
    }
}

/// A note on the backup's placement policies that are not in effect. A target is the cluster, or a keyspace of the backup with its new name.
fn omitted_policies<'a>(
    run: &Run,
    source: &Source,
    targets: impl IntoIterator<Item = Option<(KeyspaceId, &'a str)>>,
) -> String {
    let state = run.context.system();
    let in_effect = state.policies();
    let omitted = targets.into_iter().filter_map(|target| {
        let policy = source.metadata.policies.get(&target.map(|(id, _)| id))?;
        let (restored, name) = match target {
            Some((_, name)) => (Some(*state.keyspaces.get(name)?), format!("keyspace {name}")),
            None => (None, "cluster".to_owned()),
        };
        (in_effect.get(&restored) != Some(policy)).then(|| format!("{name} ({policy})"))
    });
    match Vec::from_iter(omitted).join(", ") {
        omitted if omitted.is_empty() => omitted,
        omitted => format!(
            "; placement policies were left out, and `trandb cluster policy set` applies them: {omitted:.1000}"
        ),
    }
}

async fn keyspace(run: &Run, source: &Source, name: &str, new_name: &str) -> Result<String, Error> {
    let (id, definition) = source.keyspace(name)?;
    let mut loader = source
        .stage(run, BTreeMap::from([(id, NewKeyspace { name: new_name.to_owned(), ..definition.clone() })]))
        .await?;
    loader.adopt_policies(&source.metadata.policies);
    source.load(run, &loader).await?;
    loader.publish(None, None).await?;
    Ok(omitted_policies(run, source, [Some((id, new_name))])
        + &missing_groups(run, std::iter::once(definition)))
}

/// The cluster refuses the writes of clients while this job is active.
async fn cluster(run: &Run, source: &Source) -> Result<String, Error> {
    let no_settings = || {
        Error::invalid(
            "the backup lacks the cluster settings of that moment (an earlier format, or too many changes): omit --settings",
        )
    };
    let settings = run
        .job()?
        .options
        .restores_settings
        .then(|| source.settings().ok_or_else(no_settings))
        .transpose()?;
    let check_empty =
        || persist(|context| Box::pin(async move { JobAdmin::of(&run.kv).check_empty(&context).await }));
    run.wait_for_propagation(run.context.system().epoch).await;
    check_empty().await?;

    let mut keyspaces = source.metadata.keyspaces.clone();
    keyspaces.retain(|_, keyspace| !is_hidden(&keyspace.name));
    let mut loader = source.stage(run, keyspaces).await?;
    loader.settings = settings;
    loader.adopt_policies(&source.metadata.policies);
    source.load(run, &loader).await?;
    outdate_caches(run, source, &loader).await?;

    check_empty().await?;
    loader.publish(Some(source.metadata.access.clone()), None).await?;
    run.expire_catalogs(false).await;

    let restored = source.metadata.keyspaces.iter().map(|(id, keyspace)| Some((*id, keyspace.name.as_str())));
    Ok(omitted_settings(run, source)
        + &omitted_policies(run, source, std::iter::once(None).chain(restored))
        + &missing_groups(run, source.metadata.keyspaces.values()))
}

/// If this cluster has had SQL objects, its nodes may cache a catalog and sequence values with the same numbers as the restored ones.
async fn outdate_caches(run: &Run, source: &Source, loader: &Loader<'_>) -> Result<(), Error> {
    let own = persist(|context| {
        Box::pin(async move { run.kv.value_at((SQL_CATALOG, CATALOG_VERSION), None, &context).await })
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
