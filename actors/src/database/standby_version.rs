//! Withholds from a standby what its cluster version cannot hold, so that it waits for its own upgrade instead of misreading data.
//!
//! Version 7 reads the rows of version 8. It cannot hold login restrictions, nor some stored SQL definitions.
//! Version 9 cannot read the large values that version 10 stores out of line, and version 10 lacks the SQL objects of version 11.

use super::{Database, RequestContext};
use bytes::Bytes;
use std::collections::BTreeMap;
use trandb_backend::CATALOG_OBJECTS;
use trandb_cluster::access::{Access, AccessCommand};
use trandb_cluster::feed::FeedPosition;
use trandb_cluster::history::KeyVersion;
use trandb_cluster::keyspace::{SQL_CATALOG, SQL_LARGE_VALUES, SQL_PREFIX};
use trandb_cluster::metadata::MetadataChange;
use trandb_cluster::replication::ReplicationResponse;
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::{Error, Timestamp};

const LOGIN: &str = "a login restriction";

fn needs_version_8(feature: &str) -> Error {
    needs_version(ClusterVersion::V8, feature)
}

fn needs_version(version: ClusterVersion, feature: &str) -> Error {
    let version = version.number();
    Error::invalid(format!(
        "{feature} needs cluster version {version}, so the standby waits: upgrade it, and run `trandb cluster upgrade finalize` there"
    ))
}

fn check_logins(access: &Access) -> Result<(), Error> {
    match access.users.values().all(|user| user.login.is_unrestricted()) {
        true => Ok(()),
        false => Err(needs_version_8(LOGIN)),
    }
}

fn is_rename(change: &MetadataChange) -> bool {
    matches!(change, MetadataChange::Access(_, AccessCommand::Rename { .. }))
}

fn limit_change(change: &mut MetadataChange) -> Result<(), Error> {
    match change {
        MetadataChange::Access(_, command) => match command {
            AccessCommand::SetLogin { login, .. } if login.is_unrestricted() => {
                // The standby has no restriction to lift, and cannot decode this command.
                *command = AccessCommand::ChangeAcls(Vec::new());
                Ok(())
            }
            AccessCommand::SetLogin { .. } => Err(needs_version_8(LOGIN)),
            _ => Ok(()),
        },
        MetadataChange::MergeAccess(access) => check_logins(access),
        MetadataChange::SetAccess(_) => Err(needs_version_8("a replacement of all users")),
        MetadataChange::Keyspace(..) | MetadataChange::Policy(..) => Ok(()),
    }
}

impl Database {
    /// Whether this cluster has a version that the standby lacks.
    fn is_ahead_of(&self, standby_version: u32, version: ClusterVersion) -> bool {
        self.context.cluster_version() >= version && standby_version < version.number()
    }

    /// Ends a page of changes before the first transaction that the standby cannot hold. Fails if nothing is left.
    pub(super) async fn limit_to_version(
        &self,
        response: &mut ReplicationResponse,
        standby_version: u32,
        context: &RequestContext,
    ) -> Result<(), Error> {
        match response {
            ReplicationResponse::Metadata(change)
                if matches!(**change, MetadataChange::Policy(..))
                    && self.is_ahead_of(standby_version, ClusterVersion::V11) =>
            {
                // Standbys skip this entry, and this one cannot decode it.
                **change = MetadataChange::Access(0, AccessCommand::ChangeAcls(Vec::new()));
                Ok(())
            }
            ReplicationResponse::Metadata(change)
                if is_rename(change) && self.is_ahead_of(standby_version, ClusterVersion::V11) =>
            {
                Err(needs_version(ClusterVersion::V11, "renaming a role"))
            }
            ReplicationResponse::Metadata(change)
                if self.is_ahead_of(standby_version, ClusterVersion::V8) =>
            {
                limit_change(change)
            }
            ReplicationResponse::Changes { versions, position, origin, .. } => {
                let Some((at, refusal)) =
                    self.first_too_new((versions, None), standby_version, context).await?
                else {
                    return Ok(());
                };
                versions.retain(|version| version.timestamp < at);
                let last = versions.last().ok_or(refusal)?.timestamp;
                (*position, *origin) =
                    (FeedPosition::after(last), self.context.system().timelines.origin(last));
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Checks that the standby can hold the users, and a page of the snapshot at `at`.
    pub(super) async fn check_copy_version(
        &self,
        (versions, at): (&[KeyVersion], Timestamp),
        standby_version: u32,
        context: &RequestContext,
    ) -> Result<(), Error> {
        if self.is_ahead_of(standby_version, ClusterVersion::V8) {
            check_logins(&self.context.system().access)?;
        }
        self.first_too_new((versions, Some(at)), standby_version, context)
            .await?
            .map_or(Ok(()), |(_, refusal)| Err(refusal))
    }

    /// Finds the first commit that the standby cannot hold.
    async fn first_too_new(
        &self,
        (versions, snapshot): (&[KeyVersion], Option<Timestamp>),
        standby_version: u32,
        context: &RequestContext,
    ) -> Result<Option<(Timestamp, Error)>, Error> {
        let mut found = Vec::new();
        if [ClusterVersion::V8, ClusterVersion::V11]
            .into_iter()
            .any(|version| self.is_ahead_of(standby_version, version))
        {
            found.extend(self.first_later_definition((versions, snapshot), standby_version, context).await?);
        }
        if self.is_ahead_of(standby_version, ClusterVersion::V10) {
            let refusal = |at| (at, needs_version(ClusterVersion::V10, "a large SQL value"));
            found.extend(self.first_large_value(versions).map(refusal));
        }
        Ok(found.into_iter().min_by_key(|(at, _)| *at))
    }

    fn first_large_value(&self, versions: &[KeyVersion]) -> Option<Timestamp> {
        let system = self.context.system();
        let is_large = |version: &&KeyVersion| {
            version.key.user_key().starts_with(SQL_LARGE_VALUES)
                && system
                    .keyspaces
                    .iter()
                    .any(|(name, id)| *id == version.key.keyspace() && name.starts_with(SQL_PREFIX))
        };
        versions.iter().filter(is_large).map(|version| version.timestamp).min()
    }

    /// Finds the first commit with a definition of a later version. Each is read in the catalog of its commit, or of a `snapshot`.
    async fn first_later_definition(
        &self,
        (versions, snapshot): (&[KeyVersion], Option<Timestamp>),
        standby_version: u32,
        context: &RequestContext,
    ) -> Result<Option<(Timestamp, Error)>, Error> {
        let Ok(catalog) = self.keyspace(Some(SQL_CATALOG)) else { return Ok(None) };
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
            if let Some((feature, version)) =
                self.catalog_at(at, context).await?.later_feature(standby_version, &keys)
            {
                let version = ClusterVersion::try_from(version).map_err(Error::invalid)?;
                return Ok(Some((
                    at,
                    needs_version(version, &format!("{feature} in a stored SQL definition")),
                )));
            }
        }
        Ok(None)
    }
}
