//! Well-known binary, in the ISO form and in PostGIS's extended form (EWKB).

use super::shape::check_depth;
use super::{Geometry, Kind, Position, Shape, spatial_error};
use crate::budget::reserve;
use crate::data_types::spatial::{checked_srid, measures_unsupported};
use crate::error::{Result, SqlError};
use crate::value::bytes;

/// The flags of EWKB's type word.
const HAS_Z: u32 = 1 << 31;
const HAS_M: u32 = 1 << 30;
const HAS_SRID: u32 = 1 << 29;

/// The ISO form adds this to the code once for Z, and twice for M.
const ISO_STEP: u32 = 1000;

/// Each coordinate of an empty point is this NaN.
const ABSENT: f64 = f64::from_bits(0x7ff8 << 48);

/// The least bytes of the items that a count can announce.
const POSITION_BYTES_MIN: usize = 16;
const RING_BYTES_MIN: usize = 4;
const MEMBER_BYTES_MIN: usize = 9;

/// Reads either form, in either byte order. Like PostGIS, it ignores trailing bytes.
pub fn read(bytes: &[u8]) -> Result<Geometry> {
    let mut reader = Reader { rest: bytes, is_big_endian: false, has_z: false };
    let (kind, srid) = reader.header()?;
    Geometry::new(reader.shape(kind, 0)?, srid, reader.has_z)
}

pub(super) fn read_hex(text: &str) -> Result<Geometry> {
    read(&bytes::read_hex(text).ok_or_else(|| spatial_error("invalid hexadecimal WKB"))?)
}

#[cold]
fn truncated() -> SqlError {
    spatial_error("WKB structure does not match expected size!")
}

struct Reader<'a> {
    rest: &'a [u8],
    is_big_endian: bool,
    has_z: bool,
}

impl Reader<'_> {
    /// Returns a number's bytes in little-endian order.
    fn take<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (bytes, rest) = self.rest.split_first_chunk::<N>().ok_or_else(truncated)?;
        let mut bytes = *bytes;
        if self.is_big_endian {
            bytes.reverse();
        }
        self.rest = rest;
        Ok(bytes)
    }

    fn header(&mut self) -> Result<(Kind, i32)> {
        let [order @ (0 | 1)] = self.take()? else {
            return Err(spatial_error("Invalid endian flag value encountered."));
        };
        self.is_big_endian = order == 0;

        let word = u32::from_le_bytes(self.take()?);
        let code = word & !(HAS_Z | HAS_M | HAS_SRID);
        let (Some(kind), dimensions @ 0..4) = (Kind::of_code(code % ISO_STEP)?, code / ISO_STEP) else {
            return Err(spatial_error(format!("Unknown WKB type ({code})")));
        };
        if word & HAS_M != 0 || dimensions > 1 {
            return Err(measures_unsupported());
        }
        self.has_z = word & HAS_Z != 0 || dimensions == 1;
        Ok((
            kind,
            if word & HAS_SRID == 0 { 0 } else { checked_srid(i32::from_le_bytes(self.take()?).into())? },
        ))
    }

    fn position(&mut self) -> Result<Position> {
        let (x, y) = (f64::from_le_bytes(self.take()?), f64::from_le_bytes(self.take()?));
        Ok(Position { x, y, z: if self.has_z { f64::from_le_bytes(self.take()?) } else { 0.0 } })
    }

    /// Checks the count against the remaining input before it allocates.
    fn list<T>(&mut self, item_bytes_min: usize, item: impl Fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let count = u32::from_le_bytes(self.take()?) as usize;
        if count > self.rest.len() / item_bytes_min {
            return Err(truncated());
        }
        reserve(count * size_of::<T>())?;
        let mut items = Vec::with_capacity(count);
        for _ in 0..count {
            items.push(item(self)?);
        }
        Ok(items)
    }

    fn path(&mut self) -> Result<Vec<Position>> {
        self.list(POSITION_BYTES_MIN, Self::position)
    }

    fn shape(&mut self, kind: Kind, depth: usize) -> Result<Shape> {
        Ok(match kind {
            Kind::Point => {
                Shape::Point(Some(self.position()?).filter(|point| !(point.x.is_nan() && point.y.is_nan())))
            }
            Kind::LineString => Shape::LineString(self.path()?),
            Kind::Polygon => Shape::Polygon(self.list(RING_BYTES_MIN, Self::path)?),
            _ => Shape::Collection(kind, self.list(MEMBER_BYTES_MIN, |reader| reader.member(depth + 1))?),
        })
    }

    fn member(&mut self, depth: usize) -> Result<Shape> {
        check_depth(depth)?;
        let has_z = self.has_z;
        let (kind, _) = self.header()?;
        if self.has_z != has_z {
            return Err(spatial_error("can not mix dimensionality in a geometry"));
        }
        self.shape(kind, depth)
    }
}

/// An output format.
#[derive(Debug, Clone, Copy)]
pub struct Format {
    is_extended: bool,
    is_big_endian: bool,
}

impl Format {
    pub const ISO: Self = Self { is_extended: false, is_big_endian: false };
    pub const EXTENDED: Self = Self { is_extended: true, is_big_endian: false };

    pub fn big_endian(self) -> Self {
        Self { is_big_endian: true, ..self }
    }

    pub(super) fn write(self, geometry: &Geometry, out: &mut Vec<u8>) {
        let srid = if self.is_extended { geometry.srid() } else { 0 };
        Writer { format: self, has_z: geometry.has_z(), out }.shape(geometry.shape(), srid);
    }

    pub fn bytes(self, geometry: &Geometry) -> Vec<u8> {
        let mut out = Vec::new();
        self.write(geometry, &mut out);
        out
    }

    pub(crate) fn hex(self, geometry: &Geometry) -> String {
        let nibbles = self.bytes(geometry).into_iter().flat_map(|byte| [byte >> 4, byte & 15]);
        nibbles.map(|nibble| char::from(b"0123456789ABCDEF"[usize::from(nibble)])).collect()
    }
}

struct Writer<'a> {
    format: Format,
    has_z: bool,
    out: &'a mut Vec<u8>,
}

impl Writer<'_> {
    fn put<const N: usize>(&mut self, mut little_endian: [u8; N]) {
        if self.format.is_big_endian {
            little_endian.reverse();
        }
        self.out.extend_from_slice(&little_endian);
    }

    fn position(&mut self, position: &Position) {
        position.ordinates(self.has_z).for_each(|number| self.put(number.to_le_bytes()));
    }

    fn list<T>(&mut self, items: &[T], write: impl Fn(&mut Self, &T)) {
        self.put((items.len() as u32).to_le_bytes());
        items.iter().for_each(|item| write(self, item));
    }

    fn shape(&mut self, shape: &Shape, srid: i32) {
        let z_flag = if self.format.is_extended { HAS_Z } else { ISO_STEP };
        let word = shape.kind() as u32 + z_flag * u32::from(self.has_z) + HAS_SRID * u32::from(srid != 0);
        self.out.reserve(MEMBER_BYTES_MIN + size_of::<Position>());
        self.out.push(u8::from(!self.format.is_big_endian));
        self.put(word.to_le_bytes());
        if srid != 0 {
            self.put(srid.to_le_bytes());
        }

        match shape {
            Shape::Point(position) => {
                self.position(&position.unwrap_or(Position { x: ABSENT, y: ABSENT, z: ABSENT }))
            }
            Shape::LineString(positions) => self.list(positions, Self::position),
            Shape::Polygon(rings) => self.list(rings, |writer, ring| writer.list(ring, Self::position)),
            Shape::Collection(_, members) => self.list(members, |writer, member| writer.shape(member, 0)),
        }
    }
}
