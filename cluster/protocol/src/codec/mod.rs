//! MessagePack codecs that are compiled once.
//!
//! serde's derived code is generic, so every crate that calls rmp-serde compiles the codecs of a type and of all its fields again. The
//! methods of [`Message`] are not generic: they are compiled in the crate that implements the trait. For the same reason, a type that
//! embeds one of this crate's larger types belongs in this crate or in `trandb-cluster`, and in a list in `wire/messages.rs`.

pub mod compact;
#[cfg(test)]
mod compact_tests;

use crate::error::Error;

/// The reason why a message cannot be decoded.
pub type DecodeError = rmp_serde::decode::Error;

/// The representation of a structure's fields. Decoders accept both.
#[derive(Debug, Clone, Copy)]
pub enum Fields {
    /// A map, so that fields can be added.
    Named,
    /// An array, which is shorter.
    Positional,
}

/// A value that is stored or transmitted by itself.
pub trait Message: Sized {
    /// Appends the encoded value to `out`.
    fn encode_into(&self, out: &mut Vec<u8>, fields: Fields);

    /// Decodes the value at the start of `bytes`.
    fn decode_from(bytes: &[u8]) -> Result<Self, DecodeError>;
}

/// Implements a trait that has the methods of [`Message`]. A list that starts with `rare:` gets the [`compact`] decoder.
#[doc(hidden)]
#[macro_export]
macro_rules! implement_codec {
    ($trait:path; rare: $($message:ty),* $(,)?) => {
        $($crate::implement_codec!(@one $trait, compact, $message);)*
    };
    ($trait:path; $($message:ty),* $(,)?) => {
        $($crate::implement_codec!(@one $trait, generic, $message);)*
    };
    (@one $trait:path, $decoder:ident, $message:ty) => {
        impl $trait for $message {
            #[inline(never)]
            fn encode_into(&self, out: &mut Vec<u8>, fields: $crate::codec::Fields) {
                $crate::codec::generic::encode_into(self, out, fields);
            }

            #[inline(never)]
            fn decode_from(bytes: &[u8]) -> ::std::result::Result<Self, $crate::codec::DecodeError> {
                $crate::codec::$decoder::decode_from(bytes)
            }
        }
    };
}

/// Encodes with field names.
pub fn encode<T: Message>(value: &T) -> Vec<u8> {
    let mut out = Vec::new();
    value.encode_into(&mut out, Fields::Named);
    out
}

/// Decodes the output of [`encode`].
///
/// # Errors
/// `invalid` with the decoder's reason.
pub fn decode<T: Message>(bytes: &[u8]) -> Result<T, Error> {
    T::decode_from(bytes).map_err(undecodable)
}

#[cold]
fn undecodable(error: DecodeError) -> Error {
    Error::undecodable(error)
}

/// The same format for any serde type, compiled in the calling crate. Intended for tests and small private types.
pub mod generic {
    use super::{DecodeError, Error, Fields, undecodable};
    use serde::Serialize;
    use serde::de::DeserializeOwned;

    /// See [`super::encode`].
    pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
        let mut out = Vec::new();
        encode_into(value, &mut out, Fields::Named);
        out
    }

    /// See [`super::decode`].
    pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Error> {
        decode_from(bytes).map_err(undecodable)
    }

    #[doc(hidden)]
    pub fn encode_into<T: Serialize>(value: &T, out: &mut Vec<u8>, fields: Fields) {
        // Both functions use the same serializer type. `to_vec` would instantiate a second one.
        let written = match fields {
            Fields::Named => rmp_serde::encode::write_named(out, value),
            Fields::Positional => rmp_serde::encode::write(out, value),
        };
        written.expect("plain data always encodes");
    }

    #[doc(hidden)]
    pub fn decode_from<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
        rmp_serde::from_slice(bytes)
    }
}
