//! Serializes the types, values and time zones of a plan fragment.

use super::zone::Zone;
use super::{Value, pack, unpack};
use crate::data_types::{Attribute, Modifier, RangeType, Type, TypeIdentity};
use bytes::Bytes;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A type for a receiver that has no catalog. Below cluster version 6 it is always an OID.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum TypeOnWire {
    Oid(u32),
    Array((Type,)),
    Composite(TypeIdentity, Vec<(u32, String, Type)>, u32),
    /// The range type, the multirange type, the subtype, and whether the multirange type is meant.
    Range(TypeIdentity, TypeIdentity, Type, bool),
}

impl Serialize for Type {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let on_wire = match *self {
            // The receiver compares and groups enum values by their numbers.
            Self::Enum(_) => TypeOnWire::Oid(Self::Int8.oid()),
            Self::Array(Self::Enum(_)) => TypeOnWire::Oid(Self::Array(&Self::Int8).oid()),
            Self::Array(element) if self.is_user_defined() => TypeOnWire::Array((*element,)),
            Self::Composite(own) if self.is_user_defined() => {
                let own = own.composite().map_err(<S::Error as serde::ser::Error>::custom)?;
                let fields = own.attributes.iter().map(|field| (field.id, field.name.clone(), field.ty));
                TypeOnWire::Composite(own.identity.clone(), fields.collect(), own.last_id)
            }
            Self::Range(own) | Self::Multirange(own) if self.is_user_defined() => TypeOnWire::Range(
                own.identity.clone(),
                own.multirange.clone(),
                own.subtype,
                matches!(self, Self::Multirange(_)),
            ),
            other => TypeOnWire::Oid(other.oid()),
        };
        on_wire.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Type {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match TypeOnWire::deserialize(deserializer)? {
            TypeOnWire::Oid(oid) => {
                Self::of_oid(oid).ok_or_else(|| D::Error::custom(format!("there is no type {oid}")))
            }
            TypeOnWire::Array((element,)) => {
                element.array().ok_or_else(|| D::Error::custom("there is no array type"))
            }
            TypeOnWire::Composite(identity, fields, last_id) => {
                let attribute =
                    |(id, name, ty)| Attribute { id, name, ty, modifier: Modifier::NONE, collation: None };
                Ok(Self::composite(identity, fields.into_iter().map(attribute).collect(), last_id))
            }
            TypeOnWire::Range(identity, multirange, subtype, is_multirange) => {
                let range = RangeType::new(identity, multirange, subtype, Modifier::NONE).interned();
                Ok(if is_multirange { Self::Multirange(range) } else { Self::Range(range) })
            }
        }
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
