//! Range deletes.

use super::{Txn, WriteGuard};
use crate::Error;
use crate::client::Client;
use trandb_protocol::ErrorCode;
use trandb_protocol::txn::TxnOp;
use trandb_protocol::wire::ScanRequest;

impl Client {
    /// Deletes a range in one serializable transaction, and returns the number of deleted keys. The range needs a prefix or a bound.
    ///
    /// ```no_run
    /// # async fn example(client: trandb_client::Client) -> Result<(), trandb_client::Error> {
    /// use trandb_client::ScanRequest;
    /// let deleted = client.delete_range(ScanRequest { prefix: "cart/".into(), ..Default::default() }).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// `invalid` for a range without bounds, or with a `limit`; otherwise as [`transact`](Self::transact).
    pub async fn delete_range(&self, range: ScanRequest) -> Result<u64, Error> {
        let range = &range;
        self.transact(|txn| async move { txn.delete_range(range.clone()).await }).await
    }
}

impl Txn {
    /// Deletes the keys of a range that the transaction sees: see [`Client::delete_range`].
    ///
    /// # Errors
    /// As [`scan`](Self::scan) and [`delete`](Self::delete). The transaction cannot commit afterwards.
    pub async fn delete_range(&self, range: ScanRequest) -> Result<u64, Error> {
        if range.limit != 0 {
            return Err(Error::invalid("a range delete has no limit"));
        }
        let keyspace = range.keyspace.clone().or_else(|| self.keyspace.clone());
        let (mut pages, mut deleted) = (self.pages(range.for_deletion()?), 0);

        // A part of the range must not commit.
        let incomplete = WriteGuard(Some(&self.inner));
        while let Some(page) = pages.next().await? {
            deleted += page.entries.len() as u64;
            self.op(TxnOp::delete_all(page.entries, keyspace.as_deref())).await.map_err(
                |error| match error.code {
                    ErrorCode::Unknown => Error::conflict(error.message),
                    _ => error,
                },
            )?;
        }
        incomplete.disarm();
        Ok(deleted)
    }
}
