//! Checks the chain that an increment continues: all its manifests are intact, and all its data files exist with their sizes.
//!
//! The check compares two listings with the manifests. A node remembers the manifests that it has read, and reads one again only if the
//! listing shows that it has changed, so a backup every ten seconds reads one manifest. A data file is read only if it was modified
//! after its manifest, which no backup does.

use super::envelope::ALTERED;
use super::listing::{DataId, Listed, data_name, parse_data_name};
use super::repository::{Checked, MISSING};
use super::{CONCURRENT_MANIFESTS, Damage, Repository};
use futures_util::future::BoxFuture;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, PoisonError};
use trandb_cluster::Timestamp;
use trandb_cluster::backup::{DataFile, Manifest};

/// Destinations whose newest chain a node remembers. The least recently used one is forgotten.
const DESTINATIONS_MAX: usize = 16;

/// The part of a manifest that the check needs.
struct Summary {
    listed: Listed,
    /// Its data files that were last modified up to this time are not read.
    trusted_until_us: i64,
    since: Option<Timestamp>,
    upto: Timestamp,
    files: Vec<(DataId, u64)>,
}

type Chain = BTreeMap<u64, Summary>;

/// The manifests that a node has read, by destination.
#[derive(Default)]
pub struct ChainCache(Mutex<VecDeque<(String, Chain)>>);

impl ChainCache {
    fn take(&self, url: &str) -> Chain {
        let mut chains = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let place = chains.iter().position(|(known, _)| known == url);
        place.and_then(|place| chains.remove(place)).map(|(_, chain)| chain).unwrap_or_default()
    }

    fn put(&self, url: &str, chain: Chain) {
        let mut chains = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        chains.push_front((url.to_owned(), chain));
        chains.truncate(DESTINATIONS_MAX);
    }
}

/// A name that no backup can have written becomes an ID that no listing has.
fn sizes(files: &[DataFile]) -> Vec<(DataId, u64)> {
    files.iter().map(|file| (parse_data_name(&file.name).unwrap_or_default(), file.bytes)).collect()
}

impl Repository {
    /// Checks the chain that ends with `last`. See the module.
    ///
    /// # Errors
    /// As [`Self::manifest`].
    pub fn check_base<'a>(&'a self, last: &'a Manifest, cache: &'a ChainCache) -> BoxFuture<'a, Checked<()>> {
        Box::pin(async move {
            let (numbers, listed) = (last.base..=last.number, self.list_manifests(last.base).await?);
            let mut chain = cache.take(self.url());
            chain.retain(|number, summary| {
                numbers.contains(number) && listed.get(number) == Some(&summary.listed)
            });

            let unknown: Vec<u64> = numbers.filter(|number| !chain.contains_key(number)).collect();
            for chunk in unknown.chunks(CONCURRENT_MANIFESTS) {
                for manifest in self.manifests(chunk).await? {
                    let Manifest { number, since, upto, files, .. } = match manifest {
                        Ok(manifest) => manifest,
                        Err(damage) => return Ok(Err(damage)),
                    };
                    let listed = listed.get(&number).copied().unwrap_or_default();
                    chain.insert(
                        number,
                        Summary {
                            listed,
                            trusted_until_us: listed.modified_us,
                            since,
                            upto,
                            files: sizes(&files),
                        },
                    );
                }
            }

            let (data, mut end) = (self.list_data(last.base).await?, None);
            let checked = chain.iter().try_for_each(|(number, summary)| {
                match summary.since == end.replace(summary.upto) {
                    true => self.check_sizes(&summary.files, &data),
                    false => Err(self.broken_chain(*number)),
                }
            });
            let checked =
                if checked.is_ok() { self.check_modified(&mut chain, &data).await? } else { checked };
            cache.put(self.url(), chain);
            Ok(checked)
        })
    }

    /// Reads the data files that were modified after their manifest, or after they were last read.
    async fn check_modified(&self, chain: &mut Chain, data: &BTreeMap<DataId, Listed>) -> Checked<()> {
        for summary in chain.values_mut() {
            let mut newest_us = summary.trusted_until_us;
            for (file, _) in &summary.files {
                let modified_us = data.get(file).map_or(0, |listed| listed.modified_us);
                if modified_us > summary.trusted_until_us
                    && let Err(damage) = self.read(&data_name(*file), None, |_| Ok(())).await?
                {
                    return Ok(Err(damage));
                }
                newest_us = newest_us.max(modified_us);
            }
            summary.trusted_until_us = newest_us;
        }
        Ok(Ok(()))
    }

    /// Checks that the data files of one backup exist with their sizes.
    ///
    /// # Errors
    /// The store fails.
    pub fn check_files<'a>(&'a self, manifest: &'a Manifest) -> BoxFuture<'a, Checked<()>> {
        Box::pin(async move {
            let data = self.list_data(manifest.number).await?;
            Ok(self.check_sizes(&sizes(&manifest.files), &data))
        })
    }

    fn check_sizes(&self, files: &[(DataId, u64)], listed: &BTreeMap<DataId, Listed>) -> Result<(), Damage> {
        files.iter().try_for_each(|(file, bytes)| match listed.get(file) {
            Some(found) if found.bytes == *bytes => Ok(()),
            Some(_) => Err(self.damage(&data_name(*file), ALTERED)),
            None => Err(self.damage(&data_name(*file), MISSING)),
        })
    }
}
