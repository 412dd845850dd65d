//! Applies the commands of replication slots.

use super::SystemState;
use super::apply::Refusal;
use crate::fault::{Planted, is_planted};
use crate::ids::{Epoch, KeyspaceId};
use crate::jobs::{
    Hold, LossReason, SLOT_LEASE_MS, SLOTS_MAX, Slot, SlotCommand, SlotOwner, SlotProgress, SlotRefusal,
    slot_hold, slot_of_hold,
};
use crate::settings::SLOT_TIMEOUT;
use crate::timestamp::Timestamp;
use crate::version::Feature;

/// How long a temporary slot outlasts a session whose node has failed.
const TEMPORARY_HOLD_MS: u64 = 60_000;

impl SystemState {
    /// The keyspace of this name. A dropped one is known while a slot may need it.
    pub fn held_keyspace(&self, name: &str) -> Option<KeyspaceId> {
        self.keyspaces.get(name).copied().or_else(|| {
            let mut dropped = self.jobs.slots.dropped_keyspaces.iter();
            dropped.find(|(_, known)| *known == name).map(|(id, _)| *id)
        })
    }

    pub(super) fn change_slot(
        &mut self,
        epoch: Epoch,
        name: &str,
        owner: SlotOwner,
        command: SlotCommand,
    ) -> Result<(), Refusal> {
        let Some(mut slot) = self.jobs.slots.by_name.get(name).cloned() else {
            return match command {
                SlotCommand::Create { database, is_temporary, copy_of } => {
                    let mut progress = self.hold_for_new_slot(epoch, name, copy_of.as_deref())?;
                    // Even a subscriber that has no position yet must notice that its slot was replaced.
                    if self.jobs.slots.orphaned.remove(name) == Some(database) {
                        (progress.recorded, progress.has_subscriber) = (Some(Timestamp::ZERO), true);
                    }
                    self.store_slot(
                        name,
                        Slot { database, is_temporary, lease: None, progress, loss: None },
                        Some(owner),
                    );
                    Ok(())
                }
                SlotCommand::Release => Ok(()),
                SlotCommand::Unsubscribe => {
                    self.jobs.slots.orphaned.remove(name);
                    Ok(())
                }
                _ => Err(SlotRefusal::Missing.message(name, "")),
            };
        };

        let is_owner = slot.lease.is_some_and(|(known, _)| known == owner);
        let rival = slot.active_owner(self.jobs.now).filter(|_| !is_owner);
        match (command, rival) {
            (SlotCommand::Create { .. }, _) if is_owner => {}
            (SlotCommand::Create { .. }, _) => return Err(SlotRefusal::Exists.message(name, "")),
            (SlotCommand::Unsubscribe, _) => {}
            (SlotCommand::Release, _) if !is_owner => {}
            (_, Some(rival)) => return Err(SlotRefusal::Active.message(name, &format!("PID {}", rival.pid))),
            (SlotCommand::Release, None) if !slot.is_temporary => self.store_slot(name, slot, None),
            (SlotCommand::Release | SlotCommand::Drop, None) => self.drop_slot(name),
            (SlotCommand::Acquire, None) => {
                self.hold_of_slot(name, &slot)?;
                slot.progress.stream = None;
                self.store_slot(name, slot, Some(owner));
            }
            (SlotCommand::Report(_), None) if !is_owner => {
                return Err(SlotRefusal::Active.message(name, "another session"));
            }
            (SlotCommand::Report(progress), None) => {
                self.hold_of_slot(name, &slot)?;
                // A delayed report must not move the slot back.
                if (slot.progress.confirmed..=self.jobs.now).contains(&progress.confirmed) {
                    // An owner from before `Finalize` does not know what that has recorded.
                    let recorded = progress.recorded.max(slot.progress.recorded);
                    let has_subscriber = progress.has_subscriber || slot.progress.has_subscriber;
                    slot.progress = SlotProgress { recorded, has_subscriber, ..progress };
                }
                if is_planted(Planted::SlotSkipsUnconfirmed) {
                    slot.progress.confirmed = self.jobs.now;
                }
                self.store_slot(name, slot, Some(owner));
            }
        }
        Ok(())
    }

    /// Creates the hold of a new slot, and returns the slot's first position.
    fn hold_for_new_slot(
        &mut self,
        epoch: Epoch,
        name: &str,
        copy_of: Option<&str>,
    ) -> Result<SlotProgress, Refusal> {
        if self.jobs.slots.by_name.len() >= SLOTS_MAX {
            return Err(
                SlotRefusal::Limit.message(name, &format!("all {SLOTS_MAX} replication slots are in use"))
            );
        }
        let (at, journal_next) = match copy_of {
            None => (self.jobs.now, self.jobs.journal.next()),
            Some(source) => {
                let slot = self
                    .jobs
                    .slots
                    .by_name
                    .get(source)
                    .ok_or_else(|| SlotRefusal::Missing.message(source, ""))?;
                self.hold_of_slot(source, slot).map(|hold| (hold.at, hold.journal_next))?
            }
        };
        self.set_hold(epoch.0, slot_hold(name), Some((at, journal_next)), SLOT_LEASE_MS)
            .map_err(|why| SlotRefusal::Limit.message(name, &why))?;
        Ok(SlotProgress { confirmed: at, restart: at, ..SlotProgress::default() })
    }

    fn hold_of_slot(&self, name: &str, slot: &Slot) -> Result<Hold, Refusal> {
        self.jobs.holds.get(&slot_hold(name)).copied().ok_or_else(|| {
            let reason = match slot.loss {
                Some(LossReason::Expired) => format!("it was unused for longer than {}", SLOT_TIMEOUT.name),
                Some(reason) => format!("its history hold {}", reason.description()),
                None => "its history hold was released".to_owned(),
            };
            SlotRefusal::Lost.message(name, &reason)
        })
    }

    /// Stores a slot with a new lease or without one, and moves its hold to its position.
    fn store_slot(&mut self, name: &str, mut slot: Slot, owner: Option<SlotOwner>) {
        let jobs = &mut self.jobs;
        slot.lease = owner.map(|owner| (owner, jobs.now.plus_millis(SLOT_LEASE_MS)));
        if let Some(hold) = jobs.holds.get_mut(&slot_hold(name)) {
            let idle_ms =
                if slot.is_temporary { TEMPORARY_HOLD_MS } else { self.layout.settings.get(SLOT_TIMEOUT) };
            hold.expires = slot.lease.map_or(jobs.now, |(_, until)| until).plus_millis(idle_ms);
            hold.at = slot.progress.confirmed;

            // A keyspace is dropped after the commit that removes it from the SQL catalog.
            let entries = jobs.journal.since(hold.journal_next).into_iter().flatten();
            hold.journal_next +=
                entries.take_while(|entry| entry.at <= slot.progress.confirmed).count() as u64;
        }
        jobs.slots.by_name.insert(name.to_owned(), slot);
    }

    fn drop_slot(&mut self, name: &str) {
        if let Some(slot) = self.jobs.slots.by_name.remove(name)
            && self.version().has(Feature::SlotLineage)
        {
            self.jobs.slots.remember_dropped(name, &slot);
        }
        self.jobs.holds.remove(&slot_hold(name));
        self.jobs.lost_holds.remove(&slot_hold(name));
    }

    /// Invalidates all slots, because the cluster's history no longer has each transaction as it was committed.
    pub(super) fn lose_slots(&mut self, reason: LossReason) {
        if self.version().has(Feature::SlotLineage) {
            for name in self.jobs.held_slots() {
                self.lose_hold(slot_hold(&name), reason);
            }
        }
    }

    /// Records the loss of a hold in its slot, if it has one. An abandoned temporary slot is dropped.
    pub(super) fn invalidate_slot(&mut self, hold: &str, reason: LossReason) {
        let Some(name) = slot_of_hold(hold) else { return };
        match self.jobs.slots.by_name.get_mut(name) {
            Some(slot) if slot.is_temporary && slot.active_owner(self.jobs.now).is_none() => {
                self.drop_slot(name)
            }
            Some(slot) => slot.loss = Some(reason),
            None => {}
        }
    }
}
