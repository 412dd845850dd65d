//! The coordinator of one open transaction: does its operations one after the other, and ends it.

use super::locks::Siblings;
use super::queued_lock::QueuedLock;
use super::storage::{ClusterStorage, SnapshotKeyspaces};
use super::trace::phase;
use super::{commit, ops};
use crate::context::Handle;
use crate::context::Held;
use crate::context::NodeContext;
use crate::context::OpenSnapshot;
use crate::context::{Idle, Over};
use crate::database::{Database, RequestContext};
use crate::mailboxes::SessionMessage;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::sync::Arc;
use std::time::Duration;
use trandb_backend::Resources as _;
use trandb_cluster::access::UserId;
use trandb_cluster::limits::TXN_LIFE_MS_MAX;
use trandb_cluster::txn::{Coordinator, DEADLOCK, Isolation, TxnOp, TxnOutcome, TxnResponse, TxnWrite};
use trandb_cluster::{EncodedKey, Error, ErrorCode, Timestamp, TxnId};

/// The reason that is recorded for an abort by the client.
const ABORTED_BY_CLIENT: &str = "its client aborted it";

pub(super) struct CoordinatorActor;

pub(super) struct Session {
    context: Arc<NodeContext>,
    database: Database,
    core: Coordinator,
    keyspaces: SnapshotKeyspaces,
    /// The lock request that timed out last, unless another request has followed it.
    queued: Option<QueuedLock>,
    idle: Arc<Idle>,
    began_ms: u64,
    /// Its part of what the user who began it may hold.
    held: Option<(UserId, Held)>,
    /// Held for its effect.
    _snapshot: OpenSnapshot,
}

/// Begins a transaction on this node.
///
/// # Errors
/// `overloaded` when too many are open, `unavailable` without a timestamp.
pub(crate) async fn begin(
    database: &Database,
    isolation: Isolation,
    read_only: bool,
    at: Option<Timestamp>,
    idle_timeout: Duration,
    request: &RequestContext,
) -> Result<(TxnId, Timestamp), Error> {
    let context = &database.context;
    // A job has one transaction at a time, which clients must not crowd out.
    let open_max = if database.is_job { usize::MAX } else { context.config.txn.open_max as usize };
    context.transactions.reserve(open_max)?;
    let begun = start(context, database, isolation, read_only, at, idle_timeout, request).await;
    match begun {
        Ok((txn, read_at, handle)) => {
            context.transactions.begun(Some((txn, handle)));
            Ok((txn, read_at))
        }
        Err(error) => {
            context.transactions.begun(None);
            Err(error)
        }
    }
}

async fn start(
    context: &Arc<NodeContext>,
    database: &Database,
    isolation: Isolation,
    read_only: bool,
    at: Option<Timestamp>,
    idle_timeout: Duration,
    request: &RequestContext,
) -> Result<(TxnId, Timestamp, Handle), Error> {
    let (span, inner) = phase("txn begin", context.node, None, request);
    let begin = database.timestamp(&inner).await?;
    let read_at = at.unwrap_or(begin);
    if read_at > begin {
        return Err(Error::invalid(format!("{read_at} is in the future, the current timestamp is {begin}")));
    }
    let txn = TxnId { begin, node: context.node };
    let snapshot = OpenSnapshot::new(context.clone(), txn, read_at);
    span.record("txn", tracing::field::display(txn));
    let bounds = database.transaction_bounds();
    let core = Coordinator::new(txn, isolation, read_only, read_at).with_bounds(bounds);
    let stopped = || Error::unavailable("the node's coordinators are not running");
    let supervisor = context.coordinators.load().as_ref().as_ref().ok_or_else(stopped)?.get_cell();
    let idle = Arc::new(Idle::new(idle_timeout, context.uptime_ms()));
    let owner = request.user.map(|signed| signed.user);
    let held = owner.map(|user| (user, context.meters.hold(user)));
    let own = Database { is_job: database.is_job, ..Database::new(context.clone()) };
    let arguments = (own, core, idle.clone(), snapshot, held);
    let (actor, _task) =
        Actor::spawn_linked(None, CoordinatorActor, arguments, supervisor).await.map_err(|_| stopped())?;
    Ok((txn, read_at, Handle { actor, idle, owner, is_sql: database.is_sql }))
}

impl Actor for CoordinatorActor {
    type Msg = SessionMessage;
    type State = Session;
    type Arguments = (Database, Coordinator, Arc<Idle>, OpenSnapshot, Option<(UserId, Held)>);

    async fn pre_start(
        &self,
        _me: ActorRef<SessionMessage>,
        (database, core, idle, snapshot, held): Self::Arguments,
    ) -> Result<Session, ActorProcessingErr> {
        let context = database.context.clone();
        let began_ms = context.uptime_ms();
        let keyspaces = SnapshotKeyspaces::new(&database, &core);
        Ok(Session {
            context,
            database,
            core,
            keyspaces,
            queued: None,
            idle,
            began_ms,
            held,
            _snapshot: snapshot,
        })
    }

    async fn handle(
        &self,
        me: ActorRef<SessionMessage>,
        message: SessionMessage,
        session: &mut Session,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            SessionMessage::Op(op, request, reply) => {
                session.idle.asked(session.context.uptime_ms());
                // Nobody waits for it any more: to do it all the same could surprise whoever asked again.
                if reply.is_closed() {
                    return Ok(());
                }
                // After a deadlock SQL releases locks by itself, and may go on from a savepoint.
                let survives_deadlock = matches!(*op, TxnOp::Sql(_));
                let result = session.run(*op, &request).await;
                if let Some((_, held)) = &mut session.held {
                    held.set(session.core.bytes());
                }
                session.idle.answered(session.context.uptime_ms());
                // It gave way in a deadlock, and those that wait for what it holds go on; or its snapshot is gone.
                if let Err(error) = &result
                    && error.code == ErrorCode::Conflict
                    && !(survives_deadlock && error.message.starts_with(DEADLOCK))
                {
                    session.end(&me, Some(TxnOutcome::Aborted(error.message.clone()))).await;
                }
                let chose_past = session.core.reads_chosen_past();
                let _ = reply
                    .send(result.map_err(|error| if chose_past { error.of_chosen_past() } else { error }));
            }
            SessionMessage::Commit(request, reply) => {
                let result = match session.stop_queued().await {
                    Ok(_) => commit::commit(&session.database, &session.core, false, &request).await,
                    Err(error) => Err(commit::Failed { aborted: Some(error.message.clone()), error }),
                };
                let outcome = match &result {
                    Ok(at) => Some(TxnOutcome::Committed(*at)),
                    Err(failed) => failed.aborted.clone().map(TxnOutcome::Aborted),
                };
                session.end(&me, outcome).await;
                let _ = reply.send(result.map(TxnOutcome::Committed).map_err(|failed| failed.error));
            }
            SessionMessage::Abort(reply) => {
                let outcome = TxnOutcome::Aborted(ABORTED_BY_CLIENT.into());
                session.end(&me, Some(outcome.clone())).await;
                metrics::counter!("trandb_txn_aborts_total", "cause" => "client").increment(1);
                let _ = reply.send(outcome);
            }
            SessionMessage::Idle => session.give_up_if_idle(&me).await,
        }
        Ok(())
    }

    async fn post_stop(
        &self,
        _me: ActorRef<SessionMessage>,
        session: &mut Session,
    ) -> Result<(), ActorProcessingErr> {
        // Stopped from outside, with the node: nothing was committed.
        let _ = session.stop_queued().await;
        session.context.transactions.end(session.core.txn(), None);
        session.database.release_locks(session.core.txn());
        Ok(())
    }
}

impl Session {
    /// Executes an operation, unless the client aborts the transaction meanwhile.
    async fn run(&mut self, op: TxnOp, request: &RequestContext) -> Result<TxnResponse, Error> {
        self.has_room(&op)?;
        let queued = self.stop_queued().await?;
        if op == TxnOp::Statement && self.core.wants_statement_snapshots() {
            self.keyspaces = SnapshotKeyspaces::new(&self.database, &self.core);
        }
        let mut storage =
            ClusterStorage { database: &self.database, request, keyspaces: &mut self.keyspaces };
        let wanted = match &op {
            TxnOp::Lock(key) | TxnOp::GetForUpdate(key) => ops::encode(&mut storage, key).ok(),
            _ => None,
        };
        if let Some(key) = queued.filter(|key| wanted.as_ref() != Some(key)) {
            let held = self.core.lock_of(&key);
            self.database.lower_locks(self.core.txn(), vec![(key, held)], request).await;
        }

        let _siblings = Siblings::of(&self.context, self.core.txn(), &op);
        let result = tokio::select! {
            biased;
            result = ops::run(&mut storage, &mut self.core, op) => result,
            () = self.idle.aborted.notified() => {
                metrics::counter!("trandb_txn_aborts_total", "cause" => "client").increment(1);
                self.database.release_interrupted_locks(self.core.txn());
                Err(Error::conflict(ABORTED_BY_CLIENT))
            }
        };
        if let (Some(key), Err(Error { code: ErrorCode::Unavailable, .. })) = (wanted, &result) {
            self.queued = Some(QueuedLock::start(&self.database, &self.core, key));
        }
        result
    }

    /// See [`QueuedLock::stop`].
    async fn stop_queued(&mut self) -> Result<Option<EncodedKey>, Error> {
        match self.queued.take() {
            Some(queued) => queued.stop().await.map(Some),
            None => Ok(None),
        }
    }

    async fn end(&mut self, me: &ActorRef<SessionMessage>, outcome: Option<TxnOutcome>) {
        // Otherwise it could ask for its lock after the release.
        let _ = self.stop_queued().await;
        // Its room is free before its client hears of the end: the next transaction may need it at once.
        self.held = None;
        self.context.transactions.end(self.core.txn(), outcome);
        self.database.release_locks(self.core.txn());
        me.stop(None);
    }

    /// Whether the user who began it may hold what an operation adds.
    fn has_room(&self, op: &TxnOp) -> Result<(), Error> {
        let Some((user, held)) = &self.held else { return Ok(()) };
        let rules = self.database.rules();
        let Some((name, max)) =
            rules.about(*user).and_then(|(name, limits)| Some((name, limits.memory_bytes?)))
        else {
            return Ok(());
        };
        let adds = match op {
            TxnOp::Write(write) => write.weight(),
            TxnOp::Writes(writes) => writes.iter().map(TxnWrite::weight).sum(),
            _ => 0,
        };
        if (held.by_user() + adds) as u64 <= max {
            return Ok(());
        }
        Err(Error::overloaded(format!(
            "the open transactions of the user {name} are limited to {max} bytes on {}: end one, and try again",
            self.context.node
        )))
    }

    async fn give_up_if_idle(&mut self, me: &ActorRef<SessionMessage>) {
        let now_ms = self.context.uptime_ms();
        let (cause, why) = if now_ms.saturating_sub(self.began_ms) > TXN_LIFE_MS_MAX {
            ("too_old", format!("it was open for longer than {} s", TXN_LIFE_MS_MAX / 1000))
        } else {
            match self.idle.over(now_ms) {
                None => return,
                Some(Over::Idle(limit)) => ("idle", format!("it was idle for longer than {limit:?}")),
                Some(Over::Left(limit)) => {
                    ("left", format!("its client's connection ended, and it was idle for {limit:?}"))
                }
            }
        };
        metrics::counter!("trandb_txn_aborts_total", "cause" => cause).increment(1);
        self.end(me, Some(TxnOutcome::Aborted(why))).await;
    }
}
