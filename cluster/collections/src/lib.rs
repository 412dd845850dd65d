//! Persistent ordered maps and sets, for large state of which many versions exist at once: the SQL catalog and the keyspaces of a cluster.
//!
//! [`SharedMap`] is a copy-on-write B+ tree. [`SharedSet`] and [`IndexedMap`], which also has an index by value, are built on it. A copy
//! takes constant time. A change copies only the path to its entry, and a comparison of two versions skips the nodes that they share. Each
//! type is serialized like its counterpart in the standard library. Read `map.rs` first, then `node.rs`.

mod difference;
mod indexed;
mod map;
mod node;
mod set;
#[cfg(test)]
mod tests;

pub use indexed::IndexedMap;
pub use map::SharedMap;
pub use node::Iter;
pub use set::SharedSet;
