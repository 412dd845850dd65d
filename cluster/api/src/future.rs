//! Boxing of large futures.

use std::pin::Pin;

/// Creates a future in its allocation. `Box::pin` would create it on the stack and copy it, and those of a statement have kilobytes.
#[inline(always)]
pub fn boxed<F: Future>(create: impl FnOnce() -> F) -> Pin<Box<F>> {
    Box::into_pin(Box::write(Box::new_uninit(), create()))
}
