//! The coordinates of a geometry.

use super::{Kind, spatial_error};
use crate::error::{Result, SqlError, state};

/// The deepest nesting of collections. Deeper input is refused, so all code may recurse over a shape.
pub(super) const DEPTH_MAX: usize = 32;

pub(super) fn check_depth(depth: usize) -> Result<()> {
    if depth > DEPTH_MAX {
        let message = format!("geometry collections are nested more than {DEPTH_MAX} levels deep");
        return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
    }
    Ok(())
}

/// A vertex.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Position {
    pub x: f64,
    pub y: f64,
    /// 0 in a geometry without Z.
    pub z: f64,
}

impl Position {
    pub fn xy(x: f64, y: f64) -> Self {
        Self { x, y, z: 0.0 }
    }

    pub(super) fn ordinates(self, has_z: bool) -> impl Iterator<Item = f64> {
        [self.x, self.y, self.z].into_iter().take(2 + usize::from(has_z))
    }
}

/// A geometry without its SRID. Each variant can be empty.
#[derive(Debug, Clone, PartialEq)]
pub enum Shape {
    Point(Option<Position>),
    LineString(Vec<Position>),
    /// The exterior ring, then the holes.
    Polygon(Vec<Vec<Position>>),
    /// One of the three `Multi` kinds, or a `GeometryCollection`.
    Collection(Kind, Vec<Shape>),
}

impl Shape {
    pub fn empty(kind: Kind) -> Self {
        match kind {
            Kind::Point => Self::Point(None),
            Kind::LineString => Self::LineString(Vec::new()),
            Kind::Polygon => Self::Polygon(Vec::new()),
            _ => Self::Collection(kind, Vec::new()),
        }
    }

    pub fn kind(&self) -> Kind {
        match self {
            Self::Point(_) => Kind::Point,
            Self::LineString(_) => Kind::LineString,
            Self::Polygon(_) => Kind::Polygon,
            Self::Collection(kind, _) => *kind,
        }
    }

    /// Whether it has no vertex.
    pub fn is_empty(&self) -> bool {
        match self {
            Self::Point(position) => position.is_none(),
            Self::LineString(positions) => positions.is_empty(),
            Self::Polygon(rings) => rings.is_empty(),
            Self::Collection(_, members) => members.iter().all(Self::is_empty),
        }
    }

    /// Visits every vertex, in order.
    pub fn for_each(&self, visit: &mut impl FnMut(&Position)) {
        match self {
            Self::Point(position) => position.iter().for_each(visit),
            Self::LineString(positions) => positions.iter().for_each(visit),
            Self::Polygon(rings) => rings.iter().flatten().for_each(visit),
            Self::Collection(_, members) => members.iter().for_each(|member| member.for_each(visit)),
        }
    }

    /// Replaces every vertex.
    pub fn try_map(&self, map: &mut impl FnMut(Position) -> Result<Position>) -> Result<Self> {
        let mut path = |positions: &Vec<Position>| {
            positions.iter().map(|position| map(*position)).collect::<Result<Vec<_>>>()
        };
        Ok(match self {
            Self::Point(position) => Self::Point(position.map(map).transpose()?),
            Self::LineString(positions) => Self::LineString(path(positions)?),
            Self::Polygon(rings) => Self::Polygon(rings.iter().map(path).collect::<Result<_>>()?),
            Self::Collection(kind, members) => Self::Collection(
                *kind,
                members.iter().map(|member| member.try_map(map)).collect::<Result<_>>()?,
            ),
        })
    }

    /// Checks the structure, and returns the bytes that the shape takes on the heap.
    pub(super) fn check(&self, depth: usize) -> Result<usize> {
        check_depth(depth)?;
        match self {
            Self::Point(_) => Ok(0),
            Self::LineString(positions) if positions.len() == 1 => Err(too_few_points()),
            Self::LineString(positions) => Ok(size_of_val(&positions[..])),
            Self::Polygon(rings) => rings
                .iter()
                .map(|ring| check_ring(ring).map(|()| size_of_val(ring) + size_of_val(&ring[..])))
                .sum(),
            Self::Collection(kind, members) => {
                let check_member = |member: &Self| {
                    if *kind != Kind::GeometryCollection && kind.member() != Some(member.kind()) {
                        return Err(spatial_error(format!(
                            "{} cannot contain {} element",
                            kind.name(),
                            member.kind().name()
                        )));
                    }
                    Ok(size_of::<Self>() + member.check(depth + 1)?)
                };
                members.iter().map(check_member).sum()
            }
        }
    }
}

fn too_few_points() -> SqlError {
    spatial_error("geometry requires more points")
}

fn check_ring(ring: &[Position]) -> Result<()> {
    match ring {
        [first, _, _, .., last] if (first.x, first.y) == (last.x, last.y) => Ok(()),
        [_, _, _, _, ..] => Err(spatial_error("geometry contains non-closed rings")),
        _ => Err(too_few_points()),
    }
}
