//! Distance, length and area on an ellipsoid or a sphere, in metres. Coordinates are longitude and latitude in degrees.

use super::operands::{coord, leaves, operand, pair, parts};
use super::planar::rings;
use geo::{Coord, Distance, Geodesic, GeodesicArea, GeodesicMeasure, LineString, Point, Polygon};
use std::f64::consts::{PI, TAU};
use trandb_sql_expr::functions::{Function, f, float_at, invalid};
use trandb_sql_types::budget::spend;
use trandb_sql_types::data_types::Type::{self, Bool, Float8, Geography, Geometry};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::Value;
use trandb_sql_types::value::spatial::{Position, Shape, Spheroid, WGS84, check_geodetic, reference_system};

/// The work of solving one geodesic.
const GEODESIC_EFFORT: usize = 1024;

/// An ellipsoid of revolution. Without flattening it is a sphere.
#[derive(Clone, Copy, PartialEq)]
struct Earth {
    radius: f64,
    flattening: f64,
}

impl Earth {
    const WGS84: Self = Self { radius: 6_378_137.0, flattening: 1.0 / 298.257_223_563 };

    /// An inverse flattening of 0 denotes a sphere.
    fn new(radius: f64, inverse_flattening: f64) -> Result<Self> {
        let flattening = if inverse_flattening == 0.0 { 0.0 } else { inverse_flattening.recip() };
        let is_valid = radius.is_finite() && radius > 0.0 && (0.0..1.0).contains(&flattening);
        is_valid
            .then_some(Self { radius, flattening })
            .ok_or_else(|| invalid("invalid radius or flattening of a spheroid"))
    }

    /// The ellipsoid of the first argument's reference system.
    fn of(args: &[Value]) -> Result<Self> {
        let srid = operand(&args[0])?.srid();
        if srid == WGS84 || srid == 0 {
            return Ok(Self::WGS84);
        }
        check_geodetic(srid)?;
        let parameters = reference_system(srid)?.wkt.split_once("SPHEROID[").and_then(|(_, rest)| {
            let mut numbers = rest.split_once("\",")?.1.split([',', ']']).map(str::parse::<f64>);
            Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
        });
        let (radius, inverse_flattening) =
            parameters.ok_or_else(|| SqlError::unsupported(format!("the ellipsoid of SRID {srid}")))?;
        Self::new(radius, inverse_flattening)
    }

    /// Obeys the optional last argument, `use_spheroid`.
    fn chosen(args: &[Value]) -> Result<Self> {
        Self::of(args)
            .map(|earth| if let Some(Value::Bool(false)) = args.last() { earth.sphere() } else { earth })
    }

    /// The sphere with the mean radius.
    fn sphere(self) -> Self {
        Self { radius: self.radius * (3.0 - self.flattening) / 3.0, flattening: 0.0 }
    }

    fn distance(self, a: Coord, b: Coord) -> Result<f64> {
        spend(GEODESIC_EFFORT)?;
        if self.flattening == 0.0 {
            return Ok(self.radius * central_angle(a, b));
        }
        let (a, b) = (normalized(a), normalized(b));
        // The second parameter of `GeodesicMeasure::new` is the flattening, despite its name.
        Ok(if self == Self::WGS84 {
            Geodesic.distance(a, b)
        } else {
            GeodesicMeasure::new(self.radius, self.flattening).distance(a, b)
        })
    }

    /// The area on the smaller side of a ring.
    fn area(self, ring: &LineString) -> Result<f64> {
        /// Admits GRS 80, whose areas differ from those on WGS 84 in the eleventh digit.
        const FLATTENING_TOLERANCE: f64 = 1e-10;

        spend(GEODESIC_EFFORT * ring.0.len())?;
        if self.flattening == 0.0 {
            return Ok(self.radius * self.radius * spherical_excess(ring));
        }
        if self.radius != Self::WGS84.radius
            || (self.flattening - Self::WGS84.flattening).abs() > FLATTENING_TOLERANCE
        {
            return Err(SqlError::unsupported("st_area on an ellipsoid other than WGS 84 or GRS 80"));
        }
        Ok(Polygon::new(ring.clone(), Vec::new()).geodesic_area_signed().abs())
    }
}

/// A latitude beyond a pole continues on the opposite meridian.
fn normalized(at: Coord) -> Point {
    if at.y.abs() <= 90.0 {
        return Point(at);
    }
    let latitude = (at.y + 90.0).rem_euclid(360.0) - 90.0;
    if latitude > 90.0 { Point::new(at.x + 180.0, 180.0 - latitude) } else { Point::new(at.x, latitude) }
}

/// Unlike the haversine formula, this is accurate for antipodes too.
fn central_angle(a: Coord, b: Coord) -> f64 {
    let [(sin_a, cos_a), (sin_b, cos_b), (sin, cos)] =
        [a.y, b.y, (b.x - a.x) % 360.0].map(|degrees| degrees.to_radians().sin_cos());
    (cos_b * sin).hypot(cos_a * sin_b - sin_a * cos_b * cos).atan2(sin_a * sin_b + cos_a * cos_b * cos)
}

/// Sums the areas between each edge and the equator, on the unit sphere.
fn spherical_excess(ring: &LineString) -> f64 {
    let (mut excess, mut rotation) = (0.0, 0.0);
    for line in ring.lines() {
        let width = (line.dx() - 360.0 * (line.dx() / 360.0).round()).to_radians();
        let [from, to] = [line.start.y, line.end.y].map(|latitude| (latitude.to_radians() / 2.0).tan());
        excess += 2.0 * ((width / 2.0).tan() * (from + to)).atan2(1.0 + from * to);
        rotation += width;
    }
    let surrounds_pole = rotation.abs() > PI;
    let area = if surrounds_pole { TAU - excess.abs() } else { excess }.abs();
    area.min(2.0 * TAU - area)
}

/// The least distance between two sets of points. None if one is empty.
fn least_distance(name: &str, args: &[Value], earth: Earth) -> Result<Option<f64>> {
    let (a, b) = pair(args)?;
    if let (Some(a), Some(b)) = (a.as_point(), b.as_point()) {
        return earth.distance(coord(a), coord(b)).map(Some);
    }
    if a.is_empty() || b.is_empty() {
        return Ok(None);
    }
    let (a, b) = (parts(a)?, parts(b)?);
    if a.dimension().max(b.dimension()) > Some(0) {
        return Err(SqlError::unsupported(format!("{name} of geodetic lines or polygons"))
            .hint("Project them with ST_Transform and measure in the plane."));
    }
    let mut distances = a.points.iter().flat_map(|from| b.points.iter().map(|to| earth.distance(*from, *to)));
    distances.try_fold(f64::INFINITY, |least, distance| Ok(least.min(distance?))).map(Some)
}

fn distance(name: &str, args: &[Value], earth: Earth) -> Result<Value> {
    Ok(least_distance(name, args, earth)?.map_or(Value::Null, Value::Float))
}

/// PostGIS rounds these to ten nanometres.
fn rounded_distance(name: &str, args: &[Value], earth: Earth) -> Result<Value> {
    Ok(least_distance(name, args, earth)?
        .map_or(Value::Null, |metres| Value::Float((metres * 1e8).round() / 1e8)))
}

fn is_within(args: &[Value]) -> Result<Value> {
    Ok(least_distance("st_dwithin", args, Earth::chosen(args)?)?
        .is_some_and(|distance| distance <= float_at(args, 2))
        .into())
}

fn area(args: &[Value]) -> Result<Value> {
    let (earth, mut total) = (Earth::chosen(args)?, 0.0);
    for polygon in &parts(operand(&args[0])?)?.polygons {
        for (place, ring) in rings(polygon).enumerate() {
            total += earth.area(ring)? * if place == 0 { 1.0 } else { -1.0 };
        }
    }
    Ok(Value::Float(total))
}

/// The length of the selected paths. As in PostGIS, differences in Z count.
fn length(args: &[Value], paths: fn(&Shape) -> &[Vec<Position>]) -> Result<Value> {
    let (earth, mut total) = (Earth::chosen(args)?, 0.0);
    for ends in
        leaves(operand(&args[0])?.shape()).into_iter().flat_map(paths).flat_map(|path| path.windows(2))
    {
        total += earth.distance(coord(ends[0]), coord(ends[1]))?.hypot(ends[1].z - ends[0].z);
    }
    Ok(Value::Float(total))
}

fn of_line(shape: &Shape) -> &[Vec<Position>] {
    if let Shape::LineString(line) = shape { std::slice::from_ref(line) } else { &[] }
}

fn of_polygon(shape: &Shape) -> &[Vec<Position>] {
    if let Shape::Polygon(rings) = shape { rings } else { &[] }
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("<->", &[Geography, Geography], Float8, |args, _| distance("<->", args, Earth::of(args)?.sphere())),
    f("st_distance", &[Geography, Geography], Float8, |args, _| {
        rounded_distance("st_distance", args, Earth::of(args)?)
    }),
    f("st_distance", &[Geography, Geography, Bool], Float8, |args, _| {
        rounded_distance("st_distance", args, Earth::chosen(args)?)
    }),
    f("st_dwithin", &[Geography, Geography, Float8], Bool, |args, _| is_within(args)),
    f("st_dwithin", &[Geography, Geography, Float8, Bool], Bool, |args, _| is_within(args)),
    f("st_distancesphere", &[Geometry, Geometry], Float8, |args, _| {
        rounded_distance("st_distancesphere", args, Earth::of(args)?.sphere())
    }),
    f("st_distancesphere", &[Geometry, Geometry, Float8], Float8, |args, _| {
        distance("st_distancesphere", args, Earth::new(float_at(args, 2), 0.0)?)
    }),
    f("st_distancespheroid", &[Geometry, Geometry], Float8, |args, _| {
        distance("st_distancespheroid", args, Earth::of(args)?)
    }),
    f("st_distancespheroid", &[Geometry, Geometry, Type::Spheroid], Float8, |args, _| {
        let given = args[2]
            .as_scalar::<Spheroid>()
            .ok_or_else(|| SqlError::internal("the argument is not a spheroid"))?;
        distance("st_distancespheroid", args, Earth::new(given.semi_major, given.inverse_flattening)?)
    }),
    f("st_area", &[Geography], Float8, |args, _| area(args)),
    f("st_area", &[Geography, Bool], Float8, |args, _| area(args)),
    f("st_length", &[Geography], Float8, |args, _| length(args, of_line)),
    f("st_length", &[Geography, Bool], Float8, |args, _| length(args, of_line)),
    f("st_perimeter", &[Geography], Float8, |args, _| length(args, of_polygon)),
    f("st_perimeter", &[Geography, Bool], Float8, |args, _| length(args, of_polygon)),
];
