//! Conversion between SQL values and the operands and results of the planar algorithms.

use super::planar::{Parts, Prepared};
use geo::orient::Direction;
use geo::{Coord, LineString, Orient, Polygon};
use std::sync::OnceLock;
use trandb_sql_types::budget::reserve;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::spatial::{Geometry, Kind, Position, Shape};
use trandb_sql_types::value::{Scalar, Value};

/// The magnitudes of coordinates and distances whose fourth powers neither overflow nor underflow. Others, except 0, fail with `22003`.
const MAGNITUDES: std::ops::RangeInclusive<f64> = 1e-75..=1e75;

pub(super) fn check_magnitude(number: f64) -> Result<()> {
    if number == 0.0 || MAGNITUDES.contains(&number.abs()) {
        return Ok(());
    }
    Err(SqlError::new(
        state::NUMERIC_VALUE_OUT_OF_RANGE,
        format!("{number:e} is out of range for a spatial computation"),
    ))
}

pub(super) fn check_range(geometry: &Geometry) -> Result<()> {
    let mut outcome = Ok(());
    geometry.shape().for_each(&mut |at| {
        if outcome.is_ok() {
            outcome = check_magnitude(at.x).and(check_magnitude(at.y));
        }
    });
    outcome
}

/// The geometry or geography in an argument.
pub(super) fn operand(value: &Value) -> Result<&Geometry> {
    value.as_geometry().ok_or_else(|| SqlError::internal("the argument is not a geometry"))
}

/// The first two arguments, which must have the same SRID.
pub(super) fn pair(args: &[Value]) -> Result<(&Geometry, &Geometry)> {
    let (a, b) = (operand(&args[0])?, operand(&args[1])?);
    a.common_srid(b)?;
    Ok((a, b))
}

pub(super) fn coord(at: Position) -> Coord {
    // Adding zero turns -0 into 0.
    Coord { x: at.x + 0.0, y: at.y + 0.0 }
}

pub(super) fn position(at: Coord) -> Position {
    Position::xy(at.x, at.y)
}

pub(super) fn path(positions: &[Position]) -> LineString {
    positions.iter().copied().map(coord).collect()
}

/// The points, lines and polygons in a shape, at any depth.
pub(super) fn leaves(shape: &Shape) -> Vec<&Shape> {
    match shape {
        Shape::Collection(_, members) => members.iter().flat_map(leaves).collect(),
        leaf => vec![leaf],
    }
}

pub(super) fn parts(geometry: &Geometry) -> Result<Parts> {
    check_range(geometry)?;
    reserve(geometry.weight())?;
    Ok(flatten(geometry.shape()))
}

pub(super) fn flatten(shape: &Shape) -> Parts {
    let mut parts = Parts::default();
    for leaf in leaves(shape) {
        match leaf {
            Shape::Point(at) => parts.points.extend(at.map(coord)),
            Shape::LineString(line) if !line.is_empty() => parts.lines.push(path(line)),
            Shape::Polygon(rings) if let [shell, holes @ ..] = &rings[..] => {
                parts.polygons.push(Polygon::new(path(shell), holes.iter().map(|hole| path(hole)).collect()));
            }
            _ => {}
        }
    }
    parts
}

/// The indexed form of a geometry. It is kept in the value, so a constant or a row of a join is prepared once.
pub(super) fn prepared(geometry: &Geometry) -> Result<&Prepared> {
    let slot = geometry.prepared(OnceLock::<Prepared>::new);
    if let Some(known) = slot.get() {
        return Ok(known);
    }
    let built = Prepared::new(parts(geometry)?)?;
    Ok(slot.get_or_init(|| built))
}

/// Like [`prepared`], but keeps nothing in a point: there are many, and preparing one is cheap.
pub(super) fn with_prepared<T>(
    a: &Geometry,
    b: &Geometry,
    compute: impl FnOnce(&Prepared, &Prepared) -> Result<T>,
) -> Result<T> {
    let transient =
        |geometry: &Geometry| geometry.as_point().map(|_| Prepared::new(parts(geometry)?)).transpose();
    let (left, right) = (transient(a)?, transient(b)?);
    compute(left.as_ref().map_or_else(|| prepared(a), Ok)?, right.as_ref().map_or_else(|| prepared(b), Ok)?)
}

/// The most specific collection that can hold the members.
pub(super) fn collection(members: Vec<Shape>) -> Shape {
    let common =
        members.first().map(Shape::kind).filter(|kind| members.iter().all(|member| member.kind() == *kind));
    let kind = common.map(Kind::collection).filter(|kind| kind.member() == common);
    Shape::Collection(kind.unwrap_or(Kind::GeometryCollection), members)
}

/// The simplest shape for a result, with clockwise shells as in PostGIS. The dimension determines the type of an empty one.
pub(super) fn assemble(parts: Parts, dimension: Option<usize>) -> Shape {
    let positions = |line: &LineString| line.0.iter().copied().map(position).collect::<Vec<_>>();
    let polygons = parts.polygons.iter().map(|polygon| {
        let (shell, holes) = polygon.orient(Direction::Reversed).into_inner();
        Shape::Polygon(std::iter::once(&shell).chain(&holes).map(positions).collect())
    });
    let lines = parts.lines.iter().map(positions).map(Shape::LineString);
    let points = parts.points.iter().map(|at| Shape::Point(Some(position(*at))));
    let mut members: Vec<Shape> = polygons.chain(lines).chain(points).collect();
    match members.len() {
        0 => Shape::empty(
            dimension
                .map_or(Kind::GeometryCollection, |at| [Kind::Point, Kind::LineString, Kind::Polygon][at]),
        ),
        1 => members.remove(0),
        _ => collection(members),
    }
}

/// A result without Z, in the reference system of its source.
pub(super) fn flat(shape: Shape, source: &Geometry) -> Result<Value> {
    Geometry::new(shape, source.srid(), false).map(Value::scalar)
}
