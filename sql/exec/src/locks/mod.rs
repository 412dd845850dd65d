//! Advisory locks and table locks. Each is the lock of a key in the catalog's keyspace that never has a value.

mod advisory;
mod advisory_keys;
mod blockers;
mod changes;
mod tables;
mod transaction;
mod weak;

pub(crate) use advisory::Level;
pub use advisory::{Locks, SessionLocks};
pub(crate) use advisory_keys::{Numbers, Scope, key_mode};
pub use blockers::{
    TableUsers, awaited_transactions, awaited_uses, blocking_sessions, database_entry, is_transaction_entry,
    table_users, transaction_entry, waiter_token,
};
pub(crate) use blockers::{blocking_pids, is_only_locked};
pub use changes::{Changes, excluded_uses, with_roots};
pub use tables::{Entry, Grant, HeldTables, TableRequest, holder_key, table_keys};
pub use transaction::TransactionLocks;
pub use weak::{WeakLocks, changed_definition, lost_table_lock, name_of};
