//! Deletes expired chains, and the files of interrupted backups.
//!
//! A file is deleted only if an intact manifest lists it, or if it passes its checksum with this destination's key. A chain is deleted only
//! after this same run has verified a newer one: an earlier verification would not reveal later damage. A run with no chain to delete reads
//! only a few manifests.

use super::chains::Neighbors;
use super::listing::{DataId, Listed, data_name, manifest_name, parse_data_name};
use super::{CONCURRENT_MANIFESTS, Damage, OnRead, Repository, is_destination_full};
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, TryStreamExt, stream};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use trandb_cluster::{Error, Timestamp};

/// Files that are deleted concurrently.
const CONCURRENT_DELETES: usize = 8;

/// The retained backups that are searched for the files of interrupted runs: the newest ones, and those with files of several runs.
/// Other such files are deleted with their chain.
const SEARCHED_NEWEST: usize = 8;
const SEARCHED_REPEATED: usize = 32;

/// The result of pruning.
#[derive(Debug, Default)]
pub struct Pruned {
    /// The number of deleted backups.
    pub deleted: usize,
    /// Expired chains were kept, because this damage prevents a newer one from verifying.
    pub obstacle: Option<Damage>,
    /// An expired manifest that cannot be read. The files of such a chain stay.
    pub unreadable: Option<Damage>,
}

/// The files of expired chains that can be deleted.
#[derive(Default)]
struct Expired {
    manifests: Vec<u64>,
    data: Vec<DataId>,
    unreadable: Option<Damage>,
}

impl Repository {
    /// Deletes the chains that are not needed to restore any time from `keep_from` on. See the module.
    ///
    /// # Errors
    /// A marker is damaged, the key is wrong, or the store fails.
    pub fn prune<'a>(
        &'a self,
        keep_from: Timestamp,
        on_read: OnRead<'a>,
    ) -> BoxFuture<'a, Result<Pruned, Error>> {
        Box::pin(async move {
            let extent = self.existing().await?;
            if let Some(damage) = extent.damage.first() {
                return Err(Error::invalid(format!("{damage}: `trandb backup create --full` repairs it")));
            }
            let (oldest, latest) = extent.numbers.into_inner();
            let (listed, data) = (self.list_manifests(1).await?, self.list_data(1).await?);
            let mut first = match self.neighbors(&listed, oldest..=latest, keep_from).await? {
                Neighbors { after: Some(after), unreadable: None, .. } => after.base.max(oldest),
                Neighbors { before, .. } => before.map_or(oldest, |before| before.base.max(oldest)),
            };

            let mut expired = self.expired(&listed, &data, first).await?;
            let mut obstacle = None;
            if first > oldest || !expired.manifests.is_empty() || !expired.data.is_empty() {
                let (verified, damage) = self.newest_verified(&listed, oldest..=latest, on_read).await?;
                if verified < first {
                    (first, obstacle) = (verified, damage);
                    expired.manifests.retain(|number| *number < first);
                    expired.data.retain(|(number, _)| *number < first);
                }
            }

            self.delete_expired(&expired, (first > oldest).then_some(first)).await?;
            // Files with a higher number belong to a backup that may still be running.
            self.delete_abandoned(&data, first.max(oldest)..=latest).await?;
            Ok(Pruned { deleted: expired.manifests.len(), obstacle, unreadable: expired.unreadable })
        })
    }

    /// The first number of the newest chain that verifies, or zero, and the first damage found in a newer one.
    async fn newest_verified(
        &self,
        listed: &BTreeMap<u64, Listed>,
        numbers: RangeInclusive<u64>,
        on_read: OnRead<'_>,
    ) -> Result<(u64, Option<Damage>), Error> {
        let (mut end, mut damage) = (*numbers.end(), None);
        while end >= *numbers.start() {
            let base = self.last_readable(listed, end).await?.map_or(*numbers.start(), |last| last.base);
            let report = self.verify_listed(listed, base..=end, true, on_read).await?;
            match report.problems.into_iter().next() {
                Some((_, found)) => damage = damage.or(Some(found)),
                None => return Ok((base, damage)),
            }
            end = base - 1;
        }
        Ok((0, damage))
    }

    /// Finds the files of the backups before `first`, except those of chains with an unreadable manifest.
    async fn expired(
        &self,
        listed: &BTreeMap<u64, Listed>,
        data: &BTreeMap<DataId, Listed>,
        first: u64,
    ) -> Result<Expired, Error> {
        let numbers: Vec<u64> = listed.range(..first).map(|(number, _)| *number).collect();
        let (mut bases, mut referenced) = (BTreeMap::<u64, u64>::new(), BTreeSet::<DataId>::new());
        let mut expired = Expired::default();
        for chunk in numbers.chunks(CONCURRENT_MANIFESTS) {
            for manifest in self.manifests(chunk).await? {
                match manifest {
                    Ok(manifest) => {
                        bases.insert(manifest.number, manifest.base);
                        referenced
                            .extend(manifest.files.iter().filter_map(|file| parse_data_name(&file.name)));
                    }
                    Err(damage) => expired.unreadable = Some(damage),
                }
            }
        }

        // An unreadable manifest belongs to the chain of the next one if that chain starts early enough, and otherwise perhaps to the previous.
        let chain_of = |number: &u64| {
            let next = bases.range(*number..).next().filter(|(_, base)| *base <= number);
            next.or_else(|| bases.range(..*number).next_back()).map(|(_, base)| *base)
        };
        let kept: BTreeSet<u64> =
            numbers.iter().filter(|number| !bases.contains_key(*number)).filter_map(chain_of).collect();
        let is_deleted = |number: &u64| {
            bases.get(number).map_or(!listed.contains_key(number), |base| !kept.contains(base))
        };
        expired.manifests = numbers.iter().copied().filter(is_deleted).collect();

        let candidates: Vec<DataId> = data
            .range(..(first, 0))
            .map(|(file, _)| *file)
            .filter(|(number, _)| is_deleted(number))
            .collect();
        for file in candidates {
            if referenced.contains(&file) || self.is_own(file).await {
                expired.data.push(file);
            }
        }
        Ok(expired)
    }

    /// Whether a file that no manifest lists was written by a backup with this destination's key.
    async fn is_own(&self, file: DataId) -> bool {
        matches!(self.read(&data_name(file), None, |_| Ok(())).await, Ok(Ok(())))
    }

    /// The manifests are deleted last, because they identify the data files if the run is interrupted.
    async fn delete_expired(&self, expired: &Expired, mut oldest: Option<u64>) -> Result<(), Error> {
        // From this write on the older backups do not exist, whether their files do or not. On a full disk it must wait for the deletes.
        if let Some(number) = oldest {
            match self.set_oldest(number).await {
                Err(error) if is_destination_full(&error) => {}
                Err(error) => return Err(error),
                Ok(()) => oldest = None,
            }
        }
        self.delete_all(expired.data.iter().copied().map(data_name).collect()).await?;
        self.delete_all(expired.manifests.iter().copied().map(manifest_name).collect()).await?;
        match oldest {
            Some(number) => self.set_oldest(number).await,
            None => Ok(()),
        }
    }

    /// Deletes data files that the manifest with their number does not list. Their run has ended, or can no longer commit.
    async fn delete_abandoned(
        &self,
        data: &BTreeMap<DataId, Listed>,
        numbers: RangeInclusive<u64>,
    ) -> Result<(), Error> {
        for number in searched_backups(data, numbers) {
            let Ok(manifest) = self.manifest(number).await? else { continue };
            let referenced: BTreeSet<DataId> =
                manifest.files.iter().filter_map(|file| parse_data_name(&file.name)).collect();
            for (&file, _) in data.range((number, 0)..=(number, u64::MAX)) {
                if !referenced.contains(&file) && self.is_own(file).await {
                    self.delete(&data_name(file)).await?;
                }
            }
        }
        Ok(())
    }

    /// Deletes files by name.
    ///
    /// # Errors
    /// The store fails.
    pub fn delete_all(&self, names: Vec<String>) -> BoxFuture<'_, Result<(), Error>> {
        let deletes = stream::iter(names).map(move |name| async move { self.delete(&name).await });
        Box::pin(deletes.buffer_unordered(CONCURRENT_DELETES).try_collect::<()>())
    }
}

fn searched_backups(data: &BTreeMap<DataId, Listed>, numbers: RangeInclusive<u64>) -> BTreeSet<u64> {
    let mut runs: Vec<(u64, u64)> = data
        .keys()
        .filter(|(number, _)| numbers.contains(number))
        .map(|(number, id)| (*number, id >> 32))
        .collect();
    runs.dedup();
    let backups = || runs.chunk_by(|one, next| one.0 == next.0).rev();
    let repeated = backups().filter(|runs| runs.len() > 1).take(SEARCHED_REPEATED);
    backups().take(SEARCHED_NEWEST).chain(repeated).map(|runs| runs[0].0).collect()
}
