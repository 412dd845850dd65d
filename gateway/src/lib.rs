//! The listeners that serve clients: the native protocol, HTTP, gRPC, the PostgreSQL protocol and health probes.
//!
//! [`serve_native`], [`serve_http`], [`serve_grpc`] and [`serve_postgres`] each run a listener actor, which supervises one session actor
//! per connection. The actors manage the lifecycle of connections, and one task per connection does the I/O. All protocols share the
//! functions that validate and execute requests, so an invalid key gets the same error everywhere. [`GatewayOptions`] holds the limits.
//!
//! Read `listener` first, and then the module of a protocol: `native`, `http`, `grpc` or `postgres`.

#![recursion_limit = "256"]

mod connection;
mod credentials;
mod grpc;
mod http;
pub mod listen;
mod listener;
mod metrics;
mod native;
mod open_transactions;
mod options;
mod postgres;
mod probes;
mod scan;
mod share;
#[cfg(test)]
mod testing;
mod trace;

pub use grpc::serve_grpc;
pub use http::{Admission, HttpOptions, serve_http, serve_waiting};
pub use native::serve_native;
pub use options::{GatewayOptions, REQUEST_TIMEOUT_MAX_MS};
pub use postgres::serve_postgres;
pub use probes::serve_probes;
