//! `ST_Transform`. Datums are shifted by their Helmert parameters; those that need a grid file are refused.

use super::inaccurate_srids::INACCURATE_SRIDS;
use super::operands::operand;
use proj4rs::Proj;
use std::cell::Cell;
use std::rc::Rc;
use trandb_sql_expr::functions::{Function, f, int_at};
use trandb_sql_types::budget::spend;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::Value;
use trandb_sql_types::value::spatial::{Geometry, Position, reference_system, spatial_error};

/// The work of transforming one vertex.
const VERTEX_EFFORT: usize = 512;

/// No coordinate on Earth is larger in any unit. The library's iterations are not meant for those that are.
const COORDINATE_MAX: f64 = 1e12;

fn projection(srid: i32) -> Result<Proj> {
    let refusal = |reason: &str| {
        SqlError::unsupported(format!("st_transform with SRID {srid}")).detail(format!("{reason}."))
    };
    if INACCURATE_SRIDS.contains(&srid) {
        return Err(refusal("Its built-in definition is not accurate enough"));
    }
    Proj::from_proj_string(reference_system(srid)?.proj4).map_err(|error| refusal(&error.to_string()))
}

/// The projections from and to which a call converts. The last pair is kept, because parsing it costs more than converting a point.
fn projections(srids: [i32; 2]) -> Result<Rc<[Proj; 2]>> {
    type Entry = ([i32; 2], Rc<[Proj; 2]>);
    thread_local!(static LAST: Cell<Option<Entry>> = const { Cell::new(None) });

    let pair = match LAST.take() {
        Some((known, pair)) if known == srids => pair,
        _ => Rc::new([projection(srids[0])?, projection(srids[1])?]),
    };
    LAST.set(Some((srids, Rc::clone(&pair))));
    Ok(pair)
}

fn convert(from: &Proj, to: &Proj, at: Position) -> Result<Position> {
    spend(VERTEX_EFFORT)?;
    let invalid = || spatial_error(format!("transform: invalid coordinate ({:?} {:?})", at.x, at.y));
    if at.x.abs().max(at.y.abs()) > COORDINATE_MAX
        || from.is_latlong() && !to.is_latlong() && at.y.abs() > 90.0
    {
        return Err(invalid());
    }

    // A height passes unchanged between two horizontal systems.
    let uses_z = from.is_geocent() || to.is_geocent();
    let z = if uses_z { at.z } else { 0.0 };
    let mut point =
        if from.is_latlong() { (at.x.to_radians(), at.y.to_radians(), z) } else { (at.x, at.y, z) };
    proj4rs::transform::transform(from, to, &mut point)
        .map_err(|error| invalid().detail(format!("{error}.")))?;

    let (x, y) =
        if to.is_latlong() { (point.0.to_degrees(), point.1.to_degrees()) } else { (point.0, point.1) };
    (x.is_finite() && y.is_finite())
        .then_some(Position { x, y, z: if uses_z { point.2 } else { at.z } })
        .ok_or_else(invalid)
}

fn transform(args: &[Value]) -> Result<Value> {
    let (geometry, srid) = (operand(&args[0])?, int_at(args, 1) as i32);
    match (geometry.srid(), srid) {
        (_, 0) => return Err(spatial_error("ST_Transform: 0 is an invalid target SRID")),
        (0, _) => return Err(spatial_error("ST_Transform: Input geometry has unknown (0) SRID")),
        (from, to) if from == to => return Ok(args[0].clone()),
        _ => {}
    }
    let [from, to] = &*projections([geometry.srid(), srid])?;
    let shape = geometry.shape().try_map(&mut |at| {
        convert(from, to, at).map(|at| if geometry.has_z() { at } else { Position::xy(at.x, at.y) })
    })?;
    Geometry::new(shape, srid, geometry.has_z()).map(Value::scalar)
}

pub(super) const FUNCTIONS: &[Function] =
    &[f("st_transform", &[Type::Geometry, Type::Int4], Type::Geometry, |args, _| transform(args))];
