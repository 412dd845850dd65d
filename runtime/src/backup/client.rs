//! Opens one destination for a job or a request, with retries and with the connections of earlier backups.

use super::Repository;
use super::retries::{Mount, Retries, Retrying};
use crate::random::Random;
use futures_util::future::BoxFuture;
use object_store::path::Path;
use object_store::{ObjectStore, PutMode, PutPayload};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use trandb_cluster::Error;
use trandb_cluster::jobs::Destination;

/// How long a job retries an operation before it fails.
const JOB_RETRY_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// The same for a request, whose client waits for the response.
const REQUEST_RETRY_TIMEOUT: Duration = Duration::from_secs(3);

/// How often the same probe may be created before its server counts as ignoring the condition. Two times prove nothing, because another
/// check may delete the probe in between.
const PROBE_CREATIONS_MAX: usize = 4;

/// The client of one destination.
pub struct StoreClient {
    retries: Arc<Retries>,
    random: Random,
    /// The bucket that was opened last, with its connections and cached tokens.
    bucket: Mutex<Option<(Destination, Arc<dyn ObjectStore>)>>,
}

impl StoreClient {
    /// A client that outlasts an outage of a quarter of an hour.
    pub fn for_job(random: &Random) -> Self {
        Self::new(JOB_RETRY_TIMEOUT, random)
    }

    /// A client that fails within seconds.
    pub fn for_request(random: &Random) -> Self {
        Self::new(REQUEST_RETRY_TIMEOUT, random)
    }

    fn new(retry_timeout: Duration, random: &Random) -> Self {
        let retries = Arc::new(Retries::new(retry_timeout, random.clone()));
        Self { retries, random: random.clone(), bucket: Mutex::default() }
    }

    fn bucket(&self) -> MutexGuard<'_, Option<(Destination, Arc<dyn ObjectStore>)>> {
        self.bucket.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Opens a destination whose URL is normalized. A missing directory is created if `may_create`.
    ///
    /// # Errors
    /// As [`Repository::open`].
    pub async fn open(&self, destination: &Destination, may_create: bool) -> Result<Repository, Error> {
        let mut repository = Repository::open(destination, may_create, &self.random).await?;
        let (inner, mount) = if repository.is_directory() {
            let missing = || Error::invalid(format!("{}: there is no such directory", destination.url));
            let mount = Mount::of(destination.url.clone().into()).await.ok_or_else(missing)?;
            (repository.store.clone(), Some(mount))
        } else {
            (self.reuse(destination, repository.store.clone()), None)
        };
        repository.store = Arc::new(Retrying { inner, retries: self.retries.clone(), mount });
        Ok(repository)
    }

    fn reuse(&self, destination: &Destination, opened: Arc<dyn ObjectStore>) -> Arc<dyn ObjectStore> {
        let mut bucket = self.bucket();
        bucket.take_if(|(kept, _)| *kept != *destination);
        bucket.get_or_insert_with(|| (destination.clone(), opened)).1.clone()
    }

    /// Discards connections, credentials and failures, so that the next backup starts from a clean state.
    pub fn reset(&self) {
        *self.bucket() = None;
        self.retries.outage().is_exhausted = false;
    }

    /// The last error, while an operation is being retried.
    pub fn failure(&self) -> Option<String> {
        let outage = self.retries.outage();
        outage.last.as_ref().filter(|_| outage.waiting > 0).map(|last| last.message.clone())
    }

    /// Whether the last operation was abandoned while the server reported that it was temporarily unavailable.
    pub fn is_busy(&self) -> bool {
        let outage = self.retries.outage();
        outage.is_exhausted && outage.last.as_ref().is_some_and(|last| last.is_busy)
    }
}

impl Repository {
    /// Checks that files can be created in the way that manifests are, without replacing one, and deleted if `must_delete`.
    ///
    /// # Errors
    /// They cannot.
    pub fn check_writable(&self, must_delete: bool) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let name = "probe-writable";
            let is_conditional = self.refuses_to_replace(name).await?;
            let deleted = self.delete_probe(name).await;
            if !is_conditional {
                return Err(self.file_error(
                    name,
                    "was overwritten: the server must support conditional writes (If-None-Match), which keep one backup from replacing another",
                ));
            }
            deleted.or_else(|error| if must_delete { Err(error) } else { Ok(()) })
        })
    }

    async fn refuses_to_replace(&self, name: &str) -> Result<bool, Error> {
        for _ in 0..PROBE_CREATIONS_MAX {
            let (contents, mode) = (PutPayload::from_static(b"1"), PutMode::Create.into());
            match self.store.put_opts(&Path::from(name), contents, mode).await {
                Ok(_) => {}
                Err(object_store::Error::AlreadyExists { .. }) => return Ok(true),
                Err(error) => return Err(self.write_error(name, &error)),
            }
        }
        Ok(false)
    }

    /// Whether the destination has no backups, as a mount point without its file system.
    ///
    /// A backup leaves several kinds of files. One kind alone is the remainder of a write that was in flight during the unmount.
    ///
    /// # Errors
    /// It cannot be listed.
    pub fn is_blank(&self) -> BoxFuture<'_, Result<bool, Error>> {
        Box::pin(async move {
            let listed = self.store.list_with_delimiter(None).await;
            let listed = listed.map_err(|error| self.file_error("", format!("cannot be listed: {error}")))?;
            let names = listed.objects.into_iter().map(|file| file.location).chain(listed.common_prefixes);
            let names: Vec<String> = names.map(String::from).collect();
            Ok(names
                .iter()
                .filter(|name| ["oldest", "latest", "manifests", "data"].contains(&name.as_str()))
                .count()
                < 2)
        })
    }
}
