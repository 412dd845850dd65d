//! Password verification.
//!
//! A node hashes one password at a time, so guessing attacks use little CPU time. Verified passwords are cached while the node runs, so a
//! returning user does not queue behind an attacker.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use tokio::sync::{Semaphore, SemaphorePermit};
use trandb_runtime::random::Random;

/// The size of the cache. At the limit a password is evicted, and is hashed again on its next use.
const KNOWN_MAX: usize = 1024;

/// See the [module](self).
pub(crate) struct SignIns {
    turn: Semaphore,
    key: [u8; 32],
    known: Mutex<BTreeSet<[u8; 32]>>,
}

impl SignIns {
    /// Starts with an empty cache.
    pub(crate) fn new(random: &Random) -> Self {
        let mut key = [0; 32];
        random.fill(&mut key);
        Self { turn: Semaphore::new(1), key, known: Mutex::default() }
    }

    /// Waits for the permit to hash a password.
    pub(crate) async fn turn(&self) -> SemaphorePermit<'_> {
        self.turn.acquire().await.expect("the semaphore is never closed")
    }

    /// The key for password fingerprints. It changes with every start.
    pub(crate) fn key(&self) -> &[u8; 32] {
        &self.key
    }

    /// Whether the password with this fingerprint has been verified.
    pub(crate) fn knows(&self, fingerprint: &[u8; 32]) -> bool {
        self.known.lock().unwrap_or_else(PoisonError::into_inner).contains(fingerprint)
    }

    /// Caches the fingerprint of a verified password.
    pub(crate) fn remember(&self, fingerprint: [u8; 32]) {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if known.len() >= KNOWN_MAX {
            known.pop_first();
        }
        known.insert(fingerprint);
    }
}
