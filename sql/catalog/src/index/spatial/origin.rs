//! Lower bounds of the operator `<->`.

use super::Footprint;
use super::grid::cell_of;
use super::region::{GLOBE, MARGIN_METERS, is_geodetic, widened};
use trandb_sql_types::value::Value;
use trandb_sql_types::value::spatial::Bounds;

/// At most the mean radius of a terrestrial spheroid.
const RADIUS_METERS_MIN: f64 = 6.36e6;

/// Covers the rounding errors of planar distances.
const SHRINK: f64 = 1.0 - 1e-9;

/// The value whose nearest neighbours are searched.
#[derive(Debug, Clone, Copy)]
pub enum Origin {
    Planar(Bounds),
    Geodetic { longitude: f64, latitude: f64 },
}

impl Origin {
    /// None if the value has no box.
    pub fn of(value: &Value) -> Option<Self> {
        let Footprint::Box(bounds) = Footprint::of(value) else { return None };
        Some(match is_geodetic(value) {
            true => Self::Geodetic { longitude: bounds.min_x, latitude: bounds.min_y },
            false => Self::Planar(widened(bounds, 0.0)),
        })
    }

    pub(super) fn cell(self) -> [u64; 2] {
        match self {
            Self::Planar(own) => [own.min_x.midpoint(own.max_x), own.min_y.midpoint(own.max_y)].map(cell_of),
            Self::Geodetic { longitude, latitude } => [longitude, latitude].map(cell_of),
        }
    }

    /// No value within the box is nearer than this. Infinite if the box cannot contain one.
    pub fn distance_min(self, other: Bounds) -> f64 {
        match self {
            Self::Planar(own) => {
                let x = (other.min_x - own.max_x).max(own.min_x - other.max_x).max(0.0);
                let y = (other.min_y - own.max_y).max(own.min_y - other.max_y).max(0.0);
                (x * x + y * y).sqrt() * SHRINK
            }
            Self::Geodetic { .. } if !other.intersects(GLOBE) => f64::INFINITY,
            Self::Geodetic { longitude, latitude } => {
                angle_to_box(longitude, latitude.to_radians(), other) * RADIUS_METERS_MIN - MARGIN_METERS
            }
        }
    }
}

/// The least central angle between a point and a box of longitudes and latitudes.
fn angle_to_box(longitude_degrees: f64, latitude: f64, bounds: Bounds) -> f64 {
    let (south, north) =
        (bounds.min_y.max(GLOBE.min_y).to_radians(), bounds.max_y.min(GLOBE.max_y).to_radians());
    let (west, east) = (bounds.min_x.max(GLOBE.min_x), bounds.max_x.min(GLOBE.max_x));
    if (west..=east).contains(&longitude_degrees) {
        return (south - latitude).max(latitude - north).max(0.0);
    }

    // The nearest point is on the nearer meridian: at the foot of the perpendicular, or at a corner.
    let apart = (west - longitude_degrees)
        .rem_euclid(360.0)
        .min((longitude_degrees - east).rem_euclid(360.0))
        .to_radians();
    let haversine = |angle: f64| (angle / 2.0).sin().powi(2);
    let across = latitude.cos() * haversine(apart);
    let to = |other: f64| haversine(other - latitude) + other.cos() * across;
    let least = if south == north {
        to(south)
    } else {
        let foot = latitude.sin().atan2(latitude.cos() * apart.cos());
        if (south..=north).contains(&foot) { to(foot) } else { to(south).min(to(north)) }
    };
    2.0 * least.clamp(0.0, 1.0).sqrt().asin()
}
