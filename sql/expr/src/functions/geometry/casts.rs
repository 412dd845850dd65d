//! Casts and type modifiers.

use super::{bytes, geometry, json_text};
use crate::functions::CastKind::{Explicit, Implicit};
use crate::functions::{Cast, CastKind};
use trandb_sql_types::data_types::spatial::SpatialModifier;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::scalars::Point;
use trandb_sql_types::value::spatial::{
    Box2d, Box3d, Geography, Geometry, Kind, Position, Shape, spatial_error, wkb,
};
use trandb_sql_types::value::{Scalar, Value, from_text};

/// Checks a value against a modifier such as `(Point, 4326)`.
pub(in crate::functions) fn fit(value: Value, ty: Type, modifier: Modifier) -> Result<Value> {
    let Some((own, column)) = value.as_geometry().zip(SpatialModifier::unpack(modifier)) else {
        return Ok(value);
    };
    match own.fitted(column)? {
        None => Ok(value),
        Some(changed) if ty == Type::Geography => Geography::new(changed).map(Value::scalar),
        Some(changed) => Ok(Value::scalar(changed)),
    }
}

fn converted<From: Scalar + Copy, To: Scalar>(
    value: &Value,
    convert: fn(From) -> Result<To>,
) -> Result<Value> {
    value.as_scalar().map_or(Ok(Value::Null), |from| convert(*from).map(Value::scalar))
}

fn to_bytes(value: &Value) -> Result<Value> {
    Ok(Value::Bytes(wkb::Format::EXTENDED.bytes(geometry(value)).into()))
}

fn to_point(value: &Value) -> Result<Value> {
    if geometry(value).kind() != Kind::Point {
        return Err(spatial_error("geometry_to_point only accepts Points"));
    }
    Ok(geometry(value).as_point().map_or(Value::Null, |point| Value::scalar(Point([point.x, point.y]))))
}

const fn cast(from: Type, to: Type, kind: CastKind, run: fn(&Value) -> Result<Value>) -> Cast {
    Cast { from, to, kind, run }
}

pub(in crate::functions) const CASTS: &[Cast] = &[
    cast(Type::Geometry, Type::Geography, Implicit, |value| {
        Geography::new(geometry(value).clone()).map(Value::scalar)
    }),
    cast(Type::Geography, Type::Geometry, Explicit, |value| Ok(Value::scalar(geometry(value).clone()))),
    cast(Type::Text, Type::Geometry, Implicit, |value| {
        from_text(value.as_text().unwrap_or_default(), Type::Geometry)
    }),
    cast(Type::Geometry, Type::Text, Implicit, |value| Ok(geometry(value).text().into())),
    cast(Type::Bytea, Type::Geometry, Implicit, |value| wkb::read(bytes(value)).map(Value::scalar)),
    cast(Type::Bytea, Type::Geography, Implicit, |value| {
        Geography::read_binary(bytes(value)).map(Value::scalar)
    }),
    cast(Type::Geometry, Type::Bytea, Implicit, to_bytes),
    cast(Type::Geography, Type::Bytea, Implicit, to_bytes),
    cast(Type::Geometry, Type::Json, Explicit, |value| json_text(value).map(Value::from)),
    cast(Type::Geometry, Type::Jsonb, Explicit, |value| from_text(&json_text(value)?, Type::Jsonb)),
    cast(Type::Geometry, Type::Point, Explicit, to_point),
    cast(Type::Point, Type::Geometry, Explicit, |value| {
        converted(value, |Point([x, y])| Geometry::new(Shape::Point(Some(Position::xy(x, y))), 0, false))
    }),
    cast(Type::Geometry, Type::Box2d, Implicit, |value| {
        Ok(geometry(value).bounds().map_or(Value::Null, |bounds| Value::scalar(Box2d { bounds })))
    }),
    cast(Type::Geometry, Type::Box3d, Implicit, |value| {
        Ok(Box3d::around(geometry(value)).map_or(Value::Null, Value::scalar))
    }),
    cast(Type::Box2d, Type::Geometry, Implicit, |value| {
        converted(value, |Box2d { bounds }| Geometry::new(bounds.to_shape(), 0, false))
    }),
    cast(Type::Box3d, Type::Geometry, Implicit, |value| converted(value, Box3d::to_geometry)),
    cast(Type::Box2d, Type::Box3d, Implicit, |value| converted(value, |flat: Box2d| Ok(Box3d::from(flat)))),
    cast(Type::Box3d, Type::Box2d, Implicit, |value| converted(value, |solid: Box3d| Ok(Box2d::from(solid)))),
];
