//! The doors that clients come in through.
//!
//! Each door is an actor above one listener, and each of its connections a session actor below it: the
//! actors own how connections begin and end, one task per connection moves its bytes. All doors check,
//! execute and answer through the same few functions, so that a bad key is the same bad key everywhere.

#![recursion_limit = "256"]

mod backend;
mod catalog_lease;
mod connection;
mod credentials;
mod door;
mod grpc;
mod http;
pub mod listen;
mod metrics;
mod native;
mod options;
mod postgres;
mod probes;
pub mod rules;
mod session;
mod sql_jobs;
mod sql_kv;
mod sql_pipe;
#[cfg(test)]
mod testing;
mod trace;
mod used;
mod waiting;

pub use backend::{Backend, Endpoint, OpReply, Place, RequestContext, SignInMethod};
pub use catalog_lease::{CATALOG_LEASE_MS, CatalogLease};
pub use grpc::serve_grpc;
pub use http::{Admission, HttpOptions, serve_http, serve_waiting};
pub use native::serve_native;
pub use options::{GatewayOptions, LARGE_BYTES, PostgresOptions, REQUEST_TIMEOUT_MAX_MS};
pub use postgres::{SqlEngine, serve_postgres};
pub use probes::{Probed, serve_probes};
pub use sql_jobs::{SqlJobsActor, SqlJobsMessage};
pub use sql_kv::external::{from_sql, has_row_security, readable_table};
pub use sql_kv::pushdown::run_fragment;
pub use sql_kv::sessions::{SessionRequest, Sessions};
pub use trandb_sql::external::{CatalogSnapshot, DatabaseCopy, OID_COUNTER, TableRows};
pub use trandb_sql::kv::catalog::{OBJECTS as CATALOG_OBJECTS, VERSION as CATALOG_VERSION};
pub use trandb_sql::store::Activity;
pub use trandb_sql::{DATABASE, STACK_BYTES};
pub use waiting::Startup;
