//! The sort order of geometries: empty ones first, then along a Hilbert curve through the centres of their bounding boxes.
//!
//! Two geometries are equal if their EWKB is. B-tree indexes store these keys, so they must never change.

use super::{Bounds, Geometry, WGS84, wkb};

/// The position of a cell on the Hilbert curve through a grid of 2³² by 2³² cells.
fn hilbert(mut x: u32, mut y: u32) -> u64 {
    let mut position = 0;
    for bit in (0..u32::BITS).rev() {
        let (right, up) = (x >> bit & 1, y >> bit & 1);
        position = position << 2 | u64::from((3 * right) ^ up);
        if up == 0 {
            (x, y) = if right == 1 { (!y, !x) } else { (y, x) };
        }
    }
    position
}

pub(super) fn write_key(geometry: &Geometry, out: &mut Vec<u8>) {
    // The bits of a float are linear between 1 and 2, so the common reference systems are scaled into that range.
    let (offset, width, height) = match geometry.srid() {
        WGS84 => (1.5, 512.0, 256.0),
        3395 | 3857 => (1.5, 67_108_864.0, 67_108_864.0),
        _ => (0.0, 1.0, 1.0),
    };
    let cell = |min: f64, max: f64, scale: f32| (offset + min.midpoint(max) as f32 / scale).to_bits();

    out.push(u8::from(!geometry.is_empty()));
    if let Some(bounds) = geometry.bounds().map(Bounds::rounded) {
        out.extend(
            hilbert(cell(bounds.min_y, bounds.max_y, height), cell(bounds.min_x, bounds.max_x, width))
                .to_be_bytes(),
        );
    }
    wkb::Format::EXTENDED.write(geometry, out);
}
