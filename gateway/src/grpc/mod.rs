//! gRPC: tonic's generated services on hyper's HTTP/2 server. `gateway/proto/README.md` specifies the protocol.
//!
//! ```text
//! server: one connection ─▶ call: user, deadline, trace ─▶ body: whole, budgeted messages ─▶ kv, sql, cluster
//! ```
//!
//! A connection is a session actor, and so is each SQL stream. A streaming call runs in a task ([`stream`]) that outlives a
//! cancellation long enough to roll back.

mod body;
mod budget;
mod call;
mod cluster;
mod convert;
mod kv;
mod methods;
mod quota;
mod server;
mod sql;
mod status;
mod stream;
mod txn;
mod watch;

pub use server::serve_grpc;
