//! Runs autocommit statements at their leader. [`trandb_sql::session::forwarding`] moves the state of their sessions, and the node's
//! [`Backend`](trandb_backend::Backend) makes sure that they commit at most once.

mod forwarder;
mod workers;

pub(crate) use forwarder::Forwarder;
pub(crate) use workers::Workers;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use trandb_cluster::Error;
use trandb_cluster::access::SignedIn;
use trandb_runtime::telemetry::Waits;
use trandb_sql::session::forwarding::{Caller, Report, Request};

/// Everything that a worker is created from. Sessions with the same encoding of it share their workers.
#[derive(Serialize, Deserialize)]
struct Identity {
    signed: Option<SignedIn>,
    from: IpAddr,
    statement_bytes_max: usize,
    caller: Caller,
}

/// A forwarded statement.
#[derive(Serialize, Deserialize)]
struct Envelope {
    /// An encoded [`Identity`].
    identity: Bytes,
    /// The remaining `statement_timeout`.
    timeout_micros: Option<u64>,
    request: Request,
}

/// The result of a forwarded statement.
#[derive(Serialize, Deserialize)]
struct Response {
    report: Report,
    /// For the statement's span, if it is traced.
    waits: Option<Waits>,
}

impl Response {
    fn of(report: Report) -> Self {
        Self { report, waits: Waits::current() }
    }
}

/// Fields are positional, because results are stored in the log. A new field needs a new cluster version.
fn encode(value: &impl Serialize) -> Bytes {
    rmp_serde::to_vec(value).expect("plain data always encodes").into()
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Error> {
    rmp_serde::from_slice(bytes)
        .map_err(|error| Error::invalid(format!("undecodable forwarded statement: {error}")))
}
