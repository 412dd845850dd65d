//! The order of `pg_terminate_backend` to a session.

use futures_util::task::AtomicWaker;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;

/// A flag that one task can wait for. It is checked several times per statement, so it has no lock.
#[derive(Default)]
pub(crate) struct Termination {
    is_requested: AtomicBool,
    waiter: AtomicWaker,
}

impl Termination {
    pub(crate) fn request(&self) {
        self.is_requested.store(true, Ordering::Release);
        self.waiter.wake();
    }

    pub(crate) fn is_requested(&self) -> bool {
        self.is_requested.load(Ordering::Acquire)
    }

    pub(crate) fn requested(&self) -> impl Future<Output = ()> {
        poll_fn(|context| {
            self.waiter.register(context.waker());
            if self.is_requested() { Poll::Ready(()) } else { Poll::Pending }
        })
    }
}
