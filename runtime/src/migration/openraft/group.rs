//! Converts one group's openraft log.
//!
//! | openraft | now |
//! |---|---|
//! | entry 0 names the founders, entry 1 is the first leader's blank entry | the log begins after [`FOUNDING`], which names them |
//! | a membership entry holds all members, and takes effect when appended | it holds a change, and takes effect when applied |
//! | the stored commit index is a hint | it must cover all membership entries but the last |
//!
//! Every entry keeps its index and term, and its conversion depends only on the entries before it. So replicas that are migrated
//! independently still have matching logs. Entries that the checkpoint holds are purged: the members before them may be unknown.

use crate::migration::error::MigrationError;
use crate::raft::encode_payload;
use crate::wal::{Record, RecordKind, RecoveredGroup, WalReader};
use bytes::Bytes;
use trandb_cluster::raft::{LogId, Membership, MembershipAt, Vote};
use trandb_cluster::stored::StoredVote;
use trandb_cluster::stored::earlier::{FOUNDING, OldLeader, OldLogId, OldMembership, OldVote};
use trandb_cluster::{PartitionId, wire};

/// The first byte of a membership entry.
const MEMBERSHIP: u8 = 2;

fn decode<T: wire::Message>(id: PartitionId, bytes: &[u8]) -> Result<T, MigrationError> {
    wire::decode(bytes).map_err(|error| MigrationError::Damaged(id, error.message))
}

/// Whether openraft wrote the group's log.
pub(super) fn is_old(group: &RecoveredGroup) -> bool {
    group.entries.contains_key(&0)
        || group.hard_state.as_ref().is_some_and(|vote| wire::decode::<OldVote>(vote).is_ok())
        || group.purged.as_ref().is_some_and(|(_, id)| wire::decode::<OldLogId>(id).is_ok())
}

/// The records that replace the group's old ones, to be written as one batch.
pub(super) fn convert(
    id: PartitionId,
    group: &RecoveredGroup,
    reader: &WalReader,
    checkpoint: Option<MembershipAt>,
) -> Result<Vec<Record>, MigrationError> {
    let mut log = Converter { id, group, reader, records: Vec::new() };
    let committed: Option<OldLogId> = group.committed.as_ref().map(|bytes| decode(id, bytes)).transpose()?;
    let (committed, last_term) = match log.base(checkpoint)? {
        Some(base) => log.entries(&base, committed.map_or(0, |id| id.index))?,
        // It has at most voted, and waits for a snapshot.
        None => (0, 0),
    };

    let old: Option<OldVote> = group.hard_state.as_ref().map(|bytes| decode(id, bytes)).transpose()?;
    let vote = match old.map(|old| old.leader_id) {
        Some(OldLeader { term, voted_for }) if term >= last_term => Vote { term, node: voted_for },
        _ => Vote { term: last_term, node: None },
    };
    let stored = StoredVote { vote, alone_since: None };
    log.push(RecordKind::HardState, LogId { term: vote.term, index: 0 }, wire::encode(&stored).into());
    log.push(RecordKind::Committed, LogId { term: 0, index: committed }, wire::encode(&committed).into());
    Ok(log.records)
}

struct Converter<'a> {
    id: PartitionId,
    group: &'a RecoveredGroup,
    reader: &'a WalReader,
    records: Vec<Record>,
}

impl Converter<'_> {
    fn push(&mut self, kind: RecordKind, LogId { term, index }: LogId, payload: Bytes) {
        self.records.push(Record { group: self.id, kind, term, index, payload });
    }

    /// The members that an entry names, if it is a membership entry.
    fn members(&self, payload: &[u8]) -> Result<Option<Membership>, MigrationError> {
        match payload.split_first() {
            Some((&MEMBERSHIP, members)) => Ok(Some(decode::<OldMembership>(self.id, members)?.convert())),
            _ => Ok(None),
        }
    }

    /// The position that the converted log begins after: the checkpoint, or else the group's founding.
    fn base(&self, checkpoint: Option<MembershipAt>) -> Result<Option<MembershipAt>, MigrationError> {
        let damaged = |what: String| Err(MigrationError::Damaged(self.id, what));
        let purged = self.group.purged.as_ref().map(|(index, _)| *index);
        if let Some(purged) =
            purged.filter(|&purged| checkpoint.as_ref().is_none_or(|at| at.id.index < purged))
        {
            return damaged(format!(
                "the log begins after index {purged}, and no checkpoint reaches that far"
            ));
        }
        if checkpoint.is_some() {
            return Ok(checkpoint);
        }

        let Some((&index, &(_, location))) = self.group.entries.first_key_value() else { return Ok(None) };
        match self.members(&self.reader.read(location)?.payload)? {
            Some(membership) if index == 0 => Ok(Some(MembershipAt { id: FOUNDING, membership })),
            _ => damaged("the log does not begin with the group's founders".to_owned()),
        }
    }

    /// Converts the entries after `base`. Returns the commit index and the last entry's term.
    fn entries(&mut self, base: &MembershipAt, mut committed: u64) -> Result<(u64, u64), MigrationError> {
        let group = self.group;
        self.push(RecordKind::PurgedTo, base.id, wire::encode(base).into());
        let follows = base.id == FOUNDING
            || group.purged.as_ref().is_some_and(|(index, _)| *index == base.id.index)
            || group.entries.get(&base.id.index).is_some_and(|(term, _)| *term == base.id.term);
        if !follows {
            // The node stopped after it had installed a snapshot, and before it discarded its log.
            self.push(RecordKind::TruncateAfter, base.id, Bytes::new());
            return Ok((base.id.index, base.id.term));
        }

        let (mut members, mut last, mut last_change) = (base.membership.clone(), base.id, None);
        for (&index, &(term, location)) in group.entries.range(base.id.index + 1..) {
            last = LogId { term, index };
            let mut payload = self.reader.read(location)?.payload;
            if let Some(next) = self.members(&payload)? {
                let change = members.step_to(&next).ok_or(MigrationError::Changing(self.id))?;
                (members, payload) = (next, encode_payload(&change, usize::MAX));
                // openraft appends a membership only once the previous one is committed.
                committed = committed.max(last_change.replace(index).unwrap_or(0));
            }
            // Rewriting an entry discards all after it.
            if last_change.is_some() {
                self.push(RecordKind::Entry, last, payload);
            }
        }

        // The new voters may have continued on their own from here, while this replica would still rely on the old voters alone.
        if members.is_joint() && last_change > Some(committed) {
            return Err(MigrationError::Changing(self.id));
        }
        Ok((committed.clamp(base.id.index, last.index), last.term))
    }
}
