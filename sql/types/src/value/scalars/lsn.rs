//! `pg_lsn`.

use crate::data_types::Type;
use crate::error::Result;
use crate::value::{Scalar, Value, binary, text};
use std::fmt;

/// A log sequence number.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lsn(pub u64);

impl fmt::Display for Lsn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:X}/{:X}", self.0 >> 32, self.0 as u32)
    }
}

impl From<Lsn> for Value {
    fn from(lsn: Lsn) -> Self {
        Self::scalar(lsn)
    }
}

impl Scalar for Lsn {
    const TYPE: Type = Type::PgLsn;

    fn parse(text: &str) -> Result<Self> {
        let half = |digits: &str| {
            u64::from_str_radix(digits, 16).ok().filter(|_| digits.len() <= 8 && !digits.starts_with('+'))
        };
        let parsed = text.split_once('/').and_then(|(high, low)| Some(Self(half(high)? << 32 | half(low)?)));
        parsed.ok_or_else(|| text::invalid(text, Self::TYPE))
    }

    fn text(&self) -> String {
        self.to_string()
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        Ok(Self(u64::from_be_bytes(bytes.try_into().map_err(|_| binary::invalid(Self::TYPE))?)))
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        out.extend(self.0.to_be_bytes());
    }

    fn write_key(&self, out: &mut Vec<u8>) {
        self.write_binary(out);
    }
}
