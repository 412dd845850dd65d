//! `point`.

use crate::data_types::Type;
use crate::error::Result;
use crate::value::{Scalar, binary, float_text::float_text, text};

/// The coordinates of a point.
#[derive(Debug, Clone, Copy)]
pub struct Point(pub [f64; 2]);

impl Scalar for Point {
    const TYPE: Type = Type::Point;

    fn parse(text: &str) -> Result<Self> {
        let (trimmed, invalid) = (text.trim_ascii(), || text::invalid(text, Self::TYPE));
        let inner = trimmed.strip_prefix('(').map_or(Some(trimmed), |rest| rest.strip_suffix(')'));
        let (x, y) = inner.and_then(|inner| inner.split_once(',')).ok_or_else(invalid)?;
        let number = |digits: &str| text::float(digits.trim_ascii(), Type::Float8).ok_or_else(invalid)?;
        Ok(Self([number(x)?, number(y)?]))
    }

    fn text(&self) -> String {
        format!("({})", self.0.map(|number| float_text(number, Type::Float8)).join(","))
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        let (&[x, y], []) = bytes.as_chunks::<8>() else { return Err(binary::invalid(Self::TYPE)) };
        Ok(Self([x, y].map(f64::from_be_bytes)))
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        out.extend(self.0.into_iter().flat_map(f64::to_be_bytes));
    }

    /// Points have no order in SQL.
    fn write_key(&self, out: &mut Vec<u8>) {
        self.write_binary(out);
    }
}
