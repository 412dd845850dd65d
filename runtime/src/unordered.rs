//! A set of futures that one task runs concurrently.
//!
//! [`FuturesUnordered`] wakes its task after it has polled all of its futures, and so after each first poll of a single one. Tokio treats that
//! as a yield, and wakes another worker. So a future that is alone is polled directly.

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, Stream, StreamExt};
use std::pin::Pin;
use std::task::{Context, Poll};

/// See the [module](self). As a stream, it yields the results in any order, and none while it is empty.
pub struct Unordered<T> {
    /// It was added to the empty set.
    first: Option<BoxFuture<'static, T>>,
    others: Option<FuturesUnordered<BoxFuture<'static, T>>>,
}

impl<T> Default for Unordered<T> {
    fn default() -> Self {
        Self { first: None, others: None }
    }
}

impl<T> Unordered<T> {
    /// Adds a future, which starts with the next poll of the stream.
    pub fn push(&mut self, future: BoxFuture<'static, T>) {
        match self.is_empty() {
            true => self.first = Some(future),
            false => self.others.get_or_insert_default().push(future),
        }
    }

    /// Whether all results have been taken.
    pub fn is_empty(&self) -> bool {
        self.first.is_none() && self.others.as_ref().is_none_or(FuturesUnordered::is_empty)
    }
}

impl<T> Stream for Unordered<T> {
    type Item = T;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<T>> {
        if let Some(Poll::Ready(result)) = self.first.as_mut().map(|first| first.as_mut().poll(context)) {
            self.first = None;
            return Poll::Ready(Some(result));
        }
        match self.others.as_mut().map_or(Poll::Ready(None), |others| others.poll_next_unpin(context)) {
            Poll::Ready(None) if self.first.is_some() => Poll::Pending,
            polled => polled,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
    use std::task::{Wake, Waker};
    use tokio::sync::oneshot;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Relaxed);
        }
    }

    #[test]
    fn a_single_future_wakes_its_task_only_for_its_result() {
        let (wakes, mut set) = (Arc::new(Wakes::default()), Unordered::default());
        let waker = Waker::from(wakes.clone());
        let context = &mut Context::from_waker(&waker);
        let [(first, first_result), (second, second_result)] = [(); 2].map(|()| oneshot::channel());

        set.push(Box::pin(first_result));
        assert_eq!((set.poll_next_unpin(context), wakes.0.load(Relaxed)), (Poll::Pending, 0));
        set.push(Box::pin(second_result));
        second.send(2).expect("is awaited");
        assert_eq!(set.poll_next_unpin(context), Poll::Ready(Some(Ok(2))));
        assert_eq!((set.poll_next_unpin(context), set.is_empty()), (Poll::Pending, false));

        first.send(1).expect("is awaited");
        assert_eq!((set.poll_next_unpin(context), wakes.0.load(Relaxed)), (Poll::Ready(Some(Ok(1))), 1));
        assert_eq!((set.poll_next_unpin(context), set.is_empty()), (Poll::Ready(None), true));
    }
}
