//! The codecs of large messages that ordinary requests do not use.
//!
//! serde's derived code is compiled in the crate that instantiates it. This crate is optimized for size, which takes a
//! fraction of the time and of the code that these codecs would take in `trandb-cluster`.

use trandb_cluster::Error;
use trandb_cluster::backup::Manifest;
use trandb_cluster::calls::{ControlCall, ControlResponse};
use trandb_cluster::codec::{DecodeError, Fields, Message, implement};
use trandb_cluster::stored::Applied;
use trandb_cluster::system::SystemCommand;

/// The methods of [`Message`], which Rust lets only `trandb-cluster` implement for these types.
pub trait RareMessage: Sized {
    /// Appends the encoded value to `out`.
    fn encode_into(&self, out: &mut Vec<u8>, fields: Fields);

    /// Decodes the value at the start of `bytes`.
    fn decode_from(bytes: &[u8]) -> Result<Self, DecodeError>;
}

implement!(RareMessage; rare: ControlCall, Result<ControlResponse, String>, SystemCommand, Applied, Manifest);

/// A [`RareMessage`] as a [`Message`], for a mailbox.
#[derive(Debug)]
pub struct Rare<T>(pub T);

impl<T: RareMessage> Message for Rare<T> {
    fn encode_into(&self, out: &mut Vec<u8>, fields: Fields) {
        self.0.encode_into(out, fields);
    }

    fn decode_from(bytes: &[u8]) -> Result<Self, DecodeError> {
        T::decode_from(bytes).map(Self)
    }
}

/// Encodes with field names.
pub fn encode<T: RareMessage>(value: &T) -> Vec<u8> {
    let mut out = Vec::new();
    value.encode_into(&mut out, Fields::Named);
    out
}

/// Decodes the output of [`encode`].
///
/// # Errors
/// `invalid` with the decoder's reason.
pub fn decode<T: RareMessage>(bytes: &[u8]) -> Result<T, Error> {
    T::decode_from(bytes).map_err(Error::undecodable)
}
