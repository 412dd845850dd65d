//! The node's oracle: timestamps for everyone on this node, and on the system group's leader for all nodes.
//!
//! On the leader's own node, most take them without asking the actor ([`NodeContext::timestamps_now`]). Requests that come while an answer
//! is on its way are gathered into the next one.

use crate::context::{NodeContext, propose};
use crate::mailboxes::{GrantCall, GrantSink, LocalOracle, OracleMessage};
use futures_util::future::join_all;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::oracle::{GRANT_MAX, Grant};
use trandb_cluster::system::SystemApplied;
use trandb_cluster::timeline::TAGGED_GRANT_MAX;
use trandb_cluster::{Error, NodeId, PartitionId, Timestamp};
use trandb_runtime::fault::{pace, reach};

/// Requests that may wait at once; beyond it `overloaded`.
const WAITING_MAX: usize = 65_536;

/// Concurrent calls to the system leader, which suffice for about 200 full batches of writes.
const CALLS_MAX: usize = 64;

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
    /// Waiters whose timestamps the system leader was asked for, by call.
    asked: Vec<Vec<Waiter>>,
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
                let context = oracle.context.clone();
                let sink: GrantSink = Box::new(move |mut grant| {
                    reach("granted");
                    // Checked after the timestamps were issued, so those that pass either precede the fence or go to a node that enforces it.
                    if call.fence < context.fence_index() {
                        grant = Err(Error::unavailable("the node is behind the system group"));
                    }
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
            OracleMessage::Local(LocalOracle::Answered(answers)) => oracle.answered(answers),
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

    fn ask_leader(&mut self) {
        if !self.asked.is_empty() {
            return;
        }
        let leader = self.context.leader(PartitionId::SYSTEM).filter(|&leader| leader != self.context.node);
        let Some(leader) = leader else {
            self.retry_later();
            return;
        };

        // The timestamps of one call must fit one band of a tag. Waiters beyond the last call go with the next round.
        while self.asked.len() < CALLS_MAX && !self.waiting.is_empty() {
            let (mut call, mut room) = (Vec::new(), TAGGED_GRANT_MAX);
            while let Some(waiter) = self.waiting.pop_front_if(|next| next.count <= room || call.is_empty()) {
                room = room.saturating_sub(waiter.count);
                call.push(waiter);
            }
            self.asked.push(call);
        }
        let counts: Vec<u64> =
            self.asked.iter().map(|call| call.iter().map(|waiter| waiter.count).sum()).collect();
        let (hub, me, fence) = (self.context.hub.clone(), self.me.clone(), self.context.fence_index());
        tokio::spawn(async move {
            let calls: Vec<_> =
                counts.into_iter().map(|count| ask(&hub, leader, GrantCall { count, fence })).collect();
            let answers = join_all(calls).await;
            let _ = me.cast(OracleMessage::Local(LocalOracle::Answered(answers)));
        });
    }

    fn answered(&mut self, answers: Vec<Result<Timestamp, String>>) {
        let mut failed = Vec::new();
        for (call, answer) in std::mem::take(&mut self.asked).into_iter().zip(answers) {
            match answer {
                Ok(mut next) => {
                    for waiter in call {
                        (waiter.sink)(Ok(next));
                        next = next.plus(waiter.count);
                    }
                }
                Err(error) => {
                    tracing::debug!(error, "the system group's leader issued no timestamps");
                    failed.extend(call);
                }
            }
        }
        if failed.is_empty() {
            return self.work();
        }
        for waiter in failed.into_iter().rev() {
            self.waiting.push_front(waiter);
        }
        self.retry_later();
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

async fn ask(
    hub: &trandb_runtime::peer::PeerHub,
    leader: NodeId,
    call: GrantCall,
) -> Result<Timestamp, String> {
    let make = |reply| OracleMessage::Grant(call, reply);
    match hub.call(leader, "oracle", REMOTE_DEADLINE + hub.round_trip() * ROUND_TRIPS, 64, make).await {
        Ok(answer) => answer,
        Err(error) => Err(format!("{leader}: {error}")),
    }
}
