//! Algorithms in the plane, independent of SQL values. All coordinates are finite.
//!
//! The `geo` crate provides exact orientation tests, the intersection matrix and a robust overlay of polygons. Its calls cannot be cancelled and
//! assume valid input, so [`guard`] bounds them beforehand. The other algorithms use an index of segments and can be cancelled anywhere.

mod areas;
pub(super) mod buffer;
pub(super) mod centres;
mod edges;
mod grid;
mod guard;
pub(super) mod hull;
mod mixed;
mod noding;
pub(super) mod overlay;
mod parts;
mod prepared;
pub(super) mod relate;
mod repair;
pub(super) mod simplify;
mod validity;

pub(super) use edges::{fraction_along, separation};
pub(super) use parts::{Parts, key, rings};
pub(super) use prepared::Prepared;
