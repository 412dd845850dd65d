//! The spilled state of one key.
//!
//! A key's record is a list of *layers*, oldest first. Each layer holds a check and a write, and names the *scope* in which they were made:
//! the serial number of the innermost savepoint, or zero. A rollback changes no file. It marks a range of scopes as undone.

use super::super::Check;
use crate::times::Lifetime;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// A put, or a delete.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Written {
    pub(super) value: Option<Bytes>,
    pub(super) lifetime: Option<Lifetime>,
}

/// See the [module](self).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Layer {
    pub(super) scope: u64,
    pub(super) check: Check,
    pub(super) write: Option<Written>,
}

impl Layer {
    pub(super) fn is_empty(&self) -> bool {
        self.write.is_none() && self.check == Check::default()
    }

    fn add_later(&mut self, later: Self) {
        self.check = self.check.then(later.check);
        self.write = later.write.or(self.write.take());
    }
}

/// The record of a key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Layers(pub(super) Vec<Layer>);

crate::messages!(Layers);

/// The scopes that were rolled back.
#[derive(Debug, Clone, Default)]
pub(super) struct Undone {
    /// Sorted and disjoint.
    scopes: Vec<Range<u64>>,
    /// The transaction is serializable, so it still depends on its reads in these scopes.
    pub(super) keeps_reads: bool,
}

impl Undone {
    /// Adds a range that ends after all others.
    pub(super) fn add(&mut self, scopes: Range<u64>) {
        self.scopes.truncate(self.scopes.partition_point(|earlier| earlier.start < scopes.start));
        self.scopes.push(scopes);
    }

    fn contains(&self, scope: u64) -> bool {
        let next = self.scopes.partition_point(|scopes| scopes.end <= scope);
        self.scopes.get(next).is_some_and(|scopes| scopes.contains(&scope))
    }
}

impl Layers {
    /// Removes the layers that are undone, and joins those that none of the `savepoints` separates.
    pub(super) fn compact(self, undone: &Undone, savepoints: &[u64]) -> Self {
        let depth = |layer: &Layer| savepoints.partition_point(|&serial| serial <= layer.scope);
        let (mut kept, mut seen) = (Vec::<Layer>::new(), Check::default());
        for layer in self.0 {
            if !undone.contains(layer.scope) {
                match kept.last_mut().filter(|last| depth(last) == depth(&layer)) {
                    Some(last) => last.add_later(layer),
                    None => kept.push(layer),
                }
            } else if undone.keeps_reads {
                let still_exists = kept.iter().any(|kept| kept.check.existed.is_some());
                let existed = layer.check.existed.filter(|_| !still_exists);
                [layer.check.read, existed].into_iter().flatten().for_each(|at| seen.observe(at));
            }
        }

        if seen.read.is_some() {
            match kept.first_mut().filter(|first| depth(first) == 0) {
                Some(first) => first.check = first.check.then(seen),
                None => kept.insert(0, Layer { scope: 0, check: seen, write: None }),
            }
        }
        Self(kept)
    }

    /// The key's present state.
    pub(super) fn fold(self, undone: &Undone) -> Layer {
        self.compact(undone, &[]).0.pop().unwrap_or_default()
    }
}
