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

pub(crate) use entry::point_of;
pub use entry::{Class, encode, footprint_of, row_key_of};
pub use frontier::Frontier;
pub use origin::Origin;
pub use region::{Footprint, Region};
pub use rtree::RTree;
pub use window::WindowSearch;

/// A key range, from its first key to the first one after it.
pub type KeyRange = std::ops::Range<Bytes>;

use super::kind::{Entry, IndexKind, IndexedRow};
use crate::encoding::Part;
use bytes::Bytes;
use trandb_sql_types::error::Result;

pub(super) struct Spatial;

impl IndexKind for Spatial {
    fn entries(&self, row: IndexedRow<'_>) -> Vec<Entry> {
        let encoded = row.key_cells().map(|cell| encode(cell.value, row.key));
        encoded.map(|(key, value)| Entry { key, value, is_unique: false }).collect()
    }

    fn row_key<'a>(&self, _: &[Part], key: &'a [u8], _: Option<&'a [u8]>) -> Result<&'a [u8]> {
        entry::row_key_in(key)
    }
}
