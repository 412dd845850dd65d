//! `tid`, as a plain type: rows have no physical location.

use crate::data_types::Type;
use crate::error::Result;
use crate::value::{Scalar, binary, text};

/// A block number and an offset.
#[derive(Debug)]
pub(crate) struct Tid(u32, u16);

impl Scalar for Tid {
    const TYPE: Type = Type::Tid;

    fn parse(text: &str) -> Result<Self> {
        let parsed = || {
            let (block, offset) = text.trim_ascii().strip_prefix('(')?.strip_suffix(')')?.split_once(',')?;
            Some(Self(block.trim_ascii().parse().ok()?, offset.trim_ascii().parse().ok()?))
        };
        parsed().ok_or_else(|| text::invalid(text, Self::TYPE))
    }

    fn text(&self) -> String {
        format!("({},{})", self.0, self.1)
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        let [block @ .., high, low] = <[u8; 6]>::try_from(bytes).map_err(|_| binary::invalid(Self::TYPE))?;
        Ok(Self(u32::from_be_bytes(block), u16::from_be_bytes([high, low])))
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        out.extend(self.0.to_be_bytes());
        out.extend(self.1.to_be_bytes());
    }

    fn write_key(&self, out: &mut Vec<u8>) {
        self.write_binary(out);
    }
}
