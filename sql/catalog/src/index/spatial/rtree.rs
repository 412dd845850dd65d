//! An immutable R-tree in memory, for joins.

use super::Region;
use rstar::AABB;
use rstar::primitives::{GeomWithData, Rectangle};
use trandb_sql_types::value::spatial::Bounds;

/// One box of a region, with the region's position.
type Leaf = GeomWithData<Rectangle<[f64; 2]>, usize>;

/// Finds the regions that overlap another one, by their positions.
pub struct RTree {
    boxes: rstar::RTree<Leaf>,
    with_empties: Vec<usize>,
}

fn envelope(bounds: Bounds) -> AABB<[f64; 2]> {
    AABB::from_corners([bounds.min_x, bounds.min_y], [bounds.max_x, bounds.max_y])
}

impl RTree {
    /// The approximate memory that a region takes.
    pub const REGION_BYTES: usize = size_of::<rstar::RTreeNode<Leaf>>();

    pub fn new(regions: impl Iterator<Item = Region>) -> Self {
        let (mut leaves, mut with_empties) = (Vec::new(), Vec::new());
        for (position, region) in regions.enumerate() {
            leaves.extend(region.boxes().map(|bounds| Leaf::new(envelope(bounds).into(), position)));
            with_empties.extend(region.has_empties.then_some(position));
        }
        Self { boxes: rstar::RTree::bulk_load(leaves), with_empties }
    }

    /// Returns the positions in ascending order.
    pub fn overlapping(&self, region: &Region) -> Vec<usize> {
        let mut found = if region.has_empties { self.with_empties.clone() } else { Vec::new() };
        for window in region.boxes() {
            found.extend(self.boxes.locate_in_envelope_intersecting(envelope(window)).map(|leaf| leaf.data));
        }
        found.sort_unstable();
        found.dedup();
        found
    }
}
