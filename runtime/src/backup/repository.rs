//! Reads and writes the files of one destination.

use super::envelope::{self, ALTERED, Unopened};
use super::listing::{data_name, manifest_name};
use super::store;
use crate::cipher::KEY_CHARACTERS_MIN;
use crate::pool::Pool;
use crate::random::Random;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, PutMode};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use trandb_cluster::backup::{DataFile, Manifest, Record};
use trandb_cluster::jobs::Destination;
use trandb_cluster::system::LEVEL;
use trandb_cluster::{Error, ErrorCode, wire};

/// Threads that compress and encrypt for one job, at a low priority.
const THREADS: usize = 2;

/// The ZSTD level, unless a job sets one.
const LEVEL_DEFAULT: u8 = 1;

/// The problem of a file that does not exist.
pub(super) const MISSING: &str = "is missing";

/// How file systems and S3-compatible servers report a lack of space. `object_store` has no error kind for it.
const FULL_SIGNS: [&str; 4] = ["no space left", "quota exceeded", "quotaexceeded", "insufficient storage"];

/// How file systems report a directory in place of a file, or the reverse.
const OBSTRUCTED_SIGNS: [&str; 2] = ["is a directory", "not a directory"];

/// A file is missing, or is not as it was written. A wrong key or a failing store is an [`Error`] instead, because it proves no damage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Damage(String);

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The result of a read that may find damage.
pub type Checked<T> = Result<Result<T, Damage>, Error>;

/// Whether a [`Repository`] failed to write a file for lack of space.
pub fn is_destination_full(error: &Error) -> bool {
    error.code == ErrorCode::TooLarge
}

/// The manifests and data files of one destination.
pub struct Repository {
    pub(super) store: Arc<dyn ObjectStore>,
    url: String,
    key: Option<Arc<str>>,
    random: Random,
    pool: Pool,
    level: u8,
    /// The ID of the next data file: a random half and a counter.
    next_id: AtomicU64,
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
            Ok(Self {
                store,
                url: destination.url.clone(),
                key,
                random: random.clone(),
                pool,
                level: LEVEL_DEFAULT,
                next_id: AtomicU64::new(random.next_u64() << 32),
            })
        })
    }

    /// Selects a compression level.
    #[must_use]
    pub fn with_compression(self, level: Option<u8>) -> Self {
        Self { level: level.unwrap_or(LEVEL_DEFAULT), ..self }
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
    pub(super) fn file_error(&self, name: &str, problem: impl fmt::Display) -> Error {
        Error::invalid(format!("{}/{name} {problem}", self.url.split('?').next().unwrap_or_default()))
    }

    /// The error for a damaged file.
    pub(super) fn damage(&self, name: &str, problem: impl fmt::Display) -> Damage {
        Damage(self.file_error(name, problem).message)
    }

    /// The damage of a manifest that does not continue its chain.
    pub(super) fn broken_chain(&self, number: u64) -> Damage {
        self.damage(&manifest_name(number), "does not follow the backup before it")
    }

    pub(super) fn write_error(&self, name: &str, cause: &object_store::Error) -> Error {
        let (error, cause) =
            (self.file_error(name, format!("cannot be written: {cause}")), cause.to_string().to_lowercase());
        match FULL_SIGNS.iter().any(|sign| cause.contains(sign)) {
            true => Error::too_large(format!(
                "{}; free disk space, for example with `trandb backup prune`, or use a new destination",
                error.message
            )),
            false if OBSTRUCTED_SIGNS.iter().any(|sign| cause.contains(sign)) => Error::invalid(format!(
                "{}; delete what is in its way, or use a new destination",
                error.message
            )),
            false => error,
        }
    }

    /// Runs work on the job's threads.
    async fn compute<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&str) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let owned = name.to_owned();
        let result = self.pool.run(move || Ok(work(&owned))).await;
        result.map_err(|problem| self.file_error(name, problem))
    }

    pub(super) async fn seal(
        &self,
        name: &str,
        format: u8,
        encode: impl FnOnce() -> Vec<u8> + Send + 'static,
    ) -> Result<Bytes, Error> {
        let (key, level, mut salt) = (self.key.clone(), self.level, envelope::Salt::default());
        self.random.fill(&mut salt);
        let seal = move |name: &str| {
            envelope::seal(name, &encode(), (format, level), key.as_deref().map(|key| (key, salt)))
        };
        self.compute(name, seal).await?.map(Bytes::from).map_err(|problem| self.file_error(name, problem))
    }

    /// Reads and decodes a file. `expected` is its size and checksum, if a manifest lists it.
    pub(super) async fn read<T: Send + 'static>(
        &self,
        name: &str,
        expected: Option<(u64, u64)>,
        decode: fn(&[u8]) -> Result<T, Error>,
    ) -> Checked<T> {
        let file = match self.get(name).await? {
            Ok(file) => file,
            Err(damage) => return Ok(Err(damage)),
        };
        if expected.is_some_and(|expected| expected != (file.len() as u64, envelope::stored_checksum(&file)))
        {
            return Ok(Err(self.damage(name, ALTERED)));
        }

        let key = self.key.clone();
        let open = move |name: &str| {
            let contents = envelope::open(name, &file, key.as_deref());
            drop(file);
            contents.map(|contents| decode(&contents))
        };
        match self.compute(name, open).await? {
            Ok(decoded) => {
                Ok(decoded
                    .map_err(|error| self.damage(name, format!("cannot be decoded: {}", error.message))))
            }
            Err(Unopened::Altered) => Ok(Err(self.damage(name, ALTERED))),
            Err(Unopened::Refused(problem)) => Err(self.file_error(name, problem)),
        }
    }

    async fn get(&self, name: &str) -> Checked<Bytes> {
        let unreadable = |error| self.file_error(name, format!("cannot be read: {error}"));
        match self.store.get(&Path::from(name)).await {
            Ok(found) if found.meta.size > envelope::FILE_BYTES_MAX as u64 => {
                Ok(Err(self.damage(name, "is too large")))
            }
            Ok(found) => found.bytes().await.map(Ok).map_err(unreadable),
            Err(object_store::Error::NotFound { .. }) => Ok(Err(self.damage(name, MISSING))),
            Err(error) => Err(unreadable(error)),
        }
    }

    pub(super) async fn put(&self, name: &str, file: Bytes) -> Result<(), Error> {
        let written = self.store.put(&Path::from(name), file.into()).await;
        written.map(drop).map_err(|error| self.write_error(name, &error))
    }

    /// Writes a file unless it exists. Returns false if it has other contents.
    pub(super) async fn create(&self, name: &str, file: Bytes) -> Result<bool, Error> {
        match self.store.put_opts(&Path::from(name), file.clone().into(), PutMode::Create.into()).await {
            Ok(_) => Ok(true),
            Err(object_store::Error::AlreadyExists { .. }) => Ok(self.get(name).await? == Ok(file)),
            Err(error) => Err(self.write_error(name, &error)),
        }
    }

    pub(super) async fn delete(&self, name: &str) -> Result<(), Error> {
        match self.store.delete(&Path::from(name)).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.file_error(name, format!("cannot be deleted: {error}"))),
        }
    }

    /// Reads a manifest.
    ///
    /// # Errors
    /// The key is wrong, a later release wrote it, or the store fails.
    pub fn manifest(&self, number: u64) -> BoxFuture<'_, Checked<Manifest>> {
        self.read_manifest(manifest_name(number))
    }

    /// Reads a manifest by its name, or a [draft](Self::write_draft).
    ///
    /// # Errors
    /// As [`Self::manifest`].
    pub fn read_manifest(&self, name: String) -> BoxFuture<'_, Checked<Manifest>> {
        Box::pin(async move {
            match self.read(&name, None, trandb_codecs::decode::<Manifest>).await? {
                Ok(Manifest { cluster_version, .. }) if cluster_version > LEVEL => {
                    Err(self
                        .file_error(&name, format!("needs a release with cluster version {cluster_version}")))
                }
                read => Ok(read),
            }
        })
    }

    /// A name that no other run uses.
    fn new_data_name(&self, number: u64) -> String {
        data_name((number, self.next_id.fetch_add(1, Ordering::Relaxed)))
    }

    /// Stores the manifest of an unfinished backup among its data files, and returns its name.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn write_draft<'a>(&'a self, manifest: &'a Manifest) -> BoxFuture<'a, Result<String, Error>> {
        Box::pin(async move {
            let (name, contents) = (self.new_data_name(manifest.number), trandb_codecs::encode(manifest));
            let file = self.seal(&name, envelope::FORMAT, move || contents).await?;
            self.put(&name, file).await?;
            Ok(name)
        })
    }

    /// Writes a data file of a backup.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn write_data(&self, number: u64, records: Vec<Record>) -> BoxFuture<'_, Result<DataFile, Error>> {
        Box::pin(async move {
            let name = self.new_data_name(number);
            let (count, mut keyspaces) =
                (records.len() as u64, records.iter().map(Record::keyspace).collect::<Vec<_>>());
            keyspaces.dedup();
            let file = self.seal(&name, envelope::FORMAT, move || wire::encode(&records)).await?;
            let (bytes, checksum) = (file.len() as u64, envelope::stored_checksum(&file));
            self.put(&name, file).await?;
            Ok(DataFile { name, bytes, checksum, records: count, keyspaces: keyspaces.into_iter().collect() })
        })
    }

    /// Reads a data file, and checks it against its manifest.
    ///
    /// # Errors
    /// As [`Self::manifest`].
    pub fn read_data<'a>(&'a self, listed: &'a DataFile) -> BoxFuture<'a, Checked<Vec<Record>>> {
        Box::pin(self.read(&listed.name, Some((listed.bytes, listed.checksum)), wire::decode::<Vec<Record>>))
    }

    /// Checks a data file against its manifest, without keeping the records.
    pub(super) async fn check_data(&self, listed: &DataFile) -> Checked<()> {
        let expected = Some((listed.bytes, listed.checksum));
        self.read(&listed.name, expected, |contents| wire::decode::<Vec<Record>>(contents).map(drop)).await
    }

    /// Creates an empty file with which other nodes can verify that they see the same directory. Returns its name.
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
