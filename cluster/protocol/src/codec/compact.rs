//! A MessagePack deserializer that compiles to less code than rmp-serde's, for rare messages.
//!
//! rmp-serde compiles its whole parser again for each structure and for each list of field names. It also compiles a second decoder of each
//! structure, for the case that it is a byte string. Here one copy of the code parses the headers of arrays and maps, and the names.
//! All other values go to rmp-serde, as do those of the wrong type, so both accept the same messages and report the same errors.
//!
//! # Caveats
//!
//! - A visitor that asks for a sequence, map or structure gets no scalar, and one that asks for an identifier gets only bytes or an index.
//! - An unknown name that is not UTF-8 is reported as unknown, where rmp-serde reports its encoding.

use super::DecodeError;
use rmp::Marker;
use rmp::decode::{read_array_len, read_bin_len, read_map_len, read_marker, read_nil};
use rmp_serde::decode::ReadRefReader;
use serde::de::{self, DeserializeOwned, DeserializeSeed, Deserializer, Expected, Unexpected, Visitor};
use std::fmt;

/// The limit of rmp-serde on nested arrays and maps.
const DEPTH_MAX: u16 = 1024;

/// Decodes the value at the start of `bytes`.
pub fn decode_from<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    T::deserialize(&mut Decoder { rest: bytes, depth_left: DEPTH_MAX, is_in_bytes: false })
        .map_err(|error| *error.0)
}

/// Boxed, because every decoder moves it at every field.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
struct Error(Box<DecodeError>);

#[cold]
#[inline(never)]
fn boxed(error: impl Into<DecodeError>) -> Error {
    Error(Box::new(error.into()))
}

impl de::Error for Error {
    #[cold]
    #[inline(never)]
    fn custom<T: fmt::Display>(message: T) -> Self {
        boxed(DecodeError::Syntax(message.to_string()))
    }
}

struct Decoder<'de> {
    rest: &'de [u8],
    depth_left: u16,
    /// A byte string is being read as a sequence of integers.
    is_in_bytes: bool,
}

/// The encoding of each byte as an integer.
static INTEGERS: [[u8; 2]; 256] = {
    let mut all = [[Marker::U8.to_u8(), 0]; 256];
    let mut byte = 0;
    while byte < all.len() {
        all[byte][1] = byte as u8;
        byte += 1;
    }
    all
};

impl<'de> Decoder<'de> {
    /// Takes the next value, for rmp-serde to decode. If it is malformed, that is the rest of the message.
    #[inline(never)]
    fn take_value(&mut self) -> rmp_serde::Deserializer<ReadRefReader<'de, [u8]>> {
        let value = match self.rest {
            [byte, rest @ ..] if self.is_in_bytes => {
                self.rest = rest;
                &INTEGERS[usize::from(*byte)][..]
            }
            all => {
                self.rest = after_value(all).unwrap_or_default();
                &all[..all.len() - self.rest.len()]
            }
        };
        let mut value = rmp_serde::Deserializer::from_read_ref(value);
        value.set_max_depth(self.depth_left.into());
        value
    }

    /// The marker of the next value, which must not be an element of a byte string.
    #[inline(never)]
    fn peek(&self, expected: &dyn Expected) -> Result<Marker, Error> {
        match self.rest {
            [byte, ..] if self.is_in_bytes => {
                Err(de::Error::invalid_type(Unexpected::Unsigned((*byte).into()), expected))
            }
            mut rest => read_marker(&mut rest).map_err(boxed),
        }
    }

    /// Reads the header of an array or a map, or also of a byte string. Returns the length, and whether it is a map.
    #[inline(never)]
    fn open(&mut self, accepts_bytes: bool, expected: &dyn Expected) -> Result<(u32, bool), Error> {
        let (length, is_map) = match self.peek(expected)? {
            Marker::FixArray(_) | Marker::Array16 | Marker::Array32 => {
                (read_array_len(&mut self.rest), false)
            }
            Marker::FixMap(_) | Marker::Map16 | Marker::Map32 => (read_map_len(&mut self.rest), true),
            Marker::Bin8 | Marker::Bin16 | Marker::Bin32
                if accepts_bytes && after_value(self.rest).is_some() =>
            {
                self.is_in_bytes = true;
                return Ok((read_bin_len(&mut self.rest).map_err(boxed)?, false));
            }
            _ => return self.take_value().deserialize_any(Rejecting(expected)).map_err(boxed),
        };
        let length = length.map_err(boxed)?;
        self.depth_left -= 1;
        if self.depth_left == 0 { Err(boxed(DecodeError::DepthLimitExceeded)) } else { Ok((length, is_map)) }
    }

    /// Ends the value that [`Self::open`] began.
    #[inline(never)]
    fn close(&mut self, length: u32, unread: u32) -> Result<(), Error> {
        if std::mem::take(&mut self.is_in_bytes) {
            self.rest = &self.rest[unread as usize..];
            return Ok(());
        }
        self.depth_left += 1;
        if unread == 0 { Ok(()) } else { Err(boxed(DecodeError::LengthMismatch(length - unread))) }
    }

    fn container<V: Visitor<'de>>(&mut self, accepts_bytes: bool, visitor: V) -> Result<V::Value, Error> {
        let (length, is_map) = self.open(accepts_bytes, &visitor)?;
        let mut items = Items { decoder: self, unread: length };
        let value = if is_map { visitor.visit_map(&mut items) } else { visitor.visit_seq(&mut items) }?;
        items.decoder.close(length, items.unread).map(|()| value)
    }

    /// Reads the header of an enum, which counts as a level of nesting. Returns whether a payload follows the variant's name.
    #[inline(never)]
    fn open_enum(&mut self, expected: &dyn Expected) -> Result<bool, Error> {
        self.depth_left -= 1;
        if self.depth_left == 0 {
            return Err(boxed(DecodeError::DepthLimitExceeded));
        }
        if !matches!(self.peek(expected)?, Marker::FixMap(_) | Marker::Map16 | Marker::Map32) {
            return Ok(false);
        }
        match read_map_len(&mut self.rest).map_err(boxed)? {
            1 => Ok(true),
            length => Err(boxed(DecodeError::LengthMismatch(length))),
        }
    }

    #[inline(never)]
    fn name(&mut self, expected: &dyn Expected) -> Result<Name<'de>, Error> {
        if let [marker, rest @ ..] = self.rest
            && let Marker::FixStr(length) = Marker::from_u8(*marker)
            && let Some((name, rest)) = rest.split_at_checked(length.into())
        {
            self.rest = rest;
            return Ok(Name::Bytes(name));
        }
        self.take_value().deserialize_identifier(NameVisitor(expected)).map_err(boxed)
    }
}

/// The bytes that follow the first value. None if it is truncated or malformed.
fn after_value(mut bytes: &[u8]) -> Option<&[u8]> {
    let mut pending = 1_u64;
    while pending > 0 {
        let marker = Marker::from_u8(*bytes.split_off_first()?);
        let mut length = |width: usize| {
            Some(bytes.split_off(..width)?.iter().fold(0, |length, &byte| length << 8 | u64::from(byte)))
        };
        let (payload, values) = match marker {
            Marker::FixPos(_) | Marker::FixNeg(_) | Marker::Null | Marker::True | Marker::False => (0, 0),
            Marker::U8 | Marker::I8 => (1, 0),
            Marker::U16 | Marker::I16 | Marker::FixExt1 => (2, 0),
            Marker::U32 | Marker::I32 | Marker::F32 => (4, 0),
            Marker::U64 | Marker::I64 | Marker::F64 => (8, 0),
            Marker::FixStr(length) => (length.into(), 0),
            Marker::Str8 | Marker::Bin8 => (length(1)?, 0),
            Marker::Str16 | Marker::Bin16 => (length(2)?, 0),
            Marker::Str32 | Marker::Bin32 => (length(4)?, 0),
            Marker::FixArray(length) => (0, length.into()),
            Marker::Array16 => (0, length(2)?),
            Marker::Array32 => (0, length(4)?),
            Marker::FixMap(length) => (0, 2 * u64::from(length)),
            Marker::Map16 => (0, 2 * length(2)?),
            Marker::Map32 => (0, 2 * length(4)?),
            Marker::FixExt2 => (3, 0),
            Marker::FixExt4 => (5, 0),
            Marker::FixExt8 => (9, 0),
            Marker::FixExt16 => (17, 0),
            Marker::Ext8 => (1 + length(1)?, 0),
            Marker::Ext16 => (1 + length(2)?, 0),
            Marker::Ext32 => (1 + length(4)?, 0),
            Marker::Reserved => return None,
        };
        bytes = bytes.get(usize::try_from(payload).ok()?..)?;
        pending = (pending - 1).checked_add(values)?;
    }
    Some(bytes)
}

/// Rejects every value, in the words of the visitor that it replaces.
struct Rejecting<'a>(&'a dyn Expected);

impl Visitor<'_> for Rejecting<'_> {
    type Value = (u32, bool);

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The identifier of a field or a variant.
enum Name<'de> {
    Index(u64),
    Bytes(&'de [u8]),
}

struct NameVisitor<'a>(&'a dyn Expected);

impl<'de> Visitor<'de> for NameVisitor<'_> {
    type Value = Name<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }

    fn visit_u64<E>(self, index: u64) -> Result<Name<'de>, E> {
        Ok(Name::Index(index))
    }

    fn visit_borrowed_str<E>(self, name: &'de str) -> Result<Name<'de>, E> {
        Ok(Name::Bytes(name.as_bytes()))
    }

    fn visit_borrowed_bytes<E>(self, name: &'de [u8]) -> Result<Name<'de>, E> {
        Ok(Name::Bytes(name))
    }
}

/// Implements methods whose few visitors all messages share.
macro_rules! forward_to_rmp_serde {
    ($($method:ident)*) => {$(
        #[inline(never)]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.take_value().$method(visitor).map_err(boxed)
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Decoder<'de> {
    type Error = Error;

    forward_to_rmp_serde! {
        deserialize_any deserialize_ignored_any deserialize_unit deserialize_bool deserialize_f32 deserialize_f64
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_char deserialize_str deserialize_string deserialize_bytes deserialize_byte_buf
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.take_value().deserialize_unit_struct(name, visitor).map_err(boxed)
    }

    #[inline(never)]
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.peek(&visitor)? != Marker::Null {
            return visitor.visit_some(self);
        }
        self.rest = &self.rest[1..];
        visitor.visit_none()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        self.peek(&visitor)?;
        visitor.visit_newtype_struct(self)
    }

    #[inline(never)]
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.container(true, visitor)
    }

    #[inline(never)]
    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.container(false, visitor)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    #[inline(never)]
    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        let has_payload = self.open_enum(&visitor)?;
        let value = visitor.visit_enum(Variant { decoder: &mut *self, has_payload });
        self.depth_left += 1;
        value
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.name(&visitor)? {
            Name::Index(index) => visitor.visit_u64(index),
            Name::Bytes(name) => visitor.visit_borrowed_bytes(name),
        }
    }
}

/// The elements of an array, or the entries of a map.
struct Items<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    unread: u32,
}

impl<'de> de::SeqAccess<'de> for Items<'_, 'de> {
    type Error = Error;

    #[inline(never)]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        let Some(unread) = self.unread.checked_sub(1) else { return Ok(None) };
        self.unread = unread;
        seed.deserialize(&mut *self.decoder).map(Some)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.unread as usize)
    }
}

impl<'de> de::MapAccess<'de> for Items<'_, 'de> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        de::SeqAccess::next_element_seed(self, seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(&mut *self.decoder)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.unread as usize)
    }
}

/// An enum: a bare name, or a map from the name to a payload.
struct Variant<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    has_payload: bool,
}

impl<'a, 'de> Variant<'a, 'de> {
    #[inline(never)]
    fn payload(self, expected: &str) -> Result<&'a mut Decoder<'de>, Error> {
        if self.has_payload {
            Ok(self.decoder)
        } else {
            Err(de::Error::invalid_type(Unexpected::UnitVariant, &expected))
        }
    }
}

impl<'de> de::EnumAccess<'de> for Variant<'_, 'de> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        Ok((seed.deserialize(&mut *self.decoder)?, self))
    }
}

impl<'de> de::VariantAccess<'de> for Variant<'_, 'de> {
    type Error = Error;

    #[inline(never)]
    fn unit_variant(self) -> Result<(), Error> {
        if self.has_payload { read_nil(&mut self.decoder.rest).map_err(boxed) } else { Ok(()) }
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self.payload("newtype variant")?)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.payload("tuple variant")?.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        self.payload("struct variant")?.deserialize_seq(visitor)
    }
}
