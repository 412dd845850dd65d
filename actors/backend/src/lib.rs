//! The interfaces between the key-value node and the layers above it, so that neither imports the other.
//!
//! The node implements [`Backend`], which protocols and SQL call. SQL implements [`SqlService`], which the node calls.
//!
//! Read `traits/mod.rs` first: it composes [`Backend`] from one trait per concern. Requests carry a [`RequestContext`], SQL sessions use a
//! [`Transaction`](trandb_api::txn::Transaction), and [`Startup`] says why a node has no backend yet. [`rules`] has the shared request checks.

mod catalog_lease;
mod forwarding;
mod listeners;
mod probes;
mod request;
pub mod rules;
mod sql_catalog;
mod sql_service;
mod startup;
mod trace;
mod traits;

pub use catalog_lease::{CATALOG_LEASE_MS, COPY_AGE_MS_MAX, CatalogLease};
pub use forwarding::{ForwardedStatement, Leader, Origin};
pub use listeners::{Listener, Listeners, Queued};
pub use probes::ProbeTarget;
pub use request::{LARGE_BYTES, REQUEST_MAX, RETRY_PAUSE, RequestContext};
pub use sql_catalog::{
    CATALOG_OBJECTS, CATALOG_VERSION, CatalogSnapshot, DatabaseCopy, OID_COUNTER, SchemaChange, TableRows,
};
pub use sql_service::{FIRST_SQL_JOB_ID, SqlJobs, SqlPolicy, SqlService};
pub use startup::Startup;
pub use trace::request_span;
pub use traits::{
    Administration, Audit, Authentication, Authorization, Backend, CatalogLeases, ChangedKeys, ClusterStatus,
    Endpoint, FaultInjection, KeyValue, MemoryReservation, Notifications, OpReply, Place, REQUEST_COPIES,
    RemoteSql, Resources, SignInMethod, SlotFeeds, SqlIdentity, VersionPage, wait_for_memory,
};
pub use trandb_cluster::activity::{Activity, SessionRequest, Signal};
