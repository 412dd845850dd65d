//! Responses that exceed a frame of the native protocol. The node keeps each until its client has fetched the last part.

use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use trandb_cluster::Error;
use trandb_cluster::access::UserId;

/// The size of a part.
const PART_BYTES: usize = 2 << 20;

/// Bytes of all responses. At the limit a further one is refused as `overloaded`; a single one may be larger.
const KEPT_BYTES_MAX: usize = 64 << 20;

/// How long a response is kept without a request for one of its parts.
const IDLE_MAX: Duration = Duration::from_secs(10);

struct Kept {
    user: Option<UserId>,
    bytes: Bytes,
    /// A part was requested since the last check for idleness.
    is_active: bool,
}

/// See the [module](self).
#[derive(Clone, Default)]
pub(crate) struct LargeResponses(Arc<Mutex<BTreeMap<u64, Kept>>>);

impl LargeResponses {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Kept>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps a user's response under a random ID.
    pub(crate) fn keep(&self, id: u64, user: Option<UserId>, bytes: Bytes) -> Result<(), Error> {
        let mut kept = self.lock();
        let others: usize = kept.values().map(|kept| kept.bytes.len()).sum();
        if others > 0 && others + bytes.len() > KEPT_BYTES_MAX {
            return Err(Error::overloaded("too many large responses are being sent"));
        }
        kept.insert(id, Kept { user, bytes, is_active: true });

        let responses = self.clone();
        tokio::spawn(async move {
            while responses.keep_if_active(id) {
                tokio::time::sleep(IDLE_MAX).await;
            }
        });
        Ok(())
    }

    fn keep_if_active(&self, id: u64) -> bool {
        let mut kept = self.lock();
        let is_active = kept.get_mut(&id).is_some_and(|kept| std::mem::take(&mut kept.is_active));
        if !is_active {
            kept.remove(&id);
        }
        is_active
    }

    /// The part at an offset, and the size of the whole response. The last part discards the response.
    pub(crate) fn part(&self, id: u64, user: Option<UserId>, offset: usize) -> Result<(Bytes, usize), Error> {
        let mut kept = self.lock();
        let response = kept.get_mut(&id).filter(|kept| kept.user == user && offset <= kept.bytes.len());
        let response = response.ok_or_else(|| Error::not_found("the node no longer has the response"))?;
        response.is_active = true;

        let total = response.bytes.len();
        let end = total.min(offset + PART_BYTES);
        let part = response.bytes.slice(offset..end);
        if end == total {
            kept.remove(&id);
        }
        Ok((part, total))
    }
}
