//! The names of a destination's files, and listings of them. A file with any other name is foreign, and is ignored.

use super::Repository;
use futures_util::TryStreamExt;
use object_store::ObjectMeta;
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
    /// The manifests from this number on, each with a fingerprint that changes when the file is rewritten.
    pub(super) async fn list_manifests(&self, from: u64) -> Result<BTreeMap<u64, u64>, Error> {
        let entry = |file: &ObjectMeta| {
            let number = parse_manifest_name(file.location.as_ref())?;
            Some((number, xxh3_64(format!("{:?}", (file.size, file.last_modified, &file.e_tag)).as_bytes())))
        };
        Ok(self.list(MANIFESTS, from, entry).await?.split_off(&from))
    }

    /// The data files of the backups from this number on, with their sizes.
    pub(super) async fn list_data(&self, from: u64) -> Result<BTreeMap<DataId, u64>, Error> {
        let entry = |file: &ObjectMeta| Some((parse_data_name(file.location.as_ref())?, file.size));
        Ok(self.list(DATA, from, entry).await?.split_off(&(from, 0)))
    }

    /// The result may include files before `from`.
    async fn list<K: Ord>(
        &self,
        folder: &str,
        from: u64,
        entry: fn(&ObjectMeta) -> Option<(K, u64)>,
    ) -> Result<BTreeMap<K, u64>, Error> {
        let prefix = Path::from(folder);
        let mut listing = match from {
            0 | 1 => self.store.list(Some(&prefix)),
            _ => {
                self.store.list_with_offset(Some(&prefix), &Path::from(format!("{folder}/{:020}", from - 1)))
            }
        };
        let mut files = BTreeMap::new();
        let unlisted =
            |error: object_store::Error| self.file_error(folder, format!("cannot be listed: {error}"));
        while let Some(file) = listing.try_next().await.map_err(unlisted)? {
            files.extend(entry(&file));
        }
        Ok(files)
    }
}
