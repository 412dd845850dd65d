//! The kinds of geometries, and the type modifier of `geometry` and `geography`.

use super::{Modifier, Type};
use crate::error::{Result, SqlError, state};
use std::fmt;

/// The SRID of longitudes and latitudes on WGS 84, which is the default of `geography`.
pub const WGS84: i32 = 4326;

/// The largest SRID, as in PostGIS.
const SRID_MAX: i64 = 999_999;

/// PostGIS's other kinds, in the order of their WKB codes.
const UNSUPPORTED_KINDS: [(u32, &str); 8] = [
    (8, "CircularString"),
    (9, "CompoundCurve"),
    (10, "CurvePolygon"),
    (11, "MultiCurve"),
    (12, "MultiSurface"),
    (15, "PolyhedralSurface"),
    (16, "Tin"),
    (17, "Triangle"),
];

/// Checks an SRID. A negative one means unknown, which is 0.
pub fn checked_srid(srid: i64) -> Result<i32> {
    if srid > SRID_MAX {
        return Err(SqlError::new(
            state::INVALID_PARAMETER_VALUE,
            format!("SRID {srid} exceeds the maximum of {SRID_MAX}"),
        ));
    }
    Ok(srid.max(0) as i32)
}

pub fn measures_unsupported() -> SqlError {
    SqlError::unsupported("a geometry with M coordinates")
}

/// A kind of geometry, with its WKB code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Point = 1,
    LineString,
    Polygon,
    MultiPoint,
    MultiLineString,
    MultiPolygon,
    GeometryCollection,
}

impl Kind {
    const ALL: [Self; 7] = [
        Self::Point,
        Self::LineString,
        Self::Polygon,
        Self::MultiPoint,
        Self::MultiLineString,
        Self::MultiPolygon,
        Self::GeometryCollection,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Point => "Point",
            Self::LineString => "LineString",
            Self::Polygon => "Polygon",
            Self::MultiPoint => "MultiPoint",
            Self::MultiLineString => "MultiLineString",
            Self::MultiPolygon => "MultiPolygon",
            Self::GeometryCollection => "GeometryCollection",
        }
    }

    /// Looks up a WKB code. A kind that only PostGIS has is an error.
    pub(crate) fn of_code(code: u32) -> Result<Option<Self>> {
        match Self::ALL.get(code.wrapping_sub(1) as usize) {
            Some(kind) => Ok(Some(*kind)),
            None => UNSUPPORTED_KINDS
                .iter()
                .find(|(known, _)| *known == code)
                .map_or(Ok(None), |(_, name)| Self::named(name)),
        }
    }

    /// Looks up a name in any case. A kind that only PostGIS has is an error.
    pub fn named(name: &str) -> Result<Option<Self>> {
        match UNSUPPORTED_KINDS.iter().find(|(_, known)| known.eq_ignore_ascii_case(name)) {
            Some((_, name)) => Err(SqlError::unsupported(format!("the geometry type {name}"))),
            None => Ok(Self::ALL.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(name))),
        }
    }

    /// The kind of the members of a homogeneous collection.
    pub fn member(self) -> Option<Self> {
        match self {
            Self::MultiPoint => Some(Self::Point),
            Self::MultiLineString => Some(Self::LineString),
            Self::MultiPolygon => Some(Self::Polygon),
            _ => None,
        }
    }

    /// The narrowest kind of collection whose members can have this kind.
    pub fn collection(self) -> Self {
        Self::ALL.into_iter().find(|kind| kind.member() == Some(self)).unwrap_or(Self::GeometryCollection)
    }
}

/// Splits a word such as `PointZ` into the name of a kind, and whether it has the suffixes Z and M.
pub(crate) fn split_dimensions(word: &str) -> (&str, bool, bool) {
    let without_m = word.strip_suffix(['m', 'M']);
    let rest = without_m.unwrap_or(word);
    let without_z = rest.strip_suffix(['z', 'Z']);
    (without_z.unwrap_or(rest), without_z.is_some(), without_m.is_some())
}

/// The restrictions of `geometry(PointZ, 4326)`. The bits are those of PostGIS: the SRID from bit 8, the kind from bit 2, and Z in bit 1.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct SpatialModifier {
    /// None allows all kinds.
    pub kind: Option<Kind>,
    pub has_z: bool,
    /// 0 allows all SRIDs.
    pub srid: i32,
}

impl SpatialModifier {
    /// Parses the arguments of a type name.
    pub fn parse(ty: Type, word: &str, srid: Option<i64>) -> Result<Self> {
        let (name, has_z, has_m) = split_dimensions(word.trim_ascii());
        let kind = Kind::named(name)?;
        if kind.is_none() && !name.eq_ignore_ascii_case("geometry") {
            return Err(SqlError::new(
                state::INVALID_PARAMETER_VALUE,
                format!("Invalid geometry type modifier: {word}"),
            ));
        }
        if has_m {
            return Err(measures_unsupported());
        }
        let srid = checked_srid(srid.unwrap_or(0))?;
        Ok(Self { kind, has_z, srid: if srid == 0 && ty == Type::Geography { WGS84 } else { srid } })
    }

    pub fn unpack(Modifier(bits): Modifier) -> Option<Self> {
        let kind = Kind::ALL.into_iter().find(|kind| *kind as i32 == bits >> 2 & 0x3f);
        (bits >= 0).then_some(Self { kind, has_z: bits & 2 != 0, srid: bits >> 8 & 0xf_ffff })
    }

    pub fn pack(self) -> Modifier {
        Modifier(self.srid << 8 | self.kind.map_or(0, |kind| kind as i32) << 2 | i32::from(self.has_z) << 1)
    }

    pub fn kind_name(self) -> &'static str {
        self.kind.map_or("Geometry", Kind::name)
    }

    /// The name of the kind, with the suffix Z.
    pub fn type_name(self) -> String {
        format!("{}{}", self.kind_name(), if self.has_z { "Z" } else { "" })
    }

    pub fn dimensions(self) -> i64 {
        2 + i64::from(self.has_z)
    }
}

/// The text after the type's name.
impl fmt::Display for SpatialModifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.srid {
            0 if *self == Self::default() => Ok(()),
            0 => write!(f, "({})", self.type_name()),
            srid => write!(f, "({},{srid})", self.type_name()),
        }
    }
}

impl Type {
    /// Whether it, or its element type, belongs to the extension `postgis`.
    pub fn is_spatial(self) -> bool {
        matches!(
            self.element().unwrap_or(self),
            Self::Geometry | Self::Geography | Self::Box2d | Self::Box3d | Self::Spheroid
        )
    }
}
