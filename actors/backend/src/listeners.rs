//! The sessions of a node that listen to channels, each with a queue of the notifications on its channels.
//!
//! A listener receives every notification up to a gap, and none after it. Its owner must then disconnect the client.

use crate::MemoryReservation;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;
use trandb_cluster::wire::Announcement;

/// All queues together hold at most the node's memory limit divided by this. Beyond it, the listener that is furthest behind has a gap.
const MEMORY_SHARE: u64 = 8;

/// The limit of the queues on a node without a memory limit.
const UNLIMITED_NODE_BYTES_MAX: u64 = 1 << 30;

/// A notification, which the queues of its listeners share.
pub struct Queued {
    /// The notification.
    pub announcement: Announcement,
    /// Its position in the order of arrival.
    number: u64,
    _memory: MemoryReservation,
}

#[derive(Default)]
struct Queue {
    database: Option<String>,
    channels: BTreeSet<String>,
    entries: VecDeque<Arc<Queued>>,
    /// Why notifications may be missing after the entries.
    gap: Option<String>,
    changed: Arc<Notify>,
}

impl Queue {
    fn interrupt(&mut self, reason: &str) {
        if !self.channels.is_empty() {
            self.gap.get_or_insert_with(|| reason.to_owned());
            self.changed.notify_one();
        }
    }
}

#[derive(Default)]
struct State {
    /// Numbers both listeners and notifications.
    counter: u64,
    queues: BTreeMap<u64, Queue>,
    /// The listeners of each channel, in all databases.
    by_channel: BTreeMap<String, BTreeSet<u64>>,
}

/// The listeners of a node.
pub struct Listeners {
    state: Mutex<State>,
    bytes: Arc<AtomicU64>,
    bytes_max: u64,
}

impl Listeners {
    /// For a node with this memory limit.
    pub fn new(memory_limit: Option<u64>) -> Self {
        let bytes_max = memory_limit.map_or(UNLIMITED_NODE_BYTES_MAX, |limit| limit / MEMORY_SHARE);
        Self { state: Mutex::default(), bytes: Arc::default(), bytes_max }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a listener, which has no channels yet.
    pub fn add(self: Arc<Self>) -> Listener {
        let (id, changed) = {
            let mut state = self.lock();
            state.counter += 1;
            let id = state.counter;
            (id, state.queues.entry(id).or_default().changed.clone())
        };
        Listener { listeners: self, id, changed }
    }

    /// The fraction of the queues' limit that is in use.
    pub fn usage(&self) -> f64 {
        (self.bytes.load(Ordering::Relaxed) as f64 / self.bytes_max as f64).min(1.0)
    }

    /// Queues a notification for the listeners of its channel.
    pub fn deliver(&self, announcement: &Announcement) {
        let mut state = self.lock();
        let State { counter, queues, by_channel } = &mut *state;
        let Some(ids) = by_channel.get(&announcement.channel) else { return };

        *counter += 1;
        let texts = announcement.channel.len() + announcement.payload.len();
        let bytes = 2 * (size_of::<Queued>() + ids.len() * size_of::<Arc<Queued>>()) + texts;
        let (_memory, _) = MemoryReservation::add_to(&self.bytes, bytes as u64);
        let queued = Arc::new(Queued { announcement: announcement.clone(), number: *counter, _memory });
        for id in ids {
            let queue = queues.get_mut(id).expect("a listener leaves its channels before it is removed");
            if queue.database == announcement.database && queue.gap.is_none() {
                queue.entries.push_back(queued.clone());
                queue.changed.notify_one();
            }
        }
        drop(queued);

        while self.bytes.load(Ordering::Relaxed) > self.bytes_max
            && let Some((_, queue)) = queues
                .values_mut()
                .filter_map(|queue| Some((queue.entries.front()?.number, queue)))
                .min_by_key(|(oldest, _)| *oldest)
        {
            queue.entries = VecDeque::new();
            queue.interrupt("The node's notification queue was full, and this session was furthest behind.");
        }
    }

    /// Records a gap for the listeners of the databases that `is_affected` selects. The reason is a sentence for their clients.
    pub fn interrupt(&self, is_affected: impl Fn(Option<&str>) -> bool, reason: &str) {
        for queue in self.lock().queues.values_mut().filter(|queue| is_affected(queue.database.as_deref())) {
            queue.interrupt(reason);
        }
    }
}

/// One listener, until it is dropped.
pub struct Listener {
    listeners: Arc<Listeners>,
    id: u64,
    changed: Arc<Notify>,
}

impl Listener {
    fn with_queue<T>(&self, access: impl FnOnce(&mut Queue) -> T) -> T {
        access(self.listeners.lock().queues.entry(self.id).or_default())
    }

    /// Replaces its channels. Without any, it forgets its queue and its gap.
    pub fn subscribe(&self, database: Option<&str>, channels: &BTreeSet<String>) {
        let mut state = self.listeners.lock();
        let State { queues, by_channel, .. } = &mut *state;
        let queue = queues.entry(self.id).or_default();
        queue.database = database.map(str::to_owned);

        for left in queue.channels.extract_if(.., |channel| !channels.contains(channel)) {
            if by_channel.get_mut(&left).is_some_and(|ids| ids.remove(&self.id) && ids.is_empty()) {
                by_channel.remove(&left);
            }
        }
        let joined: Vec<String> = channels.difference(&queue.channels).cloned().collect();
        for channel in joined {
            by_channel.entry(channel.clone()).or_default().insert(self.id);
            queue.channels.insert(channel);
        }
        if channels.is_empty() {
            (queue.entries, queue.gap) = (VecDeque::new(), None);
        }
    }

    /// The number of queued notifications.
    pub fn queued(&self) -> usize {
        self.with_queue(|queue| queue.entries.len())
    }

    /// Takes the oldest notification.
    pub fn take(&self) -> Option<Arc<Queued>> {
        self.with_queue(|queue| {
            if queue.entries.len() == 1 {
                std::mem::take(&mut queue.entries).pop_front()
            } else {
                queue.entries.pop_front()
            }
        })
    }

    /// Takes the reason for a gap, once the notifications before it are taken. Later ones are then queued again.
    pub fn take_gap(&self) -> Option<String> {
        self.with_queue(|queue| if queue.entries.is_empty() { queue.gap.take() } else { None })
    }

    /// Waits until there may be a new notification or a gap. Safe to cancel.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.subscribe(None, &BTreeSet::new());
        self.listeners.lock().queues.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listener(listeners: &Arc<Listeners>, database: Option<&str>, channel: &str) -> Listener {
        let listener = listeners.clone().add();
        listener.subscribe(database, &[channel.to_owned()].into());
        listener
    }

    fn notification(channel: &str) -> Announcement {
        Announcement { database: None, channel: channel.to_owned(), payload: "x".repeat(1000), connection: 1 }
    }

    #[test]
    fn a_full_queue_interrupts_only_the_listener_that_is_furthest_behind() {
        let listeners = Arc::new(Listeners::new(Some(MEMORY_SHARE * 100_000)));
        let [stalled, busy] = ["a", "b"].map(|channel| listener(&listeners, None, channel));
        let elsewhere = listener(&listeners, Some("other"), "a");
        (0..30).for_each(|_| listeners.deliver(&notification("a")));
        (0..70).for_each(|_| listeners.deliver(&notification("b")));
        listeners.deliver(&notification("a"));

        let state = |listener: &Listener| (listener.queued(), listener.take_gap().is_some());
        assert_eq!([&stalled, &busy, &elsewhere].map(state), [(0, true), (70, false), (0, false)]);
        drop(busy);
        assert_eq!(listeners.usage(), 0.0);
    }

    #[test]
    fn a_gap_follows_the_notifications_before_it() {
        let listeners = Arc::new(Listeners::new(None));
        let (listener, other) = (listener(&listeners, None, "a"), listener(&listeners, Some("other"), "a"));
        listeners.deliver(&notification("a"));
        listeners.interrupt(|database| database.is_none(), "why");
        listeners.deliver(&notification("a"));

        assert_eq!((listener.take_gap(), other.take_gap()), (None, None));
        assert!(listener.take().is_some() && listener.take().is_none());
        assert_eq!(listener.take_gap().as_deref(), Some("why"));
    }
}
