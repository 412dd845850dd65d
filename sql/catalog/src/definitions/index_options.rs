//! The access method of an index, its operator classes, and the other clauses of `CREATE INDEX`.

use serde::{Deserialize, Serialize};
use trandb_sql_types::data_types::Type;

/// The properties that distinguish an index from a plain B-tree.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct IndexOptions {
    /// The access method.
    pub method: IndexMethod,
    /// The operator class of each key column. Empty if all have the default class of `btree` or `hash`.
    pub classes: Vec<OperatorClass>,
    /// The columns of `INCLUDE`, by number.
    pub include: Vec<u32>,
    /// NULLs are equal for the uniqueness check.
    pub nulls_not_distinct: bool,
    /// The storage parameters of `WITH`. Except for `placement`, they are performance hints, which are only shown.
    pub parameters: Vec<(String, String)>,
    /// For an exclusion constraint, the operator of each key column.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub exclusion: Vec<ExclusionOperator>,
    /// Its entries are stored beside their rows, and end with the length of the row's key.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_local: bool,
}

impl IndexOptions {
    /// The operator class of the key column at this position.
    pub fn class(&self, position: usize) -> OperatorClass {
        self.classes.get(position).copied().unwrap_or_default()
    }

    /// Whether it is a `gist` index on a `geometry` or a `geography`.
    pub fn is_spatial(&self) -> bool {
        use OperatorClass::{Geography, Geometry, GeometryNd};
        self.classes.iter().any(|class| matches!(class, Geometry | GeometryNd | Geography))
    }

    /// Whether the key column at this position has an operator class of `btree_gist`.
    pub fn is_btree_gist(&self, position: usize) -> bool {
        self.method == IndexMethod::Gist && self.class(position) == OperatorClass::Scalar
    }

    /// The class as a definition shows it. None for the default class of the column's type.
    pub fn shown_class(&self, position: usize) -> Option<&'static str> {
        use OperatorClass::{Array, Geography, Geometry, Hstore, Jsonb, Ltree, LtreeArray, Tsvector};
        let class = self.class(position);
        class.name(self.method).filter(|_| {
            !matches!(class, Array | Jsonb | Tsvector | Geometry | Geography | Hstore | Ltree | LtreeArray)
        })
    }
}

/// The types whose operator class in `btree_gist` is named after them.
const BTREE_GIST_TYPES: &str = "bit bool bpchar bytea cidr date float4 float8 inet int2 int4 int8 interval macaddr numeric oid text time \
    timestamp timestamptz timetz uuid";

/// The name of the operator class that `btree_gist` has for a type.
pub fn btree_gist_class(ty: Type) -> Option<String> {
    let name = ty.catalog_name();
    let stem = match ty {
        Type::Enum(_) => "enum",
        Type::Varchar => "text",
        Type::Varbit => "vbit",
        _ if ty.oid() >= super::FIRST_ID => return None,
        _ if name == "money" => "cash",
        _ => BTREE_GIST_TYPES.split(' ').find(|known| name == *known)?,
    };
    Some(format!("gist_{stem}_ops"))
}

/// An operator of an exclusion constraint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExclusionOperator {
    Equal,
    NotEqual,
    Overlaps,
    Adjacent,
}

impl ExclusionOperator {
    pub const ALL: [Self; 4] = [Self::Equal, Self::NotEqual, Self::Overlaps, Self::Adjacent];

    pub fn sign(self) -> &'static str {
        match self {
            Self::Equal => "=",
            Self::NotEqual => "<>",
            Self::Overlaps => "&&",
            Self::Adjacent => "-|-",
        }
    }

    /// Whether it is one of the operators that only ranges have.
    pub fn compares_bounds(self) -> bool {
        matches!(self, Self::Overlaps | Self::Adjacent)
    }
}

/// The name after `USING`.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum IndexMethod {
    /// One entry per row, in the order of the key.
    #[default]
    Btree,
    /// One entry per row, under a digest of the key.
    Hash,
    /// One entry per token of a row.
    Gin,
    /// Stored like [`Self::Gin`], unless it is [spatial](IndexOptions::is_spatial).
    Gist,
    /// Stored like [`Self::Btree`].
    Brin,
}

impl IndexMethod {
    /// All methods.
    pub const ALL: [Self; 5] = [Self::Btree, Self::Hash, Self::Gin, Self::Gist, Self::Brin];

    /// Its name in SQL.
    pub fn name(self) -> &'static str {
        match self {
            Self::Btree => "btree",
            Self::Hash => "hash",
            Self::Gin => "gin",
            Self::Gist => "gist",
            Self::Brin => "brin",
        }
    }

    /// Its OID in `pg_am`.
    pub fn oid(self) -> u32 {
        match self {
            Self::Btree => 403,
            Self::Hash => 405,
            Self::Gin => 2742,
            Self::Gist => 783,
            Self::Brin => 3580,
        }
    }

    /// Whether the entries are sorted by the values of the key columns.
    pub fn is_ordered(self) -> bool {
        matches!(self, Self::Btree | Self::Brin)
    }

    /// Whether entries are found by a search for tokens or boxes, instead of the key's value.
    pub fn is_inverted(self) -> bool {
        matches!(self, Self::Gin | Self::Gist)
    }
}

/// How the values of a key column are indexed.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum OperatorClass {
    /// The whole value, by the comparison of its type.
    #[default]
    Scalar,
    /// `text_pattern_ops`. This and the next two order text by its bytes, whatever its collation.
    TextPattern,
    /// `varchar_pattern_ops`
    VarcharPattern,
    /// `bpchar_pattern_ops`
    CharPattern,
    /// The elements of an array.
    Array,
    /// The top-level keys of a document, and its scalars with their paths.
    Jsonb,
    /// The scalars of a document with their paths.
    JsonbPath,
    /// The lexemes of a `tsvector`.
    Tsvector,
    /// The trigrams of a text.
    Trigram,
    /// The cells of a range or multirange.
    Range,
    /// The bounding box of a `geometry`.
    Geometry,
    /// `gist_geometry_ops_nd`. No operator uses Z, so it is stored like [`Self::Geometry`].
    GeometryNd,
    /// The longitude and latitude of a `geography`.
    Geography,
    /// The keys and the pairs of an `hstore`.
    Hstore,
    /// An `ltree`, its ancestors and its labels.
    Ltree,
    /// The same for each element of an array.
    LtreeArray,
}

impl OperatorClass {
    /// Its name in SQL. None for [`Self::Scalar`] and [`Self::Range`], which are named after the column's type.
    pub fn name(self, method: IndexMethod) -> Option<&'static str> {
        Some(match self {
            Self::Scalar | Self::Range => return None,
            Self::TextPattern => "text_pattern_ops",
            Self::VarcharPattern => "varchar_pattern_ops",
            Self::CharPattern => "bpchar_pattern_ops",
            Self::Array => "array_ops",
            Self::Jsonb => "jsonb_ops",
            Self::JsonbPath => "jsonb_path_ops",
            Self::Tsvector => "tsvector_ops",
            Self::Hstore if method == IndexMethod::Gist => "gist_hstore_ops",
            Self::Hstore => "gin_hstore_ops",
            Self::Ltree => "gist_ltree_ops",
            Self::LtreeArray => "gist__ltree_ops",
            Self::Trigram if method == IndexMethod::Gist => "gist_trgm_ops",
            Self::Trigram => "gin_trgm_ops",
            Self::Geometry => "gist_geometry_ops_2d",
            Self::GeometryNd => "gist_geometry_ops_nd",
            Self::Geography => "gist_geography_ops",
        })
    }
}
