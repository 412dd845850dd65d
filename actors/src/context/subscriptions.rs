//! The recent versions under the prefixes that this node's feeds follow. One reader fills them (`feeds/reader.rs`).
//!
//! The reader works in rounds. Each reads all subscribed prefixes from the frontier up to a new timestamp, which becomes the frontier.
//! A subscription is only a cache: a feed that it does not cover scans the partitions itself.

use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use trandb_cluster::feed::{FeedPosition, Window};
use trandb_cluster::history::{KeyVersion, ScanPosition};
use trandb_cluster::{EncodedKey, Timestamp};

/// The size of all buffered versions. At the limit the largest subscription loses its oldest ones.
const BYTES_MAX: usize = 16 << 20;

/// The memory that a buffered version takes beyond its weight.
const ENTRY_BYTES: usize = 160;

/// How long versions are buffered.
const RETAINED_MS: u64 = 5000;

/// How long a subscription outlives its last use.
const UNUSED_MAX: Duration = Duration::from_secs(5);

/// Replaces both times for a prefix without changes, while the node has other feeds. On an overloaded node the idle feeds fall behind, and
/// must not add their own scans to the load.
const QUIET_MAX: Duration = Duration::from_secs(30);

/// Subscriptions of one node. Further feeds poll by themselves.
const SUBSCRIPTIONS_MAX: usize = 65_536;

struct Subscription {
    /// It has all versions after this, up to the frontier.
    since: Timestamp,
    /// In commit order, including those of the round in progress.
    versions: BTreeMap<(Timestamp, EncodedKey), KeyVersion>,
    bytes: usize,
    used: Instant,
    /// Wakes its feeds, also when it is dropped.
    wake: watch::Sender<()>,
}

impl Subscription {
    /// Discards the versions up to a timestamp, and returns their size.
    fn discard(&mut self, upto: Timestamp) -> usize {
        self.since = self.since.max(upto);
        let mut freed = 0;
        while let Some(oldest) = self.versions.first_entry().filter(|oldest| oldest.key().0 <= upto) {
            freed += size(&oldest.remove());
        }
        self.bytes -= freed;
        freed
    }
}

fn size(version: &KeyVersion) -> usize {
    version.weight() + ENTRY_BYTES
}

/// The number of rounds that had begun when a request arrived. A later round sees every commit that preceded the request.
#[derive(Clone, Copy)]
pub(crate) struct Ticket(u64);

/// The next step of a feed after it has read up to its position.
pub(crate) enum Wait {
    /// It scans by itself.
    Behind,
    /// It reads up to the frontier.
    Ready,
    /// It waits for the end of a round.
    Round(watch::Receiver<()>),
    /// It waits for a change under one of its prefixes.
    Change(Vec<watch::Receiver<()>>),
}

/// See the [module](self).
#[derive(Default)]
pub(crate) struct Subscriptions {
    by_prefix: BTreeMap<EncodedKey, Subscription>,
    /// Prefixes were added or removed since the last round began.
    is_modified: bool,
    /// The prefixes whose feeds are woken at the end of the round.
    changed: BTreeSet<EncodedKey>,
    bytes: usize,
    /// None while no reader runs.
    frontier: Option<Timestamp>,
    /// The upper bound of the newest round.
    target: Timestamp,
    /// The newest timestamp that is known not to be in the future.
    newest: Timestamp,
    rounds_begun: u64,
    rounds_ended: u64,
    /// A feed waits for the next round.
    is_awaited: bool,
    round_ended: watch::Sender<()>,
}

/// Methods for the feeds.
impl Subscriptions {
    pub(crate) fn ticket(&self) -> Ticket {
        Ticket(self.rounds_begun)
    }

    /// The timestamp up to which a feed at `at` may read now: the frontier if it is newer than the request, or else `at` itself. None if the
    /// feed has to ask the oracle.
    pub(crate) fn readable_upto(&self, at: Timestamp, ticket: Ticket) -> Option<Timestamp> {
        let frontier = self.frontier.filter(|_| at <= self.newest)?;
        Some(if self.rounds_ended > ticket.0 { frontier.max(at) } else { at })
    }

    /// Subscribes a feed that has read up to `now`. Returns whether the caller must start the reader.
    pub(crate) fn subscribe(&mut self, prefixes: &[EncodedKey], now: Timestamp) -> bool {
        let is_first = self.frontier.is_none();
        if is_first {
            (self.frontier, self.target) = (Some(now), now);
        }
        self.newest = self.newest.max(now);

        let used = Instant::now();
        for prefix in prefixes {
            if let Some(subscription) = self.by_prefix.get_mut(prefix) {
                subscription.used = used;
            } else if self.by_prefix.len() < SUBSCRIPTIONS_MAX {
                let (since, wake) = (self.target, watch::Sender::new(()));
                let subscription = Subscription { since, versions: BTreeMap::new(), bytes: 0, used, wake };
                self.by_prefix.insert(prefix.clone(), subscription);
                self.is_modified = true;
            }
        }
        is_first
    }

    /// The first versions after a position, if all up to `upto` are buffered.
    pub(crate) fn window(
        &self,
        prefix: &EncodedKey,
        from: &FeedPosition,
        upto: Timestamp,
        bytes_max: usize,
    ) -> Option<Window> {
        let mut window = Window::new(from.clone(), upto, bytes_max);
        let subscription = self.by_prefix.get(prefix)?;
        if from.resolved() < subscription.since || window.upto() > self.frontier? {
            return None;
        }
        let first = (from.resolved().plus(1), from.key.as_ref().unwrap_or(prefix).clone());
        for (_, version) in subscription.versions.range(first..) {
            if version.timestamp > window.upto() {
                break;
            }
            window.insert(version.clone());
        }
        Some(window)
    }

    /// Decides how a feed at `at` waits. One that `is_due` needs a newer position even without a change.
    pub(crate) fn wait(
        &mut self,
        prefixes: &[EncodedKey],
        at: Timestamp,
        ticket: Ticket,
        is_due: bool,
    ) -> Wait {
        let (mut receivers, mut must_read) = (Vec::new(), is_due);
        for prefix in prefixes {
            let Some(subscription) = self.by_prefix.get(prefix).filter(|found| found.since <= at) else {
                return Wait::Behind;
            };
            must_read |= subscription.versions.last_key_value().is_some_and(|((newest, _), _)| *newest > at);
            receivers.push(subscription.wake.subscribe());
        }

        if !must_read {
            Wait::Change(receivers)
        } else if self.readable_upto(at, ticket).is_some_and(|upto| upto > at) {
            Wait::Ready
        } else {
            self.is_awaited = true;
            Wait::Round(self.round_ended.subscribe())
        }
    }
}

/// Methods for the reader.
impl Subscriptions {
    /// Whether a round should begin now, whatever the partitions' logs show.
    pub(crate) fn needs_round(&self) -> bool {
        self.is_awaited || self.is_modified
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_prefix.is_empty()
    }

    /// Counts a round, before its timestamp is taken.
    pub(crate) fn begin_round(&mut self) {
        self.rounds_begun += 1;
        self.is_awaited = false;
    }

    /// Sets the round's upper bound. Returns its lower bound, and the prefixes if they have changed or `wants_prefixes`.
    pub(crate) fn set_target(
        &mut self,
        upto: Timestamp,
        wants_prefixes: bool,
    ) -> (Timestamp, Option<Vec<EncodedKey>>) {
        let since = std::mem::replace(&mut self.target, upto);
        let is_modified = std::mem::take(&mut self.is_modified);
        (since, (is_modified || wants_prefixes).then(|| self.by_prefix.keys().cloned().collect()))
    }

    /// The prefixes of a key whose subscriptions take part in the round.
    fn prefixes_of(&self, key: &EncodedKey) -> Vec<EncodedKey> {
        let (keyspace, bytes) = (key.keyspace(), key.user_key());
        let (mut prefixes, mut length) = (Vec::new(), Some(bytes.len()));
        while let Some(longest) = length.map(|length| EncodedKey::from_parts(keyspace, &bytes[..length])) {
            let preceding = self.by_prefix.range(..=longest).next_back();
            let Some((prefix, subscription)) = preceding.filter(|(prefix, _)| prefix.keyspace() == keyspace)
            else {
                break;
            };
            let candidate = prefix.user_key();
            let common = candidate.iter().zip(bytes.iter()).take_while(|(one, other)| one == other).count();
            let is_prefix = common == candidate.len();
            if is_prefix && subscription.since < self.target {
                prefixes.push(prefix.clone());
            }
            length = common.checked_sub(usize::from(is_prefix));
        }
        prefixes
    }

    /// The first position at or after this one that the round needs.
    pub(crate) fn next_wanted(&self, position: &ScanPosition) -> Option<ScanPosition> {
        if !self.prefixes_of(&position.key).is_empty() {
            return Some(position.clone());
        }
        let mut later = self.by_prefix.range(position.key.clone()..);
        later.find(|(_, found)| found.since < self.target).map(|(prefix, _)| ScanPosition::at(prefix.clone()))
    }

    /// Buffers a version of the round. Returns whether a feed wants it.
    pub(crate) fn add(&mut self, version: &KeyVersion) -> bool {
        let prefixes = self.prefixes_of(&version.key);
        if prefixes.is_empty() {
            return false;
        }

        // A slice would keep its whole message in memory.
        let key = EncodedKey::from_parts(version.key.keyspace(), version.key.user_bytes());
        let value = version.value.as_deref().map(Bytes::copy_from_slice);
        let version = KeyVersion { key, value, timestamp: version.timestamp, expires: version.expires };
        for prefix in prefixes {
            if let Some(subscription) = self.by_prefix.get_mut(&prefix)
                && subscription.since < version.timestamp
                && subscription
                    .versions
                    .insert((version.timestamp, version.key.clone()), version.clone())
                    .is_none()
            {
                subscription.bytes += size(&version);
                self.bytes += size(&version);
                self.changed.insert(prefix);
            }
        }
        self.shrink();
        true
    }

    /// Halves the largest subscriptions. A subscription leaves the current round if it would lose versions of that round.
    fn shrink(&mut self) {
        while self.bytes > BYTES_MAX
            && let Some((prefix, largest)) = self.by_prefix.iter_mut().max_by_key(|(_, found)| found.bytes)
        {
            let middle = largest.versions.keys().nth(largest.versions.len() / 2).map(|(at, _)| *at);
            let upto = middle.filter(|at| Some(*at) <= self.frontier).unwrap_or(self.target);
            self.bytes -= largest.discard(upto);
            self.changed.insert(prefix.clone());
        }
    }

    /// Ends the subscriptions with these prefixes. Their feeds wake, and scan by themselves.
    pub(crate) fn cancel(&mut self, is_meant: impl Fn(&EncodedKey) -> bool) {
        self.retain(|prefix, _| !is_meant(prefix));
    }

    fn retain(&mut self, keeps: impl Fn(&EncodedKey, &Subscription) -> bool) {
        self.by_prefix.retain(|prefix, subscription| {
            let is_kept = keeps(prefix, subscription);
            if !is_kept {
                self.bytes -= subscription.bytes;
                self.is_modified = true;
            }
            is_kept
        });
    }

    /// Advances the frontier, and wakes the feeds that have changes. Returns whether there were any.
    pub(crate) fn end_round(&mut self) -> bool {
        (self.frontier, self.rounds_ended) = (Some(self.target), self.rounds_begun);
        self.newest = self.newest.max(self.target);
        let changed = std::mem::take(&mut self.changed);
        for subscription in changed.iter().filter_map(|prefix| self.by_prefix.get(prefix)) {
            subscription.wake.send_replace(());
        }
        self.round_ended.send_replace(());
        !changed.is_empty()
    }

    /// Discards old versions and unused subscriptions. Cursors beyond `history_ms` are left to the partitions, which refuse them.
    pub(crate) fn expire(&mut self, history_ms: u64) {
        let now = Instant::now();
        let unused = |subscription: &Subscription| now.saturating_duration_since(subscription.used);
        let has_feeds = self.by_prefix.values().any(|subscription| unused(subscription) < UNUSED_MAX);
        self.retain(|_, subscription| {
            let is_quiet = has_feeds && subscription.versions.is_empty();
            unused(subscription) < if is_quiet { QUIET_MAX } else { UNUSED_MAX }
        });

        let quiet_ms = history_ms.clamp(RETAINED_MS, QUIET_MAX.as_millis() as u64);
        for subscription in self.by_prefix.values_mut() {
            let retained_ms = if subscription.versions.is_empty() { quiet_ms } else { RETAINED_MS };
            self.bytes -= subscription.discard(self.target.minus_millis(retained_ms));
        }
    }

    /// Records that the reader has stopped.
    pub(crate) fn stop(&mut self) {
        self.cancel(|_| true);
        self.changed.clear();
        self.frontier = None;
        self.round_ended.send_replace(());
    }
}

#[cfg(test)]
#[path = "subscriptions_tests.rs"]
mod tests;
