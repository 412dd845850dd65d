//! Reads and writes the files of one destination.
//!
//! A backup writes its data files, then its manifest, and then the marker `latest`. The manifest is created only if there is none with its
//! number, so of two concurrent backups one fails. The markers reveal a missing manifest at either end of the sequence.

use super::{envelope, store};
use crate::cipher::KEY_CHARACTERS_MIN;
use crate::pool::Pool;
use crate::random::Random;
use bytes::Bytes;
use futures_util::TryStreamExt;
use futures_util::future::BoxFuture;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, PutMode};
use std::ops::RangeInclusive;
use std::sync::Arc;
use trandb_cluster::backup::{DataFile, Manifest, Record};
use trandb_cluster::jobs::Destination;
use trandb_cluster::system::LEVEL;
use trandb_cluster::{Error, wire};

/// Holds the number of the oldest backup that was not pruned.
pub(super) const OLDEST: &str = "oldest";
/// Holds the number of the newest backup, or a lower one if a backup was interrupted at its very end.
const LATEST: &str = "latest";
pub(super) const MANIFESTS: &str = "manifests";
pub(super) const DATA: &str = "data";

/// Threads that compress and encrypt for one job, at a low priority.
const THREADS: usize = 2;

/// The manifests and data files of one destination.
pub struct Repository {
    pub(super) store: Arc<dyn ObjectStore>,
    url: String,
    key: Option<Arc<str>>,
    random: Random,
    pool: Pool,
}

fn manifest_name(number: u64) -> String {
    format!("{MANIFESTS}/{number:020}")
}

impl Repository {
    /// Opens a destination whose URL is normalized. A missing directory is created if `may_create`.
    ///
    /// # Errors
    /// `invalid` for a short key, missing credentials, or a directory that cannot be used.
    pub fn open<'a>(
        destination: &'a Destination,
        may_create: bool,
        random: &'a Random,
    ) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            let key = destination.key.as_ref().map(|key| Arc::<str>::from(key.0.as_str()));
            if key.as_ref().is_some_and(|key| key.chars().count() < KEY_CHARACTERS_MIN) {
                return Err(Error::invalid(format!(
                    "a backup key needs at least {KEY_CHARACTERS_MIN} characters; `openssl rand -hex 32` creates one"
                )));
            }
            let (pool, opened) = (Pool::threads("backup", THREADS, true), destination.clone());
            let store =
                pool.run(move || store::open(&opened, may_create).map_err(std::io::Error::other)).await;
            let store = store.map_err(|error| Error::invalid(format!("{}: {error}", destination.url)))?;
            Ok(Self { store, url: destination.url.clone(), key, random: random.clone(), pool })
        })
    }

    /// The destination's URL.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Whether it is a directory.
    pub fn is_directory(&self) -> bool {
        store::is_directory(&self.url)
    }

    /// The error for a file. `problem` continues a sentence that starts with its name.
    pub(super) fn file_error(&self, name: &str, problem: impl std::fmt::Display) -> Error {
        Error::invalid(format!("{}/{name} {problem}", self.url.split('?').next().unwrap_or_default()))
    }

    /// Runs work on the job's threads.
    async fn compute<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&str) -> Result<T, String> + Send + 'static,
    ) -> Result<T, Error> {
        let owned = name.to_owned();
        let result = self.pool.run(move || work(&owned).map_err(std::io::Error::other)).await;
        result.map_err(|problem| self.file_error(name, problem))
    }

    async fn seal(
        &self,
        name: &str,
        encode: impl FnOnce() -> Vec<u8> + Send + 'static,
    ) -> Result<Bytes, Error> {
        let (key, mut salt) = (self.key.clone(), envelope::Salt::default());
        self.random.fill(&mut salt);
        let seal = move |name: &str| envelope::seal(name, &encode(), key.as_deref().map(|key| (key, salt)));
        self.compute(name, seal).await.map(Bytes::from)
    }

    async fn decode<T: wire::Message + Send + 'static>(&self, name: &str, file: Bytes) -> Result<T, Error> {
        let key = self.key.clone();
        self.compute(name, move |name| {
            let contents = envelope::open(name, &file, key.as_deref())?;
            T::decode_from(&contents).map_err(|error| format!("cannot be decoded: {error}"))
        })
        .await
    }

    async fn get(&self, name: &str) -> Result<Option<Bytes>, Error> {
        let unreadable = |error| self.file_error(name, format!("cannot be read: {error}"));
        match self.store.get(&Path::from(name)).await {
            Ok(found) if found.meta.size > envelope::FILE_BYTES_MAX as u64 => {
                Err(self.file_error(name, "is too large"))
            }
            Ok(found) => found.bytes().await.map(Some).map_err(unreadable),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(unreadable(error)),
        }
    }

    async fn get_existing(&self, name: &str) -> Result<Bytes, Error> {
        self.get(name).await?.ok_or_else(|| self.file_error(name, "is missing"))
    }

    async fn put(&self, name: &str, file: Bytes) -> Result<(), Error> {
        let written = self.store.put(&Path::from(name), file.into()).await;
        written.map(drop).map_err(|error| self.file_error(name, format!("cannot be written: {error}")))
    }

    pub(super) async fn delete(&self, name: &str) -> Result<(), Error> {
        match self.store.delete(&Path::from(name)).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.file_error(name, format!("cannot be deleted: {error}"))),
        }
    }

    async fn marker(&self, name: &str) -> Result<Option<u64>, Error> {
        match self.get(name).await? {
            Some(file) => self.decode(name, file).await.map(Some),
            None => Ok(None),
        }
    }

    pub(super) async fn set_marker(&self, name: &str, number: u64) -> Result<(), Error> {
        self.put(name, self.seal(name, move || wire::encode(&number)).await?).await
    }

    async fn has_manifests(&self) -> Result<bool, Error> {
        let first = self.store.list(Some(&Path::from(MANIFESTS))).try_next().await;
        first
            .map(|first| first.is_some())
            .map_err(|error| self.file_error(MANIFESTS, format!("cannot be listed: {error}")))
    }

    /// The numbers of the backups; none if there is no backup.
    ///
    /// # Errors
    /// A marker is missing or damaged, or the key is wrong.
    pub fn numbers(&self) -> BoxFuture<'_, Result<Option<RangeInclusive<u64>>, Error>> {
        Box::pin(async move {
            let (oldest, mut latest) = match (self.marker(OLDEST).await?, self.marker(LATEST).await?) {
                (Some(oldest), Some(latest)) => (oldest, latest.max(oldest.saturating_sub(1))),
                (None, None | Some(0)) if !self.has_manifests().await? => return Ok(None),
                (None, _) => return Err(self.file_error(OLDEST, "is missing")),
                (_, None) => return Err(self.file_error(LATEST, "is missing")),
            };
            while self.get(&manifest_name(latest + 1)).await?.is_some() {
                latest += 1;
            }
            Ok((oldest <= latest).then_some(oldest..=latest))
        })
    }

    /// The same for a destination that must have a backup.
    ///
    /// # Errors
    /// As [`Self::numbers`], and `not_found`.
    pub async fn existing_numbers(&self) -> Result<RangeInclusive<u64>, Error> {
        self.numbers().await?.ok_or_else(|| Error::not_found(format!("there is no backup in {}", self.url)))
    }

    /// Returns the newest manifest. A destination without backups is prepared for the first one.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn prepare(&self) -> BoxFuture<'_, Result<Option<Manifest>, Error>> {
        Box::pin(async move {
            if let Some(numbers) = self.numbers().await? {
                return self.manifest(*numbers.end()).await.map(Some);
            }
            self.set_marker(LATEST, 0).await?;
            self.set_marker(OLDEST, 1).await?;
            Ok(None)
        })
    }

    /// Reads a manifest.
    ///
    /// # Errors
    /// It is missing or damaged, or a later release wrote it.
    pub fn manifest(&self, number: u64) -> BoxFuture<'_, Result<Manifest, Error>> {
        Box::pin(async move {
            let name = manifest_name(number);
            let manifest: Manifest = self.decode(&name, self.get_existing(&name).await?).await?;
            if manifest.cluster_version > LEVEL {
                return Err(self.file_error(
                    &name,
                    format!("needs a release with cluster version {}", manifest.cluster_version),
                ));
            }
            Ok(manifest)
        })
    }

    /// The error for a manifest that does not continue its chain.
    pub fn broken_chain(&self, number: u64) -> Error {
        self.file_error(&manifest_name(number), "does not follow the backup before it")
    }

    /// Completes a backup.
    ///
    /// # Errors
    /// `conflict` if another backup has taken its number.
    pub fn commit<'a>(&'a self, manifest: &'a Manifest) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let (name, contents) = (manifest_name(manifest.number), wire::encode(manifest));
            let conflict = || Error::conflict(format!("another backup to {} finished first", self.url));
            // A number that was pruned is free again, and must not be used.
            if self.marker(LATEST).await? >= Some(manifest.number) {
                return Err(conflict());
            }
            let file = self.seal(&name, move || contents).await?;
            match self
                .store
                .put_opts(&Path::from(name.as_str()), file.clone().into(), PutMode::Create.into())
                .await
            {
                Ok(_) => {}
                Err(object_store::Error::AlreadyExists { .. }) if self.get(&name).await? == Some(file) => {}
                Err(object_store::Error::AlreadyExists { .. }) => return Err(conflict()),
                Err(error) => return Err(self.file_error(&name, format!("cannot be written: {error}"))),
            }
            self.set_marker(LATEST, manifest.number).await
        })
    }

    /// Writes a data file of a backup, under a name that no other attempt uses.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn write_data(&self, number: u64, records: Vec<Record>) -> BoxFuture<'_, Result<DataFile, Error>> {
        Box::pin(async move {
            let name = format!("{DATA}/{number:020}-{:016x}", self.random.next_u64());
            let (count, mut keyspaces) =
                (records.len() as u64, records.iter().map(Record::keyspace).collect::<Vec<_>>());
            keyspaces.dedup();
            let file = self.seal(&name, move || wire::encode(&records)).await?;
            let (bytes, checksum) = (file.len() as u64, envelope::stored_checksum(&file));
            self.put(&name, file).await?;
            Ok(DataFile { name, bytes, checksum, records: count, keyspaces: keyspaces.into_iter().collect() })
        })
    }

    /// Reads a data file, and checks it against its manifest.
    ///
    /// # Errors
    /// It is missing or damaged.
    pub fn read_data<'a>(&'a self, listed: &'a DataFile) -> BoxFuture<'a, Result<Vec<Record>, Error>> {
        Box::pin(async move {
            let file = self.get_existing(&listed.name).await?;
            if (file.len() as u64, envelope::stored_checksum(&file)) != (listed.bytes, listed.checksum) {
                return Err(self.file_error(&listed.name, "is truncated or altered"));
            }
            self.decode(&listed.name, file).await
        })
    }

    /// Creates an empty file by which other nodes can tell that they see the same directory. Returns its name.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn create_probe(&self) -> BoxFuture<'_, Result<String, Error>> {
        Box::pin(async move {
            let name = format!("probe-{:016x}", self.random.next_u64());
            self.put(&name, Bytes::new()).await.map(|()| name)
        })
    }

    /// Whether a probe exists.
    pub fn has_probe<'a>(&'a self, name: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async move { self.store.head(&Path::from(name)).await.is_ok() })
    }

    /// Deletes a probe.
    ///
    /// # Errors
    /// It cannot be deleted.
    pub fn delete_probe<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(self.delete(name))
    }
}
