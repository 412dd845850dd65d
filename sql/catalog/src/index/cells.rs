//! Maps ranges to the cells of a tree. The mapping is part of the stored format.
//!
//! Each bound has a 64-bit coordinate that never decreases with its value. A *cell* is the set of coordinates with a common prefix of
//! hexadecimal digits, and is named by that prefix. A range belongs to the one or two smallest neighbouring cells that cover it. So if two
//! ranges overlap or touch, a cell of one contains a cell of the other.

use trandb_sql_types::value::range::hull;
use trandb_sql_types::value::{Cut, Range, Value, without_blanks};

/// The digits of a coordinate.
const DIGITS: usize = 16;

/// A multirange with more parts is indexed as one range.
const PARTS_MAX: usize = 16;

fn of_integer(number: i64) -> u64 {
    number as u64 ^ (1 << 63)
}

fn of_float(number: f64) -> u64 {
    match number.to_bits() {
        _ if number.is_nan() => u64::MAX,
        bits if number < 0.0 => !bits,
        bits => bits | 1 << 63,
    }
}

fn of_bytes(bytes: &[u8]) -> u64 {
    u64::from_be_bytes(std::array::from_fn(|at| bytes.get(at).copied().unwrap_or(0)))
}

/// Different values may share a coordinate, and all arrays and records do.
fn coordinate(value: &Value) -> u64 {
    match value {
        Value::Int(number) | Value::Time(number) | Value::Timestamp(number) => of_integer(*number),
        Value::Date(days) => of_integer((*days).into()),
        Value::Interval(interval) => {
            of_integer(interval.length().clamp(i64::MIN.into(), i64::MAX.into()) as i64)
        }
        Value::Float(number) => of_float(*number),
        Value::Numeric(number) => of_float(number.to_f64()),
        Value::Text(text) => of_bytes(text.as_bytes()),
        Value::Character(text) => of_bytes(without_blanks(text).as_bytes()),
        Value::Bytes(bytes) => of_bytes(bytes),
        Value::Uuid(bytes) => of_bytes(&bytes[..]),
        Value::Scalar(scalar) => of_bytes(&scalar.to_key()),
        _ => 0,
    }
}

fn digits(coordinate: u64) -> Vec<u8> {
    format!("{coordinate:016x}").into_bytes()
}

/// The coordinates of a range, including those of both bounds.
#[derive(Clone, Copy)]
pub(super) struct Extent {
    low: u64,
    high: u64,
}

impl Extent {
    pub(super) fn of_element(value: &Value) -> Self {
        let point = coordinate(value);
        Self { low: point, high: point }
    }

    /// The extents of a range or multirange. An empty one has none.
    pub(super) fn of_ranges(ranges: &[Range]) -> Vec<Self> {
        let bound = |cut: &Cut, unbounded| cut.value().map_or(unbounded, coordinate);
        let extent =
            |range: &Range| Self { low: bound(&range.lower, 0), high: bound(&range.upper, u64::MAX) };
        if ranges.len() > PARTS_MAX {
            hull(ranges).iter().map(extent).collect()
        } else {
            ranges.iter().map(extent).collect()
        }
    }

    /// The cells that it belongs to.
    pub(super) fn cells(self) -> Vec<Vec<u8>> {
        let are_neighbours =
            |level: &usize| (self.high >> (4 * level)).abs_diff(self.low >> (4 * level)) <= 1;
        let length = DIGITS - (0..DIGITS).find(are_neighbours).unwrap_or(DIGITS);
        let mut cells = Vec::from([self.low, self.high].map(|bound| digits(bound)[..length].to_vec()));
        cells.dedup();
        cells
    }

    /// The cells of more than one coordinate that contain its lower bound.
    pub(super) fn cells_around_start(self) -> impl Iterator<Item = Vec<u8>> {
        let low = digits(self.low);
        (0..DIGITS).map(move |length| low[..length].to_vec())
    }

    /// The start and the exclusive end of the names of all other cells that it intersects. A `/` must follow each name.
    pub(super) fn other_cells(self) -> [Vec<u8>; 2] {
        [digits(self.low), [&digits(self.high)[..], b"0"].concat()]
    }
}
