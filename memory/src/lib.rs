//! A node's memory, as pure bookkeeping.
//!
//! [`Budget`] turns measurements of the process into decisions: how much to evict, how much to admit, and how much clients may hold.
//! [`Accounts`] divides that last amount among users, their sessions, and what each session holds.

mod accounts;
mod limit;

pub use accounts::{Account, Accounts, Charge, Exhausted, Kind, Owner};
pub use limit::{Budget, CacheAdvice, RESERVE_BYTES, Reading, Usage, write_rate};
