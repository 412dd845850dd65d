//! Builds geometries from text, bytes and numbers.

use super::{bytes, geometry};
use crate::functions::{Environment, Function, f, float_at, int_at, text_at};
use trandb_sql_types::data_types::Type::{self, Bytea, Float8, Int4, Json, Jsonb, Text};
use trandb_sql_types::data_types::spatial::{checked_srid, measures_unsupported};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::spatial::{
    Bounds, Geography, Geometry, Position, Shape, WGS84, geojson, wkb, wkt,
};
use trandb_sql_types::value::{Value, from_text, to_text};

/// Applies the SRID in the second argument, if there is one.
fn with_srid(geometry: Geometry, args: &[Value]) -> Result<Geometry> {
    let srid = args.get(1).and_then(Value::as_int).map_or(Ok(geometry.srid()), checked_srid)?;
    Ok(geometry.with_srid(srid))
}

fn from_wkt(args: &[Value], _: &Environment) -> Result<Value> {
    with_srid(wkt::read(text_at(args, 0))?, args).map(Value::scalar)
}

fn from_wkb(args: &[Value], _: &Environment) -> Result<Value> {
    with_srid(wkb::read(bytes(&args[0]))?, args).map(Value::scalar)
}

fn from_geojson(args: &[Value], _: &Environment) -> Result<Value> {
    let read = geojson::read(&to_text(&args[0], Json))?;
    Ok(Value::scalar(if read.srid() == 0 { read.with_srid(WGS84) } else { read }))
}

fn geography(geometry: Geometry) -> Result<Value> {
    Geography::new(geometry).map(Value::scalar)
}

/// The arguments are two or three coordinates, and optionally an SRID.
fn point(args: &[Value], _: &Environment) -> Result<Value> {
    let [x, y, z] = [0, 1, 2].map(|at| float_at(args, at));
    let (srid, has_z) =
        (checked_srid(int_at(args, args.len() - 1))?, matches!(args.get(2), Some(Value::Float(_))));
    Geometry::new(Shape::Point(Some(Position { x, y, z })), srid, has_z).map(Value::scalar)
}

fn envelope(args: &[Value], _: &Environment) -> Result<Value> {
    let [min_x, min_y, max_x, max_y] = [0, 1, 2, 3].map(|at| float_at(args, at));
    Geometry::new(Bounds { min_x, min_y, max_x, max_y }.to_polygon(), checked_srid(int_at(args, 4))?, false)
        .map(Value::scalar)
}

fn multi(args: &[Value], _: &Environment) -> Result<Value> {
    let single = geometry(&args[0]);
    let members = match single.shape() {
        Shape::Collection(..) => return Ok(args[0].clone()),
        _ if single.is_empty() => Vec::new(),
        shape => vec![shape.clone()],
    };
    single.with_shape(Shape::Collection(single.kind().collection(), members)).map(Value::scalar)
}

fn force_2d(args: &[Value], _: &Environment) -> Result<Value> {
    let given = geometry(&args[0]);
    let flat = given.shape().try_map(&mut |vertex| Ok(Position::xy(vertex.x, vertex.y)))?;
    Geometry::new(flat, given.srid(), false).map(Value::scalar)
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("st_geomfromtext", &[Text], Type::Geometry, from_wkt),
    f("st_geomfromtext", &[Text, Int4], Type::Geometry, from_wkt),
    f("st_geomfromewkt", &[Text], Type::Geometry, |args, _| from_text(text_at(args, 0), Type::Geometry)),
    f("st_geomfromwkb", &[Bytea], Type::Geometry, from_wkb),
    f("st_geomfromwkb", &[Bytea, Int4], Type::Geometry, from_wkb),
    f("st_geomfromewkb", &[Bytea], Type::Geometry, from_wkb),
    f("st_geomfromgeojson", &[Text], Type::Geometry, from_geojson),
    f("st_geomfromgeojson", &[Json], Type::Geometry, from_geojson),
    f("st_geomfromgeojson", &[Jsonb], Type::Geometry, from_geojson),
    f("st_geogfromtext", &[Text], Type::Geography, |args, _| geography(wkt::read(text_at(args, 0))?)),
    f("st_geographyfromtext", &[Text], Type::Geography, |args, _| geography(wkt::read(text_at(args, 0))?)),
    f("st_geogfromwkb", &[Bytea], Type::Geography, |args, _| geography(wkb::read(bytes(&args[0]))?)),
    f("st_point", &[Float8, Float8], Type::Geometry, point),
    f("st_point", &[Float8, Float8, Int4], Type::Geometry, point),
    f("st_makepoint", &[Float8, Float8], Type::Geometry, point),
    f("st_makepoint", &[Float8, Float8, Float8], Type::Geometry, point),
    f("st_makepoint", &[Float8; 4], Type::Geometry, |_, _| Err(measures_unsupported())),
    f("st_makeenvelope", &[Float8; 4], Type::Geometry, envelope),
    f("st_makeenvelope", &[Float8, Float8, Float8, Float8, Int4], Type::Geometry, envelope),
    f("st_setsrid", &[Type::Geometry, Int4], Type::Geometry, |args, _| {
        with_srid(geometry(&args[0]).clone(), args).map(Value::scalar)
    }),
    f("st_setsrid", &[Type::Geography, Int4], Type::Geography, |args, _| {
        geography(with_srid(geometry(&args[0]).clone(), args)?)
    }),
    f("st_multi", &[Type::Geometry], Type::Geometry, multi),
    f("st_force2d", &[Type::Geometry], Type::Geometry, force_2d),
];
