//! Finds the backups needed to restore a point in time.

use super::listing::Listed;
use super::repository::Checked;
use super::{Damage, Repository};
use crate::calendar::format_time;
use futures_util::future::{BoxFuture, try_join_all};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use trandb_cluster::backup::Manifest;
use trandb_cluster::jobs::RestorePoint;
use trandb_cluster::{Error, Timestamp};

/// Manifests that are read concurrently.
pub const CONCURRENT_MANIFESTS: usize = 16;

/// The readable backups on both sides of a point in time.
pub(super) struct Neighbors {
    /// The last one that ends before it.
    pub(super) before: Option<Manifest>,
    /// The first one that ends at or after it.
    pub(super) after: Option<Manifest>,
    /// The first missing or damaged manifest between the two.
    pub(super) unreadable: Option<u64>,
}

impl Repository {
    /// Reads at most [`CONCURRENT_MANIFESTS`] manifests, and returns them in the order of their numbers.
    ///
    /// # Errors
    /// As [`Self::manifest`].
    pub fn manifests(&self, numbers: &[u64]) -> BoxFuture<'_, Result<Vec<Result<Manifest, Damage>>, Error>> {
        let reads: Vec<_> = numbers.iter().map(|number| self.manifest(*number)).collect();
        Box::pin(try_join_all(reads))
    }

    /// The newest readable manifest of a listing, up to this number.
    pub(super) async fn last_readable(
        &self,
        listed: &BTreeMap<u64, Listed>,
        upto: u64,
    ) -> Result<Option<Manifest>, Error> {
        for (&number, _) in listed.range(..=upto).rev() {
            if let Ok(manifest) = self.manifest(number).await? {
                return Ok(Some(manifest));
            }
        }
        Ok(None)
    }

    /// A binary search that steps over unreadable manifests.
    pub(super) async fn neighbors(
        &self,
        listed: &BTreeMap<u64, Listed>,
        numbers: RangeInclusive<u64>,
        at: Timestamp,
    ) -> Result<Neighbors, Error> {
        let (mut low, mut high) = (*numbers.start(), *numbers.end() + 1);
        let (mut before, mut after) = (None::<Manifest>, None::<Manifest>);
        while low < high {
            let (middle, mut found) = (low.midpoint(high), None);
            for (&number, _) in listed.range(middle..high) {
                found = self.manifest(number).await?.ok();
                if found.is_some() {
                    break;
                }
            }
            match found {
                Some(manifest) if manifest.upto < at => (low, before) = (manifest.number + 1, Some(manifest)),
                Some(manifest) => (high, after) = (middle, Some(manifest)),
                None => high = middle,
            }
        }

        let next = before.as_ref().map_or(*numbers.start(), |manifest| manifest.number + 1);
        let end = after.as_ref().map_or(*numbers.end() + 1, |manifest| manifest.number);
        Ok(Neighbors { before, after, unreadable: (next < end).then_some(next) })
    }

    /// The backup in which a restore ends.
    async fn last_for(&self, point: RestorePoint) -> Checked<Manifest> {
        let number = match point {
            RestorePoint::Backup(number) => number,
            RestorePoint::Latest => {
                let extent = self.existing().await?;
                if let Some(damage) = extent.damage.into_iter().next() {
                    return Ok(Err(damage));
                }
                *extent.numbers.end()
            }
            RestorePoint::At(at) => {
                let numbers = self.existing().await?.numbers;
                let (listed, latest) = (self.list_manifests(*numbers.start()).await?, *numbers.end());
                let Neighbors { after, unreadable, .. } = self.neighbors(&listed, numbers, at).await?;
                match after {
                    Some(manifest) if manifest.upto == at || unreadable.is_none() => return Ok(Ok(manifest)),
                    _ => unreadable.unwrap_or(latest),
                }
            }
        };
        self.manifest(number).await
    }

    /// The chain that restores `point`, and the timestamp of that point.
    ///
    /// # Errors
    /// No backup covers it, or as [`Self::manifest`].
    pub fn chain_for(&self, point: RestorePoint) -> BoxFuture<'_, Checked<(Vec<Manifest>, Timestamp)>> {
        Box::pin(async move {
            let last = match self.last_for(point).await? {
                Ok(last) => last,
                Err(damage) => return Ok(Err(damage)),
            };
            let at = if let RestorePoint::At(at) = point { at } else { last.upto };
            if at > last.upto || last.since.is_none() && at < last.upto {
                let (side, advice) =
                    if at > last.upto { ("latest", "; take another backup first") } else { ("next", "") };
                return Err(Error::not_found(format!(
                    "no backup covers {}: the {side} moment that can be restored is {}{advice}",
                    format_time(at),
                    format_time(last.upto)
                )));
            }

            let (numbers, mut chain) = (Vec::from_iter(last.base..=last.number), Vec::<Manifest>::new());
            for chunk in numbers.chunks(CONCURRENT_MANIFESTS) {
                for manifest in self.manifests(chunk).await? {
                    match manifest {
                        Ok(manifest) if chain.last().is_none_or(|previous| manifest.follows(previous)) => {
                            chain.push(manifest)
                        }
                        Ok(manifest) => return Ok(Err(self.broken_chain(manifest.number))),
                        Err(damage) => return Ok(Err(damage)),
                    }
                }
            }
            Ok(Ok((chain, at)))
        })
    }
}
