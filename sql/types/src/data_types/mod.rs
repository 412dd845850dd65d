//! SQL types, with PostgreSQL's OIDs and names, so that clients recognise them.

mod composite;
mod enums;
mod modifier;
mod pool;
mod range;
pub mod spatial;
mod type_info;

pub use composite::{Attribute, Composite};
pub use enums::Enum;
pub use modifier::Modifier;
pub use pool::{PinnedTypes, TypeHandle, TypeOwner};
pub use range::RangeType;

use crate::error::{Result, SqlError, state};
use serde::{Deserialize, Serialize};

/// An OID, by which records and clients identify an object.
pub type ObjectId = u32;

/// The least OID of a user-defined type.
const FIRST_USER_OID: ObjectId = 16_384;

/// The OID of `pg_catalog`.
const BUILT_IN_SCHEMA: ObjectId = 11;

/// The type of a value. Lengths and precisions are in a separate [`Modifier`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Type {
    /// A literal or a parameter whose type is not inferred yet.
    Unknown,
    /// `boolean`
    Bool,
    /// `smallint`
    Int2,
    /// `integer`
    Int4,
    /// `bigint`
    Int8,
    /// `real`
    Float4,
    /// `double precision`
    Float8,
    /// `numeric`
    Numeric,
    /// `text`
    Text,
    /// `character varying`
    Varchar,
    /// `character`, padded with blanks
    Char,
    /// `"char"`, one byte: for the catalog
    OneChar,
    /// `name`, for the catalog
    Name,
    /// `bytea`
    Bytea,
    /// `date`
    Date,
    /// `time`
    Time,
    /// `timestamp`
    Timestamp,
    /// `timestamp with time zone`
    Timestamptz,
    /// `interval`
    Interval,
    /// `uuid`
    Uuid,
    /// `json`
    Json,
    /// `jsonb`
    Jsonb,
    /// `oid`, an object identifier
    Oid,
    /// `regclass`, a table by its OID or name
    Regclass,
    /// `regtype`, a type by its OID or name
    Regtype,
    /// `regproc`, a function by its OID or name
    Regproc,
    /// `regprocedure`, a function by its OID or signature
    Regprocedure,
    /// `regnamespace`, a schema by its OID or name
    Regnamespace,
    /// `regrole`, a role by its OID or name
    Regrole,
    /// `int2vector`, for the catalog
    Int2Vector,
    /// `oidvector`, for the catalog
    OidVector,
    /// A record whose fields are unknown
    Record,
    /// `void`, the result of a function that returns nothing
    Void,
    /// An array
    Array(&'static Type),
    /// An enum
    Enum(TypeHandle),
    /// A record whose fields are known
    Composite(TypeHandle),
    /// A range
    Range(&'static RangeType),
    /// A set of ranges
    Multirange(&'static RangeType),
    /// `timetz`
    Timetz,
    /// `tsvector`
    Tsvector,
    /// `tsquery`
    Tsquery,
    /// `jsonpath`
    Jsonpath,
    /// `regcollation`
    Regcollation,
    /// `regconfig`
    Regconfig,
    /// `regdictionary`
    Regdictionary,
    /// `inet`
    Inet,
    /// `cidr`
    Cidr,
    /// `macaddr`
    Macaddr,
    /// `bit`
    Bit,
    /// `varbit`
    Varbit,
    /// `citext`
    Citext,
    /// `hstore`
    Hstore,
    /// `ltree`
    Ltree,
    /// `lquery`
    Lquery,
    /// `ltxtquery`
    Ltxtquery,
    /// `tid`
    Tid,
    /// `xid`
    Xid,
    /// `xid8`
    Xid8,
    /// `pg_lsn`
    PgLsn,
    /// `pg_snapshot`
    PgSnapshot,
    /// `txid_snapshot`
    TxidSnapshot,
    /// `money`
    Money,
    /// `point`
    Point,
    /// `aclitem`
    Aclitem,
    /// `refcursor`
    Refcursor,
    /// `pg_node_tree`, a stored expression. The values of this type and the next three are text.
    NodeTree,
    /// `pg_ndistinct`
    Ndistinct,
    /// `pg_dependencies`
    Dependencies,
    /// `pg_mcv_list`
    McvList,
    /// `regoper`
    Regoper,
    /// `regoperator`
    Regoperator,
    /// `geometry`
    Geometry,
    /// `geography`
    Geography,
    /// `box2d`
    Box2d,
    /// `box3d`
    Box3d,
    /// `spheroid`
    Spheroid,
    /// `cstring`
    Cstring,
    /// `trigger`
    Trigger,
    /// `event_trigger`
    EventTrigger,
    /// `internal`
    Internal,
    /// `any`
    Any,
    /// `anyelement`
    AnyElement,
    /// `anyarray`
    AnyArray,
    /// `anynonarray`
    AnyNonArray,
    /// `anyenum`
    AnyEnum,
    /// `anyrange`
    AnyRange,
    /// `anymultirange`
    AnyMultirange,
    /// `anycompatible`
    AnyCompatible,
    /// `anycompatiblearray`
    AnyCompatibleArray,
    /// `anycompatiblenonarray`
    AnyCompatibleNonArray,
    /// `anycompatiblerange`
    AnyCompatibleRange,
    /// `anycompatiblemultirange`
    AnyCompatibleMultirange,
    /// A type of PostgreSQL that has no values here but NULL, by its OID. Statements may name it, and no definition may store it.
    Unsupported(u16),
}

/// The OIDs and the name of an enum, composite or range type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TypeIdentity {
    /// Its OID.
    pub id: ObjectId,
    /// The OID of its array type.
    pub array_id: ObjectId,
    /// Its schema.
    pub schema: ObjectId,
    /// Its name.
    pub name: String,
}

impl TypeIdentity {
    fn built_in(id: ObjectId, array_id: ObjectId, name: &str) -> Self {
        Self { id, array_id, schema: BUILT_IN_SCHEMA, name: name.to_owned() }
    }
}

impl Type {
    /// The schema that it or its element type is in.
    #[inline]
    pub fn schema(self) -> ObjectId {
        self.element().unwrap_or(self).identity().map_or(BUILT_IN_SCHEMA, |identity| identity.schema)
    }

    /// Whether `test` holds for it or for a type nested in it.
    #[inline]
    pub fn contains(self, test: &dyn Fn(Self) -> bool) -> bool {
        test(self)
            || match self {
                Self::Array(element) => element.contains(test),
                Self::Range(own) | Self::Multirange(own) => own.subtype.contains(test),
                Self::Composite(_) => self
                    .attributes()
                    .is_some_and(|all| all.iter().any(|attribute| attribute.ty.contains(test))),
                _ => false,
            }
    }

    /// The extension that it or its element type belongs to.
    #[inline]
    pub fn extension(self) -> Option<&'static str> {
        match self.element().unwrap_or(self) {
            Self::Citext => Some("citext"),
            Self::Hstore => Some("hstore"),
            Self::Ltree | Self::Lquery | Self::Ltxtquery => Some("ltree"),
            other => other.is_spatial().then_some("postgis"),
        }
    }

    /// The extension without which it does not exist.
    pub fn required_extension(self) -> Option<&'static str> {
        self.extension().filter(|name| *name != "citext")
    }

    /// Whether a user's type or table can hide its name. Stored definitions qualify such a type.
    pub fn can_be_hidden(self) -> bool {
        self.is_spatial() || self.needs_version_11()
    }

    /// The character between the elements in the text of its arrays.
    #[inline]
    pub fn delimiter(self) -> char {
        if matches!(self.element().unwrap_or(self), Self::Geometry | Self::Geography) { ':' } else { ',' }
    }

    /// Whether it or its element type is [`Self::Unsupported`].
    #[inline]
    pub fn is_unsupported(self) -> bool {
        matches!(self.element().unwrap_or(self), Self::Unsupported(_))
    }

    /// Checks that it can have values.
    ///
    /// # Errors
    /// `0A000`.
    pub fn check_supported(self) -> Result<()> {
        match self.is_unsupported() {
            true => Err(SqlError::unsupported(format!("type {}", self.element().unwrap_or(self)))),
            false => Ok(()),
        }
    }

    /// Whether no column can have it.
    #[inline]
    pub fn is_pseudo(self) -> bool {
        matches!(self.element().unwrap_or(self).category(), 'P' | 'X')
    }

    /// Whether it stands for a type that the arguments of a call determine.
    #[inline]
    pub fn is_polymorphic(self) -> bool {
        (Self::AnyElement..=Self::AnyCompatibleMultirange).contains(&self)
    }

    /// Whether it needs cluster version 6.
    #[inline]
    pub fn is_extended(self) -> bool {
        let ty = self.element().unwrap_or(self);
        ty > Self::Void && !matches!(ty, Self::Enum(_)) && !ty.is_anonymous_record()
    }

    /// Whether overload resolution prefers it within its category.
    pub fn is_preferred(self) -> bool {
        matches!(
            self,
            Self::Text
                | Self::Float8
                | Self::Timestamptz
                | Self::Interval
                | Self::Bool
                | Self::Oid
                | Self::Inet
                | Self::Varbit
        )
    }

    /// Checks that its values can be grouped.
    ///
    /// # Errors
    /// `42883`.
    #[inline]
    pub fn check_equality(self) -> Result<()> {
        self.check_operator("equality", &Self::lacks_equality)
    }

    /// Checks that its values can be sorted.
    ///
    /// # Errors
    /// `42883`.
    #[inline]
    pub fn check_ordering(self) -> Result<()> {
        self.check_operator("ordering", &|ty| ty.lacks_equality() || ty == Self::Xid)
    }

    #[inline]
    pub fn lacks_equality(self) -> bool {
        matches!(self, Self::Json | Self::Jsonpath | Self::Point | Self::Box2d | Self::Box3d | Self::Spheroid)
            || matches!(self, Self::PgSnapshot | Self::TxidSnapshot | Self::Lquery | Self::Ltxtquery)
            || matches!(self, Self::Unsupported(_))
    }

    fn check_operator(self, kind: &str, lacks_it: &dyn Fn(Self) -> bool) -> Result<()> {
        if self.contains(lacks_it) {
            return Err(SqlError::new(
                state::UNDEFINED_FUNCTION,
                format!("could not identify an {kind} operator for type {self}"),
            ));
        }
        Ok(())
    }

    /// Whether only a catalog can resolve its OID.
    #[inline]
    pub fn is_user_defined(self) -> bool {
        self.element().unwrap_or(self).defined_oids().is_some_and(|(id, _)| id >= FIRST_USER_OID)
    }

    /// Whether it is a number.
    #[inline]
    pub fn is_number(self) -> bool {
        self.is_integer() || matches!(self, Self::Float4 | Self::Float8 | Self::Numeric)
    }

    /// Whether its text depends on the session's time zone.
    #[inline]
    pub fn has_time_zone(self) -> bool {
        self.contains(&|ty| ty == Self::Timestamptz)
    }

    /// Whether it is an integer type.
    #[inline]
    pub fn is_integer(self) -> bool {
        matches!(self, Self::Int2 | Self::Int4 | Self::Int8)
    }

    /// Whether its text depends on the value alone. That of an enum, or of a type with a time zone, does not.
    #[inline]
    pub fn is_plain(self) -> bool {
        !self.contains(&|ty| {
            matches!(ty, Self::Timestamptz | Self::Enum(_)) || ty.is_object_number() && ty != Self::Oid
        })
    }

    /// Whether its values are texts.
    #[inline]
    pub fn is_text(self) -> bool {
        matches!(self, Self::Text | Self::Varchar | Self::Char | Self::Name | Self::OneChar)
    }

    /// Whether it is a type of catalog columns whose values are represented by their text.
    pub fn is_catalog_text(self) -> bool {
        matches!(self, Self::Aclitem | Self::AnyArray) || (Self::NodeTree..=Self::McvList).contains(&self)
    }

    /// Whether it or its element type has a collation.
    #[inline]
    pub fn is_collatable(self) -> bool {
        let ty = if let Self::Array(element) = self { *element } else { self };
        matches!(ty, Self::Text | Self::Varchar | Self::Char | Self::Name | Self::Citext)
    }

    /// Whether its values are OIDs whose text is a name in the catalog.
    #[inline]
    pub fn is_catalog_name(self) -> bool {
        self.is_object_number() && !matches!(self, Self::Oid | Self::Regconfig | Self::Regdictionary)
    }

    /// Whether its values are OIDs.
    pub fn is_object_number(self) -> bool {
        matches!(
            self,
            Self::Oid
                | Self::Regclass
                | Self::Regtype
                | Self::Regproc
                | Self::Regprocedure
                | Self::Regoper
                | Self::Regoperator
                | Self::Regcollation
                | Self::Regnamespace
                | Self::Regrole
                | Self::Regconfig
                | Self::Regdictionary
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oids_and_names_round_trip() {
        for ty in Type::all() {
            assert_eq!(Type::of_oid(ty.oid()), Some(ty));
            if let Some(array) = ty.array().filter(|array| array.oid() != 0) {
                assert_eq!(Type::of_oid(array.oid()), Some(array));
                assert_eq!(array.element(), Some(ty));
            }
        }
        assert_eq!(Type::named("_int4"), Some(Type::Array(&Type::Int4)));
    }

    #[test]
    fn modifiers_are_those_of_postgresql() {
        assert_eq!(Modifier::digits(10, 2), Modifier(655_366));
        assert_eq!(Modifier(655_366).precision_and_scale(), Some((10, 2)));
        assert_eq!(Modifier::digits(3, -2).precision_and_scale(), Some((3, -2)));
        assert_eq!(Modifier::length(20).describe(Type::Varchar), "character varying(20)");
    }
}
