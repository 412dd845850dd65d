//! The interface of transactions.

mod id;
mod modes;

pub use id::TxnId;
pub use modes::{Isolation, Keep, LockMode};
