//! The keys behind an advisory lock.
//!
//! Below cluster version 8, a lock was one key that all databases shared, in the mode `Exclusive`. The previous release still locks that key, so
//! later locks take that key too, in a mode that conflicts with `Exclusive` but not with the locks of other databases.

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

impl Scope {
    /// The key locks that make up a mode, in the order in which they are taken. Both modes have the same keys.
    pub(crate) fn keys(self, numbers: &[i64], mode: AdvisoryMode) -> Vec<(Bytes, LockMode)> {
        let common = key("advisory", numbers);
        let mode = if mode == AdvisoryMode::Shared { LockMode::Share } else { LockMode::Update };
        match self {
            Self::BuiltInDatabase => vec![(common, mode)],
            Self::Database(id) => {
                vec![(common, LockMode::KeyShare), (key(&format!("advisory-{id}"), numbers), mode)]
            }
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
