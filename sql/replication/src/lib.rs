//! Logical replication: changes that leave the cluster through slots, and enter it through subscriptions.
//!
//! | folder | contents |
//! |---|---|
//! | `decoding/` | replication slots, and the `pgoutput` messages for the changes in the change log |
//! | `subscriptions/` | applies the changes of a publisher |
//!
//! Sessions write the change log themselves, as a part of each transaction.

pub mod decoding;
mod subscriptions;

pub use subscriptions::job::run_subscription;
pub use subscriptions::statements::run_subscription_statement;
