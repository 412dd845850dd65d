//! The placeholder of a large value that a statement carries along without using it.

use crate::data_types::Type;
use crate::error::{Result, SqlError};
use crate::value::{Scalar, Value};

/// The encoded pointer to a value that is stored out of line. It may stand in a column of any type. Clients cannot send one.
#[derive(Debug)]
pub struct Unloaded(pub Box<[u8]>);

impl Scalar for Unloaded {
    const TYPE: Type = Type::Void;

    fn parse(_: &str) -> Result<Self> {
        Err(SqlError::unsupported("input of a pointer to a large value"))
    }

    fn text(&self) -> String {
        "...".to_owned()
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        Ok(Self(bytes.into()))
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0);
    }

    fn write_key(&self, out: &mut Vec<u8>) {
        self.write_binary(out);
    }

    fn weight(&self) -> usize {
        size_of::<Self>() + self.0.len()
    }
}

impl Value {
    /// Whether it is an [`Unloaded`].
    #[inline]
    pub fn is_unloaded(&self) -> bool {
        self.as_scalar::<Unloaded>().is_some()
    }
}
