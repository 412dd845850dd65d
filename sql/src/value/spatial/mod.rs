//! The types of the extension `postgis`, and their formats.
//!
//! Rows store a geometry as little-endian EWKB. Its first byte, 1, also serves as the version of the stored format.
//!
//! Every [`Geometry`] has finite coordinates and a bounded depth. It need not be valid: a ring may cross itself.

mod boxes;
mod geography;
pub(crate) mod geojson;
mod geometry;
mod number;
mod order;
mod shape;
mod spheroid;
#[cfg(test)]
mod tests;
pub(crate) mod wkb;
pub(crate) mod wkt;

pub(crate) use crate::types::spatial::{Kind, WGS84};
pub(crate) use boxes::{Bounds, Box2d, Box3d};
pub(crate) use geography::{Geography, check_geodetic, reference_system};
pub(crate) use geometry::Geometry;
pub(crate) use number::DEFAULT_DIGITS;
pub(crate) use shape::{Position, Shape};
pub(crate) use spheroid::Spheroid;

use crate::error::{SqlError, state};

/// An error in a spatial value. PostGIS has no more specific SQLSTATE for these.
pub(crate) fn spatial_error(message: impl Into<String>) -> SqlError {
    SqlError::new(state::INTERNAL_ERROR, message)
}
