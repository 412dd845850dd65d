//! The node that forwards work: it chooses the leader, waits for the reply, and recovers from its loss.

use super::{Forwarder, PROGRESS_INTERVAL};
use crate::context::{PendingCall, Routes};
use crate::mailboxes::{COORDINATORS, CoordinatorsMessage};
use crate::txn::{TxnIds, Txns};
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_backend::{ForwardedStatement, Leader, RequestContext};
use trandb_cluster::access::SignedIn;
use trandb_cluster::calls::{ForwardCall, Forwarded, Work};
use trandb_cluster::settings::FORWARDING;
use trandb_cluster::txn::TxnOutcome;
use trandb_cluster::txn::commit::RETRY_MAX;
use trandb_cluster::wire::TraceContext;
use trandb_cluster::{EncodedKey, Error, ErrorCode, PartitionId, Timestamp, TxnId};
use trandb_runtime::fault::{Planted, is_planted};
use trandb_runtime::telemetry::current_trace_context;

/// The deadline of the call itself. The leader's silence ends it much earlier.
const CALL_MAX: Duration = Duration::from_secs(24 * 3600);

/// How long a leader may be silent before its work is abandoned.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// The same once it has lost its leadership. A node that has only handed it over still reports its progress.
const DEPOSED_SILENCE_MAX: Duration = Duration::from_millis(400);

/// How long the oracle may take to issue a transaction ID. The work then runs here.
const ID_WAIT_MAX: Duration = Duration::from_secs(1);

/// How long a cancelled statement still waits for its leader, and then for its outcome.
const CANCELLED_WAIT_MAX: Duration = Duration::from_secs(1);

/// The pause between two failed inquiries.
const INQUIRY_PAUSE: Duration = Duration::from_millis(50);

/// How forwarded work has ended.
pub(super) enum Ended {
    Replied(Forwarded),
    /// The reply was lost, and the partitions know of the commit.
    Recovered(TxnId, Timestamp, Option<Bytes>),
    /// The work has had no effect, and never will.
    NotExecuted,
}

/// These limits count for each node. At the leader, the user's connections to all nodes would share one.
fn has_limits(routes: &Routes, user: Option<SignedIn>) -> bool {
    let about = user.and_then(|signed| routes.table.rules().about(signed.user));
    about.is_some_and(|(_, limits)| !limits.rate().is_unlimited() || limits.memory_bytes.is_some())
}

impl Forwarder<'_> {
    /// The node that leads all of these partitions, if work may be forwarded to it.
    pub(super) fn leader_of(
        self,
        routes: &Routes,
        mut partitions: impl Iterator<Item = Option<PartitionId>>,
    ) -> Option<Leader> {
        let partition = partitions.next()??;
        let node = routes.leader(partition).filter(|node| *node != self.context.node)?;
        let system = self.context.system();
        let is_usable = system.layout.settings.is_on(FORWARDING)
            && !routes.stopping.contains(&node)
            && !routes.full.contains(&node)
            && routes.table.rules().check_writable().is_ok();
        let leads_all =
            is_usable && partitions.all(|other| other.and_then(|id| routes.leader(id)) == Some(node));
        leads_all.then_some(Leader { node, partition })
    }

    /// See [`trandb_backend::RemoteSql::sole_leader`].
    pub(crate) fn leader_of_keyspaces(
        self,
        keyspaces: &mut dyn Iterator<Item = &str>,
        user: Option<SignedIn>,
    ) -> Option<Leader> {
        let routes = self.context.routes.borrow().clone();
        let table = &routes.table;
        let keyspaces = keyspaces.filter_map(|name| table.keyspace(Some(name)).ok());
        self.leader_of(&routes, keyspaces.flat_map(|id| table.map().partitions_of(id)).map(Some))
            .filter(|_| !has_limits(&routes, user))
    }

    /// See [`trandb_backend::RemoteSql::key_leader`].
    pub(crate) fn leader_of_key(self, keyspace: &str, key: &[u8], user: Option<SignedIn>) -> Option<Leader> {
        let routes = self.context.routes.borrow().clone();
        let key = EncodedKey::from_parts(routes.table.keyspace(Some(keyspace)).ok()?, key);
        self.leader_of(&routes, std::iter::once(routes.table.partition_of(&key)))
            .filter(|_| !has_limits(&routes, user))
    }

    /// See [`trandb_backend::RemoteSql::forward`].
    pub(crate) async fn forward_statement(
        self,
        leader: Leader,
        statement: ForwardedStatement,
    ) -> Result<Option<Bytes>, Error> {
        let ForwardedStatement { request, may_write, is_cancelled } = statement;
        let (weight, trace) = (request.len(), current_trace_context());
        match self
            .forward_work(leader, (Work::Statement(request), trace), weight, may_write, Some(is_cancelled))
            .await?
        {
            Ended::Replied(Forwarded::Statement(result)) | Ended::Recovered(_, _, Some(result)) => {
                Ok(Some(result))
            }
            Ended::Replied(Forwarded::Batch(_)) => {
                Err(Error::unknown("unexpected response to a forwarded statement"))
            }
            Ended::Recovered(txn, _, None) => Err(result_lost(txn)),
            Ended::NotExecuted => Ok(None),
        }
    }

    /// Runs work at a leader, at most once. Fails only with `unknown`.
    pub(super) async fn forward_work(
        self,
        leader: Leader,
        (work, trace): (Work, Option<TraceContext>),
        weight: usize,
        may_write: bool,
        is_cancelled: Option<Arc<AtomicBool>>,
    ) -> Result<Ended, Error> {
        let (context, is_batch) = (self.context, matches!(work, Work::Batch { .. }));
        if !self.is_still_leader(leader) {
            return Ok(Ended::NotExecuted);
        }
        let txn = match may_write {
            true => match self.unique_timestamp().await {
                Ok(begin) => Some(TxnId { begin, node: leader.node }),
                Err(_) => return Ok(Ended::NotExecuted),
            },
            false => None,
        };

        let (call, epoch) = (context.random.next_u64(), self.context.routes.borrow().table.epoch());
        let pending = context.transactions.forwarding.register(call, is_cancelled.clone());
        let is_cancelled = || is_cancelled.as_ref().is_some_and(|flag| flag.load(Ordering::Relaxed));
        let anchor = txn.and(Some(leader.partition));
        let call = Box::new(ForwardCall { origin: self.context.node, call, epoch, txn, anchor, work, trace });
        let make = |reply| CoordinatorsMessage::Forward(call, reply);
        let reply = tokio::select! {
            biased;
            reply = context.hub.call(leader.node, COORDINATORS, CALL_MAX, weight, make) => Some(reply),
            () = self.until_silent(leader, &pending, &is_cancelled) => None,
        };

        let (outcome, ended) = match reply {
            Some(Ok(Ok(response))) => ("answered", Ok(Ended::Replied(response))),
            Some(Ok(Err(error))) if error.code != ErrorCode::Unknown => ("declined", Ok(Ended::NotExecuted)),
            Some(Err(error)) if error.is_undelivered() => ("declined", Ok(Ended::NotExecuted)),
            _ => match Box::pin(self.recover(txn, anchor, pending.abandon(), &is_cancelled)).await {
                Ok(Ended::NotExecuted) => ("aborted", Ok(Ended::NotExecuted)),
                Ok(recovered) => ("recovered", Ok(recovered)),
                Err(error) => ("unknown", Err(error)),
            },
        };
        let kind = if is_batch { "batch" } else { "statement" };
        metrics::counter!("trandb_txn_forwarded_total", "kind" => kind, "outcome" => outcome).increment(1);
        ended
    }

    async fn unique_timestamp(self) -> Result<Timestamp, Error> {
        match TxnIds::of(self.kv).spare_timestamp() {
            Some(timestamp) => Ok(timestamp),
            None => self.kv.timestamp(&RequestContext::until(Instant::now() + ID_WAIT_MAX)).await,
        }
    }

    fn is_still_leader(self, leader: Leader) -> bool {
        self.context.routes.borrow().leader(leader.partition) == Some(leader.node)
    }

    async fn until_silent(
        self,
        leader: Leader,
        pending: &PendingCall<'_>,
        is_cancelled: &(dyn Fn() -> bool + Sync),
    ) {
        loop {
            sleep(PROGRESS_INTERVAL).await;
            let limit = match self.is_still_leader(leader) {
                true if is_cancelled() => CANCELLED_WAIT_MAX + self.context.hub.round_trip(),
                true => SILENCE_MAX,
                false => DEPOSED_SILENCE_MAX,
            };
            if pending.last_contact().is_none_or(|at| at.elapsed() >= limit) {
                return;
            }
        }
    }

    /// Finds the outcome of work whose reply is lost. If it has not committed, it no longer can.
    async fn recover(
        self,
        txn: Option<TxnId>,
        named: Option<PartitionId>,
        (delivered, reported): (Option<Bytes>, Option<PartitionId>),
        is_cancelled: &(dyn Fn() -> bool + Sync),
    ) -> Result<Ended, Error> {
        let Some(txn) = txn.filter(|_| !is_planted(Planted::ForwardedRunsTwice)) else {
            return Ok(Ended::NotExecuted);
        };
        let cancelled = async {
            while !is_cancelled() {
                sleep(PROGRESS_INTERVAL).await;
            }
            sleep(CANCELLED_WAIT_MAX).await;
        };
        tokio::select! {
            biased;
            ended = self.find_outcome(txn, reported.or(named), delivered) => ended,
            () = cancelled => Err(Error::unknown_outcome(txn, "the statement was canceled while its leader was unreachable")),
        }
    }

    async fn find_outcome(
        self,
        txn: TxnId,
        anchor: Option<PartitionId>,
        delivered: Option<Bytes>,
    ) -> Result<Ended, Error> {
        let request = RequestContext::until(Instant::now() + RETRY_MAX);
        loop {
            match Txns::of(self.kv).inquire_with_result(txn, anchor, &request).await {
                // It has only validated its reads.
                Ok((TxnOutcome::Committed(_), Some(result))) if result.is_empty() => {
                    return Ok(Ended::NotExecuted);
                }
                Ok((TxnOutcome::Committed(at), result)) => {
                    return Ok(Ended::Recovered(txn, at, result.or(delivered)));
                }
                Ok((TxnOutcome::Aborted(_), _)) => return Ok(Ended::NotExecuted),
                Ok((TxnOutcome::Open | TxnOutcome::Unknown, _)) => {
                    return Err(Error::unknown_outcome(txn, "it is no longer retained"));
                }
                Err(error) if Instant::now() + INQUIRY_PAUSE >= request.deadline => {
                    return Err(Error::unknown_outcome(txn, &error.message));
                }
                Err(_) => sleep(INQUIRY_PAUSE).await,
            }
        }
    }
}

/// Results are retained for at least a minute, so only a node that was paused for longer finds none.
pub(super) fn result_lost(txn: TxnId) -> Error {
    Error::unknown(format!("transaction {txn} has committed, but its result is no longer retained"))
}
