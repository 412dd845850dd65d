//! Collects the output of a group: records to sync, messages to send, and entries to apply.

use super::message::GroupMessage;
use super::types::{Body, Committed, LogId, Output, Payload, RaftError, Record, Vote};
use super::{Group, Membership, MembershipAt, Unsynced, membership};
use crate::fault::{Planted, is_planted};
use crate::ids::NodeId;
use ::raft::eraftpb::{Entry, EntryType, Message, MessageType};
use ::raft::{Ready, StateRole};
use std::time::Duration;

/// Maximum rounds in one [`Group::finish`]. Remaining output is left to the next call, so that other groups can run.
const ROUNDS_MAX: usize = 8;

/// How long a new commit index waits to be piggybacked on an append before it is sent separately.
const ANNOUNCE_COMMIT_AFTER: Duration = Duration::from_millis(50);

impl Group {
    /// From now on, followers learn that a command is committed only from the next append or heartbeat, or by [`Self::announce_commit`].
    pub fn announce_commits_lazily(&mut self) {
        self.announces_lazily = true;
    }

    /// Sends the commit index to the followers that lack it, once for each index. Returns whether [`Self::tick`] is due for that.
    pub fn announce_commit(&mut self, now: Duration) -> bool {
        let committed = self.raw.raft.raft_log.committed;
        let is_due = self.leads() && std::mem::replace(&mut self.announced, committed) < committed;
        if is_due {
            self.announce_commit_at = Some(now);
        }
        is_due
    }

    /// The output since the last call.
    ///
    /// # Errors
    /// When a committed entry cannot be decoded. The replica must stop.
    pub fn finish(&mut self, now: Duration) -> Result<Output, RaftError> {
        let mut output = Output { offer: self.offer.take(), ..Output::default() };
        self.review_sleep(now);
        let released = std::mem::take(&mut self.released);
        output.messages = self.outgoing(released, now);
        output.messages.extend(self.sleep.wakes.take().map(|leader| (leader, GroupMessage::wake())));
        for _ in 0..ROUNDS_MAX {
            if !self.raw.has_ready() {
                break;
            }
            self.round(now, &mut output)?;
        }
        self.settle();
        output.more = self.raw.has_ready();
        Ok(output)
    }

    fn round(&mut self, now: Duration, output: &mut Output) -> Result<(), RaftError> {
        let mut ready = self.raw.ready();
        let number = ready.number();
        if ready.ss().is_some_and(|state| state.raft_state == StateRole::Leader) {
            (self.leads_since, self.next_heartbeat) = (now, now);
        }
        let records_before = output.records.len();
        let mut restarts_at = None;
        if !ready.snapshot().is_empty() {
            let metadata = ready.snapshot().get_metadata();
            let id = LogId { term: metadata.term, index: metadata.index };
            let membership = Membership::from_conf_state(metadata.get_conf_state());
            restarts_at = Some(id.index);
            self.raw.mut_store().restart(id, membership.clone());
            output.records.push(Record::Restart(MembershipAt { id, membership }));
        }
        let vote = ready
            .hs()
            .map(|state| Vote { term: state.term, node: (state.vote != 0).then_some(NodeId(state.vote)) });
        if let Some(vote) = vote.filter(|vote| *vote != self.raw.store().vote) {
            self.raw.mut_store().vote = vote;
            output.records.push(Record::Vote(vote));
        }
        output.records.extend(ready.entries().iter().map(|entry| {
            let id = LogId { term: entry.term, index: entry.index };
            Record::Entry(id, Payload::of_entry(entry))
        }));
        let last = ready.entries().last().map(|entry| LogId { term: entry.term, index: entry.index });
        let commit_record = self.commit_record(&ready, output.records.len() > records_before);
        output.records.extend(commit_record);
        let has_records = output.records.len() > records_before;
        if has_records {
            output.number = Some(number);
        }
        self.raw.mut_store().append(ready.entries());
        let messages = ready.take_messages();
        let mut held = ready.take_persisted_messages();
        let committed = ready.take_committed_entries();
        self.raw.advance_append_async(ready);
        output.messages.extend(self.outgoing(messages, now));
        // A heartbeat response requires only the term to be durable.
        let term = self.synced_term;
        let at_once = held.extract_if(.., |message| {
            message.get_msg_type() == MessageType::MsgHeartbeatResponse && message.term <= term
        });
        let at_once: Vec<Message> = at_once.collect();
        output.messages.extend(self.outgoing(at_once, now));
        if has_records && restarts_at.is_none() {
            // These confirmations can be sent as soon as the records are synced, without another turn.
            let confirmations = held.extract_if(.., |message| {
                message.get_msg_type() == MessageType::MsgAppendResponse && !message.reject
            });
            let confirmations: Vec<Message> = confirmations.collect();
            output.promises.extend(self.outgoing(confirmations, now));
        }
        if has_records || !self.unsynced.is_empty() {
            self.unsynced.push_back(Unsynced { number, last, has_records, restarts_at, messages: held });
        } else {
            self.raw.on_persist_ready(number);
            output.messages.extend(self.outgoing(held, now));
        }
        self.apply(committed, now, output)
    }

    /// The record that stores the commit index, if it has advanced and either a sync is due anyway or a membership is about to be applied.
    fn commit_record(&mut self, ready: &Ready, has_records: bool) -> Option<Record> {
        if is_planted(Planted::CommitIndexUnsaved) {
            return ready.hs().filter(|_| has_records).map(|state| Record::Committed(state.commit));
        }
        let committed = self.raw.raft.raft_log.committed;
        let is_change = |entry: &Entry| entry.get_entry_type() != EntryType::EntryNormal;
        let is_due = has_records || ready.committed_entries().iter().any(is_change);
        (is_due && committed > self.raw.store().committed).then(|| {
            self.raw.mut_store().committed = committed;
            Record::Committed(committed)
        })
    }

    fn apply(&mut self, entries: Vec<Entry>, now: Duration, output: &mut Output) -> Result<(), RaftError> {
        let Some(last) = entries.last().map(|entry| LogId { term: entry.term, index: entry.index }) else {
            return Ok(());
        };
        let mut is_urgent = !self.announces_lazily;
        for entry in entries {
            let id = LogId { term: entry.term, index: entry.index };
            let body = match Payload::of_entry(&entry) {
                Payload::Blank => Body::Blank,
                Payload::Command(command) => Body::Command(command),
                Payload::Change(change) => {
                    let change = membership::decode_change(&change)?;
                    let members = self.raw.apply_conf_change(&change);
                    let members = members.map_err(|why| RaftError::Damaged(format!("entry {id}: {why}")))?;
                    let membership = Membership::from_conf_state(&members);
                    let before = std::mem::replace(&mut self.raw.mut_store().membership, membership.clone());
                    self.start_settling(id.index, before.members());
                    Body::Membership(membership)
                }
            };
            is_urgent |= !matches!(body, Body::Command(_));
            output.committed.push(Committed { id, body });
        }
        self.raw.mut_store().applied = last;
        self.raw.advance_apply_to(last.index);
        self.raw.mut_store().evict();
        if self.leads() && !self.membership().contains(self.options.me) {
            // Raft lets a removed leader continue, and panics when it next syncs or commits an entry.
            self.transfer_if_not_voter();
            let term = self.term();
            self.raw.raft.become_follower(term, ::raft::INVALID_ID);
        }
        if self.leads() && is_urgent {
            self.announce_commit_at.get_or_insert(now + ANNOUNCE_COMMIT_AFTER);
        }
        Ok(())
    }

    fn outgoing(&mut self, messages: Vec<Message>, now: Duration) -> Vec<(NodeId, GroupMessage)> {
        let mut sent = Vec::with_capacity(messages.len());
        for message in messages {
            let (to, term) = (message.to, message.term);
            let is_response = matches!(
                message.get_msg_type(),
                MessageType::MsgAppendResponse | MessageType::MsgHeartbeatResponse
            );
            let stamp = match self.leader_contact {
                _ if !is_response => now,
                Some(contact) if (contact.leader, contact.term) == (to, term) => contact.stamp,
                // Raft responds to a message of an old term in the current one. That grants no lease.
                _ => Duration::ZERO,
            };
            match message.get_msg_type() {
                MessageType::MsgSnapshot => drop(self.offered.insert(to, now)),
                MessageType::MsgTimeoutNow => self.transfer_term = term,
                _ => {}
            }
            sent.extend(
                GroupMessage::of(message, stamp).map(|message| (NodeId(to), self.mark_sleep(message))),
            );
        }
        sent
    }
}
