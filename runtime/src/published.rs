//! A value that every request reads, and that is rarely replaced.

use arc_swap::{ArcSwap, Guard};
use std::sync::Arc;
use tokio::sync::watch;

/// A watch channel whose current value can be read without a lock. The channel's own lock would make all cores write to one cache line.
#[derive(Clone)]
pub struct Published<T> {
    current: Arc<ArcSwap<T>>,
    changes: watch::Sender<Arc<T>>,
}

impl<T: Default> Default for Published<T> {
    fn default() -> Self {
        let first = Arc::<T>::default();
        Self { current: Arc::new(ArcSwap::new(first.clone())), changes: watch::Sender::new(first) }
    }
}

impl<T> Published<T> {
    /// The current value. Clone it to keep it across an `await`, because a thread has only a few fast guards.
    pub fn borrow(&self) -> Guard<Arc<T>> {
        self.current.load()
    }

    /// A receiver for waiting until the value changes.
    pub fn subscribe(&self) -> watch::Receiver<Arc<T>> {
        self.changes.subscribe()
    }

    /// Replaces the value. Subscribers are woken only if it `is_news`.
    pub fn replace(&self, value: T, is_news: bool) {
        let value = Arc::new(value);
        // Under the channel's lock, so that no reader sees the new value in one place and then the old one in the other.
        self.changes.send_if_modified(|published| {
            self.current.store(value.clone());
            *published = value;
            is_news
        });
    }
}
