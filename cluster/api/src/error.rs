//! Errors. They have a small, stable set of codes, each of which implies how the caller should react.
//!
//! One table ([`ErrorCode::row`]) maps every code to its HTTP status and exit code, so that all
//! protocols are consistent. A variant exists only if some caller handles it differently.

use crate::reason::{Received, UNKNOWN_OUTCOME, transaction_named_in};
use crate::{Reason, TxnId};
use serde::{Deserialize, Serialize};
use std::fmt;

/// What the caller should do about a failed operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrorCode {
    /// The request itself is wrong; sending it again cannot help.
    Invalid,
    /// A key, value, or frame is over its limit; sending it again cannot help.
    TooLarge,
    /// A keyspace, transaction, or path that does not exist.
    NotFound,
    /// A compare-and-set condition did not hold. Nothing was written; read again, then decide.
    ConditionFailed,
    /// A transaction conflicted with another one. Nothing was written; run it again.
    Conflict,
    /// Not executed: no leader, a network partition, or a node that is stopping. Retry elsewhere or later.
    Unavailable,
    /// The operation may or may not have taken effect. Query the outcome or read before writing again.
    Unknown,
    /// Not executed: a capacity limit was reached. Back off, then retry.
    Overloaded,
    /// Not allowed.
    Denied,
    /// A fault in TranDB itself; the outcome of a write is unknown.
    Internal,
    /// The caller is not authenticated. Log in first.
    Unauthenticated,
}

/// The representation of a code in each protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Row {
    /// The stable name, as in `"code": "unavailable"`.
    pub name: &'static str,
    /// HTTP status.
    pub http: u16,
    /// Exit code of `trandb` (sysexits).
    pub exit: u8,
    /// Whether the request may be resent unchanged: it certainly had no effect, and may succeed later.
    pub retryable: bool,
    /// A human-readable summary.
    pub title: &'static str,
}

impl ErrorCode {
    /// Every code, for tables and tests.
    pub const ALL: [Self; 11] = [
        Self::Invalid,
        Self::TooLarge,
        Self::NotFound,
        Self::ConditionFailed,
        Self::Conflict,
        Self::Unavailable,
        Self::Unknown,
        Self::Overloaded,
        Self::Denied,
        Self::Internal,
        Self::Unauthenticated,
    ];

    /// The code that corresponds to an SQLSTATE.
    pub fn of_sqlstate(sqlstate: &str) -> Self {
        match (sqlstate, sqlstate.get(..2).unwrap_or_default()) {
            ("40001" | "40P01", _) => Self::Conflict,
            ("40003", _) => Self::Unknown,
            ("3D000" | "3F000" | "42P01", _) => Self::NotFound,
            ("42501", _) => Self::Denied,
            ("57P01" | "57P03", _) => Self::Unavailable,
            (_, "23") => Self::ConditionFailed,
            (_, "28") => Self::Unauthenticated,
            (_, "53") => Self::Overloaded,
            (_, "54") => Self::TooLarge,
            (_, "XX") => Self::Internal,
            _ => Self::Invalid,
        }
    }

    /// The one table of codes.
    pub const fn row(self) -> Row {
        const fn row(name: &'static str, http: u16, exit: u8, retryable: bool, title: &'static str) -> Row {
            Row { name, http, exit, retryable, title }
        }
        match self {
            Self::Invalid => row("invalid", 400, 2, false, "Invalid request"),
            Self::TooLarge => row("too_large", 413, 2, false, "Size limit exceeded"),
            Self::NotFound => row("not_found", 404, 1, false, "Not found"),
            Self::ConditionFailed => row("condition_failed", 412, 1, false, "Condition failed"),
            Self::Conflict => row("conflict", 409, 75, false, "Transaction conflict"),
            Self::Unavailable => row("unavailable", 503, 69, true, "Service unavailable"),
            Self::Unknown => row("unknown", 504, 75, false, "Outcome unknown"),
            Self::Overloaded => row("overloaded", 429, 75, true, "Overloaded"),
            Self::Denied => row("denied", 403, 77, false, "Permission denied"),
            Self::Internal => row("internal", 500, 1, false, "Internal error"),
            Self::Unauthenticated => row("unauthenticated", 401, 77, false, "Authentication required"),
        }
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.row().name)
    }
}

/// A failed operation. Callers decide by its code and its [`Reason`], never by its message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(from = "Received")]
#[error("{code}: {message}")]
#[non_exhaustive]
pub struct Error {
    /// The kind of error, which tells the caller how to react.
    pub code: ErrorCode,
    /// Lower case, what happened, then the values.
    pub message: String,
    /// The exhausted resource is memory, so the error usually persists until data is deleted or memory is added.
    /// With [`ErrorCode::Overloaded`] it is a node's memory, with [`ErrorCode::TooLarge`] a keyspace's quota.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub out_of_memory: bool,
    #[serde(skip)]
    pub(crate) is_from_primary: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<Box<Reason>>,
}

macro_rules! constructors {
    ($($name:ident => $code:ident),+ $(,)?) => {$(
        #[doc = concat!("An error with code [`ErrorCode::", stringify!($code), "`].")]
        pub fn $name(message: impl Into<String>) -> Self {
            Self::new(ErrorCode::$code, message)
        }
    )+};
}

impl Error {
    constructors! {
        invalid => Invalid,
        too_large => TooLarge,
        not_found => NotFound,
        condition_failed => ConditionFailed,
        conflict => Conflict,
        unavailable => Unavailable,
        unknown => Unknown,
        overloaded => Overloaded,
        denied => Denied,
        internal => Internal,
        unauthenticated => Unauthenticated,
    }

    /// An error with code [`ErrorCode::Overloaded`]: there is no memory for further in-memory data.
    pub fn out_of_memory(message: impl Into<String>) -> Self {
        Self { out_of_memory: true, ..Self::overloaded(message) }
    }

    /// An error with code [`ErrorCode::TooLarge`]: a keyspace has exhausted its quota.
    pub fn over_limit(message: impl Into<String>) -> Self {
        Self { out_of_memory: true, ..Self::too_large(message) }
    }

    /// An `unknown` error that names its transaction.
    pub fn unknown_outcome(txn: TxnId, reason: &str) -> Self {
        Self::unknown(format!("{UNKNOWN_OUTCOME}{txn} is unknown: {reason}"))
    }

    /// The transaction or batch whose outcome is unknown, and can be queried later.
    pub fn txn_id(&self) -> Option<TxnId> {
        transaction_named_in(&self.message)
    }

    /// Adapts the error for a read at a caller-specified timestamp. `conflict` means that the snapshot is gone and a
    /// later one should be tried, but a retry at a fixed timestamp would fail again, so the code becomes `invalid`.
    pub fn of_chosen_past(self) -> Self {
        if self.code == ErrorCode::Conflict { self.with_code(ErrorCode::Invalid) } else { self }
    }

    /// The HTTP status of the code, except that memory exhaustion maps to 507 (Insufficient Storage).
    pub fn http(&self) -> u16 {
        if self.out_of_memory { 507 } else { self.code.row().http }
    }

    /// Whether the request may be resent unchanged.
    pub fn is_retryable(&self) -> bool {
        self.code.row().retryable
    }

    /// An error without a reason.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), out_of_memory: false, is_from_primary: false, reason: None }
    }

    /// Replaces the code, and drops the reason that belonged to it.
    pub fn with_code(self, code: ErrorCode) -> Self {
        Self { code, reason: None, ..self }
    }

    /// The cause, if some caller distinguishes it from other errors of the same code.
    pub fn reason(&self) -> Option<&Reason> {
        self.reason.as_deref()
    }

    /// Whether it has this reason.
    pub fn is(&self, reason: Reason) -> bool {
        self.reason() == Some(&reason)
    }

    /// Whether its reason is a [`Reason::Deadlock`].
    pub fn is_deadlock(&self) -> bool {
        matches!(self.reason(), Some(Reason::Deadlock(_)))
    }

    /// Whether [`Self::at_primary`] has marked it.
    pub fn is_from_primary(&self) -> bool {
        self.is_from_primary
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_code_has_its_own_name_and_serializes_as_it() {
        let mut seen = std::collections::BTreeSet::new();
        for code in ErrorCode::ALL {
            let row = code.row();
            assert!(seen.insert(row.name), "{} is a duplicate", row.name);
            let bytes = rmp_serde::to_vec_named(&code).expect("encodes");
            assert_eq!(rmp_serde::from_slice::<String>(&bytes).expect("is its name"), row.name);
            assert!((400..600).contains(&row.http));
        }
    }

    #[test]
    fn out_of_memory_flag_is_encoded_only_when_set() {
        for (error, http) in [(Error::out_of_memory("full"), 507), (Error::overloaded("busy"), 429)] {
            let bytes = rmp_serde::to_vec_named(&error).expect("encodes");
            let decoded: Error = rmp_serde::from_slice(&bytes).expect("decodes");
            assert_eq!((&decoded, decoded.http()), (&error, http));
            assert!(decoded.is_retryable());
        }
        let bytes = rmp_serde::to_vec_named(&Error::overloaded("busy")).expect("encodes");
        assert!(!bytes.windows(6).any(|part| part == b"memory"), "older clients do not know the field");
    }
}
