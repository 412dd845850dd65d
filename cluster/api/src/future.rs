//! Futures that spare an allocation or a copy.

use std::pin::Pin;
use std::task::{Context, Poll};

/// Creates a future in its allocation. `Box::pin` would create it on the stack and copy it, and those of a statement have kilobytes.
#[inline(always)]
pub fn boxed<F: Future>(create: impl FnOnce() -> F) -> Pin<Box<F>> {
    Box::into_pin(Box::write(Box::new_uninit(), create()))
}

/// The future of an operation that usually has its result at once.
pub enum Immediate<'a, T> {
    /// The result, until it is taken.
    Ready(Option<T>),
    /// The operation has to wait.
    Waiting(Pin<Box<dyn Future<Output = T> + Send + 'a>>),
}

impl<'a, T> Immediate<'a, T> {
    /// An operation that has ended.
    #[inline]
    pub fn ready(result: T) -> Self {
        Self::Ready(Some(result))
    }

    /// An operation that goes on in the future that `create` makes.
    #[inline]
    pub fn waiting<F: Future<Output = T> + Send + 'a>(create: impl FnOnce() -> F) -> Self {
        Self::Waiting(boxed(create))
    }
}

impl<T: Unpin> Future for Immediate<'_, T> {
    type Output = T;

    #[inline]
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        match self.get_mut() {
            Self::Ready(result) => Poll::Ready(result.take().expect("a finished future is not polled")),
            Self::Waiting(future) => future.as_mut().poll(context),
        }
    }
}
