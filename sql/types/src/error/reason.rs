//! The causes of errors that the SQLSTATE does not distinguish.

use super::{Fields, SqlError, state};
use serde::{Deserialize, Deserializer};
use std::fmt::Display;

const RESULT_TYPE_CHANGED: &str = "cached plan must not change result type";

/// The cause of an [`SqlError`]. Callers decide by it, never by the message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SqlReason {
    /// No relation has this name. Only the binder's node knows this reason.
    MissingRelation(String),
    /// No column has this unqualified name. Only the binder's node knows this reason.
    MissingColumn(String),
    /// The columns of a prepared statement have changed since it was described.
    ResultTypeChanged,
    /// A removed key is still referenced, so the error shows the values of the referenced table.
    StillReferenced,
    /// The coordinator had already aborted the transaction.
    Aborted,
    /// A statement has met rows that are newer than its definitions. Only its own node knows this reason.
    OutdatedDefinition,
}

impl SqlError {
    /// Sets the reason.
    #[must_use]
    pub fn because(mut self, reason: SqlReason) -> Self {
        self.0.reason = Some(reason);
        self
    }

    /// Whether it has this reason.
    pub fn is(&self, reason: SqlReason) -> bool {
        self.0.reason == Some(reason)
    }

    /// See [`SqlReason::MissingRelation`].
    pub fn missing_relation(name: impl Display) -> Self {
        Self::new(state::UNDEFINED_TABLE, format!("relation \"{name}\" does not exist"))
            .because(SqlReason::MissingRelation(name.to_string()))
    }

    /// See [`SqlReason::MissingColumn`].
    pub fn missing_column(name: impl Display) -> Self {
        Self::new(state::UNDEFINED_COLUMN, format!("column \"{name}\" does not exist"))
            .because(SqlReason::MissingColumn(name.to_string()))
    }

    /// See [`SqlReason::ResultTypeChanged`].
    pub fn result_type_changed() -> Self {
        Self::new(state::FEATURE_NOT_SUPPORTED, RESULT_TYPE_CHANGED).because(SqlReason::ResultTypeChanged)
    }
}

/// Decodes the error of another node. Released nodes send no reason, so it is derived from the message, whose text must not change.
pub(super) fn decode<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Box<Fields>, D::Error> {
    let mut fields = Box::<Fields>::deserialize(deserializer)?;
    let message = &fields.message;
    fields.reason = match fields.state {
        state::FEATURE_NOT_SUPPORTED if message == RESULT_TYPE_CHANGED => Some(SqlReason::ResultTypeChanged),
        state::FOREIGN_KEY_VIOLATION if message.starts_with("update or delete") => {
            Some(SqlReason::StillReferenced)
        }
        state::SERIALIZATION_FAILURE if message.contains(" was aborted: ") => Some(SqlReason::Aborted),
        _ => None,
    };
    Ok(fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_are_not_encoded_but_decoded_from_released_texts() {
        for (state, text, reason) in [
            ("0A000", "cached plan must not change result type", SqlReason::ResultTypeChanged),
            ("23503", "update or delete on table \"t\" violates", SqlReason::StillReferenced),
            ("40001", "transaction 1-1 was aborted: it was idle", SqlReason::Aborted),
        ] {
            let released = SqlError::new(state, text);
            let error = released.clone().because(reason);
            let bytes = rmp_serde::to_vec(&error).expect("encodes");
            assert_eq!(bytes, rmp_serde::to_vec(&released).expect("encodes"));
            assert_eq!(rmp_serde::from_slice::<SqlError>(&bytes).expect("decodes"), error);
        }
    }
}
