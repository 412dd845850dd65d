//! `citext`: text that is compared in lower case.

use crate::data_types::Type;
use crate::error::Result;
use crate::value::Scalar;
use crate::value::binary::utf8;
use std::sync::Arc;

/// A `citext` value, in its original case.
#[derive(Debug)]
pub struct Citext(pub Arc<str>);

impl Citext {
    /// Maps each character to one in lower case, so that positions stay the same.
    pub fn fold(text: &str) -> String {
        text.chars().filter_map(|character| character.to_lowercase().next()).collect()
    }
}

impl Scalar for Citext {
    const TYPE: Type = Type::Citext;

    fn parse(text: &str) -> Result<Self> {
        Ok(Self(text.into()))
    }

    fn text(&self) -> String {
        self.0.to_string()
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        Self::parse(utf8(bytes)?)
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        out.extend(self.0.as_bytes());
    }

    fn write_key(&self, out: &mut Vec<u8>) {
        out.extend(Self::fold(&self.0).as_bytes());
    }

    fn weight(&self) -> usize {
        32 + self.0.len()
    }
}
