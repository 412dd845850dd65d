//! The handshake: the client names its protocol version, and the node accepts or refuses the connection.

use super::Native;
use super::input::HEADER_BYTES;
use crate::listen::BoxedStream;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use trandb_cluster::Error;
use trandb_cluster::wire::{Hello, PROTOCOL, Welcome, decode};
use trandb_runtime::node_request::RELOAD_CLIENT;
use trandb_runtime::tls::replayed;

/// How long a connection may take to send its Hello. After it a connection may be idle for ever.
pub(super) const HELLO_TIMEOUT: Duration = Duration::from_secs(10);

/// The size limit of a Hello, so that a client cannot consume memory before the handshake.
pub(super) const HELLO_BYTES_MAX: usize = 4 << 10;

/// How long a connection over the limit may take to send its Hello. After it the connection is refused.
const SCREEN_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether a client's Hello is that of `trandb config reload`. The returned stream yields the Hello again.
pub(super) async fn is_reload(mut stream: BoxedStream) -> (BoxedStream, bool) {
    let mut first = Vec::new();
    let read = async {
        while first_frame(&first).is_none() && first.len() < HELLO_BYTES_MAX {
            if !matches!(stream.read_buf(&mut first).await, Ok(1..)) {
                break;
            }
        }
    };
    // An incomplete frame does not count as a Hello.
    let _ = tokio::time::timeout(SCREEN_TIMEOUT, read).await;
    let hello = first_frame(&first).and_then(|payload| decode::<Hello>(payload).ok());
    (replayed(first, stream), hello.is_some_and(|hello| hello.client == RELOAD_CLIENT))
}

/// The payload of the first frame, if it is complete.
fn first_frame(bytes: &[u8]) -> Option<&[u8]> {
    let (header, rest) = bytes.split_first_chunk::<HEADER_BYTES>()?;
    rest.get(..u32::from_be_bytes(*header) as usize)
}

/// Answers a Hello.
///
/// # Errors
/// `invalid` if the payload is not a Hello, or names another protocol version.
pub(super) fn accept_hello(payload: &[u8], native: &Native) -> Result<Welcome, Error> {
    let hello: Hello =
        decode(payload).map_err(|error| Error::invalid(format!("not a hello: {}", error.message)))?;
    if hello.protocol != PROTOCOL {
        return Err(Error::invalid(format!(
            "protocol {} is not supported, this node speaks {PROTOCOL}",
            hello.protocol
        )));
    }
    Ok(Welcome {
        protocol: PROTOCOL,
        node: native.backend.node(),
        cluster: native.backend.cluster_id(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        in_flight_max: native.options.in_flight_max(),
    })
}
