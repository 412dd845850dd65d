//! Advisory locks and table locks. Each is the lock of a key in the catalog's keyspace that never has a value.

mod advisory;
mod advisory_keys;
mod blockers;
mod tables;
mod transaction;

pub(crate) use advisory::Level;
pub use advisory::{Locks, SessionLocks};
pub(crate) use advisory_keys::{Numbers, Scope, key_mode};
pub use blockers::{TableUsers, awaited_uses, table_users, waiter_token};
pub(crate) use blockers::{blocking_pids, is_only_locked};
pub use tables::{Grant, HeldTables, TableRequest, Use, holder_key, table_keys};
pub use transaction::TransactionLocks;
