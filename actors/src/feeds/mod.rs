//! Change feeds. A request carries its position, so any node can serve it and its client can move to another.
//!
//! A feed that has caught up takes its changes from the node's shared reader ([`reader`]). A lagging feed scans the partitions.

mod reader;
mod replaced_rows;
mod row_changes;
mod slots;
mod tables;

use crate::access::{Admission, Auditor, Authorizer};
use crate::context::{SortedWindow, Ticket, Wait};
use crate::kv::{PAGE_BYTES, handles};
use crate::system::SystemClient;
use bytes::Bytes;
use futures_util::future::select_all;
use futures_util::{StreamExt, TryStreamExt, stream};
use reader::ROUND_MAX;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};
use trandb_backend::RequestContext;
use trandb_cluster::access::Permission;
use trandb_cluster::feed::{
    FeedChange, FeedPosition, START_OVER, SchemaEvent, WatchPage, WatchRequest, Watched, Window,
};
use trandb_cluster::feed_spans::prefix_range;
use trandb_cluster::history::{HistoryScan, KeyVersion, ScanPosition};
use trandb_cluster::settings::FEEDS;
use trandb_cluster::wire::ScanRequest;
use trandb_cluster::{EncodedKey, Error, ErrorCode, PartitionId, Timestamp};
use trandb_coordinator::KeyRange;

/// The shortest time between two polls of the partitions.
pub(crate) const POLL: Duration = Duration::from_millis(20);

/// The longest wait for a change.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// The interval at which the rights of a waiting feed are checked.
const RECHECK: Duration = Duration::from_secs(1);

/// Long waits end at a multiple of this, so that the progress events of many feeds share their wake-ups and packets.
const WAIT_GRID: Duration = Duration::from_millis(250);

/// The size of a feed's page, which fits a frame of the native protocol.
pub(crate) const FEED_PAGE_BYTES: usize = 2 << 20;

/// The size of a large window.
const LARGE_WINDOW_BYTES: usize = 16 << 20;

/// Partitions that one feed reads concurrently.
const CONCURRENT_PARTITIONS: usize = 8;

/// The result of one read of a feed.
struct Step {
    pub(super) changes: Vec<FeedChange>,
    pub(super) schema: Option<SchemaEvent>,
    pub(super) position: FeedPosition,
    /// The key prefixes under which a write concerns the feed.
    pub(super) prefixes: Vec<EncodedKey>,
}

/// Appends recovery advice to an error after which a feed cannot continue.
fn start_over(error: Error) -> Error {
    error.suffixed(format!("; {START_OVER}"))
}

fn lock(window: &Mutex<Window>) -> MutexGuard<'_, Window> {
    window.lock().unwrap_or_else(PoisonError::into_inner)
}

handles! {
    /// Reads the changes of keyspaces, tables and replication slots in commit order.
    ChangeFeeds;
}

impl ChangeFeeds<'_> {
    /// The next page of a feed. Rights are checked at every poll.
    ///
    /// # Errors
    /// `invalid` for a cursor that has expired or is in the future, `not_found` for a keyspace or table that was dropped.
    pub(crate) async fn watch(
        self,
        request: WatchRequest,
        context: &RequestContext,
    ) -> Result<WatchPage, Error> {
        let page = self.poll_feed(&request, context).await;
        Auditor::of(self.kv).audit_refusal(context, "watch", page.as_ref().err(), String::new);
        page.map_err(|error| match error.code {
            ErrorCode::Conflict => {
                start_over(Error::invalid(format!("the cursor has expired: {}", error.message)))
            }
            _ => error,
        })
    }

    async fn poll_feed(self, request: &WatchRequest, context: &RequestContext) -> Result<WatchPage, Error> {
        self.allow_feed(request, context)?;
        let (until, ticket) =
            (self.end_of_wait(request, context), self.context.feeds.subscriptions().ticket());
        let page = |changes, schema, position| WatchPage {
            changes,
            position,
            node: self.context.node,
            schema_events: request.schema_events,
            schema,
        };
        let Some(start) = &request.from else {
            let from = FeedPosition::after(self.kv.timestamp(context).await?);
            let step = self.step(request, &from, self.kv.timestamp(context).await?, context).await?;
            self.subscribe_feed(&step.prefixes, from.at);
            return Ok(page(Vec::new(), None, from));
        };

        let (mut from, mut is_behind) = (start.clone(), request.wait_ms == 0);
        loop {
            let shared = self.context.feeds.subscriptions().readable_upto(from.at, ticket);
            let shared = shared.filter(|_| !is_behind && from.key.is_none());
            let now = match shared {
                Some(now) => now,
                None => self.timestamp_after(from.at, context).await?,
            };
            if from == *start {
                SystemClient::of(self.kv).check_cursor(from.at, context).await?;
            }

            // Without a newer timestamp the step only finds the feed's prefixes, and its errors may be outdated.
            let is_probe = now == from.at;
            let step = match self.step(request, &from, now, context).await {
                Ok(step) => step,
                Err(_) if is_probe => {
                    is_behind = true;
                    continue;
                }
                // The client learns how far the feed is complete, and gets the error with its next request.
                Err(error) if error.code == ErrorCode::NotFound && from != *start => {
                    return Ok(page(Vec::new(), None, from));
                }
                Err(error) => return Err(error),
            };
            from = step.position;
            let has_caught_up = from == FeedPosition::after(now);
            if has_caught_up && !is_probe {
                self.subscribe_feed(&step.prefixes, now);
            }
            // A client must learn that its transaction is complete before it receives the next schema event.
            let ends_transaction = start.key.is_some() && from.key.is_none();
            if !step.changes.is_empty()
                || step.schema.is_some()
                || ends_transaction
                || Instant::now() >= until && from != *start
            {
                return Ok(page(step.changes, step.schema, from));
            }

            if has_caught_up {
                is_behind = !self.wait_for_reader(&step.prefixes, now, (ticket, until), context).await;
                if is_behind && shared.is_none() {
                    tokio::time::sleep(POLL).await;
                }
            }
            self.allow_feed(request, context)?;
        }
    }

    fn allow_feed(self, request: &WatchRequest, context: &RequestContext) -> Result<(), Error> {
        Authorizer::of(self.kv).allow(context, &Permission::SignedIn)?;
        if !self.context.system().layout.settings.is_on(FEEDS) {
            return Err(Error::denied(format!("change feeds are turned off by the setting {}", FEEDS.name)));
        }
        if request.schema_events && matches!(request.watched, Watched::Keys { .. }) {
            return Err(Error::invalid("only the feed of a table has schema events"));
        }
        if self.context.lifecycle.is_stopping() {
            return Err(Error::node_stopping());
        }
        Ok(())
    }

    /// When a request without changes is answered.
    fn end_of_wait(self, request: &WatchRequest, context: &RequestContext) -> Instant {
        let now = Instant::now();
        let remaining = context.deadline.saturating_duration_since(now);
        let wait = Duration::from_millis(request.wait_ms.into()).min(WAIT_MAX).min(remaining / 2);
        let excess = (now + wait - self.context.time.started).as_nanos() % WAIT_GRID.as_nanos();
        if wait < RECHECK { now + wait } else { now + wait - Duration::from_nanos(excess as u64) }
    }

    /// A new timestamp, which must be later than the cursor.
    async fn timestamp_after(self, cursor: Timestamp, context: &RequestContext) -> Result<Timestamp, Error> {
        let now = self.kv.timestamp(context).await?;
        if cursor >= now {
            let message = format!("the cursor {cursor} is in the future, the current one is {now}");
            return Err(start_over(Error::invalid(message)));
        }
        Ok(now)
    }

    /// Waits until a feed that has read up to `at` should read again. Returns false if the shared reader cannot serve it.
    async fn wait_for_reader(
        self,
        prefixes: &[EncodedKey],
        at: Timestamp,
        (ticket, until): (Ticket, Instant),
        context: &RequestContext,
    ) -> bool {
        let now = Instant::now();
        let wait = self.context.feeds.subscriptions().wait(prefixes, at, ticket, now >= until);
        match wait {
            Wait::Behind => false,
            Wait::Ready => true,
            Wait::Round(mut ended) => {
                let wait_max = ROUND_MAX.min(context.deadline.saturating_duration_since(now) / 2);
                timeout(wait_max, ended.changed()).await.is_ok()
            }
            Wait::Change(mut receivers) => {
                let changed = select_all(receivers.iter_mut().map(|receiver| Box::pin(receiver.changed())));
                if timeout_at(until.min(now + RECHECK), changed).await.is_ok() {
                    metrics::counter!("trandb_feed_wakeups_total").increment(1);
                }
                true
            }
        }
    }

    /// Checks the rights, and reads the first changes from a position up to `now`.
    async fn step(
        self,
        request: &WatchRequest,
        from: &FeedPosition,
        now: Timestamp,
        context: &RequestContext,
    ) -> Result<Step, Error> {
        match &request.watched {
            Watched::Keys { keyspace, prefix } => {
                let step = self.key_changes((keyspace.as_deref(), prefix), from, now, context).await;
                step.map_err(|error| match error.code {
                    ErrorCode::NotFound if request.from.is_some() => start_over(error),
                    _ => error,
                })
            }
            Watched::Table { database, name } => {
                let table = (database.as_deref(), name.as_str());
                Box::pin(self.table_changes((table, request.schema_events), from, now, context)).await
            }
        }
    }

    async fn key_changes(
        self,
        (name, prefix): (Option<&str>, &Bytes),
        from: &FeedPosition,
        upto: Timestamp,
        context: &RequestContext,
    ) -> Result<Step, Error> {
        let keyspace = self.kv.keyspace(name)?;
        let allow = || {
            let rules = Authorizer::of(self.kv).current_rules()?;
            Authorizer::of(self.kv).allow_range(
                &rules,
                Authorizer::of(self.kv).user(&rules, context),
                (keyspace, prefix),
                Some(from.resolved()),
            )
        };
        allow()?;
        self.kv.check_readable(keyspace, from.resolved()).map_err(start_over)?;
        let range =
            KeyRange::of(&ScanRequest { prefix: prefix.clone(), ..ScanRequest::default() }, keyspace)?;

        let (versions, position) =
            self.prefix_changes(&range.start, from, (upto, FEED_PAGE_BYTES), context).await?;
        allow()?;
        let change =
            |version: &KeyVersion| FeedChange::new(version, version.key.user_key(), version.value.clone());
        let changes: Vec<FeedChange> = versions.iter().map(change).collect();
        Admission::of(self.kv).charge_changes((keyspace, prefix), &changes, context)?;
        Ok(Step { changes, schema: None, position, prefixes: vec![range.start] })
    }

    /// [`Self::scan_changes`] for the keys with a prefix, from the shared reader if it has them.
    async fn prefix_changes(
        self,
        prefix: &EncodedKey,
        from: &FeedPosition,
        (upto, page_bytes): (Timestamp, usize),
        context: &RequestContext,
    ) -> Result<(Vec<KeyVersion>, FeedPosition), Error> {
        if from.resolved() >= upto {
            return Ok((Vec::new(), from.clone()));
        }
        let buffered = self.context.feeds.subscriptions().window(prefix, from, upto, page_bytes);
        if let Some(mut window) = buffered {
            return Ok((window.take_page(page_bytes), window.start().clone()));
        }

        metrics::counter!("trandb_feed_scans_total").increment(1);
        let range = prefix_range(prefix);
        let partitions = self.context.routes.borrow().table.map().partitions_in(&range.0, &range.1);
        Box::pin(self.scan_changes(range, partitions, from, (upto, page_bytes), context)).await
    }

    /// The next page of a range's versions in commit order, and the position after it.
    pub(crate) async fn scan_changes(
        self,
        range: (EncodedKey, EncodedKey),
        partitions: Vec<PartitionId>,
        from: &FeedPosition,
        (upto, page_bytes): (Timestamp, usize),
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

                let fills = stream::iter(partitions)
                    .map(|partition| self.fill(&window, partition, &range, &|_| true, context));
                fills.buffer_unordered(CONCURRENT_PARTITIONS).try_collect::<()>().await?;
                SortedWindow {
                    range,
                    window: window.into_inner().unwrap_or_else(PoisonError::into_inner),
                    permit,
                }
            }
        };
        let page = (sorted.window.take_page(page_bytes), sorted.window.start().clone());
        feeds.keep_window(sorted);
        Ok(page)
    }

    /// Offers a partition's versions to a window. The scan narrows as the window fills.
    async fn fill(
        self,
        window: &Mutex<Window>,
        partition: PartitionId,
        (first, end): &(EncodedKey, EncodedKey),
        is_wanted: &(dyn Fn(&KeyVersion) -> bool + Sync),
        context: &RequestContext,
    ) -> Result<(), Error> {
        let from = lock(window).start().clone();
        let mut next = Some(ScanPosition::at(from.key.as_ref().map_or(first, |key| key.max(first)).clone()));
        while let Some(start) = next {
            let scan = {
                let window = lock(window);
                let end = window.end_key().unwrap_or(end).clone();
                let upto = window.upto_from(&start.key);
                HistoryScan { start, end, since: Some(from.resolved()), upto, bytes_max: PAGE_BYTES }
            };
            let page = self.kv.history_page(partition, &scan, context).await?;
            let mut window = lock(window);
            page.versions.into_iter().filter(is_wanted).for_each(|version| window.insert(version));
            next = page.next;
        }
        Ok(())
    }
}
