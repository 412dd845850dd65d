//! The database interface, with one trait per concern. Calls are per batch, so boxed futures cost little.
//!
//! No method for authentication, authorization or audit has a default, so an implementation cannot omit them by accident.

mod administration;
mod audit;
mod authentication;
mod authorization;
mod catalog_leases;
mod cluster_status;
mod fault_injection;
mod key_value;
mod notifications;
mod remote_sql;
mod resources;
mod slot_feeds;

pub use administration::Administration;
pub use audit::Audit;
pub use authentication::{Authentication, Place, SignInMethod};
pub use authorization::Authorization;
pub use catalog_leases::CatalogLeases;
pub use cluster_status::{ClusterStatus, Endpoint};
pub use fault_injection::FaultInjection;
pub use key_value::{ChangedKeys, KeyValue, OpReply};
pub use notifications::Notifications;
pub use remote_sql::RemoteSql;
pub use resources::{MemoryReservation, REQUEST_COPIES, Resources, wait_for_memory};
pub use slot_feeds::{SlotFeeds, VersionPage};

use std::sync::Arc;

/// The database, as protocols and SQL use it.
pub trait Backend:
    KeyValue
    + Authentication
    + Authorization
    + Audit
    + Administration
    + ClusterStatus
    + Resources
    + Notifications
    + RemoteSql
    + CatalogLeases
    + FaultInjection
    + SqlIdentity
    + Send
    + Sync
    + 'static
{
}

impl<T> Backend for T where
    T: KeyValue
        + Authentication
        + Authorization
        + Audit
        + Administration
        + ClusterStatus
        + Resources
        + Notifications
        + RemoteSql
        + CatalogLeases
        + FaultInjection
        + SqlIdentity
        + Send
        + Sync
        + 'static
{
}

/// Access to the database on behalf of SQL.
pub trait SqlIdentity {
    /// The backend under the internal identity of SQL, which checks privileges itself. A request then needs only a valid user,
    /// counts against that user's limits, and may change the keyspaces of SQL.
    fn for_sql(&self) -> Arc<dyn Backend>;

    /// Replication slots. None unless this is the result of [`Self::for_sql`].
    fn slot_feeds(&self) -> Option<&dyn SlotFeeds> {
        None
    }
}
