//! Serializes the types, values and time zones of a plan fragment.

use super::zone::Zone;
use super::{Value, pack, unpack};
use crate::types::Type;
use bytes::Bytes;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

impl Serialize for Type {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // The receiver has no catalog. It compares and groups enum values by their numbers.
        let ty = match *self {
            Self::Enum(_) => Self::Int8,
            Self::Array(Self::Enum(_)) => Self::Array(&Self::Int8),
            other => other,
        };
        ty.oid().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Type {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let oid = u32::deserialize(deserializer)?;
        Self::of_oid(oid).ok_or_else(|| D::Error::custom(format!("there is no type {oid}")))
    }
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut packed = Vec::new();
        pack(std::slice::from_ref(self), &mut packed);
        Bytes::from(packed).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let packed = Bytes::deserialize(deserializer)?;
        let value = unpack(&mut &packed[..]).map_err(D::Error::custom)?.pop();
        value.ok_or_else(|| D::Error::custom("a value is missing"))
    }
}

/// A fixed zone by its seconds, another one by its name.
type ZoneOnWire = (i32, Option<String>);

impl Serialize for Zone {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let on_wire: ZoneOnWire = match self {
            Self::Fixed(ahead) => (*ahead, None),
            Self::Named(name, _) => (0, Some(name.to_string())),
        };
        on_wire.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Zone {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (ahead, name) = ZoneOnWire::deserialize(deserializer)?;
        let Some(name) = name else { return Ok(Self::Fixed(ahead)) };
        Self::parse(&name).ok_or_else(|| D::Error::custom(format!("there is no time zone {name}")))
    }
}
