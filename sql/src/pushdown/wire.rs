//! Serializes the types, values and functions in a fragment.

use crate::expr::Function;
use crate::expr::functions::known_by;
use crate::types::Type;
use crate::value::zone::Zone;
use crate::value::{Value, pack, unpack};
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

impl Serialize for Function {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let args: Vec<u32> = self.args.iter().map(|ty| ty.oid()).collect();
        (self.name, args).serialize(serializer)
    }
}

/// Functions are known by their names and arguments.
pub(crate) fn function<'de, D: Deserializer<'de>>(deserializer: D) -> Result<&'static Function, D::Error> {
    let (name, args) = <(String, Vec<u32>)>::deserialize(deserializer)?;
    known_by(&name, &args).ok_or_else(|| D::Error::custom(format!("there is no such function {name}")))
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
