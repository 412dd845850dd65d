//! Changes of users and roles that commit with an SQL transaction. The system group takes part in its commit, like a prepared partition.
//!
//! ```text
//! system group   ── PrepareAccess ──▶ held ──────────────── ResolveAccess ──▶ applied or discarded
//! anchor                                   ── Commit ──▶ decided
//! ```
//!
//! The prepare checks that the changes apply. Until they are resolved no other command may change the users, so they still apply then.

use super::apply::Refusal;
use super::{SystemApplied, SystemCommand, SystemState};
use crate::TxnId;
use crate::access::{Access, AccessCommand};
use crate::error::Error;
use crate::ids::Epoch;
use crate::jobs::JobCommand;
use crate::metadata::MetadataChange;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The changes of a transaction whose outcome the system group does not know yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreparedAccess {
    /// The transaction.
    pub txn: TxnId,
    /// The version of the SQL catalog that it writes. A node uses that version only once the changes are resolved.
    pub catalog_version: i64,
    /// The changes.
    pub command: AccessCommand,
}

impl SystemState {
    /// Whether changes of this transaction are prepared.
    pub fn has_prepared(&self, txn: TxnId) -> bool {
        self.prepared_access.as_ref().is_some_and(|prepared| prepared.txn == txn)
    }

    /// The result of a command that must wait for the prepared changes. A restore and a standby replace the users, so their start waits too.
    pub(super) fn blocked_by_prepared(&self, command: &SystemCommand) -> Option<SystemApplied> {
        let txn = self.prepared_access.as_ref()?.txn;
        let is_blocked = match command {
            SystemCommand::Access(_) => true,
            SystemCommand::PrepareAccess(other) => other.txn != txn,
            SystemCommand::Job(JobCommand::Submit(_, spec, _) | JobCommand::SubmitWith(_, spec, ..)) => {
                spec.read_only_reason().is_some()
            }
            _ => false,
        };
        is_blocked.then_some(SystemApplied::Blocked(txn, self.epoch))
    }

    pub(super) fn prepare_access(
        &mut self,
        epoch: Epoch,
        prepared: Arc<PreparedAccess>,
    ) -> Result<(), Refusal> {
        if let Some(reason) = self.jobs.read_only_reason() {
            return Err(Error::read_only(reason).message);
        }
        Access::clone(&self.access).apply(epoch.0, prepared.command.clone())?;
        (self.prepared_access, self.epoch) = (Some(prepared), epoch);
        Ok(())
    }

    /// The journal entry gets the commit timestamp, so a restore to any moment has both the changes and the rows, or neither.
    pub(super) fn resolve_access(
        &mut self,
        epoch: Epoch,
        txn: TxnId,
        committed: Option<Timestamp>,
    ) -> Result<(), Refusal> {
        let Some(prepared) = self.prepared_access.take_if(|prepared| prepared.txn == txn) else {
            return Ok(());
        };
        self.epoch = epoch;
        if let Some(at) = committed {
            let mut next = Access::clone(&self.access);
            next.apply(epoch.0, prepared.command.clone())?;
            self.replace_access(next, prepared.command.parts(), at);
            self.jobs.now = self.jobs.now.max(at);
            self.record_at(at, MetadataChange::Access(epoch.0, prepared.command.clone()));
        }
        Ok(())
    }
}
