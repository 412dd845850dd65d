//! An ordered set whose copies share their nodes.

use crate::map::SharedMap;
use serde::ser::SerializeSeq;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;

/// An ordered set that is copied in constant time.
#[derive(Clone, PartialEq, Eq)]
pub struct SharedSet<T>(SharedMap<T, ()>);

impl<T> SharedSet<T> {
    /// The number of elements.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether it has no elements.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The elements in order.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.0.keys()
    }

    /// The least element.
    pub fn first(&self) -> Option<&T> {
        self.iter().next()
    }

    /// See [`SharedMap::seek`].
    pub fn seek<'a, F: Fn(&T) -> bool>(
        &'a self,
        is_before: F,
    ) -> impl Iterator<Item = &'a T> + use<'a, T, F> {
        self.0.seek(is_before).map(|(element, ())| element)
    }

    /// See [`SharedMap::last_where`].
    pub fn last_where(&self, is_before: impl Fn(&T) -> bool) -> Option<&T> {
        self.0.last_where(is_before).map(|(element, ())| element)
    }
}

impl<T: Ord + Clone> SharedSet<T> {
    /// Whether it has an element.
    pub fn contains(&self, element: &T) -> bool {
        self.0.contains_key(element)
    }

    /// Adds an element. Returns whether it is new.
    pub fn insert(&mut self, element: T) -> bool {
        self.0.insert(element, ()).is_none()
    }

    /// Removes an element. Returns whether it was there.
    pub fn remove(&mut self, element: &T) -> bool {
        self.0.remove(element).is_some()
    }

    /// The elements that only one of two sets has. See [`SharedMap::changed_keys`].
    pub fn symmetric_difference<'a>(&'a self, other: &'a Self) -> Vec<&'a T> {
        self.0.changed_keys(&other.0, |(), ()| true)
    }
}

impl<T> Default for SharedSet<T> {
    fn default() -> Self {
        Self(SharedMap::default())
    }
}

impl<T: fmt::Debug> fmt::Debug for SharedSet<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

impl<T: Ord + Clone> FromIterator<T> for SharedSet<T> {
    fn from_iter<I: IntoIterator<Item = T>>(elements: I) -> Self {
        Self(elements.into_iter().map(|element| (element, ())).collect())
    }
}

impl<T: Serialize> Serialize for SharedSet<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut sequence = serializer.serialize_seq(Some(self.len()))?;
        self.iter().try_for_each(|element| sequence.serialize_element(element))?;
        sequence.end()
    }
}

impl<'de, T: Deserialize<'de> + Ord + Clone> Deserialize<'de> for SharedSet<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Vec::<T>::deserialize(deserializer)?.into_iter().collect())
    }
}
