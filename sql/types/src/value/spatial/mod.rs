//! The types of the extension `postgis`, and their formats.
//!
//! Rows store a geometry as little-endian EWKB. Its first byte, 1, also serves as the version of the stored format.
//!
//! Every [`Geometry`] has finite coordinates and a bounded depth. It need not be valid: a ring may cross itself.

mod boxes;
mod geography;
pub mod geojson;
mod geometry;
mod number;
mod order;
mod shape;
mod spheroid;
#[cfg(test)]
mod tests;
pub mod wkb;
pub mod wkt;

pub use crate::data_types::spatial::{Kind, WGS84};
pub use boxes::{Bounds, Box2d, Box3d};
pub use geography::{Geography, check_geodetic, reference_system};
pub use geometry::Geometry;
pub use number::DEFAULT_DIGITS;
pub use shape::{Position, Shape};
pub use spheroid::Spheroid;

use crate::error::{SqlError, state};

/// An error in a spatial value. PostGIS has no more specific SQLSTATE for these.
pub fn spatial_error(message: impl Into<String>) -> SqlError {
    SqlError::new(state::INTERNAL_ERROR, message)
}
