//! Forced recovery: makes one node the only member of a group whose other members are permanently lost.
//!
//! A group's membership comes from its checkpoint and the entries that follow. Recovery writes a mark to the log that overrides both and
//! names this node as the only voter ([`StoredVote`]). When the group next starts, this node elects itself and commits its log.

use super::codec::encode_payload;
use crate::wal::{Record, RecordKind, RecoveredGroup};
use bytes::Bytes;
use std::io;
use trandb_cluster::raft::{MembershipAt, Payload, Vote};
use trandb_cluster::recovery::LastEntry;
use trandb_cluster::stored::StoredVote;
use trandb_cluster::{NodeId, PartitionId, wire};

/// The last entry of a group's log, purged or not; none if there never was one.
///
/// # Errors
/// `InvalidData` when the purge mark cannot be decoded.
pub fn last_entry(group: &RecoveredGroup) -> io::Result<Option<LastEntry>> {
    if let Some((&index, &(term, _))) = group.entries.last_key_value() {
        return Ok(Some(LastEntry { term, index }));
    }
    let Some((_, purged)) = &group.purged else { return Ok(None) };
    let MembershipAt { id, .. } = decode(purged)?;
    Ok(Some(LastEntry { term: id.term, index: id.index }))
}

/// Returns the records that make `me` the group's only member and append `commands`. If the log never had an entry, there is nothing to
/// recover, and the records drop the group instead.
///
/// # Errors
/// `InvalidData` when the group's vote cannot be decoded.
pub fn survive(
    group: PartitionId,
    recovered: &RecoveredGroup,
    me: NodeId,
    commands: Vec<Bytes>,
) -> io::Result<Vec<Record>> {
    let record = |kind, term, index, payload| Record { group, kind, term, index, payload };
    let Some(last) = last_entry(recovered)? else {
        return Ok(vec![record(RecordKind::Dropped, 0, 0, Bytes::new())]);
    };
    let voted = recovered.hard_state.as_ref().map(|vote| decode::<StoredVote>(vote)).transpose()?;
    let term = voted.map_or(0, |stored| stored.vote.term).max(last.term) + 1;
    let vote = StoredVote { vote: Vote { term, node: Some(me) }, alone_since: Some(last.index) };
    let mut records = vec![record(RecordKind::HardState, term, 0, wire::encode(&vote).into())];
    for (command, index) in commands.into_iter().zip(last.index + 1..) {
        let payload = encode_payload(&Payload::Command(command), usize::MAX);
        records.push(record(RecordKind::Entry, term, index, payload));
    }
    Ok(records)
}

pub(super) fn decode<T: wire::Message>(bytes: &[u8]) -> io::Result<T> {
    wire::decode(bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}
