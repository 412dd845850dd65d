//! The names of recently dropped keyspaces. A new keyspace with such a name must not answer reads of the time when the old one existed.

use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// Names that are remembered. At the limit: the oldest is forgotten, and every new keyspace is treated as if it had that name.
const NAMES_MAX: usize = 256;

/// A bounded record of dropped names, with the times of their drops.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DroppedNames {
    /// Oldest first, each with a timestamp above all that were issued before its drop.
    recent: VecDeque<(String, Timestamp)>,
    /// The timestamp of the last name that was forgotten.
    forgotten: Option<Timestamp>,
}

impl DroppedNames {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Records that the keyspace of this name was dropped before `before`.
    pub(super) fn insert(&mut self, name: &str, before: Timestamp) {
        self.recent.retain(|(known, _)| known != name);
        if self.recent.len() == NAMES_MAX {
            self.forgotten = self.recent.pop_front().map(|(_, before)| before);
        }
        self.recent.push_back((name.to_owned(), before));
    }

    /// The timestamp before which this name may have referred to another keyspace.
    pub fn used_before(&self, name: &str) -> Option<Timestamp> {
        self.recent.iter().find(|(known, _)| known == name).map(|&(_, before)| before).or(self.forgotten)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forgotten_name_still_hides_its_past() {
        let mut names = DroppedNames::default();
        for number in 1..=NAMES_MAX as u64 {
            names.insert(&format!("k{number}"), Timestamp(number));
        }
        names.insert("k1", Timestamp(1_000));
        assert_eq!([names.used_before("k1"), names.used_before("unused")], [Some(Timestamp(1_000)), None]);

        names.insert("one more", Timestamp(1_001));
        assert_eq!(names.recent.len(), NAMES_MAX);
        assert_eq!(["k2", "k3"].map(|name| names.used_before(name)), [2, 3].map(|at| Some(Timestamp(at))));
    }
}
