//! Geometries made of many others. An aggregate is a function of the array of its inputs. NULLs are skipped.

use super::elevation::elevated;
use super::operands::{assemble, collection, coord, parts};
use super::planar::Parts;
use super::planar::overlay::unary_union;
use trandb_sql_expr::functions::{Function, f, float_at, lax};
use trandb_sql_types::budget::reserve;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::spatial::{Bounds, Box2d, Geometry, Kind, Position, Shape, spatial_error};
use trandb_sql_types::value::{Scalar, Value};

/// The geometries in an array argument, or else the arguments themselves.
fn inputs(args: &[Value]) -> impl Iterator<Item = &Geometry> {
    let values = if let [Value::Array(array)] = args { &array.elements[..] } else { args };
    values.iter().filter_map(Value::as_geometry)
}

/// Calls `combine` if there is an input. All must have the same SRID.
fn run(args: &[Value], combine: fn(&[&Geometry]) -> Result<Value>) -> Result<Value> {
    let inputs: Vec<&Geometry> = inputs(args).collect();
    for input in &inputs {
        inputs[0].common_srid(input)?;
        reserve(input.weight())?;
    }
    if inputs.is_empty() { Ok(Value::Null) } else { combine(&inputs) }
}

fn collect(inputs: &[&Geometry]) -> Result<Value> {
    if inputs.iter().any(|input| input.has_z() != inputs[0].has_z()) {
        return Err(spatial_error("Cannot ST_Collect geometries with differing dimensionality."));
    }
    inputs[0]
        .with_shape(collection(inputs.iter().map(|input| input.shape().clone()).collect()))
        .map(Value::scalar)
}

fn union(inputs: &[&Geometry]) -> Result<Value> {
    let mut all = Parts::default();
    for input in inputs {
        all.extend(parts(input)?);
    }
    let shape = match all.dimension() {
        None => Shape::empty(
            inputs
                .iter()
                .map(|input| input.kind())
                .max_by_key(|kind| *kind as u32)
                .unwrap_or(Kind::GeometryCollection),
        ),
        dimension => assemble(unary_union(all)?, dimension),
    };
    elevated(shape, inputs)
}

/// Skips inputs other than points, multipoints and lines.
fn make_line(inputs: &[&Geometry]) -> Result<Value> {
    let usable = || {
        inputs
            .iter()
            .filter(|input| matches!(input.kind(), Kind::Point | Kind::MultiPoint | Kind::LineString))
    };
    let Some(first) = usable().next() else { return Ok(Value::Null) };
    let mut line: Vec<Position> = Vec::new();
    for input in usable() {
        match input.shape() {
            Shape::LineString(next)
                if next.first().copied().map(coord) == line.last().copied().map(coord) =>
            {
                line.extend(next.iter().skip(1))
            }
            shape => shape.for_each(&mut |at| line.push(*at)),
        }
    }
    // PostGIS returns a line of one vertex, which its own input functions refuse.
    if let [only] = line[..] {
        line.push(only);
    }
    Geometry::new(Shape::LineString(line), first.srid(), usable().any(|input| input.has_z()))
        .map(Value::scalar)
}

fn extent(args: &[Value]) -> Result<Value> {
    let bounds = inputs(args).filter_map(Geometry::bounds).reduce(Bounds::union);
    Ok(bounds.map_or(Value::Null, |bounds| Value::scalar(Box2d { bounds })))
}

const TWO: &[Type] = &[Type::Geometry; 2];
const MANY: &[Type] = &[Type::Array(&Type::Geometry)];

pub(super) const FUNCTIONS: &[Function] = &[
    lax("st_collect", TWO, Type::Geometry, |args, _| match args {
        [Value::Null, other] | [other, Value::Null] => Ok(other.clone()),
        _ => run(args, collect),
    }),
    f("st_makeline", TWO, Type::Geometry, |args, _| {
        if !inputs(args).all(|input| matches!(input.kind(), Kind::Point | Kind::LineString)) {
            return Err(spatial_error("Input geometries must be points or lines"));
        }
        run(args, make_line)
    }),
    f("st_collect", MANY, Type::Geometry, |args, _| run(args, collect)),
    f("st_makeline", MANY, Type::Geometry, |args, _| run(args, make_line)),
    f("st_union", MANY, Type::Geometry, |args, _| match args {
        [Value::Array(array)] if array.elements.len() == 1 => Ok(array.elements[0].clone()),
        _ => run(args, union),
    }),
    f("::aggregate st_collect", MANY, Type::Geometry, |args, _| run(args, collect)),
    f("::aggregate st_makeline", MANY, Type::Geometry, |args, _| run(args, make_line)),
    f("::aggregate st_union", MANY, Type::Geometry, |args, _| run(args, union)),
    f("::aggregate st_extent", MANY, Type::Box2d, |args, _| extent(args)),
    // The binder usually computes the extent from four minima and maxima, which need no array.
    f("::extent", &[Type::Float8; 4], Type::Box2d, |args, _| {
        let [min_x, min_y, max_x, max_y] = [0, 1, 2, 3].map(|at| float_at(args, at));
        Ok(Value::scalar(Box2d { bounds: Bounds { min_x, min_y, max_x, max_y } }))
    }),
];
