//! The values that a session has drawn from sequences, also in statements that ran on other nodes.

use std::collections::{BTreeMap, VecDeque};
use trandb_sql_catalog::catalog::{Catalog, ObjectId, Sequence};
use trandb_sql_types::error::{Result, SqlError, state};

/// The values of a forwarded attempt that the next one can reuse. Further ones are lost.
const DRAWN_MAX: usize = 4096;

/// After so many discarded blocks, a session draws from a sequence only on its own node.
const SKIPS_MAX: usize = 2;

/// The numbers that one session was given last.
#[derive(Debug, Default)]
pub struct Given {
    by_sequence: BTreeMap<ObjectId, i64>,
    last: Option<ObjectId>,
    /// The values that a forwarded statement has drawn. None in the client's own session.
    drawn: Option<Vec<(ObjectId, i64)>>,
    /// The values of an earlier attempt at the running statement, in order.
    spares: BTreeMap<ObjectId, VecDeque<i64>>,
    /// The version of the catalog in that attempt. A later one may have restarted their sequences.
    spares_version: i64,
    /// A sequence for each time that a node has discarded values because this session was ahead of them.
    pub skips: Vec<ObjectId>,
    /// A statement of the session has run on another node, so its values may be ahead of this node's.
    pub has_forwarded: bool,
}

impl Given {
    /// The state for a forwarded statement, from that of its session.
    pub fn of_origin(values: &[(ObjectId, i64)], skips: Vec<ObjectId>) -> Self {
        let mut given = Self { drawn: Some(Vec::new()), skips, has_forwarded: true, ..Self::default() };
        values.iter().for_each(|&(id, number)| given.gave(id, number));
        given
    }

    /// A sequence gave a number.
    pub fn gave(&mut self, id: ObjectId, number: i64) {
        self.by_sequence.insert(id, number);
        self.last = Some(id);
    }

    /// The same for `nextval`.
    pub(crate) fn drew(&mut self, id: ObjectId, number: i64) {
        self.gave(id, number);
        if let Some(drawn) = self.drawn.as_mut().filter(|drawn| drawn.len() < DRAWN_MAX) {
            drawn.push((id, number));
        }
    }

    /// The values that [`Self::gave`] needs to turn an earlier result of this function into the present state.
    pub fn changes_since(&self, earlier: &[(ObjectId, i64)]) -> Vec<(ObjectId, i64)> {
        let entries = self.by_sequence.iter().map(|(&id, &number)| (id, number));
        let mut changes: Vec<_> =
            entries.filter(|entry| Some(entry.0) != self.last && !earlier.contains(entry)).collect();
        let last = self.last.and_then(|id| Some((id, self.last_of(id)?)));
        if !changes.is_empty() || last.as_ref() != earlier.last() {
            changes.extend(last);
        }
        changes
    }

    /// The values of a forwarded attempt that was rolled back.
    pub fn drawn(&self) -> Vec<(ObjectId, i64)> {
        self.drawn.iter().flatten().copied().chain(self.spares(self.spares_version)).collect()
    }

    /// Makes the next attempt draw these values first, so that the sequences have no gaps.
    pub fn set_spares(&mut self, values: Vec<(ObjectId, i64)>, catalog_version: i64) {
        self.spares.clear();
        self.spares_version = catalog_version;
        values.into_iter().for_each(|(id, number)| self.spares.entry(id).or_default().push_back(number));
    }

    /// The unused sequence values, or none if they were drawn under another catalog version.
    pub fn spares(&self, catalog_version: i64) -> Vec<(ObjectId, i64)> {
        if catalog_version != self.spares_version {
            return Vec::new();
        }
        self.spares.iter().flat_map(|(id, numbers)| numbers.iter().map(|number| (*id, *number))).collect()
    }

    /// They are valid only for their statement, and only until it moves a sequence.
    pub fn discard_spares(&mut self) {
        self.spares.clear();
    }

    pub(crate) fn take_spare(&mut self, id: ObjectId, catalog_version: i64) -> Option<i64> {
        if catalog_version != self.spares_version {
            self.discard_spares();
        }
        self.spares.get_mut(&id)?.pop_front()
    }

    pub(crate) fn note_skip(&mut self, id: ObjectId) {
        if !self.is_pinned(id) {
            self.skips.push(id);
        }
    }

    /// Whether alternating between nodes has wasted too many values of a sequence.
    pub(crate) fn is_pinned(&self, id: ObjectId) -> bool {
        self.skips.iter().filter(|skipped| **skipped == id).count() >= SKIPS_MAX
    }

    pub(crate) fn last_of(&self, id: ObjectId) -> Option<i64> {
        self.by_sequence.get(&id).copied()
    }

    /// The last number of a sequence.
    ///
    /// # Errors
    /// `55000` before there is one.
    pub fn current(&self, sequence: &Sequence) -> Result<i64> {
        self.by_sequence.get(&sequence.id).copied().ok_or_else(|| {
            let message =
                format!("currval of sequence \"{}\" is not yet defined in this session", sequence.name);
            SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        })
    }

    /// The sequence of `lastval`.
    ///
    /// # Errors
    /// `55000` if there is none, or it was dropped.
    pub fn last_sequence(&self, catalog: &Catalog) -> Result<ObjectId> {
        let undefined = || {
            SqlError::new(
                state::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "lastval is not yet defined in this session",
            )
        };
        self.last.filter(|id| catalog.sequence(*id).is_some()).ok_or_else(undefined)
    }
}
