//! The error of the native protocol and of the client library.
//!
//! Released programs construct and destructure it, so it cannot gain a field. The node's own [`Error`](crate::Error) has the same encoding.

use crate::error::shared_methods;
use crate::{ErrorCode, TxnId, reason};
use serde::{Deserialize, Serialize};

/// A failed operation: a stable code and a human-readable message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{code}: {message}")]
pub struct Error {
    /// The kind of error, which tells the caller how to react.
    pub code: ErrorCode,
    /// Lower case, what happened, then the values.
    pub message: String,
    /// The exhausted resource is memory, so the error usually persists until data is deleted or memory is added.
    /// With [`ErrorCode::Overloaded`] it is a node's memory, with [`ErrorCode::TooLarge`] a keyspace's quota.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub out_of_memory: bool,
}

impl Error {
    shared_methods!();

    fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), out_of_memory: false }
    }

    fn with_code(self, code: ErrorCode) -> Self {
        Self { code, ..self }
    }

    /// The error of a request that has waited for the commit of a spilled transaction. That commit makes progress, so a retry will succeed.
    pub fn behind_staged_commit() -> Self {
        crate::Error::behind_staged_commit().into()
    }

    /// Whether it is that error.
    #[doc(hidden)]
    pub fn is_behind_staged_commit(&self) -> bool {
        reason::is_behind_staged_commit(&self.message)
    }

    /// The transaction or batch whose outcome is unknown, and can be queried later.
    pub fn txn_id(&self) -> Option<TxnId> {
        reason::unknown_transaction(&self.message)
    }
}

impl From<crate::Error> for Error {
    fn from(error: crate::Error) -> Self {
        Self { code: error.code, message: error.message, out_of_memory: error.out_of_memory }
    }
}
