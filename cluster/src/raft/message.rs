//! Messages between the replicas of a group.

use super::log::snapshot;
use super::membership::{Membership, MembershipAt};
use super::{LogId, Payload};
use crate::ids::NodeId;
use bytes::Bytes;
use raft::eraftpb::{Message, MessageType};
use raft::{CAMPAIGN_TRANSFER, INVALID_ID};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// A message from one replica to another. Later messages compensate for lost ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupMessage {
    pub(super) kind: Kind,
    term: u64,
    /// The index and term of the entry that the message refers to.
    index: u64,
    log_term: u64,
    committed: u64,
    committed_term: u64,
    /// In a rejection, the index at which the leader should retry.
    hint: u64,
    refused: bool,
    /// The sender is campaigning because of a leadership transfer.
    is_transfer: bool,
    /// From a leader: the send time, by its own clock. In a response: the latest such time that the follower has seen.
    pub(super) stamp: Duration,
    /// The entries that follow `index`.
    entries: Vec<SentEntry>,
    pub(super) snapshot: Option<Box<SnapshotOffer>>,
}

/// The message type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Kind {
    Append,
    Appended,
    Heartbeat,
    HeartbeatAnswer,
    Vote,
    VoteAnswer,
    PreVote,
    PreVoteAnswer,
    Snapshot,
    TakeOver,
    /// A heartbeat after which no further ones are due.
    Sleep,
    /// Ends the sleep.
    Wake,
}

impl Kind {
    pub(super) fn is_of_leader(self) -> bool {
        matches!(self, Self::Append | Self::Heartbeat | Self::Snapshot | Self::Sleep)
    }

    pub(super) fn is_response_to_leader(self) -> bool {
        matches!(self, Self::Appended | Self::HeartbeatAnswer)
    }

    pub(super) fn is_vote_request(self) -> bool {
        matches!(self, Self::Vote | Self::PreVote)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct SentEntry {
    term: u64,
    is_change: bool,
    #[serde(with = "crate::shared")]
    data: Bytes,
}

/// Offers a snapshot to a follower that needs entries which the leader has compacted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotOffer {
    /// The node that has the state.
    pub from: NodeId,
    /// The state includes at least the entries up to this one.
    pub at: MembershipAt,
    /// The state itself if it is small. Otherwise the follower fetches it.
    #[serde(with = "crate::shared")]
    pub small_state: Bytes,
}

impl GroupMessage {
    /// Wakes a sleeping replica, so that it finds its leader or elects another. Any node may send it.
    pub fn wake() -> Self {
        Self {
            kind: Kind::Wake,
            term: 0,
            index: 0,
            log_term: 0,
            committed: 0,
            committed_term: 0,
            hint: 0,
            refused: false,
            is_transfer: false,
            stamp: Duration::ZERO,
            entries: Vec::new(),
            snapshot: None,
        }
    }

    /// Approximate encoded size in bytes.
    pub fn weight(&self) -> usize {
        let snapshot = self.snapshot.as_ref().map_or(0, |offer| offer.small_state.len());
        64 + snapshot + self.entries.iter().map(|entry| entry.data.len() + 16).sum::<usize>()
    }

    /// The sender's term; in a pre-vote, the term that it would campaign in.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// Whether it must be delivered in order. After reordering, a follower would request all of the entries again.
    pub fn is_in_order(&self) -> bool {
        self.kind == Kind::Append
    }

    /// Whether it carries entries or offers a snapshot.
    pub fn has_data(&self) -> bool {
        !self.entries.is_empty() || self.snapshot.is_some()
    }

    /// Whether it acknowledges an append.
    pub fn confirms(&self) -> bool {
        self.kind == Kind::Appended && !self.refused
    }

    /// The sender's term and the follower's last index after this append. An append that reaches no further is redundant.
    pub fn reaches(&self) -> (u64, u64) {
        (self.term, self.index + self.entries.len() as u64)
    }

    pub(super) fn is_transfer(&self) -> bool {
        self.is_transfer
    }

    /// Converts a Raft message. None for types that are not sent between replicas.
    pub(super) fn of(mut message: Message, stamp: Duration) -> Option<Self> {
        let kind = match message.get_msg_type() {
            MessageType::MsgAppend => Kind::Append,
            MessageType::MsgAppendResponse => Kind::Appended,
            MessageType::MsgHeartbeat => Kind::Heartbeat,
            MessageType::MsgHeartbeatResponse => Kind::HeartbeatAnswer,
            MessageType::MsgRequestVote => Kind::Vote,
            MessageType::MsgRequestVoteResponse => Kind::VoteAnswer,
            MessageType::MsgRequestPreVote => Kind::PreVote,
            MessageType::MsgRequestPreVoteResponse => Kind::PreVoteAnswer,
            MessageType::MsgSnapshot => Kind::Snapshot,
            MessageType::MsgTimeoutNow => Kind::TakeOver,
            _ => return None,
        };
        let snapshot = message.has_snapshot().then(|| {
            let mut snapshot = message.take_snapshot();
            let metadata = snapshot.take_metadata();
            let id = LogId { term: metadata.term, index: metadata.index };
            let membership = Membership::from_conf_state(metadata.get_conf_state());
            let at = MembershipAt { id, membership };
            Box::new(SnapshotOffer { from: NodeId(message.from), at, small_state: snapshot.data })
        });
        let entries = message.take_entries().into_iter().map(|entry| SentEntry {
            term: entry.term,
            is_change: matches!(Payload::of_entry(&entry), Payload::Change(_)),
            data: entry.data,
        });
        Some(Self {
            kind,
            term: message.term,
            index: message.index,
            log_term: message.log_term,
            committed: message.commit,
            committed_term: message.commit_term,
            hint: message.reject_hint,
            refused: message.reject,
            is_transfer: message.context == CAMPAIGN_TRANSFER,
            stamp,
            entries: entries.collect(),
            snapshot,
        })
    }

    pub(super) fn into_message(self, from: NodeId, to: NodeId) -> Message {
        let mut message = Message::default();
        message.set_msg_type(match self.kind {
            Kind::Append => MessageType::MsgAppend,
            Kind::Appended => MessageType::MsgAppendResponse,
            Kind::Heartbeat | Kind::Snapshot | Kind::Sleep => MessageType::MsgHeartbeat,
            Kind::HeartbeatAnswer => MessageType::MsgHeartbeatResponse,
            Kind::Vote => MessageType::MsgRequestVote,
            Kind::VoteAnswer => MessageType::MsgRequestVoteResponse,
            Kind::PreVote => MessageType::MsgRequestPreVote,
            Kind::PreVoteAnswer => MessageType::MsgRequestPreVoteResponse,
            Kind::TakeOver => MessageType::MsgTimeoutNow,
            Kind::Wake => unreachable!("a wake-up is not passed to Raft"),
        });
        (message.from, message.to, message.term) = (from.0, to.0, self.term);
        // A snapshot is stepped as a heartbeat: its state is fetched first, and only then handed to Raft.
        if self.kind != Kind::Snapshot {
            (message.index, message.log_term) = (self.index, self.log_term);
            (message.commit, message.commit_term) = (self.committed, self.committed_term);
        }
        (message.reject, message.reject_hint) = (self.refused, self.hint);
        if self.is_transfer {
            message.context = Bytes::from_static(CAMPAIGN_TRANSFER);
        }
        let entries =
            (self.index + 1..).zip(self.entries).map(|(index, SentEntry { term, is_change, data })| {
                let payload = match is_change {
                    true => Payload::Change(data),
                    false if data.is_empty() => Payload::Blank,
                    false => Payload::Command(data),
                };
                payload.into_entry(LogId { term, index })
            });
        message.set_entries(entries.collect::<Vec<_>>().into());
        message
    }
}

/// Shows the message type and the entry that it refers to.
impl fmt::Display for GroupMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (term, index) = (self.term, self.index);
        match self.kind {
            Kind::Append if self.entries.is_empty() => write!(f, "committed up to {}", self.committed),
            Kind::Append => write!(f, "entries {} to {}", index + 1, index + self.entries.len() as u64),
            Kind::Appended if self.refused => write!(f, "lacks entry {index}"),
            Kind::Appended => write!(f, "has entries up to {index}"),
            Kind::Heartbeat => write!(f, "leads in term {term}"),
            Kind::HeartbeatAnswer => write!(f, "follows in term {term}"),
            Kind::Vote | Kind::PreVote => write!(f, "asks for a vote in term {term}"),
            Kind::VoteAnswer | Kind::PreVoteAnswer if self.refused => write!(f, "votes against"),
            Kind::VoteAnswer | Kind::PreVoteAnswer => write!(f, "votes for it in term {term}"),
            Kind::Snapshot => write!(f, "offers a snapshot"),
            Kind::TakeOver => write!(f, "is to lead"),
            Kind::Sleep => write!(f, "sleeps in term {term}"),
            Kind::Wake => write!(f, "is to wake"),
        }
    }
}

/// The message that passes Raft a snapshot whose state is already installed.
pub(super) fn restored(at: &MembershipAt, from: u64, to: NodeId, term: u64) -> Message {
    let mut message = Message::default();
    message.set_msg_type(MessageType::MsgSnapshot);
    (message.from, message.to, message.term) = (if from == INVALID_ID { to.0 } else { from }, to.0, term);
    message.set_snapshot(snapshot(at.id, at.membership.to_conf_state()));
    message
}
