//! Recognizes a request that arrives twice. A browser resends a `POST` by itself if a reused connection closes without a response.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use trandb_cluster::Error;

/// Older nonces are forgotten.
const NONCES_MAX: usize = 4096;

/// The nonces of this node's latest requests that had one.
#[derive(Default)]
pub(super) struct Nonces(Mutex<VecDeque<u64>>);

impl Nonces {
    /// Records a nonce.
    ///
    /// # Errors
    /// `unknown` if an earlier request had it.
    pub(super) fn claim(&self, nonce: u64) -> Result<(), Error> {
        let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if seen.contains(&nonce) {
            return Err(Error::unknown("the request has arrived before, and its response was lost"));
        }
        if seen.len() == NONCES_MAX {
            seen.pop_front();
        }
        seen.push_back(nonce);
        Ok(())
    }
}
