//! A leader's queries to the nodes of lock holders, and their responses: which locks they hold, and which holders have ended.
//!
//! A node that does not answer loses all of its locks, in every partition.

use super::Locks;
use crate::context::{GATHER_MAX, Gathered, follow_map};
use crate::mailboxes::{COORDINATORS, CoordinatorsMessage, LockOperation};
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_backend::RequestContext;
use trandb_cluster::calls::{ClaimsAnswer, ClaimsCall, HoldersAnswer, HoldersCall};
use trandb_cluster::txn::{ClaimPage, LOCK_SILENCE_MS_MAX, by_precedence};
use trandb_cluster::{NodeId, PartitionId, Timestamp, TxnId};
use trandb_replica::LockCheck;

/// How long a node may be silent.
const SILENCE_MAX: Duration = Duration::from_millis(LOCK_SILENCE_MS_MAX);

/// How long a new leader waits for a link to a node that is not known to be down.
const LINK_MAX: Duration = Duration::from_millis(100);

/// Between two attempts to reach a node or the system group.
const RETRY: Duration = Duration::from_millis(25);

/// If a timeout fires this late, this process was frozen, and the other node may not be at fault.
const LATE_MAX: Duration = Duration::from_millis(500);

/// How long a request that must not wait for locks asks whether their holders have ended, besides the round trips.
const PROBE_MAX: Duration = Duration::from_millis(500);

fn count_orphans(count: usize) {
    if count > 0 {
        metrics::counter!("trandb_txn_orphans_total", "held" => "locks").increment(count as u64);
    }
}

impl Locks<'_> {
    /// The first timestamp of this process.
    async fn started(self) -> Option<Timestamp> {
        if self.context.time.granted.first().is_none() {
            self.kv.timestamp(&RequestContext::until(Instant::now() + GATHER_MAX / 2)).await.ok()?;
        }
        self.context.time.granted.first()
    }

    /// Returns a page of this node's lock claims to a new leader.
    pub(crate) async fn local_claim_page(self, call: &ClaimsCall) -> ClaimsAnswer {
        let started = self.started().await?;
        follow_map(self.context, call.partition).await.then(|| {
            let revoked_before = self.context.revocations().before(self.context.node);
            let held = &mut self.context.transactions.locking().held;
            (started, held.report_page((call.partition, call.term), call.from.as_ref(), revoked_before))
        })
    }

    /// Responds to a leader's check with the transactions that no longer hold locks.
    pub(crate) async fn local_ended_holders(self, txns: &[TxnId]) -> HoldersAnswer {
        let started = self.started().await?;
        let locking = self.context.transactions.locking();
        Some((started, txns.iter().copied().filter(|&txn| !locking.held.has(txn)).collect()))
    }

    /// Whether this node leads a partition in a term. If so, whether it also reaches a majority.
    fn leadership(self, partition: PartitionId, term: u64) -> Option<bool> {
        let now = self.context.time.now();
        self.context.replicas.get(partition)?.core(|core| {
            let group = core.group();
            (group.leads() && group.term() == term).then(|| !group.is_cut_off(now))
        })?
    }

    /// See [`TxnResolver::gather_locks`](crate::context::TxnResolver::gather_locks).
    pub(crate) async fn gather_locks(self, partition: PartitionId, term: u64) -> Option<Gathered> {
        let others = self.context.other_nodes();
        let responses = others.chain([self.context.node]).map(|node| self.gather_from(node, partition, term));

        let (mut claims, mut spans) = (Vec::new(), Vec::new());
        for response in join_all(responses).await {
            let mut response = response?;
            claims.append(&mut response.claims);
            spans.append(&mut response.spans);
        }
        Some((by_precedence(claims), spans))
    }

    /// All locks of a node that are not revoked. It tries for as long as this node leads in the term.
    async fn gather_from(self, node: NodeId, partition: PartitionId, term: u64) -> Option<ClaimPage> {
        let began = Instant::now();
        while self.leadership(partition, term).is_some() && !self.context.lifecycle.is_stopping() {
            let requested_at = Instant::now();
            match self.claims_of(node, partition, term).await {
                Some((started, all)) => {
                    if self.revoke_earlier_processes(node, started).await.is_ok() {
                        return Some(all);
                    }
                }
                None if node == self.context.node || requested_at.elapsed() > GATHER_MAX + LATE_MAX => {}
                None if began.elapsed() < LINK_MAX && !self.context.hub.exits().is_down(node) => {}
                None => {
                    if self.revoke_node(node, || self.leadership(partition, term) == Some(true)).await.is_ok()
                    {
                        return Some(ClaimPage::default());
                    }
                }
            }
            sleep(RETRY).await;
        }
        None
    }

    /// Fetches all pages of a node's claims, and concatenates them.
    async fn claims_of(self, node: NodeId, partition: PartitionId, term: u64) -> ClaimsAnswer {
        let (mut claims, mut from) = (Vec::new(), None);
        loop {
            let call = ClaimsCall { partition, term, from };
            let (started, mut page) = if node == self.context.node {
                self.local_claim_page(&call).await?
            } else {
                let make = |reply| CoordinatorsMessage::ClaimPage(call, reply);
                self.context
                    .hub
                    .call::<_, ClaimsAnswer>(node, COORDINATORS, GATHER_MAX, 256, make)
                    .await
                    .ok()??
            };
            claims.append(&mut page.claims);
            from = page.next.take();
            if from.is_none() {
                return Some((started, ClaimPage { claims, ..page }));
            }
        }
    }

    /// Asks a node which transactions have ended. None if it does not answer.
    pub(in crate::txn) async fn ended_holders(
        self,
        node: NodeId,
        txns: &[TxnId],
        within: Duration,
    ) -> Option<Vec<TxnId>> {
        let (started, ended) = if node == self.context.node {
            self.local_ended_holders(txns).await?
        } else {
            let make = |reply| CoordinatorsMessage::EndedHolders(HoldersCall(txns.to_vec()), reply);
            self.context
                .hub
                .call::<_, HoldersAnswer>(node, COORDINATORS, within, 64 * txns.len(), make)
                .await
                .ok()??
        };
        if ended.is_empty() || self.revoke_earlier_processes(node, started).await.is_err() {
            return Some(Vec::new());
        }
        count_orphans(ended.iter().filter(|txn| txn.begin < started).count());
        Some(ended)
    }

    /// See [`TxnResolver::check_locks`](crate::context::TxnResolver::check_locks).
    pub(crate) async fn check_locks(self, partition: PartitionId, check: &LockCheck) -> Vec<TxnId> {
        let (node, until) = (check.node, Instant::now() + SILENCE_MAX);
        let is_down = loop {
            let remaining = until.saturating_duration_since(Instant::now());
            if let Some(ended) = self.ended_holders(node, &check.txns, remaining).await {
                return ended;
            }
            if node == self.context.node || Instant::now() > until + LATE_MAX {
                return Vec::new();
            }
            let is_down = self.context.hub.exits().is_down(node);
            if is_down || Instant::now() + 2 * RETRY >= until {
                break is_down;
            }
            sleep(RETRY).await;
        };

        if self.revoke_node(node, || self.leadership(partition, check.term) == Some(true)).await.is_err() {
            return Vec::new();
        }
        if is_down {
            count_orphans(check.txns.len());
        }
        check.txns.clone()
    }

    /// Releases a partition's locks of those prepared transactions that have ended. Returns whether there were any.
    pub(super) async fn release_ended(
        self,
        partition: PartitionId,
        prepared: Vec<TxnId>,
        request: &RequestContext,
    ) -> bool {
        let mut by_node = BTreeMap::<NodeId, Vec<TxnId>>::new();
        prepared.into_iter().for_each(|txn| by_node.entry(txn.node).or_default().push(txn));
        let within = PROBE_MAX + self.context.hub.round_trip() * 2;
        let mut questions = Vec::new();
        for (&node, txns) in &by_node {
            questions.push(self.ended_holders(node, txns, within));
        }

        let ended: Vec<TxnId> = join_all(questions).await.into_iter().flatten().flatten().collect();
        for &txn in &ended {
            // After an error, the next request finds the key busy or fails in the same way.
            let _ = self.kv.lock_call(partition, txn, &LockOperation::Release, request).await;
        }
        !ended.is_empty()
    }
}
