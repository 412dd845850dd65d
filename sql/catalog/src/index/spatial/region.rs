//! Approximates values and predicates by boxes. An approximation may admit too much, never too little.

use trandb_sql_types::value::Value;
use trandb_sql_types::value::spatial::{Bounds, Geography};

/// Box operators round to `real`, which overflows soon after this.
const COORDINATE_MAX: f64 = 1e37;

/// Covers the rounding of two boxes to `real`.
const RELATIVE_MARGIN: f64 = 4.0 * f32::EPSILON as f64;

/// Less than any radius of curvature of a terrestrial spheroid.
const CURVATURE_METERS_MIN: f64 = 6.3e6;

/// Covers the rounding errors of geodetic distances.
pub(super) const MARGIN_METERS: f64 = 2.0;

const PLANE: Bounds =
    Bounds { min_x: f64::NEG_INFINITY, min_y: f64::NEG_INFINITY, max_x: f64::INFINITY, max_y: f64::INFINITY };

pub(super) const GLOBE: Bounds = Bounds { min_x: -180.0, min_y: -90.0, max_x: 180.0, max_y: 90.0 };

/// The approximation of a value.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Footprint {
    Null,
    Empty,
    Box(Bounds),
    /// A candidate of every search: a geography other than a point, whose edges leave the box of its vertices, or a huge geometry.
    Unbounded,
}

pub(super) fn is_geodetic(value: &Value) -> bool {
    value.as_scalar::<Geography>().is_some()
}

impl Footprint {
    pub fn of(value: &Value) -> Self {
        let Some(geometry) = value.as_geometry() else {
            return if value.is_null() { Self::Null } else { Self::Unbounded };
        };
        let Some(bounds) = geometry.bounds() else { return Self::Empty };
        let is_bounded = match is_geodetic(value) {
            true => geometry.as_point().is_some() && GLOBE.contains(bounds),
            false => magnitude(bounds) <= COORDINATE_MAX,
        };
        if is_bounded { Self::Box(bounds) } else { Self::Unbounded }
    }
}

fn magnitude(bounds: Bounds) -> f64 {
    bounds.max_x.max(bounds.max_y).max(-bounds.min_x.min(bounds.min_y))
}

/// Grows a box by a distance, and by a margin for rounding.
pub(super) fn widened(bounds: Bounds, distance: f64) -> Bounds {
    let by = distance + (magnitude(bounds) + distance) * RELATIVE_MARGIN + f64::from(f32::MIN_POSITIVE);
    Bounds {
        min_x: bounds.min_x - by,
        min_y: bounds.min_y - by,
        max_x: bounds.max_x + by,
        max_y: bounds.max_y + by,
    }
}

/// The longitudes and latitudes within a distance of a point. The second box lies across the antimeridian.
fn spherical_cap(longitude: f64, latitude: f64, meters: f64) -> [Option<Bounds>; 2] {
    let angle = (meters + MARGIN_METERS) / CURVATURE_METERS_MIN;
    let (min_y, max_y) = (latitude - angle.to_degrees(), latitude + angle.to_degrees());
    if min_y <= GLOBE.min_y || max_y >= GLOBE.max_y {
        return [Some(Bounds { min_y, max_y, ..GLOBE }), None];
    }

    let half_width = (angle.sin() / latitude.to_radians().cos()).min(1.0).asin().to_degrees();
    [longitude, longitude - 360_f64.copysign(longitude)].map(|center| {
        Some(Bounds { min_x: center - half_width, min_y, max_x: center + half_width, max_y })
            .filter(|bounds| bounds.intersects(GLOBE))
    })
}

/// The approximation of a predicate: the footprints of the values that may pass it.
#[derive(Debug, Default, Clone, Copy)]
pub struct Region {
    /// They are disjoint.
    boxes: [Option<Bounds>; 2],
    /// Empty geometries equal each other.
    pub(super) has_empties: bool,
}

impl Region {
    pub const EVERYTHING: Self = Self { boxes: [Some(PLANE), None], has_empties: true };

    /// The values that touch the operand, or are within a distance of it.
    pub fn around(operand: &Value, distance: Option<&Value>) -> Self {
        let distance = match distance {
            None => 0.0,
            Some(Value::Null) => return Self::default(),
            Some(Value::Float(distance)) if (0.0..COORDINATE_MAX).contains(distance) => *distance,
            // The predicate itself reports an invalid distance.
            Some(_) => return Self::EVERYTHING,
        };
        let boxes = match Footprint::of(operand) {
            Footprint::Null => return Self::default(),
            Footprint::Empty => return Self { has_empties: true, ..Self::default() },
            Footprint::Unbounded => return Self::EVERYTHING,
            Footprint::Box(point) if is_geodetic(operand) => {
                spherical_cap(point.min_x, point.min_y, distance)
            }
            Footprint::Box(bounds) => [Some(widened(bounds, distance)), None],
        };
        Self { boxes, has_empties: false }
    }

    pub(super) fn boxes(&self) -> impl Iterator<Item = Bounds> {
        self.boxes.into_iter().flatten()
    }

    pub(super) fn area(&self) -> f64 {
        self.boxes().map(|bounds| (bounds.max_x - bounds.min_x) * (bounds.max_y - bounds.min_y)).sum()
    }

    pub fn admits(&self, footprint: Footprint) -> bool {
        match footprint {
            Footprint::Null => false,
            Footprint::Empty => self.has_empties,
            Footprint::Box(other) => self.boxes().any(|bounds| bounds.intersects(other)),
            Footprint::Unbounded => self.boxes().next().is_some(),
        }
    }
}
