//! Lending the state to another replica: frozen at a log index, and asked for chunk by chunk.
//!
//! A replica that is far behind fetches the leader's state; one that was found wrong fetches that of any replica which is right.

use super::Partition;
use crate::mailboxes::{LendAnswer, LendCall, Opened};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::NodeId;
use trandb_cluster::catch_up::Sending;
use trandb_cluster::mvcc::StoredVersion;
use trandb_cluster::raft::MembershipAt;
use trandb_runtime::fault::reach;

/// Bytes of a chunk: some 500 small values, which take well below a millisecond of either side. It holds one
/// version at least, so 4 MiB values make larger ones.
const CHUNK_BYTES: usize = 64 << 10;

/// Loans at once. Beyond it a borrower is refused, and comes again.
const LOANS_MAX: usize = 2;

/// How long a borrower may be silent before its loan ends: it keeps versions from being forgotten.
const IDLE_MAX: Duration = Duration::from_secs(30);

/// How long entries behind a state that was lent are kept for its borrower, which has to write it before it can go on from there.
const KEPT_FOR: Duration = Duration::from_secs(10);

/// The loans of a replica.
#[derive(Debug, Default)]
pub(super) struct Loans {
    open: BTreeMap<u64, Loan>,
    given: u64,
    /// The log indices of loans that were closed, and when.
    closed: VecDeque<(Instant, u64)>,
}

#[derive(Debug)]
struct Loan {
    by: NodeId,
    /// The frozen state's log index.
    index: u64,
    used: Instant,
    sending: Sending,
}

impl Loans {
    /// The state was replaced, and what was frozen in it is gone.
    pub(super) fn forget(&mut self) {
        self.open.clear();
    }

    /// The first state whose borrower needs the entries behind it.
    pub(super) fn needed_from(&mut self) -> Option<u64> {
        while self.closed.pop_front_if(|(closed, _)| closed.elapsed() >= KEPT_FOR).is_some() {}
        let open = self.open.values().map(|loan| loan.index);
        open.chain(self.closed.iter().map(|(_, index)| *index)).min()
    }
}

impl Partition {
    /// Answers a borrower.
    pub(super) fn lend(&mut self, call: LendCall) -> Result<LendAnswer, String> {
        match call {
            LendCall::Open { by } => self.open_loan(by),
            LendCall::Chunk { loan, after } => {
                let unknown = || format!("there is no snapshot transfer {loan} of {}", self.id);
                let open = self.loans.open.get_mut(&loan).ok_or_else(unknown)?;
                open.used = Instant::now();
                let (index, sending) = (open.index, open.sending);
                let (versions, resume) =
                    self.state(|state| state.snapshot_chunk(index, after.as_ref(), CHUNK_BYTES));
                reach("snapshot-going");
                let bytes: usize = versions.iter().map(StoredVersion::weight).sum();
                let labels = [("partition", self.id.0.to_string())];
                metrics::counter!("trandb_raft_snapshot_sent_bytes_total", &labels).increment(bytes as u64);
                let rest_ms = self.context.lending.sent(sending, bytes).as_millis() as u64;
                Ok(LendAnswer::Chunk { versions, resume, rest_ms })
            }
            LendCall::Close { loan } => {
                if let Some(loan) = self.loans.open.remove(&loan) {
                    self.state(|state| state.unpin_snapshot(loan.index));
                    self.context.lending.ended(loan.sending);
                    self.loans.closed.push_back((Instant::now(), loan.index));
                }
                Ok(LendAnswer::Closed)
            }
        }
    }

    fn open_loan(&mut self, by: NodeId) -> Result<LendAnswer, String> {
        if !self.is_sound() {
            return Err(format!("{} on {} has itself diverged", self.id, self.context.node));
        }
        // A borrower that begins anew has died over the last one.
        self.end_loans(|loan| loan.by == by);
        if self.loans.open.len() >= LOANS_MAX {
            return Err(format!("{} is already sending {LOANS_MAX} snapshots, the limit", self.id));
        }
        let (header, at) = self.core(|core| {
            let header = core.state_mut().pin_snapshot();
            let group = core.group();
            (header, MembershipAt { id: group.applied(), membership: group.membership().clone() })
        });
        if at.id.index == 0 {
            return Err(format!("{} is empty", self.id));
        }
        let sending = self.context.lending.begin(self.id, by);
        self.loans.given += 1;
        let loan = self.loans.given;
        self.loans.open.insert(loan, Loan { by, index: header.index, used: Instant::now(), sending });
        Ok(LendAnswer::Opened(Box::new(Opened { loan, header, at })))
    }

    /// Ends loans whose borrowers are gone.
    pub(super) fn end_idle_loans(&mut self) {
        self.end_loans(|loan| loan.used.elapsed() >= IDLE_MAX);
    }

    fn end_loans(&mut self, which: impl Fn(&Loan) -> bool) {
        let ended: Vec<_> = self.loans.open.extract_if(.., |_, loan| which(loan)).collect();
        for (_, loan) in ended {
            self.state(|state| state.unpin_snapshot(loan.index));
        }
    }
}
