//! Withholds data that a standby's cluster version does not support, so that it waits for its own upgrade instead of misreading the data.
//!
//! A standby of the previous version lacks some stored SQL definitions. An older one receives nothing.

use super::Replication;
use crate::sql_catalog::CatalogReader;
use bytes::Bytes;
use std::collections::BTreeMap;
use trandb_backend::{CATALOG_OBJECTS, RequestContext};
use trandb_cluster::access::AccessCommand;
use trandb_cluster::feed::FeedPosition;
use trandb_cluster::history::KeyVersion;
use trandb_cluster::keyspace::SQL_CATALOG;
use trandb_cluster::metadata::MetadataChange;
use trandb_cluster::replication::ReplicationResponse;
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::{Error, Timestamp};

fn needs_version(version: ClusterVersion, feature: &str) -> Error {
    Error::with_remedy(format!(
        "{feature} needs cluster version {version}, so the standby waits: upgrade it, and run `trandb cluster upgrade finalize` there"
    ))
}

fn check_served(standby_version: u32) -> Result<(), Error> {
    match standby_version < ClusterVersion::PREVIOUS.number() {
        true => Err(needs_version(ClusterVersion::PREVIOUS, "following this primary")),
        false => Ok(()),
    }
}

impl Replication<'_> {
    /// Ends a page of changes before the first transaction that the standby cannot hold. Fails if nothing is left.
    pub(super) async fn limit_to_version(
        self,
        response: &mut ReplicationResponse,
        standby_version: u32,
        context: &RequestContext,
    ) -> Result<(), Error> {
        check_served(standby_version)?;
        if let ReplicationResponse::Metadata(change) = response
            && matches!(**change, MetadataChange::Access(_, AccessCommand::All(_)))
            && standby_version < ClusterVersion::V13.number()
        {
            return Err(needs_version(ClusterVersion::V13, "a change of roles through SQL"));
        }
        if let ReplicationResponse::Changes { versions, position, origin, .. } = response
            && let Some((at, refusal)) =
                self.first_too_new((versions, None), standby_version, context).await?
        {
            versions.retain(|version| version.timestamp < at);
            let last = versions.last().ok_or(refusal)?.timestamp;
            (*position, *origin) = (FeedPosition::after(last), self.context.system().timelines.origin(last));
        }
        Ok(())
    }

    /// Checks that the standby can hold a page of the snapshot at `at`.
    pub(super) async fn check_copy_version(
        self,
        (versions, at): (&[KeyVersion], Timestamp),
        standby_version: u32,
        context: &RequestContext,
    ) -> Result<(), Error> {
        check_served(standby_version)?;
        self.first_too_new((versions, Some(at)), standby_version, context)
            .await?
            .map_or(Ok(()), |(_, refusal)| Err(refusal))
    }

    /// Finds the first commit with a definition that the standby lacks. Each is read in the catalog of its commit, or of a `snapshot`.
    async fn first_too_new(
        self,
        (versions, snapshot): (&[KeyVersion], Option<Timestamp>),
        standby_version: u32,
        context: &RequestContext,
    ) -> Result<Option<(Timestamp, Error)>, Error> {
        let own = self.context.cluster_version();
        let Some(catalog) =
            self.kv.keyspace(Some(SQL_CATALOG)).ok().filter(|_| standby_version < own.number())
        else {
            return Ok(None);
        };
        let mut records: BTreeMap<Timestamp, Vec<Bytes>> = BTreeMap::new();
        for version in
            versions.iter().filter(|version| version.key.keyspace() == catalog && version.value.is_some())
        {
            let key = version.key.user_key();
            if key.starts_with(CATALOG_OBJECTS) {
                records.entry(snapshot.unwrap_or(version.timestamp)).or_default().push(key);
            }
        }

        for (at, keys) in records {
            if let Some(feature) =
                CatalogReader::of(self.kv).catalog_at(at, context).await?.new_feature(&keys)
            {
                return Ok(Some((at, needs_version(own, &format!("{feature} in a stored SQL definition")))));
            }
        }
        Ok(None)
    }
}
