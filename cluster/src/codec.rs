//! The MessagePack codecs of all stored and transmitted types, each compiled once. [`trandb_protocol::codec`] explains why.
//!
//! [`Message`] is a trait of this crate, because only then can it be implemented for types such as `Result<LockReply, Error>`.

pub use trandb_protocol::codec::{DecodeError, Fields};

use crate::error::Error;

/// A value that is stored or transmitted by itself. Implement it with [`messages!`](crate::messages).
pub trait Message: Sized {
    /// Appends the encoded value to `out`.
    fn encode_into(&self, out: &mut Vec<u8>, fields: Fields);

    /// Decodes the value at the start of `bytes`.
    fn decode_from(bytes: &[u8]) -> Result<Self, DecodeError>;
}

/// Implements [`Message`] for types that implement `Serialize` and `Deserialize`. Their serialization must have no failing case.
///
/// A list that starts with `rare:` gets the [compact decoder](trandb_protocol::codec::compact).
#[macro_export]
macro_rules! messages {
    ($($list:tt)*) => {
        $crate::codec::implement!($crate::codec::Message; $($list)*);
    };
}

#[doc(hidden)]
pub use trandb_protocol::implement_codec as implement;

/// Encodes with field names.
pub fn encode<T: Message>(value: &T) -> Vec<u8> {
    encode_sized(value, 0)
}

/// Encodes with field names into a buffer of `bytes_expected`, which avoids reallocation for large messages.
pub fn encode_sized<T: Message>(value: &T, bytes_expected: usize) -> Vec<u8> {
    let mut out = Vec::with_capacity(bytes_expected);
    value.encode_into(&mut out, Fields::Named);
    out
}

/// Decodes the output of [`encode`].
///
/// # Errors
/// `invalid` with the decoder's reason.
pub fn decode<T: Message>(bytes: &[u8]) -> Result<T, Error> {
    T::decode_from(bytes).map_err(Error::undecodable)
}
