//! Where connections come from: the network's listener, so that a simulated network can stand in for the real one.

pub use trandb_runtime::net::{Accepted, BoxedStream, ByteStream, CertifiedUser, Listener};
