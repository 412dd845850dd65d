//! The values that a session has drawn from sequences, also in statements that ran on other nodes.

use super::reserve::Reserve;
use crate::lazy::LazyMap;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, ObjectId, Sequence};
use trandb_sql_types::error::{Result, SqlError, state};

/// The values of a forwarded attempt that the next one can reuse. Further ones are lost.
const DRAWN_MAX: usize = 4096;

/// The values that one session has most recently drawn.
#[derive(Debug, Default)]
pub struct SessionSequences {
    by_sequence: BTreeMap<ObjectId, i64>,
    last: Option<ObjectId>,
    /// The values that a forwarded statement has drawn. None in the client's own session.
    drawn: Option<Vec<(ObjectId, i64)>>,
    /// The values of an earlier attempt at the running statement, in order.
    spares: LazyMap<ObjectId, VecDeque<i64>>,
    /// The version of the catalog in that attempt. A later one may have restarted their sequences.
    spares_version: i64,
    /// Those of the running statement.
    reserves: LazyMap<ObjectId, Reserve>,
    /// The session may have drawn values on another node, which are ahead of this node's.
    pub has_used_other_nodes: bool,
}

impl SessionSequences {
    /// The state for a forwarded statement, from that of its session.
    pub fn of_origin(values: &[(ObjectId, i64)]) -> Self {
        let mut restored = Self { drawn: Some(Vec::new()), has_used_other_nodes: true, ..Self::default() };
        values.iter().for_each(|&(id, number)| restored.record_value(id, number));
        restored
    }

    /// Records a value that a sequence has returned.
    pub fn record_value(&mut self, id: ObjectId, number: i64) {
        self.by_sequence.insert(id, number);
        self.last = Some(id);
    }

    /// The same for `nextval`.
    pub(crate) fn record_nextval(&mut self, id: ObjectId, number: i64) {
        self.record_value(id, number);
        if let Some(drawn) = self.drawn.as_mut().filter(|drawn| drawn.len() < DRAWN_MAX) {
            drawn.push((id, number));
        }
    }

    /// The values that [`Self::record_value`] needs to turn an earlier result of this function into the present state.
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

    pub(super) fn take_spare(&mut self, id: ObjectId, catalog_version: i64) -> Option<i64> {
        if catalog_version != self.spares_version {
            self.discard_spares();
        }
        self.spares.get_mut(&id)?.pop_front()
    }

    /// The position of the next value that the statement has taken ahead.
    pub(super) fn take_reserved(&mut self, sequence: &Sequence) -> Option<i64> {
        self.reserves
            .get_mut(&sequence.id)
            .filter(|reserve| reserve.sequence.changed == sequence.changed)?
            .take()
    }

    /// The reserve for this definition of a sequence.
    pub(super) fn reserve(&mut self, sequence: &Arc<Sequence>) -> &mut Reserve {
        let reserve = self.reserves.entry(sequence.id).or_insert_with(|| Reserve::new(sequence.clone()));
        if reserve.sequence.changed != sequence.changed {
            *reserve = Reserve::new(sequence.clone());
        }
        reserve
    }

    /// Precedes anything by which the statement could notice the later values of other sessions.
    pub fn expire_reserves(&mut self) {
        if !self.reserves.is_empty() {
            self.reserves.values_mut().for_each(Reserve::expire);
        }
    }

    /// Drops the values that were taken ahead. They leave a gap.
    pub fn discard_reserves(&mut self) {
        self.reserves.clear();
    }

    pub(super) fn take_unused(&mut self) -> Vec<Reserve> {
        let Some(reserves) = self.reserves.take_created() else { return Vec::new() };
        reserves.into_values().filter(|reserve| reserve.unused.is_some()).collect()
    }

    pub(super) fn last_of(&self, id: ObjectId) -> Option<i64> {
        self.by_sequence.get(&id).copied()
    }

    /// The last value of a sequence in this session.
    ///
    /// # Errors
    /// `55000` if there is none yet.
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
