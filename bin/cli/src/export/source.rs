//! The rows of an export: pages of a scan, and the expiry time of each key.
//!
//! A scan does not return expiry times, so each key is read again at the scan's timestamp. That takes most of an export's time.

use crate::retry::with_retries;
use crate::rows::Row;
use futures_util::{StreamExt, TryStreamExt, stream};
use trandb_client::{Client, Entry, Error, ErrorCode, Lifetime, Page, ScanRequest, Timestamp};

/// Errors after which a read is retried.
const TRANSIENT: [ErrorCode; 3] = [ErrorCode::Unavailable, ErrorCode::Overloaded, ErrorCode::Unknown];

/// Reads of expiry times in flight at once.
const LOOKUPS_MAX: usize = 256;

/// Reads one keyspace.
pub(super) struct Source {
    pub(super) client: Client,
    /// The keyspace has a default TTL, so a key that never expires must be marked as such.
    pub(super) has_default_ttl: bool,
}

impl Source {
    pub(super) async fn page(&self, scan: &ScanRequest) -> Result<Page, Error> {
        with_retries(&TRANSIENT, async || self.client.scan(scan.clone()).await).await
    }

    /// The entries of a page that was read at `at`, as rows.
    pub(super) async fn rows(
        &self,
        entries: Vec<Entry>,
        at: Timestamp,
        with_expiry: bool,
    ) -> Result<Vec<Row>, Error> {
        let row = |Entry { key, value, .. }| async move {
            let lifetime = if with_expiry { self.lifetime(&key, at).await? } else { None };
            Ok(Row { key, value, lifetime })
        };
        stream::iter(entries).map(row).buffered(LOOKUPS_MAX).try_collect().await
    }

    async fn lifetime(&self, key: &[u8], at: Timestamp) -> Result<Option<Lifetime>, Error> {
        let found = with_retries(&TRANSIENT, async || self.client.get_at(key, at).await).await?;
        let found =
            found.ok_or_else(|| Error::conflict("a key that the scan returned can no longer be read"))?;
        Ok(found.ends.map(Lifetime::Until).or(self.has_default_ttl.then_some(Lifetime::Unlimited)))
    }

    /// Whether any key of the scan, from `first` on, has an expiry time.
    pub(super) async fn any_expiry(&self, scan: &ScanRequest, first: &Page) -> Result<bool, Error> {
        let mut page = first.clone();
        loop {
            if self.rows(page.entries, page.at, true).await?.iter().any(|row| row.lifetime.is_some()) {
                return Ok(true);
            }
            match page.cursor {
                None => return Ok(false),
                cursor => page = self.page(&ScanRequest { cursor, ..scan.clone() }).await?,
            }
        }
    }

    /// Whether the user may read single keys, which is another right than scanning them.
    pub(super) async fn may_read(&self, page: &Page) -> bool {
        let Some(entry) = page.entries.first() else { return true };
        !self.lifetime(&entry.key, page.at).await.is_err_and(|error| error.code == ErrorCode::Denied)
    }
}
