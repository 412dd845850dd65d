//! The hidden last argument of a function that needs the types of its call.

use crate::data_types::Type;
use crate::error::{Result, SqlError};
use crate::value::Scalar;
use crate::value::binary::invalid;

/// The types of the arguments and the result of a call. Clients cannot send one.
#[derive(Debug)]
pub struct CallTypes {
    pub args: Vec<Type>,
    pub returns: Type,
}

impl Scalar for CallTypes {
    const TYPE: Type = Type::Internal;

    fn parse(_: &str) -> Result<Self> {
        Err(SqlError::unsupported("input of a value of type internal"))
    }

    fn text(&self) -> String {
        self.returns.to_string()
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        let (args, returns) = rmp_serde::from_slice(bytes).map_err(|_| invalid(Self::TYPE))?;
        Ok(Self { args, returns })
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        rmp_serde::encode::write(out, &(&self.args, self.returns)).expect("types can be serialized");
    }

    fn write_key(&self, out: &mut Vec<u8>) {
        self.write_binary(out);
    }
}
