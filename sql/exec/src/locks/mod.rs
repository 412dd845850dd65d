//! Advisory locks and table locks. Each is the lock of a key in the catalog's keyspace that never has a value.

mod advisory;
mod tables;
mod transaction;

pub use advisory::{Locks, Numbers};

pub(crate) use advisory::EXCLUSIVE;
pub use advisory::key_of;
pub use tables::{excluded_by, table_keys};
pub use transaction::TransactionLocks;
