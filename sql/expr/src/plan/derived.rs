//! Facts about a plan node that all its executions share.

use std::fmt;
use std::sync::OnceLock;

/// A value that is derived from a finished node on first use. A copy of the node may be changed, so it starts without the value.
pub struct Derived<T>(OnceLock<T>);

impl<T> Derived<T> {
    #[inline]
    pub(super) fn get(&self, derive: impl FnOnce() -> T) -> &T {
        self.0.get_or_init(derive)
    }
}

impl<T> Default for Derived<T> {
    fn default() -> Self {
        Self(OnceLock::new())
    }
}

impl<T> Clone for Derived<T> {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl<T> PartialEq for Derived<T> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl<T> fmt::Debug for Derived<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}
