//! Copies versions with their timestamps from a source of a split or merge to its targets: those that the targets do not share.
//!
//! The controller asks the source's leader to copy each page. It copies a page itself if that fails, which is safe even if the other copy
//! still runs: both send a key's versions oldest first, and a target skips those that it has.

use crate::context::NodeContext;
use crate::kv::KvClient;
use crate::mailboxes::{ControlCall, ControlResponse};
use futures_util::future::try_join_all;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use trandb_backend::RequestContext;
use trandb_cluster::calls::CopyPage;
use trandb_cluster::fault::{Planted, is_planted};
use trandb_cluster::history::{HistoryPage, HistoryScan, KeyVersion, ScanPosition};
use trandb_cluster::layout::Reshape;
use trandb_cluster::limits::BATCH_WRITES_MAX;
use trandb_cluster::reshape::{ReshapeStatus, ReshapeStep, is_moved};
use trandb_cluster::settings::COPY_RATE;
use trandb_cluster::txn::{TxnApplied, TxnStep};
use trandb_cluster::{EncodedKey, Error, KeyspaceId, PartitionId, Timestamp};
use trandb_controller::Backpressure;

/// The size of a page, and of a log entry unless one version is larger.
const PAGE_BYTES: usize = 256 << 10;

/// How long a read is repeated, or a write waits for memory or disk space.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY: Duration = Duration::from_millis(50);

/// How long a source's leader may take for a page.
const DELEGATED_MAX: Duration = Duration::from_secs(10);

/// See [`CopyPage::window`].
pub(super) type Window = (Option<Timestamp>, Timestamp);

pub(super) fn request() -> RequestContext {
    RequestContext::until(Instant::now() + Duration::from_secs(10))
}

/// Copies a page for the controller. Returns the first key of the next one.
pub(crate) async fn copy_delegated(
    context: &Arc<NodeContext>,
    page: CopyPage,
) -> Result<Option<EncodedKey>, String> {
    let (kv, state) = (KvClient::new(context.clone()), context.system());
    let reshape = state.layout.reshapes.get(&page.reshape).ok_or("the split or merge is not known here")?;
    let copier = Copier { kv: &kv, id: page.reshape, reshape };
    let copied = timeout(DELEGATED_MAX, copier.copy_page(page)).await.map_err(|error| error.to_string())?;
    let next = copied.map_err(|error| error.message)?;
    tracing::debug!(reshape = copier.id, "a page was copied for the controller");
    Ok(next)
}

/// See the module.
pub(super) struct Copier<'a> {
    pub(super) kv: &'a KvClient,
    pub(super) id: u64,
    pub(super) reshape: &'a Reshape,
}

impl Copier<'_> {
    pub(super) async fn step(
        &self,
        partition: PartitionId,
        step: ReshapeStep,
    ) -> Result<ReshapeStatus, Error> {
        match self.kv.txn_step(partition, TxnStep::Reshape(self.id, step), &request()).await? {
            TxnApplied::Reshaped(status) => Ok(*status),
            _ => Err(Error::not_found(format!("{partition} was removed"))),
        }
    }

    /// Copies a window. A throttled copy keeps to the configured rate, and waits for memory and disk space.
    pub(super) async fn copy(
        &self,
        source: PartitionId,
        window: Window,
        is_throttled: bool,
    ) -> Result<(), Error> {
        self.copy_pages(source, window, is_throttled, false).await
    }

    /// Copies a window of the keys that a gather moves to its destination.
    pub(super) async fn copy_gathered(&self, window: Window) -> Result<(), Error> {
        for (source, span) in &self.reshape.sources {
            let has_successor = self.reshape.sharing_targets().any(|(_, target)| target == span);
            self.copy_pages(*source, window, true, has_successor).await?;
        }
        Ok(())
    }

    async fn copy_pages(
        &self,
        source: PartitionId,
        window: Window,
        is_throttled: bool,
        is_relocated_only: bool,
    ) -> Result<(), Error> {
        let mut next = Some(HistoryScan::all_keys().0);
        while let Some(start) = next {
            let page = CopyPage { reshape: self.id, source, start, window, is_throttled, is_relocated_only };
            let answer = self.delegate(&page).await;
            next = match answer {
                Some(ControlResponse::Copied(next)) => next,
                _ => self.copy_page(page).await?,
            };
        }
        Ok(())
    }

    /// Asks the source's leader to copy a page. None if that is this node, or if it fails.
    async fn delegate(&self, page: &CopyPage) -> Option<ControlResponse> {
        let context = &self.kv.context;
        let leader = context.leader(page.source).filter(|leader| *leader != context.node)?;
        let call = ControlCall::CopyPage(page.clone());
        context.call_control(leader, call, DELEGATED_MAX, 256).await.ok()?.ok()
    }

    /// Returns the first key of the next page.
    async fn copy_page(&self, page: CopyPage) -> Result<Option<EncodedKey>, Error> {
        let CopyPage { source, start, window, is_throttled, is_relocated_only, .. } = page;
        let relocation = self.reshape.relocation.as_ref().filter(|_| is_relocated_only);
        let keyspaces = relocation.map(|relocation| &relocation.keyspaces);
        let first_wanted = |key: EncodedKey| match keyspaces {
            Some(wanted) => {
                let next = wanted.range(key.keyspace()..).next().unwrap_or(&KeyspaceId::CHANGES);
                EncodedKey::from_parts(*next, b"").max(key)
            }
            None => key,
        };
        let is_wanted = |key: &EncodedKey| {
            keyspaces.is_none_or(|wanted| wanted.contains(&key.home().keyspace()))
                && !(is_planted(Planted::RecordsStayBehind) && key.is_change_record())
        };
        let start = first_wanted(start);

        let (began, end) = (Instant::now(), HistoryScan::all_keys().1);
        let mut page = self.read(source, ScanPosition::at(start.clone()), &end, window).await?;
        // Pages list a key's versions newest first, and targets need the oldest first. So a key is never copied in part.
        let mut next = page.next.map(|next| next.key);
        page.versions.retain(|version| next.as_ref() != Some(&version.key) && is_wanted(&version.key));
        if next.as_ref() == Some(&start) {
            self.copy_long_history(source, &start, window, is_throttled).await?;
            next = Some(start.successor());
        }
        let bytes = self.write(source, page.versions, is_throttled).await?;

        let context = &self.kv.context;
        let has_backlog = window.0.is_some() && bytes >= PAGE_BYTES / 2;
        if let Some(replica) = context.replicas.get(source).filter(|_| has_backlog) {
            let limit = Backpressure::after_page(bytes, began.elapsed(), context.time.now());
            replica.backpressure.store(Some(Arc::new(limit)));
        }
        self.keep_to_rate(began, bytes, is_throttled).await;
        Ok(next)
    }

    async fn keep_to_rate(&self, began: Instant, bytes: usize, is_throttled: bool) {
        if is_throttled {
            let rate = self.kv.context.system().layout.settings.get(COPY_RATE);
            sleep_until(began + Duration::from_secs_f64(bytes as f64 / rate as f64)).await;
        }
    }

    /// Copies a key whose versions fill more than a page: finds windows of about one page, and copies the oldest first.
    async fn copy_long_history(
        &self,
        source: PartitionId,
        key: &EncodedKey,
        (since, upto): Window,
        is_throttled: bool,
    ) -> Result<(), Error> {
        let (end, first) = (key.successor(), || Some(ScanPosition::at(key.clone())));
        let (mut bounds, mut next) = (Vec::new(), first());
        while let Some(start) = next {
            bounds.push(start.timestamp.min(upto));
            next = self.read(source, start, &end, (since, upto)).await?.next.filter(|next| next.key == *key);
        }

        let mut since = since;
        for upto in bounds.into_iter().rev() {
            let (mut versions, mut next) = (Vec::new(), first());
            while let Some(start) = next {
                let page = self.read(source, start, &end, (since, upto)).await?;
                versions.extend(page.versions);
                next = page.next.filter(|next| next.key == *key);
            }
            let began = Instant::now();
            let bytes = self.write(source, versions, is_throttled).await?;
            self.keep_to_rate(began, bytes, is_throttled).await;
            since = since.max(Some(upto));
        }
        Ok(())
    }

    pub(super) async fn read(
        &self,
        source: PartitionId,
        start: ScanPosition,
        end: &EncodedKey,
        (since, upto): Window,
    ) -> Result<HistoryPage, Error> {
        let scan = HistoryScan { start, end: end.clone(), since, upto, bytes_max: PAGE_BYTES as u32 };
        let until = Instant::now() + RETRY_TIMEOUT;
        loop {
            match self.kv.stored_history(source, &scan, &request()).await {
                Err(error) if error.is_retryable() && !is_moved(&error) && Instant::now() < until => {
                    sleep(RETRY).await
                }
                page => return page,
            }
        }
    }

    /// Returns the bytes that were written.
    async fn write(
        &self,
        source: PartitionId,
        mut versions: Vec<KeyVersion>,
        is_throttled: bool,
    ) -> Result<usize, Error> {
        let bytes = versions.iter().map(KeyVersion::weight).sum::<usize>();
        versions.sort_by(|one, other| (&one.key, one.timestamp).cmp(&(&other.key, other.timestamp)));
        let mut parts: BTreeMap<PartitionId, Vec<KeyVersion>> = BTreeMap::new();
        for version in versions {
            let stray = || Error::internal(format!("no target holds a key of {}", version.key.keyspace()));
            let target = self.reshape.target_of(source, &version.key).ok_or_else(stray)?;
            parts.entry(target).or_default().push(version);
        }
        let writes = parts.into_iter().map(|(target, part)| self.write_to(target, part, is_throttled));
        try_join_all(writes.collect::<Vec<_>>()).await?;
        metrics::counter!("trandb_reshape_copied_bytes_total").increment(bytes as u64);
        Ok(bytes)
    }

    async fn write_to(
        &self,
        target: PartitionId,
        mut versions: Vec<KeyVersion>,
        is_throttled: bool,
    ) -> Result<(), Error> {
        while !versions.is_empty() {
            let mut bytes = 0;
            let fits = |version: &&KeyVersion| {
                bytes += version.weight();
                bytes <= 2 * PAGE_BYTES
            };
            let count = versions.iter().take(BATCH_WRITES_MAX).take_while(fits).count().max(1);
            let until = Instant::now() + RETRY_TIMEOUT;
            while is_throttled
                && let Err(rejection) = self.kv.context.admit(target, None, count, bytes.min(2 * PAGE_BYTES))
            {
                if Instant::now() >= until {
                    return Err(rejection.error);
                }
                sleep(RETRY).await;
            }
            self.step(target, ReshapeStep::Ingest(versions.drain(..count).collect())).await?;
        }
        Ok(())
    }
}
