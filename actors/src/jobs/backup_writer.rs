//! Writes the files of one backup. One node reads all partitions; its memory does not depend on the size of the data.
//!
//! After each full data file the job stores a checkpoint: the recent files, and the position in each unfinished partition. Earlier files are
//! listed in a draft of the manifest in the destination. Every attempt writes under new names, so a late write of an earlier one only leaves
//! a file that no manifest lists.

use super::run::{Run, persist};
use crate::kv::partitions_since;
use crate::system::SystemClient;
use futures_util::future::join_all;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};
use trandb_backend::RequestContext;
use trandb_cluster::backup::{DataFile, Manifest, Record, RecordBuilder};
use trandb_cluster::history::HistoryPage;
use trandb_cluster::jobs::{BackupCheckpoint, Checkpoint, ScanCursor};
use trandb_cluster::settings::BACKUP_RATE;
use trandb_cluster::{Error, PartitionId};
use trandb_runtime::backup::{Repository, is_destination_full};

/// Partitions that are read concurrently. Each reader fills one file at a time.
const READERS: usize = 3;

/// How long one page may take. A repeated request would read it again, beside the read that is still running.
const PAGE_MAX: Duration = Duration::from_secs(60);

/// The size of a data file before compression.
const FILE_BYTES: usize = 4 << 20;

/// The approximate size of a checkpoint's list of files. Beyond it they move to a new draft.
const LISTED_BYTES_MAX: usize = 16 << 10;

fn listed_bytes(files: &[DataFile]) -> usize {
    files.iter().map(|file| 128 + 5 * file.keyspaces.len()).sum()
}

/// The files that are written.
struct Written {
    /// The data files that the draft lists.
    drafted: Vec<DataFile>,
    checkpoint: BackupCheckpoint,
    /// The names of the data files that this attempt has written.
    own: Vec<String>,
}

/// The contents of a reader's next file.
#[derive(Default)]
struct Buffer {
    records: Vec<Record>,
    bytes: usize,
    /// The partitions whose last records are in it.
    finished: Vec<PartitionId>,
}

/// See the module.
pub(super) struct Writer<'a> {
    run: &'a Run,
    repository: &'a Repository,
    /// The manifest without its files.
    manifest: Manifest,
    /// The partitions to read, and the position of the next one.
    queue: Vec<(PartitionId, Option<ScanCursor>)>,
    next: AtomicUsize,
    has_failed: AtomicBool,
    written: Mutex<Written>,
    paced_until: Mutex<Instant>,
}

impl<'a> Writer<'a> {
    /// The keyspaces that were dropped from the journal entry `journal_from` on must be retained throughout.
    pub(super) fn new(
        run: &'a Run,
        repository: &'a Repository,
        manifest: Manifest,
        partitions: &[PartitionId],
        journal_from: u64,
    ) -> Self {
        let pending = partitions.iter().map(|partition| (*partition, None)).collect();
        Self::resume(
            run,
            repository,
            manifest,
            BackupCheckpoint { draft: None, files: Vec::new(), pending, journal_from },
        )
    }

    /// The manifest lists the files of the draft, followed by those of the checkpoint.
    pub(super) fn resume(
        run: &'a Run,
        repository: &'a Repository,
        mut manifest: Manifest,
        checkpoint: BackupCheckpoint,
    ) -> Self {
        let mut drafted = std::mem::take(&mut manifest.files);
        drafted.truncate(drafted.len().saturating_sub(checkpoint.files.len()));
        // Started partitions go first, so that a checkpoint never has more cursors than there are readers.
        let mut queue: Vec<_> = checkpoint.pending.clone().into_iter().collect();
        queue.sort_by_key(|(_, cursor)| cursor.is_none());
        Self {
            run,
            repository,
            manifest,
            queue,
            next: AtomicUsize::new(0),
            has_failed: AtomicBool::new(false),
            written: Mutex::new(Written { drafted, checkpoint, own: Vec::new() }),
            paced_until: Mutex::new(Instant::now()),
        }
    }

    /// Writes the remaining data files, and commits the manifest.
    pub(super) async fn write(self) -> Result<Manifest, Error> {
        let result = self.write_and_commit().await;
        let (run, repository, number) = (self.run, self.repository, self.manifest.number);
        let Written { checkpoint, own, .. } = self.written.into_inner();

        // This fails if a later attempt has started, which may be using the files.
        if checkpoint.draft.is_some() {
            run.save_checkpoint(repository.url(), None).await?;
        }
        let mut garbage = Vec::from_iter(checkpoint.draft);
        if result.as_ref().is_err_and(is_destination_full) && repository.manifest(number).await?.is_err() {
            garbage.extend(own);
        }
        if let Err(error) = repository.delete_all(garbage).await {
            tracing::warn!(%error, "a backup has left files behind, which pruning deletes");
        }
        result
    }

    async fn write_and_commit(&self) -> Result<Manifest, Error> {
        // After a failure the other readers finish the file that they are writing, so that it is known and can be deleted.
        let readers: Vec<_> = (0..self.run.context.streams(READERS)).map(|_| self.read_or_stop()).collect();
        join_all(readers).await.into_iter().collect::<Result<(), Error>>()?;

        let kv = &self.run.kv;
        let state =
            persist(|context| Box::pin(async move { SystemClient::of(kv).current_state(&context).await }))
                .await?;
        let manifest = {
            let written = self.written.lock().await;
            partitions_since(&state, written.checkpoint.journal_from)?;
            self.listing(&written)
        };
        self.repository.commit(&manifest).await?;
        Ok(manifest)
    }

    /// The manifest with all files so far.
    fn listing(&self, written: &Written) -> Manifest {
        Manifest {
            files: [&written.drafted[..], &written.checkpoint.files[..]].concat(),
            ..self.manifest.clone()
        }
    }

    async fn read_or_stop(&self) -> Result<(), Error> {
        self.read_partitions().await.inspect_err(|_| self.has_failed.store(true, Ordering::Relaxed))
    }

    async fn read_partitions(&self) -> Result<(), Error> {
        let (kv, window) = (&self.run.kv, (self.manifest.since, self.manifest.upto));
        let mut buffer = Buffer::default();
        while let Some((partition, cursor)) =
            self.queue.get(self.next.fetch_add(1, Ordering::Relaxed)).cloned()
        {
            let (mut start, mut builder) =
                cursor.map(|cursor| (Some(cursor.start), cursor.builder)).unwrap_or_default();
            loop {
                if self.has_failed.load(Ordering::Relaxed) {
                    return Ok(());
                }
                let (from, began) = (&start, Instant::now());
                let page = persist(|_| {
                    let context = RequestContext::until(Instant::now() + PAGE_MAX);
                    Box::pin(
                        async move { kv.partition_page(partition, from.clone(), window, &context).await },
                    )
                })
                .await?;
                start = page.next.clone();
                let read = self.append(page, &mut builder, &mut buffer);
                self.run.advance(read as u64);
                self.pace(began, read).await;

                buffer.finished.extend(start.is_none().then_some(partition));
                if buffer.bytes >= FILE_BYTES {
                    let cursor = start
                        .clone()
                        .map(|start| (partition, ScanCursor { start, builder: builder.clone() }));
                    self.flush(std::mem::take(&mut buffer), cursor).await?;
                }
                if start.is_none() {
                    break;
                }
            }
        }
        self.flush(buffer, None).await
    }

    /// Returns the size of the keys and values that it adds.
    fn append(&self, page: HistoryPage, builder: &mut RecordBuilder, buffer: &mut Buffer) -> usize {
        let (metadata, mut read) = (self.manifest.metadata.as_ref(), 0);
        for version in page.versions {
            // A snapshot also returns keyspaces that were dropped before it and are still retained.
            if metadata.is_none_or(|metadata| metadata.keyspaces.contains_key(&version.key.keyspace())) {
                read += version.key.as_bytes().len() + version.value.as_ref().map_or(0, |value| value.len());
                buffer.bytes += version.weight();
                buffer.records.push(builder.record(version));
            }
        }
        read
    }

    /// Waits after a page, so that all readers together keep to the configured rate.
    async fn pace(&self, began: Instant, bytes: usize) {
        let rate = self.run.context.system().layout.settings.get(BACKUP_RATE);
        let mut until = self.paced_until.lock().await;
        *until = began.max(*until) + Duration::from_secs_f64(bytes as f64 / rate as f64);
        sleep_until(*until).await;
    }

    /// Writes a data file, and records the positions that it reaches.
    async fn flush(&self, buffer: Buffer, cursor: Option<(PartitionId, ScanCursor)>) -> Result<(), Error> {
        let Buffer { records, bytes, finished } = buffer;
        let file = match records.is_empty() {
            true => None,
            false => Some(self.repository.write_data(self.manifest.number, records).await?),
        };

        let mut written = self.written.lock().await;
        written.own.extend(file.as_ref().map(|file| file.name.clone()));
        written.checkpoint.files.extend(file);
        for partition in finished {
            written.checkpoint.pending.remove(&partition);
        }
        written.checkpoint.pending.extend(cursor.map(|(partition, cursor)| (partition, Some(cursor))));

        // A backup without a full file is quicker to repeat than to checkpoint.
        if bytes >= FILE_BYTES || written.checkpoint.draft.is_some() {
            self.save(&mut written).await?;
        }
        Ok(())
    }

    async fn save(&self, written: &mut Written) -> Result<(), Error> {
        let mut outdated = None;
        if written.checkpoint.draft.is_none() || listed_bytes(&written.checkpoint.files) > LISTED_BYTES_MAX {
            let draft = self.listing(written);
            outdated = written.checkpoint.draft.replace(self.repository.write_draft(&draft).await?);
            written.drafted = draft.files;
            written.checkpoint.files.clear();
        }
        let checkpoint = Checkpoint::Backup(written.checkpoint.clone());
        self.run.save_checkpoint(self.repository.url(), Some(checkpoint)).await?;
        if let Err(error) = self.repository.delete_all(Vec::from_iter(outdated)).await {
            tracing::debug!(%error, "an outdated draft was not deleted");
        }
        Ok(())
    }
}
