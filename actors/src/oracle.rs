//! The node's oracle: timestamps for everyone on this node, and on the system group's leader for all nodes.
//!
//! On the leader's own node, most take them without asking the actor ([`NodeContext::timestamps_now`]). Requests that come while an answer
//! is on its way are gathered into the next one.

use crate::context::{NodeContext, propose};
use crate::mailboxes::{GrantCall, GrantSink, LocalOracle, OracleMessage};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::oracle::{GRANT_MAX, Grant};
use trandb_cluster::system::{SystemApplied, SystemCommand};
use trandb_cluster::{Error, NodeId, PartitionId, Timestamp};
use trandb_runtime::fault::{pace, reach};

/// Requests that may wait at once; beyond it `overloaded`.
const WAITING_MAX: usize = 65_536;

/// How long the system leader is given to answer.
const REMOTE_DEADLINE: Duration = Duration::from_millis(500);

/// How long a request may wait for a system leader before it is refused.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Round trips by which both deadlines grow: to the leader, for its confirmation, and for two reservations.
const ROUND_TRIPS: u32 = 4;

/// How long after a failed attempt the next one is made.
const RETRY: Duration = Duration::from_millis(10);

struct Waiter {
    count: u64,
    /// The uptime at which the request arrived.
    since: Duration,
    sink: GrantSink,
}

/// The actor. See the module.
pub(crate) struct OracleActor;

/// What the actor owns.
pub(crate) struct OracleState {
    context: Arc<NodeContext>,
    me: ActorRef<OracleMessage>,
    waiting: VecDeque<Waiter>,
    /// Waiters whose timestamps the system leader was asked for.
    asked: Vec<Waiter>,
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
            asked: Vec::new(),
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
            OracleMessage::Grant(call, reply) => {
                let sink: GrantSink = Box::new(move |grant| {
                    reach("granted");
                    reply.send(grant.map_err(|error| error.message));
                });
                if !(1..=GRANT_MAX).contains(&call.count) {
                    let asked = call.count;
                    sink(Err(Error::invalid(format!(
                        "{asked} timestamps at once, the limit is {GRANT_MAX}"
                    ))));
                    return Ok(());
                }
                let grant = oracle.context.issue(call.count, None);
                if grant != Grant::NotLeader {
                    reach("grant");
                }
                match grant {
                    Grant::Ready { first } => sink(Ok(first)),
                    Grant::Reserve { .. } | Grant::Wait => oracle.want(call.count, sink),
                    // Only the leader answers a peer; anyone else would lead it in circles.
                    Grant::NotLeader => {
                        sink(Err(Error::unavailable("this node does not lead the system group")))
                    }
                }
            }
            OracleMessage::Local(LocalOracle::Want { count, sink }) => oracle.want(count, sink),
            OracleMessage::Local(LocalOracle::Answered(count, answer)) => oracle.answered(count, answer),
            OracleMessage::Local(LocalOracle::Reserved(result)) => {
                let took = oracle.reserving.take().map_or(Duration::ZERO, |since| since.elapsed());
                reach("reserved");
                match result {
                    Ok((from, until)) => oracle.context.timestamps_reserved(from, until, took),
                    Err(error) => {
                        tracing::debug!(error, "no timestamp window was reserved");
                        // A leader that is handing over refuses at once, for as long as its lease lasts: to try again
                        // at once would keep this node busy with nothing else.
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
    fn want(&mut self, count: u64, sink: GrantSink) {
        if self.waiting.len() >= WAITING_MAX {
            sink(Err(Error::overloaded(format!("{WAITING_MAX} requests wait for timestamps, the limit"))));
            return;
        }
        self.waiting.push_back(Waiter { count, since: self.context.now(), sink });
        self.work();
    }

    /// Serves who waits: from the window, or by asking the leader.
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
                    return self.ask_leader();
                }
            }
        }
    }

    /// Has the leadership confirmed once for all requests that arrived since the last time.
    fn confirm(&mut self) {
        if self.waiting.back().is_some_and(|waiter| waiter.since > self.confirmed_at) {
            self.confirmed_at = self.context.now();
            self.context.confirm_system_leadership();
        }
    }

    fn reserve(&mut self, until: Timestamp) {
        if self.reserving.is_some() {
            return;
        }
        self.reserving = Some(Instant::now());
        reach("reserving");
        let (context, me) = (self.context.clone(), self.me.clone());
        tokio::spawn(async move {
            let result = match propose(&context, SystemCommand::ReserveTimestamps { until }).await {
                Ok(SystemApplied::Reserved { from, until }) => Ok((from, until)),
                Ok(other) => Err(format!("unexpected result of a timestamp reservation: {other:?}")),
                Err(why) => Err(why),
            };
            let _ = me.cast(OracleMessage::Local(LocalOracle::Reserved(result)));
        });
    }

    fn ask_leader(&mut self) {
        if !self.asked.is_empty() {
            return;
        }
        let leader = self.context.leader(PartitionId::SYSTEM).filter(|&leader| leader != self.context.node);
        let Some(leader) = leader else {
            self.retry_later();
            return;
        };
        // As many as may be asked for at once; the rest goes with the next question.
        let mut room = GRANT_MAX;
        while let Some(waiter) = self.waiting.front()
            && (waiter.count <= room || self.asked.is_empty())
        {
            room = room.saturating_sub(waiter.count);
            self.asked.extend(self.waiting.pop_front());
        }
        let count = self.asked.iter().map(|waiter| waiter.count).sum();
        let (hub, me) = (self.context.hub.clone(), self.me.clone());
        tokio::spawn(async move {
            let answer = ask(&hub, leader, count).await;
            let _ = me.cast(OracleMessage::Local(LocalOracle::Answered(count, answer)));
        });
    }

    fn answered(&mut self, count: u64, answer: Result<Timestamp, String>) {
        let asked = std::mem::take(&mut self.asked);
        match answer {
            Ok(first) => {
                let mut next = first;
                for waiter in asked {
                    (waiter.sink)(Ok(next));
                    next = next.plus(waiter.count);
                }
                debug_assert_eq!(next, first.plus(count));
                self.work();
            }
            Err(error) => {
                tracing::debug!(error, "the system group's leader issued no timestamps");
                for waiter in asked.into_iter().rev() {
                    self.waiting.push_front(waiter);
                }
                self.retry_later();
            }
        }
    }

    /// Refuses who has waited too long and tries again soon for the others.
    fn retry_later(&mut self) {
        let (now, wait_max) = (self.context.now(), WAIT_MAX + self.context.hub.round_trip() * ROUND_TRIPS);
        while self.waiting.front().is_some_and(|waiter| now > waiter.since + wait_max) {
            let waiter = self.waiting.pop_front().expect("just seen");
            (waiter.sink)(Err(Error::unavailable("the system group has no leader to issue timestamps")));
        }
        if !self.waiting.is_empty() && !std::mem::replace(&mut self.retrying, true) {
            self.me.send_after(RETRY, || OracleMessage::Local(LocalOracle::Retry));
        }
    }
}

async fn ask(hub: &trandb_runtime::peer::PeerHub, leader: NodeId, count: u64) -> Result<Timestamp, String> {
    let make = |reply| OracleMessage::Grant(GrantCall { count }, reply);
    match hub.call(leader, "oracle", REMOTE_DEADLINE + hub.round_trip() * ROUND_TRIPS, 64, make).await {
        Ok(answer) => answer,
        Err(error) => Err(format!("{leader}: {error}")),
    }
}
