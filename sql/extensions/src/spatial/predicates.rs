//! Bounding box operators, spatial relationships and validity.

use super::operands::{check_range, coord, flatten, operand, pair, prepared, with_prepared};
use super::planar::Prepared;
use super::planar::relate::{Matrix, Relation};
use trandb_sql_expr::functions::{Function, f, text_at};
use trandb_sql_types::data_types::Type::{self, Bool, Text};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;
use trandb_sql_types::value::spatial::{Bounds, Geometry, Kind, Shape, spatial_error};

/// As in PostGIS, the operators compare boxes of single precision and ignore the SRIDs.
fn boxes(args: &[Value]) -> [Option<Bounds>; 2] {
    [0, 1].map(|at| Some(args[at].as_geometry()?.bounds()?.rounded()))
}

fn compare_boxes(args: &[Value], test: fn(Bounds, Bounds) -> bool) -> Result<Value> {
    Ok(matches!(boxes(args), [Some(a), Some(b)] if test(a, b)).into())
}

fn holds(relation: Relation, (a, b): (&Geometry, &Geometry)) -> Result<bool> {
    let (Some(left), Some(right)) = (a.bounds(), b.bounds()) else {
        return Ok(relation == Relation::Equals && a.is_empty() && b.is_empty());
    };
    let is_possible = match relation {
        Relation::Equals if a.shape() == b.shape() => return Ok(true),
        Relation::Equals => left == right,
        _ if relation.is_containment() => left.contains(right),
        _ => left.intersects(right),
    };
    if !is_possible {
        return Ok(false);
    }

    let is_area = |geometry: &Geometry| matches!(geometry.kind(), Kind::Polygon | Kind::MultiPolygon);
    match (a.as_point(), b.as_point()) {
        (_, Some(at)) if is_area(a) => relation.holds_for_point(prepared(a)?, coord(at)),
        (Some(at), _) if is_area(b) && !relation.is_containment() => {
            relation.holds_for_point(prepared(b)?, coord(at))
        }
        _ => with_prepared(a, b, |a, b| relation.holds(a, b)),
    }
}

fn test(relation: Relation, args: &[Value]) -> Result<Value> {
    holds(relation, pair(args)?).map(Value::Bool)
}

fn test_converse(relation: Relation, args: &[Value]) -> Result<Value> {
    let (a, b) = pair(args)?;
    holds(relation, (b, a)).map(Value::Bool)
}

fn matrix(args: &[Value]) -> Result<Matrix> {
    let (a, b) = pair(args)?;
    with_prepared(a, b, Matrix::of)
}

fn matches_pattern(args: &[Value]) -> Result<Value> {
    let pattern = text_at(args, 2).to_ascii_uppercase();
    if pattern.len() != 9 || !pattern.chars().all(|cell| "TF012*".contains(cell)) {
        return Err(spatial_error(
            "an intersection pattern must have nine of the characters T, F, 0, 1, 2 and *",
        ));
    }
    Ok(matrix(args)?.matches(&pattern).into())
}

/// The members of a geometry collection may overlap.
fn is_valid(shape: &Shape) -> Result<bool> {
    match shape {
        Shape::Collection(Kind::GeometryCollection, members) => {
            members.iter().try_fold(true, |all, member| Ok(all && is_valid(member)?))
        }
        _ => Prepared::new(flatten(shape))?.is_valid(),
    }
}

const TWO: &[Type] = &[Type::Geometry; 2];

pub(super) const FUNCTIONS: &[Function] = &[
    f("&&", TWO, Bool, |args, _| compare_boxes(args, Bounds::intersects)),
    f("~", TWO, Bool, |args, _| compare_boxes(args, Bounds::contains)),
    f("@", TWO, Bool, |args, _| compare_boxes(args, |a, b| b.contains(a))),
    f("~=", TWO, Bool, |args, _| Ok(matches!(boxes(args), [a, b] if a == b).into())),
    f("st_intersects", TWO, Bool, |args, _| test(Relation::Intersects, args)),
    f("st_disjoint", TWO, Bool, |args, _| Ok(Value::Bool(!holds(Relation::Intersects, pair(args)?)?))),
    f("st_contains", TWO, Bool, |args, _| test(Relation::Contains, args)),
    f("st_containsproperly", TWO, Bool, |args, _| test(Relation::ContainsProperly, args)),
    f("st_within", TWO, Bool, |args, _| test_converse(Relation::Contains, args)),
    f("st_covers", TWO, Bool, |args, _| test(Relation::Covers, args)),
    f("st_coveredby", TWO, Bool, |args, _| test_converse(Relation::Covers, args)),
    f("st_touches", TWO, Bool, |args, _| test(Relation::Touches, args)),
    f("st_crosses", TWO, Bool, |args, _| test(Relation::Crosses, args)),
    f("st_overlaps", TWO, Bool, |args, _| test(Relation::Overlaps, args)),
    f("st_equals", TWO, Bool, |args, _| test(Relation::Equals, args)),
    f("st_relate", TWO, Text, |args, _| Ok(Value::text(String::from_iter(matrix(args)?.0)))),
    f("st_relate", &[Type::Geometry, Type::Geometry, Text], Bool, |args, _| matches_pattern(args)),
    f("st_isvalid", &[Type::Geometry], Bool, |args, _| {
        let geometry = operand(&args[0])?;
        check_range(geometry)?;
        is_valid(geometry.shape()).map(Value::Bool)
    }),
];
