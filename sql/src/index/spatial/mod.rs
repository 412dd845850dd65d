//! The spatial index: one entry per row, under the size class of its bounding box and the Z-order of the box's lower-left corner.
//!
//! The searches here do no I/O. They name key ranges and consume their pages. See `docs/internals/spatial.md`.

mod entry;
mod frontier;
mod grid;
mod origin;
mod region;
mod rtree;
mod window;

pub(crate) use entry::{Class, encode, footprint_of, point_of, row_key_of};
pub(crate) use frontier::Frontier;
pub(crate) use origin::Origin;
pub(crate) use region::{Footprint, Region};
pub(crate) use rtree::RTree;
pub(crate) use window::WindowSearch;

/// A key range, from its first key to the first one after it.
pub(crate) type KeyRange = std::ops::Range<bytes::Bytes>;
