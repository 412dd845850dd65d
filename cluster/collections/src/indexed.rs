//! A shared map that is also searched by value.

use crate::map::SharedMap;
use crate::set::SharedSet;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::fmt;

/// A [`SharedMap`] with an index of its values.
#[derive(Clone, PartialEq, Eq)]
pub struct IndexedMap<K, V> {
    entries: SharedMap<K, V>,
    by_value: SharedSet<(V, K)>,
}

impl<K: Ord + Clone, V: Ord + Copy> IndexedMap<K, V> {
    /// The keys that map to `value`, in order.
    pub fn keys_of(&self, value: V) -> impl Iterator<Item = &K> {
        let from = self.by_value.seek(move |(known, _)| *known < value);
        from.take_while(move |(known, _)| *known == value).map(|(_, key)| key)
    }

    /// The last key that maps to `value`.
    pub fn key_of(&self, value: V) -> Option<&K> {
        let (known, key) = self.by_value.last_where(|(known, _)| *known <= value)?;
        (*known == value).then_some(key)
    }

    /// Whether any key maps to `value`.
    pub fn contains_value(&self, value: V) -> bool {
        self.key_of(value).is_some()
    }

    /// Sets the value of a key.
    pub fn insert(&mut self, key: K, value: V) {
        if let Some(replaced) = self.entries.insert(key.clone(), value) {
            self.by_value.remove(&(replaced, key.clone()));
        }
        self.by_value.insert((value, key));
    }

    /// Removes a key, and returns its value.
    pub fn remove<Q: Ord + ToOwned<Owned = K> + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let value = self.entries.remove(key)?;
        self.by_value.remove(&(value, key.to_owned()));
        Some(value)
    }
}

impl<K, V> std::ops::Deref for IndexedMap<K, V> {
    type Target = SharedMap<K, V>;

    fn deref(&self) -> &Self::Target {
        &self.entries
    }
}

impl<K, V> Default for IndexedMap<K, V> {
    fn default() -> Self {
        Self { entries: SharedMap::default(), by_value: SharedSet::default() }
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for IndexedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.entries.fmt(f)
    }
}

impl<K: Ord + Clone, V: Ord + Copy> FromIterator<(K, V)> for IndexedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::default();
        entries.into_iter().for_each(|(key, value)| map.insert(key, value));
        map
    }
}

impl<K: Ord + Clone, V: Ord + Copy, const N: usize> From<[(K, V); N]> for IndexedMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        entries.into_iter().collect()
    }
}

impl<K: Serialize, V: Serialize> Serialize for IndexedMap<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.entries.serialize(serializer)
    }
}

impl<'de, K: Deserialize<'de> + Ord + Clone, V: Deserialize<'de> + Ord + Copy> Deserialize<'de>
    for IndexedMap<K, V>
{
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(BTreeMap::<K, V>::deserialize(deserializer)?.into_iter().collect())
    }
}
