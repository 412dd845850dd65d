//! Memory accounting for a node. This crate only computes: the caller supplies the measurements and acts on the results.
//!
//! [`Budget`] turns measurements of the process into decisions: how much to evict, how much to admit, and how much clients may use.
//! [`Accounts`] divides the clients' amount among users, their sessions, and each session's [`Charge`]s. Read `limit.rs` first, then
//! `accounts.rs`.

mod accounts;
mod limit;

pub use accounts::{Account, Accounts, Charge, Exhausted, Kind, Owner};
pub use limit::{Budget, BudgetStatus, CacheAdvice, RESERVE_BYTES, Usage, write_rate};
