//! The name of a keyspace, as SQL's catalog and plans hold it.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::num::NonZeroU32;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// A keyspace's name. Its copies share the result of its last lookup, so a plan resolves it once for each routing table.
#[derive(Clone, Default)]
pub struct KeyspaceName(Arc<Shared>);

#[derive(Default)]
struct Shared {
    name: Box<str>,
    /// Each word has the serial number of a routing table in its high half, and one field of the [`Binding`] in its low half.
    bound: [AtomicU64; 2],
}

/// The ID and partition to which one routing table resolves the name of a keyspace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Binding {
    /// The keyspace's ID.
    pub keyspace: u32,
    /// The partition that holds all of its keys, if one does.
    pub only_partition: Option<NonZeroU32>,
}

impl KeyspaceName {
    /// The binding in the routing table with this serial number, which `resolve` computes unless it is known. The number must be unique
    /// in the process.
    #[inline]
    pub fn binding(&self, table: NonZeroU32, resolve: impl FnOnce() -> Option<Binding>) -> Option<Binding> {
        let [keyspace, partition] = self.0.bound.each_ref().map(|word| word.load(Relaxed));
        if [keyspace, partition].iter().all(|word| (word >> 32) as u32 == table.get()) {
            return Some(Binding {
                keyspace: keyspace as u32,
                only_partition: (partition as u32).try_into().ok(),
            });
        }
        let binding = resolve()?;
        let numbers = [binding.keyspace, binding.only_partition.map_or(0, u32::from)];
        for (word, number) in self.0.bound.iter().zip(numbers) {
            word.store(u64::from(table.get()) << 32 | u64::from(number), Relaxed);
        }
        Some(binding)
    }
}

impl<T: Into<Box<str>>> From<T> for KeyspaceName {
    fn from(name: T) -> Self {
        Self(Arc::new(Shared { name: name.into(), ..Shared::default() }))
    }
}

impl Deref for KeyspaceName {
    type Target = str;

    #[inline]
    fn deref(&self) -> &str {
        &self.0.name
    }
}

impl Borrow<str> for KeyspaceName {
    #[inline]
    fn borrow(&self) -> &str {
        self
    }
}

impl PartialEq for KeyspaceName {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || **self == **other
    }
}

impl Eq for KeyspaceName {}

impl Ord for KeyspaceName {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        if Arc::ptr_eq(&self.0, &other.0) { Ordering::Equal } else { (**self).cmp(other) }
    }
}

impl PartialOrd for KeyspaceName {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for KeyspaceName {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (**self).hash(state);
    }
}

impl fmt::Debug for KeyspaceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&**self, f)
    }
}

impl fmt::Display for KeyspaceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&**self, f)
    }
}

impl Serialize for KeyspaceName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self)
    }
}

impl<'de> Deserialize<'de> for KeyspaceName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(Self::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_share_a_binding_until_the_routing_table_changes() {
        let name = KeyspaceName::from("sql-7.1");
        let table = |serial| NonZeroU32::new(serial).expect("is not zero");
        let bound =
            |keyspace, partition: u32| Some(Binding { keyspace, only_partition: partition.try_into().ok() });
        assert_eq!(name.binding(table(1), || None), None);
        assert_eq!(name.binding(table(1), || bound(5, 2)), bound(5, 2));
        assert_eq!(name.clone().binding(table(1), || unreachable!("it is known")), bound(5, 2));
        assert_eq!(name.binding(table(2), || None), None, "the keyspace was dropped");
        assert_eq!(name.binding(table(3), || bound(6, 0)), bound(6, 0));
        assert_eq!(name.binding(table(3), || unreachable!("it is known")), bound(6, 0));
    }
}
