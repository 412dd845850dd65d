//! The node's oracle. It provides timestamps to this node, and on the system group's leader to all nodes.
//!
//! On the leader's own node, most callers bypass the actor ([`NodeContext::timestamps_now`]). On other nodes several calls to the leader
//! can be in flight. A request never joins a call that was sent before it arrived, because those timestamps may be too old for it.

use crate::context::{NodeContext, propose};
use crate::mailboxes::{GrantCall, GrantSink, LocalOracle, OracleMessage, Waiter};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::calls::GrantWithRevocations;
use trandb_cluster::oracle::{GRANT_MAX, Grant};
use trandb_cluster::pacer::Pacer;
use trandb_cluster::system::SystemApplied;
use trandb_cluster::timeline::TAGGED_GRANT_MAX;
use trandb_cluster::{Error, NodeId, PartitionId, Timestamp};
use trandb_runtime::fault::{pace, reach};

/// Requests that may wait at once; beyond it `overloaded`.
const WAITING_MAX: usize = 65_536;

/// Concurrent calls to the system leader, which suffice for about 200 full batches of writes.
const CALLS_MAX: usize = 64;

/// Concurrent calls that are sent however near the leader is. Its [`Pacer`] admits further ones.
const CALLS_UNPACED: usize = 2;

/// How long the system leader is given to answer.
const REMOTE_DEADLINE: Duration = Duration::from_millis(500);

/// How long a request may wait for a system leader before it is refused.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Round trips by which both deadlines grow: to the leader, for its confirmation, and for two reservations.
const ROUND_TRIPS: u32 = 4;

/// The pause after a failed attempt.
const RETRY: Duration = Duration::from_millis(10);

/// The error for a node that is too far behind to use timestamps safely.
const BEHIND: &str = "the node is behind the system group";

/// The actor. See the module.
pub(crate) struct OracleActor;

/// The actor's state.
pub(crate) struct OracleState {
    context: Arc<NodeContext>,
    me: ActorRef<OracleMessage>,
    waiting: VecDeque<Waiter>,
    /// Unanswered calls to the system leader.
    calls: usize,
    pacer: Pacer,
    /// A [`LocalOracle::Gathered`] is in the mailbox.
    is_gathering: bool,
    /// When the reservation that is under way was proposed.
    reserving: Option<Instant>,
    /// The uptime at which this node last checked whether its leadership needs confirming.
    confirmed_at: Duration,
    retrying: bool,
}

impl Actor for OracleActor {
    type Msg = OracleMessage;
    type State = OracleState;
    type Arguments = Arc<NodeContext>;

    async fn pre_start(
        &self,
        me: ActorRef<OracleMessage>,
        context: Arc<NodeContext>,
    ) -> Result<OracleState, ActorProcessingErr> {
        Ok(OracleState {
            context,
            me,
            waiting: VecDeque::new(),
            calls: 0,
            pacer: Pacer::default(),
            is_gathering: false,
            reserving: None,
            confirmed_at: Duration::ZERO,
            retrying: false,
        })
    }

    async fn handle(
        &self,
        _me: ActorRef<OracleMessage>,
        message: OracleMessage,
        oracle: &mut OracleState,
    ) -> Result<(), ActorProcessingErr> {
        pace(oracle.context.node, "oracle").await;
        match message {
            OracleMessage::Grant(call, reply) => oracle.grant(call, move |answer| {
                reply.send(
                    answer.and_then(|(first, unknown)| unknown.map_or(Ok(first), |_| Err(BEHIND.to_owned()))),
                );
            }),
            OracleMessage::GrantWithRevocations(call, reply) => {
                oracle.grant(call, move |answer| reply.send(answer))
            }
            OracleMessage::Local(LocalOracle::Want { count, sink }) => oracle.want(count, sink),
            OracleMessage::Local(LocalOracle::Answered(result)) => oracle.answered(result),
            OracleMessage::Local(LocalOracle::Gathered) => {
                oracle.is_gathering = false;
                oracle.work();
            }
            OracleMessage::Local(LocalOracle::Reserved(result)) => {
                let took = oracle.reserving.take().map_or(Duration::ZERO, |since| since.elapsed());
                reach("reserved");
                match result {
                    Ok((from, until)) => oracle.context.timestamps_reserved(from, until, took),
                    Err(error) => {
                        tracing::debug!(error, "no timestamp window was reserved");
                        // A leader that is handing over refuses immediately for as long as its lease lasts, so an immediate retry would
                        // spin.
                        oracle.retry_later();
                        return Ok(());
                    }
                }
                oracle.work();
            }
            OracleMessage::Local(LocalOracle::Retry) => {
                oracle.retrying = false;
                oracle.work();
                oracle.confirm();
            }
            OracleMessage::Local(LocalOracle::Reserve(until)) => oracle.reserve(until),
        }
        Ok(())
    }
}

impl OracleState {
    /// Serves another node.
    fn grant(&mut self, call: GrantCall, reply: impl FnOnce(GrantWithRevocations) + Send + 'static) {
        let context = self.context.clone();
        let sink: GrantSink = Box::new(move |grant| {
            reach("granted");
            // Both are read after the timestamps were issued. So these either precede them, or go to a node that enforces them.
            if call.fence < context.fence_index() {
                return reply(Err(BEHIND.to_owned()));
            }
            let unknown = Some(context.revocations()).filter(|all| all.index > call.revocations.unwrap_or(0));
            reply(grant.map(|first| (first, unknown)).map_err(|error| error.message));
        });
        if !(1..=GRANT_MAX).contains(&call.count) {
            let asked = call.count;
            return sink(Err(Error::invalid(format!(
                "{asked} timestamps at once, the limit is {GRANT_MAX}"
            ))));
        }

        let grant = self.context.issue(call.count, None);
        if grant != Grant::NotLeader {
            reach("grant");
        }
        match grant {
            Grant::Ready { first } => sink(Ok(first)),
            Grant::Reserve { .. } | Grant::Wait => self.want(call.count, sink),
            // Only the leader serves peers; forwarding could loop.
            Grant::NotLeader => sink(Err(Error::unavailable("this node does not lead the system group"))),
        }
    }

    fn want(&mut self, count: u64, sink: GrantSink) {
        if self.waiting.len() >= WAITING_MAX {
            sink(Err(Error::overloaded(format!("{WAITING_MAX} requests wait for timestamps, the limit"))));
            return;
        }
        self.waiting.push_back(Waiter { count, since: self.context.time.now(), sink });
        if self.calls == 0 {
            self.work();
        } else if !std::mem::replace(&mut self.is_gathering, true) {
            // Requests come in bursts, and the first of them should not use up the calls.
            let _ = self.me.cast(OracleMessage::Local(LocalOracle::Gathered));
        }
    }

    /// Serves the waiting requests, from the local window or through the leader.
    fn work(&mut self) {
        while let Some(waiter) = self.waiting.pop_front() {
            match self.context.issue(waiter.count, Some(waiter.since)) {
                Grant::Ready { first } => (waiter.sink)(Ok(first)),
                Grant::Reserve { until } => {
                    self.waiting.push_front(waiter);
                    return self.reserve(until);
                }
                Grant::Wait => {
                    self.waiting.push_front(waiter);
                    return self.retry_later();
                }
                Grant::NotLeader => {
                    self.waiting.push_front(waiter);
                    return self.request_from_leader();
                }
            }
        }
    }

    /// Confirms the leadership once for all requests that arrived since the last confirmation.
    fn confirm(&mut self) {
        if self.waiting.back().is_some_and(|waiter| waiter.since > self.confirmed_at) {
            self.confirmed_at = self.context.time.now();
            self.context.confirm_system_leadership();
        }
    }

    fn reserve(&mut self, until: Timestamp) {
        if self.reserving.is_some() {
            return;
        }
        self.reserving = Some(Instant::now());
        reach("reserving");
        let (context, me, command) = (self.context.clone(), self.me.clone(), self.context.reservation(until));
        tokio::spawn(async move {
            let result = match propose(&context, command).await {
                Ok(SystemApplied::Reserved { from, until }) => Ok((from, until)),
                Ok(other) => Err(format!("unexpected result of a timestamp reservation: {other:?}")),
                Err(why) => Err(why),
            };
            let _ = me.cast(OracleMessage::Local(LocalOracle::Reserved(result)));
        });
    }

    /// Sends all waiters' requests to the system leader, unless too many calls are unanswered.
    fn request_from_leader(&mut self) {
        let now = self.context.time.now();
        if self.calls >= CALLS_UNPACED && !self.pacer.admits(self.calls, now) {
            return;
        }
        let leader = self.context.leader(PartitionId::SYSTEM).filter(|&leader| leader != self.context.node);
        let Some(leader) = leader else {
            self.retry_later();
            return;
        };

        // The timestamps of one call must fit one band of a tag. Waiters beyond the last call go with the next round.
        self.pacer.sent(now);
        while self.calls < CALLS_MAX && !self.waiting.is_empty() {
            let (mut waiters, mut remaining) = (Vec::new(), TAGGED_GRANT_MAX);
            while let Some(waiter) =
                self.waiting.pop_front_if(|next| next.count <= remaining || waiters.is_empty())
            {
                remaining = remaining.saturating_sub(waiter.count);
                waiters.push(waiter);
            }
            self.calls += 1;
            let (context, me) = (self.context.clone(), self.me.clone());
            tokio::spawn(async move {
                let result = request_grant(&context, leader, waiters)
                    .await
                    .map(|()| context.time.now().saturating_sub(now));
                let _ = me.cast(OracleMessage::Local(LocalOracle::Answered(result)));
            });
        }
    }

    fn answered(&mut self, result: Result<Duration, Vec<Waiter>>) {
        self.calls -= 1;
        match result {
            Ok(took) => {
                self.pacer.answered(took);
                self.work();
            }
            Err(failed) => {
                self.waiting.extend(failed);
                self.waiting.make_contiguous().sort_by_key(|waiter| waiter.since);
                self.retry_later();
            }
        }
    }

    /// Fails the requests that have waited too long, and schedules a retry for the others.
    fn retry_later(&mut self) {
        let (now, wait_max) =
            (self.context.time.now(), WAIT_MAX + self.context.hub.round_trip() * ROUND_TRIPS);
        while self.waiting.front().is_some_and(|waiter| now > waiter.since + wait_max) {
            let waiter = self.waiting.pop_front().expect("just seen");
            (waiter.sink)(Err(Error::unavailable("the system group has no leader to issue timestamps")));
        }
        if !self.waiting.is_empty() && !std::mem::replace(&mut self.retrying, true) {
            self.me.send_after(RETRY, || OracleMessage::Local(LocalOracle::Retry));
        }
    }
}

/// Serves waiters with one call to the system leader. Returns them if it fails.
async fn request_grant(
    context: &NodeContext,
    leader: NodeId,
    waiters: Vec<Waiter>,
) -> Result<(), Vec<Waiter>> {
    let count = waiters.iter().map(|waiter| waiter.count).sum();
    let revocations = Some(context.revocations().index);
    let call = GrantCall { count, fence: context.fence_index(), revocations };
    let deadline = REMOTE_DEADLINE + context.hub.round_trip() * ROUND_TRIPS;
    let make = |reply| OracleMessage::GrantWithRevocations(call, reply);
    let answer = context.hub.call::<_, GrantWithRevocations>(leader, "oracle", deadline, 64, make).await;

    match answer.unwrap_or_else(|error| Err(format!("{leader}: {error}"))) {
        Ok((mut next, unknown)) => {
            if let Some(revocations) = unknown {
                context.receive_revocations(&revocations);
            }
            context.time.note_granted(next);
            for waiter in waiters {
                (waiter.sink)(Ok(next));
                next = next.plus(waiter.count);
            }
            Ok(())
        }
        Err(error) => {
            tracing::debug!(error, "the system group's leader issued no timestamps");
            Err(waiters)
        }
    }
}
