//! The reader that all change feeds of a node share. It runs while there are subscriptions (`context/subscriptions.rs`).
//!
//! It polls, which adds nothing to the partitions' logs: often after a change, and less often while there is none. A new entry in the log
//! of a local replica starts a round at once.

use super::{ChangeFeeds, POLL};
use crate::kv::{KvClient, PAGE_BYTES};
use crate::system::SystemClient;
use futures_util::{StreamExt, stream};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use trandb_backend::RequestContext;
use trandb_cluster::feed_spans::{KeyRange, Spans, prefix_range};
use trandb_cluster::history::{HistoryScan, ScanPosition};
use trandb_cluster::{EncodedKey, Epoch, Error, PartitionId, Timestamp};

/// The longest time between two rounds. It is below the interval of progress events, so that these need no round of their own.
const IDLE_INTERVAL: Duration = Duration::from_millis(500);

/// The same if a watched partition has no replica on this node. It bounds the delay of a change.
const REMOTE_IDLE_INTERVAL: Duration = Duration::from_millis(100);

/// The longest round. The feeds of a partition that has not answered by then scan by themselves, so that they delay no others.
pub(super) const ROUND_MAX: Duration = Duration::from_secs(2);

/// The interval at which subscriptions and their versions expire.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(1);

/// The half-life of the writes that were seen between watched prefixes.
const GAP_HALF_LIFE: Duration = Duration::from_secs(10);

/// The scans of a round that run concurrently.
const CONCURRENT_SCANS: usize = 32;

struct Reader {
    kv: KvClient,
    spans: Mutex<Spans>,
    /// The partition map for which the spans were planned.
    epoch: Option<Epoch>,
    /// The reader has marked the subscriptions as stopped, so another reader may be running.
    has_stopped: bool,
}

impl ChangeFeeds<'_> {
    /// Subscribes the shared reader to the prefixes of a feed that has read up to `now`.
    pub(super) fn subscribe_feed(self, prefixes: &[EncodedKey], now: Timestamp) {
        let is_first = self.context.feeds.subscriptions().subscribe(prefixes, now);
        if is_first {
            let kv = KvClient::new(self.context.clone());
            tokio::spawn(Reader { kv, spans: Mutex::default(), epoch: None, has_stopped: false }.run());
        }
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        if !self.has_stopped {
            self.kv.context.feeds.subscriptions().stop();
        }
    }
}

impl Reader {
    async fn run(mut self) {
        let start = Instant::now();
        let (mut last_round, mut last_activity, mut last_expiry, mut last_decay) =
            (start, start, start, start);
        let mut seen_entries = 0;
        loop {
            tokio::time::sleep(POLL).await;
            let now = Instant::now();
            if now - last_expiry >= EXPIRY_INTERVAL {
                last_expiry = now;
                self.expire();
            }
            if self.has_stopped || self.kv.context.lifecycle.is_stopping() {
                return;
            }
            if now - last_decay >= GAP_HALF_LIFE {
                last_decay = now;
                self.spans().decay();
            }

            let (entries, idle_interval) = self.local_logs();
            if std::mem::replace(&mut seen_entries, entries) != entries {
                last_activity = now;
            }
            // The interval doubles with each round that finds nothing.
            let interval = last_round.saturating_duration_since(last_activity).min(idle_interval);
            let is_needed = self.kv.context.feeds.subscriptions().needs_round();
            if is_needed || now - last_round >= interval {
                last_round = now;
                match self.round().await {
                    Ok(true) => last_activity = now,
                    Ok(false) => {}
                    Err(error) => {
                        return tracing::debug!(%error, "the reader of change feeds has stopped");
                    }
                }
            }
        }
    }

    fn spans(&self) -> MutexGuard<'_, Spans> {
        self.spans.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn expire(&mut self) {
        let mut subscriptions = self.kv.context.feeds.subscriptions();
        subscriptions.expire(self.kv.context.config.storage.history_ms);
        if subscriptions.is_empty() {
            subscriptions.stop();
            self.has_stopped = true;
        }
    }

    /// The total length of the local logs of the watched partitions, and the longest time between two rounds.
    fn local_logs(&self) -> (u64, Duration) {
        let (mut entries, mut interval) = (0, IDLE_INTERVAL);
        for partition in self.spans().partitions() {
            match self.kv.context.replicas.with_group(partition, |group| group.last().index) {
                Some(index) => entries += index,
                None => interval = REMOTE_IDLE_INTERVAL,
            }
        }
        (entries, interval)
    }

    /// Returns whether a feed has changes.
    async fn round(&mut self) -> Result<bool, Error> {
        metrics::counter!("trandb_feed_rounds_total").increment(1);
        let context = RequestContext::until(Instant::now() + ROUND_MAX);
        self.kv.context.feeds.subscriptions().begin_round();
        let upto = self.kv.timestamp(&context).await?;
        let since = self.plan(upto);

        let (this, context) = (&*self, &context);
        let scans = this.spans().scans();
        let crosses_keyspaces = scans.iter().any(|(_, (start, end))| start.keyspace() != end.keyspace());
        let reads = stream::iter(scans)
            .map(|(partition, range)| this.scan_or_cancel(partition, range, (since, upto), context));
        reads.buffer_unordered(CONCURRENT_SCANS).collect::<()>().await;

        // A scan of several keyspaces skips those that were dropped, without an error.
        let subscriptions = || this.kv.context.feeds.subscriptions();
        if crosses_keyspaces {
            let context = RequestContext::until(Instant::now() + ROUND_MAX);
            let state = SystemClient::of(&this.kv).current_state(&context).await?;
            subscriptions().cancel(|prefix| !state.keyspaces.contains_value(prefix.keyspace()));
        }
        let has_changes = subscriptions().end_round();
        Ok(has_changes)
    }

    /// Fixes the prefixes of a round, and returns its lower bound.
    fn plan(&mut self, upto: Timestamp) -> Timestamp {
        let epoch = self.kv.context.routes.borrow().table.epoch();
        let is_new_map = self.epoch.replace(epoch) != Some(epoch);
        let (since, prefixes) = self.kv.context.feeds.subscriptions().set_target(upto, is_new_map);
        if let Some(prefixes) = prefixes {
            // The map is read after the prefixes, so it has all of their keyspaces.
            let table = self.kv.context.routing_table();
            self.spans().watch(&prefixes, |(start, end)| table.map().partitions_in(start, end));
        }
        since
    }

    async fn scan_or_cancel(
        &self,
        partition: PartitionId,
        range: KeyRange,
        times: (Timestamp, Timestamp),
        context: &RequestContext,
    ) {
        let scanned = timeout_at(context.deadline, self.scan(partition, &range, times, context)).await;
        if matches!(scanned, Ok(Ok(()))) {
            return;
        }
        let table = self.kv.context.routing_table();
        let is_current = Some(table.epoch()) == self.epoch;
        self.kv.context.feeds.subscriptions().cancel(|prefix| {
            let (start, end) = prefix_range(prefix);
            (&range.0..&range.1).contains(&prefix)
                && (!is_current || table.map().partitions_in(&start, &end).contains(&partition))
        });
    }

    async fn scan(
        &self,
        partition: PartitionId,
        (first, end): &KeyRange,
        (since, upto): (Timestamp, Timestamp),
        context: &RequestContext,
    ) -> Result<(), Error> {
        let mut next = Some(ScanPosition::at(first.clone()));
        while let Some(start) = next.filter(|start| start.key < *end) {
            let scan =
                HistoryScan { start, end: end.clone(), since: Some(since), upto, bytes_max: PAGE_BYTES };
            let page = self.kv.history_page(partition, &scan, context).await?;

            let (mut spans, mut subscriptions) = (self.spans(), self.kv.context.feeds.subscriptions());
            for version in &page.versions {
                if !subscriptions.add(version) {
                    metrics::counter!("trandb_feed_unwatched_bytes_total").increment(version.weight() as u64);
                    spans.charge(partition, &version.key, version.weight());
                }
            }
            next = page.next.and_then(|position| {
                spans.charge(partition, &position.key, PAGE_BYTES as usize);
                subscriptions.next_wanted(&position)
            });
        }
        Ok(())
    }
}
