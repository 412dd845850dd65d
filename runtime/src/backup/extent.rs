//! Determines which backups a destination has, and which cluster they belong to.
//!
//! A backup writes its data files, then its manifest, and then the marker `latest`. The manifest is created only if there is none with its
//! number, so of two concurrent backups one fails. The markers reveal a missing manifest at either end of the sequence.

use super::listing::{data_name, manifest_name};
use super::repository::Checked;
use super::{Damage, Repository, envelope};
use futures_util::future::BoxFuture;
use std::ops::RangeInclusive;
use trandb_cluster::backup::Manifest;
use trandb_cluster::wire::generic;
use trandb_cluster::{ClusterId, Error, wire};

/// Holds the number of the oldest backup that was not pruned.
const OLDEST: &str = "oldest";

/// Holds the number of the newest backup, or a lower one if a backup was interrupted at its very end. In format 2 it also names the cluster.
const LATEST: &str = "latest";

/// Data files that are tried with the key if no manifest is readable.
const KEY_TRIES_MAX: usize = 4;

/// The backups that a destination should have. A listing replaces a damaged marker.
pub struct Extent {
    /// The backups' numbers. The range is empty if there is no backup.
    pub numbers: RangeInclusive<u64>,
    /// The damaged markers.
    pub damage: Vec<Damage>,
    owner: Option<ClusterId>,
    lacks_oldest: bool,
}

/// The state from which the next backup starts.
pub struct Tip {
    /// The number of that backup.
    pub next: u64,
    /// The newest backup, or the damage that hides it. None in a new destination.
    pub previous: Option<Result<Manifest, Damage>>,
}

impl Repository {
    async fn marker(&self, name: &str) -> Checked<(u64, Option<ClusterId>)> {
        self.read(name, None, |contents| match generic::decode::<(u64, ClusterId)>(contents) {
            Ok((number, cluster)) => Ok((number, Some(cluster))),
            Err(_) => wire::decode::<u64>(contents).map(|number| (number, None)),
        })
        .await
    }

    /// Any cluster that prunes may write this marker, so it keeps the first format.
    pub(super) async fn set_oldest(&self, number: u64) -> Result<(), Error> {
        let file = self.seal(OLDEST, envelope::FIRST_FORMAT, move || wire::encode(&number)).await?;
        self.put(OLDEST, file).await
    }

    async fn set_latest(&self, number: u64, cluster: Option<ClusterId>) -> Result<(), Error> {
        let contents = match cluster {
            Some(cluster) => generic::encode(&(number, cluster)),
            None => wire::encode(&number),
        };
        let file = self.seal(LATEST, envelope::FORMAT, move || contents).await?;
        self.put(LATEST, file).await
    }

    async fn extent(&self) -> Result<Extent, Error> {
        let (oldest, latest) = (self.marker(OLDEST).await?, self.marker(LATEST).await?);
        let (marked, owner) = latest.clone().unwrap_or_default();
        let listed = self.list_manifests(if oldest.is_ok() { marked + 1 } else { 1 }).await?;

        let mut last = marked.max(oldest.as_ref().map_or(0, |(number, _)| number.saturating_sub(1)));
        for &number in listed.keys() {
            // After a gap, only an intact manifest shows that the marker is outdated.
            if number <= last + 1 || latest.is_err() || self.manifest(number).await?.is_ok() {
                last = last.max(number);
            }
        }
        let first = match &oldest {
            Ok((number, _)) => *number,
            Err(_) => listed.keys().next().map_or(last + 1, |first| (last + 1).min(*first)),
        };

        let lacks_oldest = oldest.is_err();
        let damage = oldest.err().into_iter().chain(latest.err()).filter(|_| last > 0).collect();
        Ok(Extent { numbers: first..=last, damage, owner, lacks_oldest })
    }

    /// The extent of a destination that must have a backup.
    ///
    /// # Errors
    /// `not_found` if it has none. The key is wrong, or the store fails.
    pub fn existing(&self) -> BoxFuture<'_, Result<Extent, Error>> {
        Box::pin(async move {
            let extent = self.extent().await?;
            match extent.numbers.is_empty() {
                true => Err(Error::not_found(format!("there is no backup in {}", self.url()))),
                false => Ok(extent),
            }
        })
    }

    /// Checks that a cluster may write backups here. Damage does not prevent that.
    ///
    /// # Errors
    /// An intact file has another key or belongs to another cluster, or the store fails.
    pub fn check_owner(&self, cluster: ClusterId) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move { self.inspect(cluster).await.map(drop) })
    }

    /// Returns the extent and the newest manifest.
    async fn inspect(&self, cluster: ClusterId) -> Result<(Extent, Option<Result<Manifest, Damage>>), Error> {
        let extent = self.extent().await?;
        let newest = match extent.numbers.is_empty() {
            true => None,
            false => Some(self.manifest(*extent.numbers.end()).await?),
        };
        let owner = match (&newest, extent.owner) {
            (Some(Ok(manifest)), _) => Some(manifest.cluster),
            (_, Some(owner)) => Some(owner),
            (_, None) => self.find_owner().await?,
        };
        match owner.filter(|owner| *owner != cluster) {
            Some(other) => Err(Error::invalid(format!(
                "{} has the backups of another cluster, {other}: use a new destination",
                self.url()
            ))),
            None => Ok((extent, newest)),
        }
    }

    /// The cluster of the newest readable manifest. Without one, the data files can still reveal a wrong key.
    async fn find_owner(&self) -> Result<Option<ClusterId>, Error> {
        let listed = self.list_manifests(1).await?;
        if let Some(manifest) = self.last_readable(&listed, u64::MAX).await? {
            return Ok(Some(manifest.cluster));
        }
        for file in self.list_data(1).await?.into_keys().take(KEY_TRIES_MAX) {
            if self.read(&data_name(file), None, |_| Ok(())).await?.is_ok() {
                break;
            }
        }
        Ok(None)
    }

    /// Prepares the destination for a backup of this cluster. The backup's [commit](Self::commit) repairs a damaged `latest`.
    ///
    /// # Errors
    /// As [`Self::check_owner`].
    pub fn prepare(&self, cluster: ClusterId) -> BoxFuture<'_, Result<Tip, Error>> {
        Box::pin(async move {
            let (extent, newest) = self.inspect(cluster).await?;
            let (first, last) = extent.numbers.into_inner();
            if last == 0 {
                // A job is accepted without this check if its bucket is busy at the submission.
                if !self.is_directory() {
                    self.check_writable(false).await?;
                }
                self.set_latest(0, None).await?;
            }
            if extent.lacks_oldest {
                self.set_oldest(first).await?;
            }
            Ok(Tip { next: last + 1, previous: extent.damage.into_iter().next().map(Err).or(newest) })
        })
    }

    /// Completes a backup.
    ///
    /// # Errors
    /// `conflict` if another backup has taken its number.
    pub fn commit<'a>(&'a self, manifest: &'a Manifest) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let (name, contents) = (manifest_name(manifest.number), trandb_codecs::encode(manifest));
            // A number that was pruned is free again, and must not be used.
            let is_taken = self.marker(LATEST).await?.is_ok_and(|(latest, _)| latest >= manifest.number);
            let file = self.seal(&name, envelope::FORMAT, move || contents).await?;
            if is_taken || !self.create(&name, file).await? {
                if !is_taken && self.manifest(manifest.number).await?.is_err() {
                    return Err(self.file_error(
                        &name,
                        "exists, but is not a manifest: delete it, or use a new destination",
                    ));
                }
                return Err(Error::conflict(format!("another backup to {} finished first", self.url())));
            }
            self.set_latest(manifest.number, Some(manifest.cluster)).await
        })
    }
}
