//! The names of a destination's files, and listings of them. A file with any other name is foreign, and is ignored.

use super::Repository;
use futures_util::TryStreamExt;
use object_store::path::Path;
use std::collections::BTreeMap;
use trandb_cluster::Error;
use xxhash_rust::xxh3::xxh3_64;

const MANIFESTS: &str = "manifests";
const DATA: &str = "data";

/// No backup has a higher number, so arithmetic on listed numbers cannot overflow.
const NUMBER_MAX: u64 = 1 << 62;

/// A data file: the number of its backup, and an ID whose upper half identifies the run that wrote it.
pub(super) type DataId = (u64, u64);

/// A file as a listing shows it.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) struct Listed {
    pub(super) bytes: u64,
    /// By the store's clock.
    pub(super) modified_us: i64,
    etag_hash: u64,
}

pub(super) fn manifest_name(number: u64) -> String {
    format!("{MANIFESTS}/{number:020}")
}

pub(super) fn data_name((number, id): DataId) -> String {
    format!("{DATA}/{number:020}-{id:016x}")
}

fn parse_manifest_name(name: &str) -> Option<u64> {
    let number = name.strip_prefix(MANIFESTS)?.strip_prefix('/')?.parse::<u64>().ok()?;
    (number <= NUMBER_MAX && manifest_name(number) == name).then_some(number)
}

pub(super) fn parse_data_name(name: &str) -> Option<DataId> {
    let (number, id) = name.strip_prefix(DATA)?.strip_prefix('/')?.split_once('-')?;
    let file: DataId = (number.parse().ok()?, u64::from_str_radix(id, 16).ok()?);
    (data_name(file) == name).then_some(file)
}

impl Repository {
    /// The manifests from this number on.
    pub(super) async fn list_manifests(&self, from: u64) -> Result<BTreeMap<u64, Listed>, Error> {
        Ok(self.list(MANIFESTS, from, parse_manifest_name).await?.split_off(&from))
    }

    /// The data files of the backups from this number on.
    pub(super) async fn list_data(&self, from: u64) -> Result<BTreeMap<DataId, Listed>, Error> {
        Ok(self.list(DATA, from, parse_data_name).await?.split_off(&(from, 0)))
    }

    /// The result may include files before `from`.
    async fn list<K: Ord>(
        &self,
        folder: &str,
        from: u64,
        parse: fn(&str) -> Option<K>,
    ) -> Result<BTreeMap<K, Listed>, Error> {
        let prefix = Path::from(folder);
        let mut listing = match from {
            0 | 1 => self.store.list(Some(&prefix)),
            _ => {
                self.store.list_with_offset(Some(&prefix), &Path::from(format!("{folder}/{:020}", from - 1)))
            }
        };
        let mut files = BTreeMap::new();
        let unlisted = |error: object_store::Error| {
            // The listing ends at such a name, so it cannot be skipped.
            let advice = match error {
                object_store::Error::InvalidPath { .. } => "; delete that file, or use a new destination",
                _ => "",
            };
            self.file_error(folder, format!("cannot be listed: {error}{advice}"))
        };
        while let Some(file) = listing.try_next().await.map_err(unlisted)? {
            let etag_hash = xxh3_64(file.e_tag.unwrap_or_default().as_bytes());
            let listed =
                Listed { bytes: file.size, modified_us: file.last_modified.timestamp_micros(), etag_hash };
            files.extend(parse(file.location.as_ref()).map(|key| (key, listed)));
        }
        Ok(files)
    }
}
