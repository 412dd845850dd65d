//! The stored format of an entry.
//!
//! ```text
//! key:   class (1 byte), Z-order (16 bytes, big-endian), row key
//! value: 1, min x, min y, max x, max y | 2, x, y, SRID | nothing      (little-endian)
//! ```

use super::grid::{GridBox, z_order};
use super::{Footprint, KeyRange};
use bytes::Bytes;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;
use trandb_sql_types::value::spatial::{Bounds, Geography, Geometry, Position, Shape};

/// The bytes of a key before the row key.
pub(super) const PREFIX_BYTES: usize = 17;

const BOX_FORMAT: u8 = 1;
const POINT_FORMAT: u8 = 2;

/// The first byte of a key. Class `n` up to 32 holds the boxes whose longer side is less than 4ⁿ cells.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Class(u8);

impl Class {
    pub const POINTS: Self = Self(0);
    pub(super) const UNBOUNDED: Self = Self(33);
    pub const EMPTY: Self = Self(34);
    pub const NULL: Self = Self(35);

    fn of_box(cells: GridBox) -> Self {
        let [width, height] = cells.sides();
        Self((u64::BITS - width.max(height).leading_zeros()).div_ceil(2) as u8)
    }

    pub fn of_key(key: &[u8]) -> Self {
        Self(key.first().copied().unwrap_or_default())
    }

    /// The longest side of its boxes, in cells.
    pub(super) fn size(self) -> u64 {
        1_u64.checked_shl(2 * u32::from(self.0)).map_or(u64::MAX, |limit| limit - 1)
    }

    /// The later classes of values that are neither empty nor NULL.
    pub fn larger(self) -> impl Iterator<Item = Self> {
        (self.0 + 1..Self::EMPTY.0).map(Self)
    }

    pub fn keys(self) -> KeyRange {
        vec![self.0].into()..vec![self.0 + 1].into()
    }

    /// The first key at a position of the curve.
    pub(super) fn key_at(self, z: u128) -> Bytes {
        [&[self.0][..], &z.to_be_bytes()].concat().into()
    }

    /// The first key after a position of the curve.
    pub(super) fn key_after(self, z: u128) -> Bytes {
        z.checked_add(1).map_or_else(|| self.keys().end, |next| self.key_at(next))
    }
}

/// The position on the curve of a key, or of a prefix of keys.
pub(super) fn z_of(key: &[u8]) -> u128 {
    u128::from_be_bytes(std::array::from_fn(|at| key.get(1 + at).copied().unwrap_or_default()))
}

/// The key and the value of a row's entry.
pub fn encode(value: &Value, row_key: &[u8]) -> (Bytes, Bytes) {
    let (class, z, stored) = match Footprint::of(value) {
        Footprint::Null => (Class::NULL, 0, Vec::new()),
        Footprint::Empty => (Class::EMPTY, 0, Vec::new()),
        Footprint::Unbounded => (Class::UNBOUNDED, 0, Vec::new()),
        Footprint::Box(bounds) => {
            let cells = GridBox::of(bounds);
            (Class::of_box(cells), z_order(cells.min), encode_box(value, bounds))
        }
    };
    ([&[class.0][..], &z.to_be_bytes(), row_key].concat().into(), stored.into())
}

fn encode_box(value: &Value, Bounds { min_x, min_y, max_x, max_y }: Bounds) -> Vec<u8> {
    let [min_x, min_y, max_x, max_y] = [min_x, min_y, max_x, max_y].map(f64::to_le_bytes);
    match value.as_geometry().filter(|geometry| geometry.as_point().is_some() && !geometry.has_z()) {
        Some(point) => [&[POINT_FORMAT][..], &min_x, &min_y, &point.srid().to_le_bytes()].concat(),
        None => [&[BOX_FORMAT][..], &min_x, &min_y, &max_x, &max_y].concat(),
    }
}

fn damaged() -> SqlError {
    SqlError::new(state::DATA_CORRUPTED, "cannot decode an entry of a spatial index")
}

pub fn row_key_of(key: &Bytes) -> Result<Bytes> {
    row_key_in(key).map(|row| key.slice_ref(row))
}

pub(super) fn row_key_in(key: &[u8]) -> Result<&[u8]> {
    key.get(PREFIX_BYTES..).ok_or_else(damaged)
}

pub fn footprint_of(key: &[u8], value: &[u8]) -> Result<Footprint> {
    let Some((format, numbers)) = value.split_first() else {
        return match Class::of_key(key) {
            Class::NULL => Ok(Footprint::Null),
            Class::EMPTY => Ok(Footprint::Empty),
            Class::UNBOUNDED => Ok(Footprint::Unbounded),
            _ => Err(damaged()),
        };
    };
    let corners = match (*format, numbers.as_chunks().0) {
        (POINT_FORMAT, &[x, y]) => [x, y, x, y],
        (BOX_FORMAT, &[min_x, min_y, max_x, max_y]) => [min_x, min_y, max_x, max_y],
        _ => return Err(damaged()),
    };
    let [min_x, min_y, max_x, max_y] = corners.map(f64::from_le_bytes);
    Ok(Footprint::Box(Bounds { min_x, min_y, max_x, max_y }))
}

/// The indexed value, if it is a point without Z. Any other is only in the row.
pub(crate) fn point_of(value: &[u8], ty: Type) -> Result<Option<Value>> {
    let [POINT_FORMAT, numbers @ ..] = value else { return Ok(None) };
    let (&[x, y], srid) = numbers.as_chunks() else { return Err(damaged()) };
    let srid = i32::from_le_bytes(srid.try_into().map_err(|_| damaged())?);
    let position = Position::xy(f64::from_le_bytes(x), f64::from_le_bytes(y));
    let point = Geometry::new(Shape::Point(Some(position)), srid, false)?;
    Ok(Some(if ty == Type::Geography { Value::scalar(Geography::new(point)?) } else { Value::scalar(point) }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_sql_types::value::from_text;

    #[test]
    fn the_stored_format_is_stable() {
        let stored = |text| {
            let (key, value) = encode(&from_text(text, Type::Geometry).expect("is valid"), b"\xaa");
            format!("{key:x} {value:x}")
        };
        assert_eq!(
            stored("SRID=4326;POINT(1 2)"),
            "00c0000000000000024000000000000000aa 02000000000000f03f0000000000000040e6100000"
        );
        assert_eq!(
            stored("LINESTRING(0 0,1 2)"),
            "11c0000000000000000000000000000000aa 0100000000000000000000000000000000000000000000f03f0000000000000040"
        );
        assert_eq!(stored("POINT EMPTY"), "2200000000000000000000000000000000aa ");
    }
}
