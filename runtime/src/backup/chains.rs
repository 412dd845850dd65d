//! Finds the backups that a moment needs, and deletes those that no retained moment needs.

use super::Repository;
use super::repository::{DATA, MANIFESTS, OLDEST};
use crate::calendar::format_time;
use futures_util::future::BoxFuture;
use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use trandb_cluster::backup::Manifest;
use trandb_cluster::jobs::RestorePoint;
use trandb_cluster::{Error, Timestamp};

/// Files that are read or deleted concurrently.
const CONCURRENCY: usize = 8;

impl Repository {
    /// The manifests with these numbers, in order.
    pub fn manifests(
        &self,
        numbers: RangeInclusive<u64>,
    ) -> impl Stream<Item = Result<Manifest, Error>> + Send {
        stream::iter(numbers).map(|number| self.manifest(number)).buffered(CONCURRENCY)
    }

    /// The first backup that ends at or after `at`, or else the last one.
    async fn first_reaching(&self, numbers: RangeInclusive<u64>, at: Timestamp) -> Result<Manifest, Error> {
        let (mut low, mut high) = numbers.into_inner();
        while low < high {
            let middle = low.midpoint(high);
            match self.manifest(middle).await?.upto < at {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        self.manifest(low).await
    }

    /// The chain that restores a moment, and the moment's timestamp.
    ///
    /// # Errors
    /// No backup covers it, or a manifest is missing or damaged.
    pub fn chain_for(&self, point: RestorePoint) -> BoxFuture<'_, Result<(Vec<Manifest>, Timestamp), Error>> {
        Box::pin(async move {
            let last = match point {
                RestorePoint::Backup(number) => self.manifest(number).await?,
                RestorePoint::Latest => self.manifest(*self.existing_numbers().await?.end()).await?,
                RestorePoint::At(at) => self.first_reaching(self.existing_numbers().await?, at).await?,
            };
            let at = if let RestorePoint::At(at) = point { at } else { last.upto };
            if at > last.upto || last.since.is_none() && at < last.upto {
                let side = if at > last.upto { "latest" } else { "next" };
                return Err(Error::not_found(format!(
                    "no backup covers {}: the {side} moment that can be restored is {}",
                    format_time(at),
                    format_time(last.upto)
                )));
            }

            let chain: Vec<Manifest> = self.manifests(last.base..=last.number).try_collect().await?;
            match chain.windows(2).find(|pair| !pair[1].follows(&pair[0])) {
                Some(pair) => Err(self.broken_chain(pair[1].number)),
                None => Ok((chain, at)),
            }
        })
    }

    /// Deletes the chains that no moment from `keep_from` on needs, and the files of interrupted backups. The newest chain always stays.
    /// Returns the number of deleted backups.
    ///
    /// # Errors
    /// A retained manifest cannot be read, in which case nothing is deleted, or a file cannot be deleted.
    pub fn prune(&self, keep_from: Timestamp) -> BoxFuture<'_, Result<u64, Error>> {
        Box::pin(async move {
            let numbers = self.existing_numbers().await?;
            let (oldest, latest) = (*numbers.start(), *numbers.end());
            let first = self.first_reaching(numbers, keep_from).await?.base.max(oldest);
            let mut referenced = BTreeSet::new();
            let mut manifests = std::pin::pin!(self.manifests(first..=latest));
            while let Some(manifest) = manifests.try_next().await? {
                referenced.extend(manifest.files.into_iter().map(|file| file.name));
            }

            // From this write on the older backups do not exist, whether their files do or not.
            if first > oldest {
                self.set_marker(OLDEST, first).await?;
            }
            self.delete_where(MANIFESTS, |_, number| number < first).await?;
            // Files with a higher number belong to a backup that may still be running.
            self.delete_where(DATA, |name, number| number <= latest && !referenced.contains(name)).await?;
            Ok(first - oldest)
        })
    }

    /// Deletes files of a folder by their name and their backup's number. Files that no backup wrote are left alone.
    async fn delete_where(
        &self,
        folder: &str,
        is_garbage: impl Fn(&str, u64) -> bool + Sync,
    ) -> Result<(), Error> {
        let mut listing = self.store.list(Some(&Path::from(folder)));
        let mut garbage = Vec::new();
        let unlisted = |error| self.file_error(folder, format!("cannot be listed: {error}"));
        while let Some(file) = listing.try_next().await.map_err(unlisted)? {
            let name = file.location.to_string();
            let digits = name.get(folder.len() + 1..).and_then(|rest| rest.split('-').next());
            let number = digits.filter(|digits| digits.len() == 20).and_then(|digits| digits.parse().ok());
            garbage.extend(number.is_some_and(|number| is_garbage(&name, number)).then_some(name));
        }
        let deletes = stream::iter(garbage).map(|name| async move { self.delete(&name).await });
        deletes.buffer_unordered(CONCURRENCY).try_collect().await
    }
}
