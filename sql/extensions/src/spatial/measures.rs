//! Distance, length and area in the plane. Z is ignored.

use super::operands::{coord, operand, pair, parts, with_prepared};
use super::planar::{Parts, Prepared, rings, separation};
use geo::{Area, LineString};
use trandb_sql_expr::functions::{Function, f, float_at};
use trandb_sql_types::data_types::Type::{Bool, Float8, Geometry};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;
use trandb_sql_types::value::spatial::spatial_error;

/// None if a geometry is empty.
fn distance(args: &[Value]) -> Result<Option<f64>> {
    let (a, b) = pair(args)?;
    match (a.as_point(), b.as_point()) {
        (Some(a), Some(b)) => Ok(Some(separation(coord(a), coord(b)))),
        _ if a.is_empty() || b.is_empty() => Ok(None),
        _ => with_prepared(a, b, Prepared::distance).map(Some),
    }
}

fn is_within(args: &[Value]) -> Result<Value> {
    let limit = float_at(args, 2);
    if limit < 0.0 {
        return Err(spatial_error("Tolerance cannot be less than zero"));
    }
    Ok(distance(args)?.is_some_and(|distance| distance <= limit).into())
}

fn length(path: &LineString) -> f64 {
    path.lines().map(|line| separation(line.start, line.end)).sum()
}

fn measure(args: &[Value], total: fn(Parts) -> f64) -> Result<Value> {
    // An empty sum is -0.
    Ok(Value::Float(total(parts(operand(&args[0])?)?) + 0.0))
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("<->", &[Geometry, Geometry], Float8, |args, _| Ok(distance(args)?.map_or(Value::Null, Value::Float))),
    f("st_distance", &[Geometry, Geometry], Float8, |args, _| {
        Ok(distance(args)?.map_or(Value::Null, Value::Float))
    }),
    f("st_dwithin", &[Geometry, Geometry, Float8], Bool, |args, _| is_within(args)),
    f("st_area", &[Geometry], Float8, |args, _| {
        measure(args, |parts| parts.polygons.iter().map(Area::unsigned_area).sum())
    }),
    f("st_length", &[Geometry], Float8, |args, _| {
        measure(args, |parts| parts.lines.iter().map(length).sum())
    }),
    f("st_perimeter", &[Geometry], Float8, |args, _| {
        measure(args, |parts| parts.polygons.iter().flat_map(rings).map(length).sum())
    }),
];
