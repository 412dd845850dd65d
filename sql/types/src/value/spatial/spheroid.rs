//! `spheroid`, the argument of `ST_DistanceSpheroid`.

use super::spatial_error;
use crate::data_types::Type;
use crate::error::Result;
use crate::value::{Scalar, binary};

/// The first byte of the binary format. The text format follows it.
const FORMAT_VERSION: u8 = 1;

/// An ellipsoid of revolution.
#[derive(Debug, Clone)]
pub struct Spheroid {
    name: String,
    /// In metres.
    pub semi_major: f64,
    pub inverse_flattening: f64,
}

impl Scalar for Spheroid {
    const TYPE: Type = Type::Spheroid;

    fn parse(text: &str) -> Result<Self> {
        let parse = || {
            let fields = text
                .trim_ascii()
                .strip_prefix("SPHEROID")?
                .strip_prefix(['[', '('])?
                .strip_suffix([']', ')'])?;
            let (name, numbers) = fields.strip_prefix('"')?.split_once("\",")?;
            let mut numbers = numbers.split(',').map(|number| number.trim_ascii().parse::<f64>().ok());
            let mut above =
                |least: f64| numbers.next()?.filter(|number| number.is_finite() && *number > least);
            Some(Self { name: name.to_owned(), semi_major: above(0.0)?, inverse_flattening: above(1.0)? })
        };
        parse().ok_or_else(|| {
            spatial_error("invalid spheroid: expected SPHEROID[\"name\",semi-major axis,inverse flattening]")
        })
    }

    fn text(&self) -> String {
        format!("SPHEROID(\"{}\",{},{})", self.name, self.semi_major, self.inverse_flattening)
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        let text = bytes
            .strip_prefix(&[FORMAT_VERSION])
            .filter(|text| !text.contains(&0))
            .and_then(|text| str::from_utf8(text).ok());
        Self::parse(text.ok_or_else(|| binary::invalid(Self::TYPE))?)
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        out.push(FORMAT_VERSION);
        out.extend(self.text().bytes());
    }

    /// Spheroids have no order in SQL.
    fn write_key(&self, out: &mut Vec<u8>) {
        self.write_binary(out);
    }

    fn weight(&self) -> usize {
        size_of::<Self>() + self.name.len()
    }
}
