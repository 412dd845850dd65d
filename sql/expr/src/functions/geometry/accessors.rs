//! Reads the coordinates and the structure of a geometry.

use super::geometry;
use crate::functions::{Environment, Function, f, int_at};
use trandb_sql_types::data_types::Type::{Bool, Box3d, Float8, Geography, Geometry, Int2, Int4, Text};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;
use trandb_sql_types::value::spatial::{self, Position, Shape, spatial_error};

fn coordinate(value: &Value, axis: char, select: fn(Position) -> f64) -> Result<Value> {
    let given = geometry(value);
    let Shape::Point(position) = given.shape() else {
        return Err(spatial_error(format!("Argument to ST_{axis}() must have type POINT")));
    };
    Ok(position.filter(|_| axis != 'Z' || given.has_z()).map(select).map_or(Value::Null, Value::Float))
}

fn limit(value: &Value, select: fn(&spatial::Box3d) -> f64) -> Result<Value> {
    Ok(value.as_scalar().map(select).map_or(Value::Null, Value::Float))
}

/// A geometry that is no collection is its own member. An empty one has none.
fn members(value: &Value) -> &[Shape] {
    match geometry(value).shape() {
        shape if shape.is_empty() => &[],
        Shape::Collection(_, members) => members,
        single => std::slice::from_ref(single),
    }
}

fn nth_member(args: &[Value], _: &Environment) -> Result<Value> {
    let member = usize::try_from(int_at(args, 1) - 1).ok().and_then(|at| members(&args[0]).get(at));
    member.map_or(Ok(Value::Null), |member| geometry(&args[0]).with_shape(member.clone()).map(Value::scalar))
}

fn srid(args: &[Value], _: &Environment) -> Result<Value> {
    Ok(Value::Int(geometry(&args[0]).srid().into()))
}

fn upper_case_kind(args: &[Value], _: &Environment) -> Result<Value> {
    Ok(geometry(&args[0]).kind().name().to_ascii_uppercase().into())
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("st_x", &[Geometry], Float8, |args, _| coordinate(&args[0], 'X', |point| point.x)),
    f("st_y", &[Geometry], Float8, |args, _| coordinate(&args[0], 'Y', |point| point.y)),
    f("st_z", &[Geometry], Float8, |args, _| coordinate(&args[0], 'Z', |point| point.z)),
    f("st_xmin", &[Box3d], Float8, |args, _| limit(&args[0], |bounds| bounds.min.x)),
    f("st_ymin", &[Box3d], Float8, |args, _| limit(&args[0], |bounds| bounds.min.y)),
    f("st_xmax", &[Box3d], Float8, |args, _| limit(&args[0], |bounds| bounds.max.x)),
    f("st_ymax", &[Box3d], Float8, |args, _| limit(&args[0], |bounds| bounds.max.y)),
    f("st_srid", &[Geometry], Int4, srid),
    f("st_srid", &[Geography], Int4, srid),
    f("geometrytype", &[Geometry], Text, upper_case_kind),
    f("geometrytype", &[Geography], Text, upper_case_kind),
    f("st_geometrytype", &[Geometry], Text, |args, _| {
        Ok(format!("ST_{}", geometry(&args[0]).kind().name()).into())
    }),
    f("st_ndims", &[Geometry], Int2, |args, _| Ok(Value::Int(2 + i64::from(geometry(&args[0]).has_z())))),
    f("st_npoints", &[Geometry], Int4, |args, _| Ok(Value::Int(geometry(&args[0]).vertex_count() as i64))),
    f("st_numgeometries", &[Geometry], Int4, |args, _| Ok(Value::Int(members(&args[0]).len() as i64))),
    f("st_geometryn", &[Geometry, Int4], Geometry, nth_member),
    f("st_isempty", &[Geometry], Bool, |args, _| Ok(geometry(&args[0]).is_empty().into())),
];
