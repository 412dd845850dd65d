//! Retries the operations of an object store after transient failures.
//!
//! The library's own retries are off. They reuse a request's signature and token, which expire during a long outage.
//! Every operation can be repeated: a conditional write whose reply was lost finds its own file, which the caller recognizes.

use super::transport::Transient;
use crate::random::Random;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, ObjectStoreExt,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use std::fmt;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The pause before the first retry. It doubles with each retry, up to [`PAUSE_MS_MAX`].
const PAUSE_MS_MIN: u64 = 100;
const PAUSE_MS_MAX: u64 = 5000;

/// The recent failures of one store.
#[derive(Default)]
pub(super) struct Outage {
    /// The operations that have failed and are being retried.
    pub(super) waiting: usize,
    pub(super) last: Option<Transient>,
    /// An operation has exhausted its retries. Until one succeeds, the others do not wait as long again.
    pub(super) is_exhausted: bool,
}

/// The retry policy of one store.
pub(super) struct Retries {
    timeout: Duration,
    random: Random,
    outage: Mutex<Outage>,
}

impl Retries {
    pub(super) fn new(timeout: Duration, random: Random) -> Self {
        Self { timeout, random, outage: Mutex::default() }
    }

    pub(super) fn outage(&self) -> MutexGuard<'_, Outage> {
        self.outage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn repeat<'a, T>(&self, operation: impl Fn() -> BoxFuture<'a, Result<T>>) -> Result<T> {
        let mut backoff = Backoff::new(self);
        loop {
            match operation().await {
                Ok(value) => {
                    self.outage().is_exhausted = false;
                    return Ok(value);
                }
                Err(error) => backoff.pause(error).await?,
            }
        }
    }
}

/// The retry state of one operation.
struct Backoff<'a> {
    retries: &'a Retries,
    first_failure: Option<Instant>,
    pause_ms: u64,
}

impl<'a> Backoff<'a> {
    fn new(retries: &'a Retries) -> Self {
        Self { retries, first_failure: None, pause_ms: PAUSE_MS_MIN }
    }

    /// Waits until the next attempt, or returns the error if there is none.
    async fn pause(&mut self, error: object_store::Error) -> Result<()> {
        let Some(cause) = Transient::cause_of(&error) else {
            self.retries.outage().is_exhausted = false;
            return Err(error);
        };
        if !self.record(cause.clone()) {
            return Err(object_store::Error::Generic { store: "object store", source: Box::new(cause) });
        }
        sleep(Duration::from_millis(self.retries.random.between(self.pause_ms / 2, self.pause_ms))).await;
        self.pause_ms = (2 * self.pause_ms).min(PAUSE_MS_MAX);
        Ok(())
    }

    /// Returns whether the operation is tried again.
    fn record(&mut self, cause: Transient) -> bool {
        let mut outage = self.retries.outage();
        outage.waiting += usize::from(self.first_failure.is_none());
        outage.last = Some(cause);
        outage.is_exhausted |=
            self.first_failure.get_or_insert_with(Instant::now).elapsed() >= self.retries.timeout;
        !outage.is_exhausted
    }
}

impl Drop for Backoff<'_> {
    fn drop(&mut self) {
        self.retries.outage().waiting -= usize::from(self.first_failure.is_some());
    }
}

/// The directory of a destination, as it was when it was opened.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Mount {
    path: PathBuf,
    device: u64,
    inode: u64,
}

impl Mount {
    pub(super) async fn of(path: PathBuf) -> Option<Self> {
        // The last component makes an automounter mount the directory.
        let metadata = tokio::fs::metadata(path.join(".")).await.ok()?;
        Some(Self { path, device: metadata.dev(), inode: metadata.ino() })
    }

    /// A write creates missing directories, so it would fill the disk below a file system that was unmounted.
    async fn check(&self) -> Result<()> {
        if Self::of(self.path.clone()).await.as_ref() == Some(self) {
            return Ok(());
        }
        let source = "the directory was unmounted, removed or replaced".into();
        Err(object_store::Error::Generic { store: "directory", source })
    }
}

/// A store whose operations are retried.
#[derive(Clone)]
pub(super) struct Retrying {
    pub(super) inner: Arc<dyn ObjectStore>,
    pub(super) retries: Arc<Retries>,
    /// Set for a directory.
    pub(super) mount: Option<Mount>,
}

/// A listing that continues after its last entry if a page fails. Buckets list in lexicographic order.
struct Listing {
    store: Retrying,
    prefix: Option<Path>,
    last: Option<Path>,
    entries: BoxStream<'static, Result<ObjectMeta>>,
}

impl Listing {
    async fn advance(mut self) -> Result<Option<(ObjectMeta, Self)>> {
        let retries = self.store.retries.clone();
        let mut backoff = Backoff::new(&retries);
        loop {
            match self.entries.try_next().await {
                Ok(Some(entry)) => {
                    self.last = Some(entry.location.clone());
                    return Ok(Some((entry, self)));
                }
                Ok(None) => return Ok(None),
                Err(error) => backoff.pause(error).await?,
            }
            self.entries = self.store.entries(self.prefix.as_ref(), self.last.clone());
        }
    }
}

impl Retrying {
    fn entries(&self, prefix: Option<&Path>, after: Option<Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let Some(after) = after else { return self.inner.list(prefix) };
        // Not every server honors the offset.
        let entries = self.inner.list_with_offset(prefix, &after);
        entries.try_filter(move |entry| std::future::ready(entry.location > after)).boxed()
    }

    fn listing(&self, prefix: Option<&Path>, last: Option<Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let entries = self.entries(prefix, last.clone());
        let listing = Listing { store: self.clone(), prefix: prefix.cloned(), last, entries };
        stream::try_unfold(listing, Listing::advance).boxed()
    }

    async fn remove(self, location: Path) -> Result<Path> {
        self.retries.repeat(|| Box::pin(self.inner.delete(&location))).await?;
        Ok(location)
    }
}

impl fmt::Display for Retrying {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}", self.inner)
    }
}

impl fmt::Debug for Retrying {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Retrying({})", self.inner)
    }
}

#[async_trait::async_trait]
impl ObjectStore for Retrying {
    async fn put_opts(&self, location: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        if let Some(mount) = &self.mount {
            mount.check().await?;
        }
        self.retries.repeat(|| self.inner.put_opts(location, payload.clone(), options.clone())).await
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.inner.put_multipart_opts(location, options).await
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        self.retries.repeat(|| self.inner.get_opts(location, options.clone())).await
    }

    fn delete_stream(&self, locations: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let store = self.clone();
        locations.and_then(move |location| store.clone().remove(location)).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.listing(prefix, None)
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        self.listing(prefix, Some(offset.clone()))
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.retries.repeat(|| self.inner.list_with_delimiter(prefix)).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.retries.repeat(|| self.inner.copy_opts(from, to, options.clone())).await
    }
}
