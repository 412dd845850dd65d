//! `macaddr`.

use crate::data_types::Type;
use crate::error::Result;
use crate::value::{Scalar, binary, text};

/// A MAC address, in the low 48 bits.
#[derive(Debug, Clone, Copy)]
pub struct Macaddr(pub u64);

/// The accepted separators, each with a number of groups.
const FORMATS: [(char, usize); 7] = [(':', 6), ('-', 6), (':', 2), ('-', 2), ('.', 3), ('-', 3), (':', 1)];

fn in_format(text: &str, (separator, groups): (char, usize)) -> Option<u64> {
    let width = 12 / groups;
    let number = text.split(separator).try_fold(0, |number, group| {
        let is_valid = (group.len() == width || width == 2 && group.len() == 1) && !group.starts_with('+');
        Some(number << (4 * width) | u64::from_str_radix(group, 16).ok().filter(|_| is_valid)?)
    });
    number.filter(|_| text.split(separator).count() == groups)
}

impl Scalar for Macaddr {
    const TYPE: Type = Type::Macaddr;

    fn parse(text: &str) -> Result<Self> {
        let number = FORMATS.into_iter().find_map(|format| in_format(text.trim_ascii(), format));
        number.map(Self).ok_or_else(|| text::invalid(text, Self::TYPE))
    }

    fn text(&self) -> String {
        self.0.to_be_bytes().map(|byte| format!("{byte:02x}"))[2..].join(":")
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        if bytes.len() != 6 {
            return Err(binary::invalid(Self::TYPE));
        }
        Ok(Self(bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))))
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        out.extend(&self.0.to_be_bytes()[2..]);
    }

    fn write_key(&self, out: &mut Vec<u8>) {
        self.write_binary(out);
    }
}
