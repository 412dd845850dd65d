//! Serializes the functions of a plan fragment.

use super::{Function, known_by};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use trandb_sql_types::value::collation::Ctype;

impl Serialize for Function {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let variant = self.ctype().map(|ctype| ctype as u32);
        let args: Vec<u32> = self.args.iter().map(|ty| ty.oid()).chain(variant).collect();
        (self.name, args).serialize(serializer)
    }
}

/// Functions are known by their names and arguments. The number of a variant follows those.
pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<&'static Function, D::Error> {
    let (name, args) = <(String, Vec<u32>)>::deserialize(deserializer)?;
    let variant = || {
        let (ctype, args) = args.split_last()?;
        known_by(&name, args)?.with_ctype(*Ctype::ALL.get(*ctype as usize)?)
    };
    known_by(&name, &args)
        .or_else(variant)
        .ok_or_else(|| D::Error::custom(format!("there is no such function {name}")))
}
