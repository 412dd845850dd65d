//! The integer grid of the index, and its Z-order curve.

use trandb_sql_types::value::spatial::Bounds;

/// Grid cells per unit. With 64 bits, an axis spans ±2³². The outermost cells hold everything beyond.
const CELLS_PER_UNIT: f64 = (1_u64 << 31) as f64;

const SIGN: u64 = 1 << 63;

/// The cell of a coordinate. The function is monotonic.
pub(super) fn cell_of(coordinate: f64) -> u64 {
    ((coordinate * CELLS_PER_UNIT).floor() as i64).cast_unsigned() ^ SIGN
}

/// The coordinate at which a cell begins.
fn edge_of(cell: u64) -> f64 {
    match cell {
        0 => f64::NEG_INFINITY,
        u64::MAX => f64::INFINITY,
        _ => (cell ^ SIGN).cast_signed() as f64 / CELLS_PER_UNIT,
    }
}

/// Moves bit `n` to position `2n`.
fn spread(bits: u64) -> u128 {
    const fn step(shift: u32) -> (u32, u128) {
        (shift, u128::MAX / ((1 << shift) + 1))
    }
    const STEPS: [(u32, u128); 6] = [step(32), step(16), step(8), step(4), step(2), step(1)];
    STEPS.iter().fold(bits.into(), |bits: u128, (shift, mask)| (bits | bits << shift) & mask)
}

/// The position of a cell on the curve.
pub(super) fn z_order([x, y]: [u64; 2]) -> u128 {
    spread(x) | spread(y) << 1
}

/// A rectangle of cells, including both corners. All its cells lie between these on the curve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct GridBox {
    pub(super) min: [u64; 2],
    pub(super) max: [u64; 2],
}

impl GridBox {
    pub(super) const ALL: Self = Self { min: [0; 2], max: [u64::MAX; 2] };

    pub(super) fn of(bounds: Bounds) -> Self {
        Self {
            min: [bounds.min_x, bounds.min_y].map(cell_of),
            max: [bounds.max_x, bounds.max_y].map(cell_of),
        }
    }

    /// Covers all boxes of at most `size` cells whose lower-left corner is in this rectangle.
    pub(super) fn extent(self, size: u64) -> Bounds {
        let [min_x, min_y] = self.min.map(|cell| edge_of(cell.min(u64::MAX - 1)));
        let [max_x, max_y] = self.max.map(|cell| edge_of(cell.saturating_add(size).saturating_add(1)));
        Bounds { min_x, min_y, max_x, max_y }
    }

    pub(super) fn contains(self, cell: [u64; 2]) -> bool {
        self.clamp(cell) == cell
    }

    pub(super) fn clamp(self, cell: [u64; 2]) -> [u64; 2] {
        [0, 1].map(|axis| cell[axis].clamp(self.min[axis], self.max[axis]))
    }

    pub(super) fn sides(self) -> [u64; 2] {
        [0, 1].map(|axis| self.max[axis] - self.min[axis])
    }

    pub(super) fn area(self) -> f64 {
        self.sides().iter().map(|side| *side as f64 + 1.0).product()
    }

    /// The number of other cells that the curve visits between its corners.
    pub(super) fn waste(self) -> f64 {
        (z_order(self.max) - z_order(self.min)) as f64 + 1.0 - self.area()
    }

    /// Cuts it in two, so that the curve leaves the first part before it enters the second. None for a single cell.
    pub(super) fn split(self) -> Option<[Self; 2]> {
        let bits = [0, 1].map(|axis| (self.min[axis] ^ self.max[axis]).checked_ilog2());
        let axis = usize::from(bits[1] >= bits[0]);
        let (mut first, mut second, bit) = (self, self, bits[axis]?);
        second.min[axis] = self.max[axis] >> bit << bit;
        first.max[axis] = second.min[axis] - 1;
        Some([first, second])
    }
}
