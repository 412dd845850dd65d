//! Logical replication slots. A slot is a position in the commit order, with a history hold that keeps all later changes readable.
//!
//! One session at a time owns a slot, under a lease. Once another session has taken the slot, the commands of the first are refused.

use super::{JobCommand, Jobs, LossReason};
use crate::ids::KeyspaceId;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use trandb_collections::SharedMap;

/// How long a slot stays active after its owner's last command.
pub const SLOT_LEASE_MS: u64 = 10_000;

/// Slots of a cluster. At the limit a new one is refused.
pub const SLOTS_MAX: usize = 64;

/// The databases, and the names, of the dropped slots that are remembered. At the limit, one is forgotten.
const CONSUMED_MAX: usize = 1024;

const HOLD_PREFIX: &str = "slot ";

/// The session that uses a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotOwner {
    /// Its process ID.
    pub pid: i32,
    /// Random, because process IDs are reused.
    pub token: u64,
}

/// The progress of a slot's consumer.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotProgress {
    /// It needs no transaction up to this timestamp.
    pub confirmed: Timestamp,
    /// It was sent no transaction after this timestamp and up to `confirmed`.
    pub restart: Timestamp,
    /// The log sequence numbers that were sent, written, flushed and applied, while the slot is streamed.
    pub stream: Option<[u64; 4]>,
    /// The transactions that were decoded.
    pub transactions: u64,
    /// Their size.
    pub bytes: u64,
    /// Since cluster version 12: the last transaction that a PostgreSQL subscriber has confirmed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recorded: Option<Timestamp>,
    /// Since cluster version 12: an operator has advanced it after that transaction.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_advanced: bool,
    /// Since cluster version 12: a PostgreSQL subscriber has streamed it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_subscriber: bool,
}

/// A slot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Slot {
    /// The OID of its database.
    pub database: u32,
    /// It is dropped when its session ends.
    pub is_temporary: bool,
    /// Its owner, and the end of the lease.
    pub lease: Option<(SlotOwner, Timestamp)>,
    /// As last reported.
    pub progress: SlotProgress,
    /// Why its hold has ended, unless an administrator has released it.
    pub loss: Option<LossReason>,
}

impl Slot {
    /// The owner, unless its lease has expired.
    pub fn active_owner(&self, now: Timestamp) -> Option<SlotOwner> {
        self.lease.filter(|(_, until)| now < *until).map(|(owner, _)| owner)
    }
}

/// The last transactions that some slots have confirmed.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Consumed {
    /// Those of any consumer.
    pub by_any: Timestamp,
    /// Those of a PostgreSQL subscriber that is not connected.
    pub by_absent_subscriber: Timestamp,
}

impl Consumed {
    fn with(self, progress: SlotProgress, is_absent: bool) -> Self {
        let sent = if progress.transactions > 0 { progress.restart } else { Timestamp::ZERO };
        let recorded = progress.recorded.filter(|_| is_absent).unwrap_or_default();
        Self { by_any: self.by_any.max(sent), by_absent_subscriber: self.by_absent_subscriber.max(recorded) }
    }
}

/// The system group's state of slots. Empty before cluster version 11.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Slots {
    /// The slots of all databases.
    pub by_name: BTreeMap<String, Slot>,
    /// The names of the dropped keyspaces that slots may still read.
    pub dropped_keyspaces: SharedMap<KeyspaceId, String>,
    /// Since cluster version 12: the transactions that the dropped slots of each database have confirmed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    dropped: BTreeMap<u32, Consumed>,
    /// Since cluster version 12: the dropped slots whose PostgreSQL subscribers may return, by name, with their databases.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) orphaned: BTreeMap<String, u32>,
}

impl Slots {
    pub(crate) fn is_empty(&self) -> bool {
        self.by_name.is_empty()
            && self.dropped_keyspaces.is_empty()
            && self.dropped.is_empty()
            && self.orphaned.is_empty()
    }

    /// The last transactions that the present and former slots of a database have confirmed.
    pub fn consumed(&self, database: u32, now: Timestamp) -> Consumed {
        let own = self.by_name.values().filter(|slot| slot.database == database);
        let dropped = self.dropped.get(&database).copied().unwrap_or_default();
        own.fold(dropped, |all, slot| all.with(slot.progress, slot.active_owner(now).is_none()))
    }

    /// Sets [`SlotProgress::recorded`] in the used slots that lack it. Any of their consumers may be a PostgreSQL subscriber.
    pub(crate) fn record_confirmed(&mut self) {
        for Slot { progress, .. } in self.by_name.values_mut().filter(|slot| slot.progress.transactions > 0) {
            progress.recorded = Some(progress.restart);
        }
    }

    pub(crate) fn remember_dropped(&mut self, name: &str, slot: &Slot) {
        if slot.progress.has_subscriber {
            if self.orphaned.len() >= CONSUMED_MAX {
                self.orphaned.pop_first();
            }
            self.orphaned.insert(name.to_owned(), slot.database);
        }
        let all = self.dropped.entry(slot.database).or_default();
        *all = all.with(slot.progress, true);
        if self.dropped.len() > CONSUMED_MAX
            && let Some((&oldest, _)) = self.dropped.iter().min_by_key(|(_, all)| all.by_any)
        {
            self.dropped.remove(&oldest);
        }
    }
}

/// A session's change of a slot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SlotCommand {
    /// Creates and acquires it.
    Create {
        /// See [`Slot::database`].
        database: u32,
        /// See [`Slot::is_temporary`].
        is_temporary: bool,
        /// The slot whose position it starts at. None starts now.
        copy_of: Option<String>,
    },
    /// Makes the session its owner.
    Acquire,
    /// Moves its hold, and renews the hold and the lease.
    Report(SlotProgress),
    /// Ends the lease. A temporary slot is dropped.
    Release,
    /// Drops it, unless another session uses it.
    Drop,
    /// Since cluster version 12: the subscription of a dropped slot of this name no longer exists.
    Unsubscribe,
}

impl Jobs {
    /// Whether a slot still has its history hold.
    pub fn is_slot_held(&self, name: &str) -> bool {
        self.holds.contains_key(&slot_hold(name))
    }

    /// The names of the slots that have their holds.
    pub fn held_slots(&self) -> Vec<String> {
        self.slots.by_name.keys().filter(|name| self.is_slot_held(name)).cloned().collect()
    }

    /// The commands that invalidate those slots. In a state from before cluster version 12, becoming a standby and
    /// recovering have not done so.
    pub fn slot_invalidations(&self) -> Vec<JobCommand> {
        let release = |slot: String| JobCommand::Hold { name: slot_hold(&slot), from: None, lasts_ms: 0 };
        self.held_slots().into_iter().map(release).collect()
    }

    /// The names of the slots that a standby has lost, or is about to lose.
    pub fn slots_lost_to_standby(&self) -> Vec<String> {
        let lost = self.slots.by_name.iter().filter(|(_, slot)| slot.loss == Some(LossReason::Standby));
        lost.map(|(name, _)| name.clone()).chain(self.held_slots()).collect()
    }
}

pub(crate) fn slot_hold(slot: &str) -> String {
    format!("{HOLD_PREFIX}{slot}")
}

pub(crate) fn slot_of_hold(hold: &str) -> Option<&str> {
    hold.strip_prefix(HOLD_PREFIX)
}
