//! The validity of a node's copies of the catalog and of sequence generations.

/// A moment on this node. A copy keeps the epoch from before the request that verified it, so an invalidation during that request wins.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct CatalogEpoch {
    /// How often the node's copies have been invalidated.
    pub invalidations: u64,
    /// The node's uptime.
    pub at_ms: u64,
    /// The uptime at which a copy of this epoch expires.
    pub until_ms: u64,
}

impl CatalogEpoch {
    /// Whether a copy of this epoch may be used at `now`.
    #[inline]
    pub fn covers(self, now: Self) -> bool {
        self.invalidations >= now.invalidations && now.at_ms < self.until_ms
    }

    /// Whether it began no earlier than `other`.
    pub fn is_as_new_as(self, other: Self) -> bool {
        self.invalidations >= other.invalidations && self.at_ms >= other.at_ms
    }
}
