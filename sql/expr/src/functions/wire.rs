//! Serializes the functions of a plan fragment.

use super::{Function, known_by};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

impl Serialize for Function {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let args: Vec<u32> = self.args.iter().map(|ty| ty.oid()).collect();
        (self.name, args).serialize(serializer)
    }
}

/// Functions are known by their names and arguments.
pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<&'static Function, D::Error> {
    let (name, args) = <(String, Vec<u32>)>::deserialize(deserializer)?;
    known_by(&name, &args).ok_or_else(|| D::Error::custom(format!("there is no such function {name}")))
}
