//! The transaction of a statement that another node has forwarded.

use bytes::Bytes;
use std::sync::OnceLock;
use trandb_api::TxnId;
use trandb_sql_types::error::{Result, SqlError, state};

/// The only transaction in which a forwarded statement may write.
pub struct ForwardedCommit {
    /// Chosen by the origin, which can therefore ask for the outcome.
    pub(super) txn: TxnId,
    /// Set once the origin has the result, or the log entry is to carry it.
    result: OnceLock<Option<Bytes>>,
}

impl ForwardedCommit {
    pub fn new(txn: TxnId) -> Self {
        Self { txn, result: OnceLock::new() }
    }

    /// Permits the commit, with this result in its log entry.
    pub fn permit(&self, result: Option<Bytes>) {
        self.result.get_or_init(|| result);
    }
}

/// The result for the log entry of a worker's transaction that writes. Fails if the origin could not recover from a lost reply.
///
/// That happens when a commit has to mark a new automatic index in a second transaction. The origin retries such a statement, in the end in
/// its own session.
pub(super) fn logged_result(commit: Option<&ForwardedCommit>) -> Result<Option<Bytes>> {
    let result = commit.and_then(|commit| commit.result.get());
    result.cloned().ok_or_else(|| {
        SqlError::new(state::SERIALIZATION_FAILURE, "a forwarded statement needs a second transaction")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_api::{NodeId, Timestamp};

    #[test]
    fn a_commit_that_the_origin_cannot_recover_is_retried() {
        let commit = ForwardedCommit::new(TxnId { begin: Timestamp(1), node: NodeId(1) });
        for refused in [None, Some(&commit)] {
            assert!(logged_result(refused).is_err_and(|error| error.is_retryable()));
        }
        commit.permit(None);
        assert_eq!(logged_result(Some(&commit)), Ok(None));
    }
}
