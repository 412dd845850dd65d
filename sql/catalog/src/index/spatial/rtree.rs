//! An immutable R-tree in memory, for joins. It is packed top-down, by medians along the wider axis.

use super::Region;
use trandb_sql_types::value::spatial::Bounds;

/// The children of a node. A power of two.
const FAN_OUT: usize = 8;

/// Finds the regions that overlap another one, by their positions.
pub struct RTree {
    /// From the leaves upwards. Node `n` covers the nodes from `n * FAN_OUT` on in the level below.
    levels: Vec<Vec<Bounds>>,
    /// The region of each leaf.
    positions: Vec<usize>,
    with_empties: Vec<usize>,
}

fn pack(leaves: &mut [(Bounds, usize)]) {
    let corners = leaves.iter().map(|(bounds, _)| Bounds::of_point(bounds.min_x, bounds.min_y));
    let Some(extent) = corners.reduce(Bounds::union).filter(|_| leaves.len() > FAN_OUT) else { return };
    let is_wide = extent.max_x - extent.min_x > extent.max_y - extent.min_y;
    let center =
        |bounds: Bounds| if is_wide { bounds.min_x + bounds.max_x } else { bounds.min_y + bounds.max_y };

    let middle = leaves.len().next_power_of_two() / 2;
    leaves.select_nth_unstable_by(middle, |left, right| center(left.0).total_cmp(&center(right.0)));
    let (first, second) = leaves.split_at_mut(middle);
    pack(first);
    pack(second);
}

impl RTree {
    /// The approximate memory that a region takes.
    pub const REGION_BYTES: usize = 48;

    pub fn new(regions: impl Iterator<Item = Region>) -> Self {
        let (mut leaves, mut with_empties) = (Vec::new(), Vec::new());
        for (position, region) in regions.enumerate() {
            leaves.extend(region.boxes().map(|bounds| (bounds, position)));
            with_empties.extend(region.has_empties.then_some(position));
        }
        pack(&mut leaves);

        let (boxes, positions) = leaves.into_iter().unzip();
        let parents = |level: &Vec<Bounds>| {
            let nodes =
                level.chunks(FAN_OUT).filter_map(|children| children.iter().copied().reduce(Bounds::union));
            (level.len() > FAN_OUT).then(|| nodes.collect())
        };
        Self { levels: std::iter::successors(Some(boxes), parents).collect(), positions, with_empties }
    }

    /// Returns the positions in ascending order.
    pub fn overlapping(&self, region: &Region) -> Vec<usize> {
        let mut found = if region.has_empties { self.with_empties.clone() } else { Vec::new() };
        region.boxes().for_each(|window| self.search(self.levels.len() - 1, 0, window, &mut found));
        found.sort_unstable();
        found.dedup();
        found
    }

    fn search(&self, level: usize, first: usize, window: Bounds, found: &mut Vec<usize>) {
        let nodes = (first..first + FAN_OUT).zip(&self.levels[level][first..]);
        for (node, _) in nodes.filter(|(_, bounds)| bounds.intersects(window)) {
            match level {
                0 => found.push(self.positions[node]),
                _ => self.search(level - 1, node * FAN_OUT, window, found),
            }
        }
    }
}
