//! The listeners that clients come in through.
//!
//! Each listener is an actor above one listener, and each of its connections a session actor below it: the
//! actors own how connections begin and end, one task per connection moves its bytes. All listeners check,
//! execute and answer through the same few functions, so that a bad key is the same bad key everywhere.

#![recursion_limit = "256"]

mod connection;
mod credentials;
mod grpc;
mod http;
pub mod listen;
mod listener;
mod metrics;
mod native;
mod options;
mod postgres;
mod probes;
mod scan;
mod share;
#[cfg(test)]
mod testing;
mod trace;
mod used;

pub use grpc::serve_grpc;
pub use http::{Admission, HttpOptions, serve_http, serve_waiting};
pub use native::serve_native;
pub use options::{GatewayOptions, REQUEST_TIMEOUT_MAX_MS};
pub use postgres::serve_postgres;
pub use probes::serve_probes;
