//! Reads and checks every file of a range of backups.

use super::listing::{Listed, manifest_name};
use super::repository::MISSING;
use super::{CONCURRENT_MANIFESTS, Damage, Repository};
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, TryStreamExt, stream};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use trandb_cluster::Error;
use trandb_cluster::backup::{DataFile, Manifest};
use trandb_cluster::metadata::Metadata;

/// The stored size of the data files that are read concurrently, and their highest number.
const CONCURRENT_BYTES: u64 = 10 << 20;
const CONCURRENT_FILES_MAX: u64 = 16;

/// Problems that a report keeps.
const PROBLEMS_MAX: usize = 20;

/// Receives the stored size of each data file that was read.
pub type OnRead<'a> = &'a (dyn Fn(u64) + Send + Sync);

/// The result of a verification.
#[derive(Debug, Default)]
pub struct Report {
    /// The backups that can be restored, in order.
    pub restorable: Vec<RangeInclusive<u64>>,
    /// The first problems, each with the number of its backup.
    pub problems: Vec<(u64, Damage)>,
    /// The number of data files.
    pub files: usize,
}

/// The state between two manifests.
#[derive(Default)]
struct Walk {
    report: Report,
    /// The previous manifest, if it is readable.
    previous: Option<Manifest>,
    /// The keyspaces and users at its end, if it can be restored.
    metadata: Option<Metadata>,
}

impl Walk {
    fn problem(&mut self, number: u64, damage: Damage) {
        self.metadata = None;
        if self.report.problems.len() < PROBLEMS_MAX {
            self.report.problems.push((number, damage));
        }
    }

    fn unreadable(&mut self, number: u64, damage: Damage) {
        self.previous = None;
        self.problem(number, damage);
    }

    fn missing(&mut self, repository: &Repository, numbers: std::ops::Range<u64>) {
        for number in numbers.take(PROBLEMS_MAX) {
            self.unreadable(number, repository.damage(&manifest_name(number), MISSING));
        }
    }

    fn visit(
        &mut self,
        repository: &Repository,
        mut manifest: Manifest,
        is_first: bool,
        damaged: &[(u64, Damage)],
    ) {
        let number = manifest.number;
        if manifest.since.is_none() {
            self.metadata = manifest.metadata.take();
        } else if self.previous.as_ref().map_or(is_first, |previous| !manifest.follows(previous)) {
            self.problem(number, repository.broken_chain(number));
        }
        let replay = |metadata: &mut Metadata| {
            manifest.changes.iter().try_for_each(|entry| metadata.apply(&entry.change))
        };
        if let Some(Err(why)) = self.metadata.as_mut().map(replay) {
            self.problem(
                number,
                repository.damage(&manifest_name(number), format!("is inconsistent: {why}")),
            );
        }
        for (_, damage) in damaged.iter().filter(|(backup, _)| *backup == number) {
            self.problem(number, damage.clone());
        }

        if self.metadata.is_some() {
            let continued = self.report.restorable.pop_if(|range| *range.end() + 1 == number);
            self.report.restorable.push(continued.map_or(number, |range| *range.start())..=number);
        }
        self.report.files += manifest.files.len();
        self.previous = Some(manifest);
    }
}

impl Repository {
    /// Verifies the backups with these numbers.
    ///
    /// # Errors
    /// As [`Self::manifest`].
    pub fn verify<'a>(
        &'a self,
        numbers: RangeInclusive<u64>,
        on_read: OnRead<'a>,
    ) -> BoxFuture<'a, Result<Report, Error>> {
        Box::pin(async move {
            let listed = self.list_manifests(*numbers.start()).await?;
            self.verify_listed(&listed, numbers, false, on_read).await
        })
    }

    /// The stored size of the data files from this backup on.
    ///
    /// # Errors
    /// The store fails.
    pub fn bytes_from(&self, number: u64) -> BoxFuture<'_, Result<u64, Error>> {
        Box::pin(
            async move { Ok(self.list_data(number).await?.values().map(|file| file.bytes).sum::<u64>()) },
        )
    }

    /// The number of the newest backup that verifies.
    ///
    /// # Errors
    /// As [`Self::manifest`].
    pub fn newest_restorable<'a>(&'a self, on_read: OnRead<'a>) -> BoxFuture<'a, Result<Option<u64>, Error>> {
        Box::pin(async move {
            let (listed, mut end) = (self.list_manifests(1).await?, u64::MAX);
            while let Some(last) = self.last_readable(&listed, end).await? {
                let report = self.verify_listed(&listed, last.base..=last.number, true, on_read).await?;
                if let Some(range) = report.restorable.last() {
                    return Ok(Some(*range.end()));
                }
                end = last.base - 1;
            }
            Ok(None)
        })
    }

    pub(super) async fn verify_listed(
        &self,
        listed: &BTreeMap<u64, Listed>,
        numbers: RangeInclusive<u64>,
        stops_at_problem: bool,
        on_read: OnRead<'_>,
    ) -> Result<Report, Error> {
        let present: Vec<u64> = listed.range(numbers.clone()).map(|(number, _)| *number).collect();
        let (mut walk, mut expected) = (Walk::default(), *numbers.start());
        for chunk in present.chunks(CONCURRENT_MANIFESTS) {
            let manifests = self.manifests(chunk).await?;
            let mut files = Vec::new();
            for manifest in manifests.iter().flatten() {
                files.extend(manifest.files.iter().map(|file| (manifest.number, file.clone())));
            }
            let damaged = self.damaged_files(files, on_read).await?;

            for (&number, manifest) in chunk.iter().zip(manifests) {
                walk.missing(self, expected..number);
                match manifest {
                    Ok(manifest) => walk.visit(self, manifest, number == *numbers.start(), &damaged),
                    Err(damage) => walk.unreadable(number, damage),
                }
                expected = number + 1;
            }
            if stops_at_problem && !walk.report.problems.is_empty() {
                return Ok(walk.report);
            }
        }
        walk.missing(self, expected..*numbers.end() + 1);
        Ok(walk.report)
    }

    fn damaged_files<'a>(
        &'a self,
        files: Vec<(u64, DataFile)>,
        on_read: OnRead<'a>,
    ) -> BoxFuture<'a, Result<Vec<(u64, Damage)>, Error>> {
        let largest = files.iter().map(|(_, file)| file.bytes).max().unwrap_or_default();
        let at_once = (CONCURRENT_BYTES / largest.max(1)).clamp(1, CONCURRENT_FILES_MAX) as usize;
        let reads = stream::iter(files).map(move |(number, file)| async move {
            let checked = self.check_data(&file).await?;
            on_read(file.bytes);
            Ok::<_, Error>(checked.err().map(|damage| (number, damage)))
        });
        let damaged = reads.buffered(at_once).try_filter_map(|damage| std::future::ready(Ok(damage)));
        Box::pin(damaged.try_collect::<Vec<_>>())
    }
}
