//! The runtime's listener abstraction, which lets a simulated network replace the real one.

pub use trandb_runtime::net::{Accepted, BoxedStream, ByteStream, CertifiedUser, Listener};
