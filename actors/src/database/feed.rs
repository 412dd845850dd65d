//! Change feeds. A request carries its position, so any node can serve it and no node keeps a subscription.
//!
//! While there is no change, the node polls the partitions. That adds nothing to their logs.

use super::history::PAGE_BYTES;
use super::{Database, Range, RequestContext};
use crate::context::SortedWindow;
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use trandb_cluster::access::Need;
use trandb_cluster::feed::{
    FeedChange, FeedPosition, NODE_IS_STOPPING, WatchPage, WatchRequest, Watched, Window,
};
use trandb_cluster::history::{HistoryScan, KeyVersion, ScanPosition};
use trandb_cluster::settings::FEEDS;
use trandb_cluster::wire::ScanRequest;
use trandb_cluster::{EncodedKey, Error, ErrorCode, PartitionId, Timestamp};

/// Between two polls of an idle feed.
pub(super) const POLL: Duration = Duration::from_millis(20);

/// The longest wait for a change.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// The size of a feed's page, which fits a frame of the native protocol.
pub(super) const FEED_PAGE_BYTES: usize = 2 << 20;

/// The size of a large window.
const LARGE_WINDOW_BYTES: usize = 16 << 20;

/// Partitions that one feed reads concurrently.
const PARTITIONS_AT_ONCE: usize = 8;

fn lock(window: &Mutex<Window>) -> MutexGuard<'_, Window> {
    window.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Database {
    /// The next page of a feed. Rights are checked at every poll.
    ///
    /// # Errors
    /// `invalid` for a cursor that has expired or is in the future, `not_found` for a keyspace or table that was dropped.
    pub(super) async fn watch(
        &self,
        request: WatchRequest,
        context: &RequestContext,
    ) -> Result<WatchPage, Error> {
        let page = self.poll_feed(&request, context).await;
        self.note_refusal(context, "watch", page.as_ref().err(), String::new);
        page.map_err(|error| match error.code {
            ErrorCode::Conflict => Error::invalid(format!("the cursor has expired: {}", error.message)),
            _ => error,
        })
    }

    async fn poll_feed(&self, request: &WatchRequest, context: &RequestContext) -> Result<WatchPage, Error> {
        self.allow(context, &Need::SignedIn)?;
        if !self.context.system().layout.settings.is_on(FEEDS) {
            return Err(Error::denied(format!("change feeds are turned off by the setting {}", FEEDS.name)));
        }
        let remaining = context.deadline.saturating_duration_since(Instant::now());
        let until =
            Instant::now() + Duration::from_millis(request.wait_ms.into()).min(WAIT_MAX).min(remaining / 2);
        let mut from = match &request.from {
            Some(from) => from.clone(),
            None => FeedPosition::after(self.timestamp(context).await?),
        };
        loop {
            if self.context.is_stopping() {
                return Err(Error::unavailable(NODE_IS_STOPPING));
            }
            let now = self.timestamp(context).await?;
            if from.at >= now {
                return Err(Error::invalid(format!(
                    "the cursor {} is in the future, the current one is {now}",
                    from.at
                )));
            }
            let (changes, position) = match &request.watched {
                Watched::Keys { keyspace, prefix } => {
                    self.key_changes((keyspace.as_deref(), prefix), &from, now, context).await?
                }
                Watched::Table { database, name } => {
                    self.table_changes((database.as_deref(), name), &from, now, context).await?
                }
            };

            if request.from.is_none() {
                return Ok(WatchPage { changes: Vec::new(), position: from, node: self.node() });
            }
            if !changes.is_empty() || Instant::now() >= until {
                return Ok(WatchPage { changes, position, node: self.node() });
            }
            from = position;
            tokio::time::sleep(POLL).await;
        }
    }

    async fn key_changes(
        &self,
        (name, prefix): (Option<&str>, &Bytes),
        from: &FeedPosition,
        upto: Timestamp,
        context: &RequestContext,
    ) -> Result<(Vec<FeedChange>, FeedPosition), Error> {
        let keyspace = self.keyspace(name)?;
        let allow = || {
            let rules = self.current_rules()?;
            self.allow_range(&rules, self.user(&rules, context), keyspace, prefix)
        };
        allow()?;
        self.check_readable(keyspace, from.resolved())?;
        let range = Range::of(&ScanRequest { prefix: prefix.clone(), ..ScanRequest::default() }, keyspace)?;

        let (versions, position) = self.range_changes((range.start, range.end), from, upto, context).await?;
        allow()?;
        let change =
            |version: &KeyVersion| FeedChange::new(version, version.key.user_key(), version.value.clone());
        let changes: Vec<FeedChange> = versions.iter().map(change).collect();
        self.pay_for_changes((keyspace, prefix), &changes, context)?;
        Ok((changes, position))
    }

    /// [`Self::changes`] for a range of one keyspace.
    pub(super) async fn range_changes(
        &self,
        range: (EncodedKey, EncodedKey),
        from: &FeedPosition,
        upto: Timestamp,
        context: &RequestContext,
    ) -> Result<(Vec<KeyVersion>, FeedPosition), Error> {
        let partitions = self.routes.borrow().table.map().partitions_in(&range.0, &range.1);
        self.changes(range, partitions, from, upto, context).await
    }

    /// The next page of a range's versions in commit order, and the position after it.
    pub(super) async fn changes(
        &self,
        range: (EncodedKey, EncodedKey),
        partitions: Vec<PartitionId>,
        from: &FeedPosition,
        upto: Timestamp,
        context: &RequestContext,
    ) -> Result<(Vec<KeyVersion>, FeedPosition), Error> {
        let feeds = &self.context.feeds;
        let mut sorted = match feeds.take_window(&range, from, upto) {
            Some(sorted) => sorted,
            None => {
                let pass = timeout_at(context.deadline, feeds.passes.acquire()).await;
                let _pass = pass.map_err(|_| Error::overloaded("too many change feeds are being read"))?;
                let permit = feeds.large_windows.clone().try_acquire_owned().ok();
                let bytes = if permit.is_some() { LARGE_WINDOW_BYTES } else { FEED_PAGE_BYTES };
                let window = Mutex::new(Window::new(from.clone(), upto, bytes));

                let fills =
                    stream::iter(partitions).map(|partition| self.fill(&window, partition, &range, context));
                fills.buffer_unordered(PARTITIONS_AT_ONCE).try_collect::<()>().await?;
                SortedWindow {
                    range,
                    window: window.into_inner().unwrap_or_else(PoisonError::into_inner),
                    permit,
                }
            }
        };
        let page = (sorted.window.take_page(FEED_PAGE_BYTES), sorted.window.start().clone());
        feeds.keep_window(sorted);
        Ok(page)
    }

    /// Offers a partition's versions to a window. The scan narrows as the window fills.
    async fn fill(
        &self,
        window: &Mutex<Window>,
        partition: PartitionId,
        (first, end): &(EncodedKey, EncodedKey),
        context: &RequestContext,
    ) -> Result<(), Error> {
        let from = lock(window).start().clone();
        let mut next = Some(ScanPosition::at(from.key.as_ref().map_or(first, |key| key.max(first)).clone()));
        while let Some(start) = next {
            let scan = {
                let window = lock(window);
                let end = window.end_key().unwrap_or(end).clone();
                HistoryScan {
                    start,
                    end,
                    since: Some(from.resolved()),
                    upto: window.upto(),
                    bytes_max: PAGE_BYTES,
                }
            };
            let page = self.history_page(partition, &scan, context).await?;
            let mut window = lock(window);
            page.versions.into_iter().for_each(|version| window.insert(version));
            next = page.next;
        }
        Ok(())
    }
}
