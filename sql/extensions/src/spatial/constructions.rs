//! Geometries derived from one other.

use super::elevation::elevated;
use super::operands::{check_range, flat, operand, parts, path, position};
use super::planar::{centres, hull, simplify::kept_vertices};
use trandb_sql_expr::functions::{Function, f, float_at};
use trandb_sql_types::budget::reserve;
use trandb_sql_types::data_types::Type::{Bool, Float8, Geometry};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;
use trandb_sql_types::value::spatial::{Position, Shape};

fn centroid(args: &[Value]) -> Result<Value> {
    let geometry = operand(&args[0])?;
    flat(Shape::Point(centres::centroid(&parts(geometry)?).map(position)), geometry)
}

fn point_on_surface(args: &[Value]) -> Result<Value> {
    let geometry = operand(&args[0])?;
    let parts = parts(geometry)?;
    let point = Shape::Point(centres::point_on_surface(&parts).map(position));
    if parts.polygons.is_empty() { elevated(point, &[geometry]) } else { flat(point, geometry) }
}

fn envelope(args: &[Value]) -> Result<Value> {
    let geometry = operand(&args[0])?;
    geometry.bounds().map_or_else(|| Ok(args[0].clone()), |bounds| flat(bounds.to_shape(), geometry))
}

fn convex_hull(args: &[Value]) -> Result<Value> {
    let geometry = operand(&args[0])?;
    let corners: Vec<Position> = hull::corners(&parts(geometry)?).into_iter().map(position).collect();
    let shape = match corners[..] {
        [] => return Ok(args[0].clone()),
        [only] => Shape::Point(Some(only)),
        [_, _] => Shape::LineString(corners),
        [first, ..] => Shape::Polygon(vec![[corners, vec![first]].concat()]),
    };
    elevated(shape, &[geometry])
}

fn translate(args: &[Value]) -> Result<Value> {
    let geometry = operand(&args[0])?;
    let (x, y, z) =
        (float_at(args, 1), float_at(args, 2), if geometry.has_z() { float_at(args, 3) } else { 0.0 });
    reserve(args[0].weight())?;
    let shape = geometry.shape().try_map(&mut |at| Ok(Position { x: at.x + x, y: at.y + y, z: at.z + z }))?;
    geometry.with_shape(shape).map(Value::scalar)
}

/// NULL if the whole geometry collapses.
fn simplify(args: &[Value]) -> Result<Value> {
    let geometry = operand(&args[0])?;
    check_range(geometry)?;
    let shape = simplified(geometry.shape(), float_at(args, 1), args.get(2).is_some_and(Value::is_true))?;
    let result = geometry.with_shape(shape)?;
    Ok(match result.vertex_count() {
        count if count == geometry.vertex_count() => args[0].clone(),
        0 => Value::Null,
        _ => Value::scalar(result),
    })
}

fn simplified(shape: &Shape, tolerance: f64, keeps_collapsed: bool) -> Result<Shape> {
    let reduce = |all: &[Position], fewest| -> Result<Vec<Position>> {
        Ok(kept_vertices(&path(all).0, tolerance, fewest)?.into_iter().map(|place| all[place]).collect())
    };
    Ok(match shape {
        Shape::Point(_) => shape.clone(),
        Shape::LineString(line) => {
            let kept = reduce(line, 2)?;
            let has_collapsed = line.len() > 2 && kept.len() == 2 && path(&kept).is_closed();
            Shape::LineString(if has_collapsed && !keeps_collapsed { Vec::new() } else { kept })
        }
        Shape::Polygon(rings) => {
            let mut kept = Vec::new();
            for ring in rings {
                let ring = reduce(ring, if keeps_collapsed && kept.is_empty() { 4 } else { 2 })?;
                if ring.len() >= 4 {
                    kept.push(ring);
                } else if kept.is_empty() {
                    break;
                }
            }
            Shape::Polygon(kept)
        }
        Shape::Collection(kind, members) => {
            let members = members.iter().map(|member| simplified(member, tolerance, keeps_collapsed));
            Shape::Collection(
                *kind,
                members
                    .filter(|member| !member.as_ref().is_ok_and(Shape::is_empty))
                    .collect::<Result<_>>()?,
            )
        }
    })
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("st_centroid", &[Geometry], Geometry, |args, _| centroid(args)),
    f("st_pointonsurface", &[Geometry], Geometry, |args, _| point_on_surface(args)),
    f("st_envelope", &[Geometry], Geometry, |args, _| envelope(args)),
    f("st_convexhull", &[Geometry], Geometry, |args, _| convex_hull(args)),
    f("st_translate", &[Geometry, Float8, Float8], Geometry, |args, _| translate(args)),
    f("st_translate", &[Geometry, Float8, Float8, Float8], Geometry, |args, _| translate(args)),
    f("st_simplify", &[Geometry, Float8], Geometry, |args, _| simplify(args)),
    f("st_simplify", &[Geometry, Float8, Bool], Geometry, |args, _| simplify(args)),
];
