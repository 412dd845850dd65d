//! The keys behind an advisory lock.

use bytes::Bytes;
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_catalog::store::{AdvisoryMode, LockMode};

/// The identifier of a lock: one number, or two.
pub(crate) type Numbers = Vec<i64>;

/// The sessions that a lock excludes.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Scope {
    /// Those of the built-in database.
    BuiltInDatabase,
    /// Those of another database.
    Database(ObjectId),
}

fn key(prefix: &str, numbers: &[i64]) -> Bytes {
    let numbers: Vec<String> = numbers.iter().map(ToString::to_string).collect();
    format!("{prefix}/{}", numbers.join("/")).into()
}

/// The mode in which a lock's key is held. `Update` does not conflict with the `KeyShare` lock that a node
/// may take on the built-in database's key for the locks of other databases, below cluster version 13.
pub(crate) fn key_mode(mode: AdvisoryMode) -> LockMode {
    if mode == AdvisoryMode::Shared { LockMode::Share } else { LockMode::Update }
}

impl Scope {
    /// The key that the holders of a lock have locked.
    pub(crate) fn key(self, numbers: &[i64]) -> Bytes {
        match self {
            Self::BuiltInDatabase => key("advisory", numbers),
            Self::Database(id) => key(&format!("advisory-{id}"), numbers),
        }
    }

    /// The key that the first waiter holds, and for which the others wait. Without it, shared locks would overtake an exclusive waiter.
    pub(crate) fn queue(self, numbers: &[i64]) -> Bytes {
        match self {
            Self::BuiltInDatabase => key("advisory-queue", numbers),
            Self::Database(id) => key(&format!("advisory-queue-{id}"), numbers),
        }
    }
}
