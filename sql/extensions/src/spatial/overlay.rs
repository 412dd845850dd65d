//! The set operations on two geometries.

use super::elevation::elevated;
use super::operands::{assemble, collection, pair, with_prepared};
use super::planar::overlay::overlay;
use geo::OpType::{self, Difference, Intersection, Union, Xor};
use trandb_sql_expr::functions::{Function, f};
use trandb_sql_types::data_types::Type::Geometry;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;
use trandb_sql_types::value::spatial::Shape;

fn members(shape: &Shape) -> &[Shape] {
    if let Shape::Collection(_, members) = shape { members } else { std::slice::from_ref(shape) }
}

fn run(args: &[Value], operation: OpType) -> Result<Value> {
    let (a, b) = pair(args)?;
    match (operation, a.is_empty(), b.is_empty()) {
        (_, false, false) => {}
        (Intersection, _, true) | (Union, true, _) | (Xor, true, false) => return Ok(args[1].clone()),
        _ => return Ok(args[0].clone()),
    }
    // As in PostGIS, operands with disjoint boxes are collected as they are.
    if matches!(operation, Union | Xor) && a.bounds().zip(b.bounds()).is_some_and(|(a, b)| !a.intersects(b)) {
        let shape = collection([members(a.shape()), members(b.shape())].concat());
        return if a.has_z() { a } else { b }.with_shape(shape).map(Value::scalar);
    }

    let shape = with_prepared(a, b, |a, b| {
        let (left, right) = (a.parts.dimension(), b.parts.dimension());
        let dimension = match operation {
            Intersection => left.min(right),
            Difference => left,
            Union | Xor => left.max(right),
        };
        Ok(assemble(overlay(a, b, operation)?, dimension))
    })?;
    elevated(shape, &[a, b])
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("st_intersection", &[Geometry, Geometry], Geometry, |args, _| run(args, Intersection)),
    f("st_difference", &[Geometry, Geometry], Geometry, |args, _| run(args, Difference)),
    f("st_symdifference", &[Geometry, Geometry], Geometry, |args, _| run(args, Xor)),
    f("st_union", &[Geometry, Geometry], Geometry, |args, _| run(args, Union)),
];
