//! The SQL sessions of a node, for `pg_stat_activity`, `pg_cancel_backend` and `pg_terminate_backend`.
//!
//! A session's process ID holds its node's number above a counter, so it is unique in the cluster and tells which node to ask.

use super::store::Source;
use crate::activity;
use crate::connection::{SessionMessage, SqlControl};
use crate::termination::Termination;
use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use futures_util::task::AtomicWaker;
use ractor::ActorRef;
use ractor::rpc::CallResult;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;
use trandb_backend::{Origin, SessionRequest};
use trandb_cluster::{Error, NodeId};
use trandb_sql::kv::translated;
use trandb_sql::session::{NodeState, Prepared, Session};
use trandb_sql::store::{Activity, Signal, WeakLock};
use trandb_sql::{Result, SqlError, state};

/// The low bits of a process ID, which count the connections of one node.
const COUNTER_BITS: u32 = 20;

/// Node numbers that fit above them. Nodes whose numbers differ by a multiple of this share their process IDs.
const NODE_SLOTS: u32 = 1 << (31 - COUNTER_BITS);

/// How long another node may take to answer. Then its sessions are left out of a list, and a signal fails.
const NODE_WAIT: Duration = Duration::from_secs(3);

/// Precedes a request about the cumulative statistics, which travels like a plan fragment. No request for a sequence begins with it.
pub(crate) const STATISTICS_REQUEST: &[u8] = &[0xc1, 0xc1];

/// How long a list waits for the release of a lock. The waiter then looks for a deadlock.
const RELEASE_WAIT: Duration = Duration::from_secs(1);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The node's workers. They keep its backend, so the SQL service may refer to them only weakly.
pub(crate) trait RunsForwarded: Send + Sync {
    /// See [`trandb_backend::SqlService::run_forwarded`].
    fn run_forwarded(
        self: Arc<Self>,
        request: Bytes,
        origin: Arc<dyn Origin>,
    ) -> BoxFuture<'static, Result<Bytes, Error>>;
}

/// The actors of a node's SQL sessions, by process ID.
#[derive(Default)]
pub struct Sessions {
    entries: Mutex<BTreeMap<i32, ActorRef<SessionMessage>>>,
    counter: AtomicU32,
    /// The locks and transactions of the forwarded statements that run here, by a number from `forwarded_counter`.
    forwarded: Mutex<BTreeMap<u32, Activity>>,
    forwarded_counter: AtomicU32,
    /// Runs forwarded statements, while the node serves clients.
    pub(crate) runner: OnceLock<Weak<dyn RunsForwarded>>,
    /// The origin of [`Registered::until_tick`].
    first_tick: OnceLock<Instant>,
    /// The state that they share.
    pub(crate) node: Arc<NodeState>,
    /// Wakes the renewal of the catalog copy.
    pub(crate) opened: Notify,
    was_opened: AtomicBool,
}

impl Sessions {
    /// Records that a client's session begins.
    pub(crate) fn note_use(&self) {
        self.was_opened.store(true, Ordering::Relaxed);
        self.opened.notify_one();
    }

    /// Whether a session is open, or has been since the last call.
    pub(crate) fn take_use(&self) -> bool {
        self.was_opened.swap(false, Ordering::Relaxed) || !lock(&self.entries).is_empty()
    }

    /// Passes a request from this node or another one to the sessions concerned. A session that ends meanwhile is left out.
    pub(crate) async fn serve(&self, request: SessionRequest) -> Vec<Activity> {
        if let SessionRequest::ListAfterRelease(pid, lock) = request {
            let _ = tokio::time::timeout(RELEASE_WAIT, self.node.table_users.release_of((pid, lock))).await;
        }
        let (actors, signal): (Vec<_>, _) = match request {
            SessionRequest::List | SessionRequest::ListAfterRelease(..) => {
                (lock(&self.entries).values().cloned().collect(), None)
            }
            SessionRequest::Find(pid) => (self.actor(pid).into_iter().collect(), None),
            SessionRequest::Signal(pid, signal) => {
                (self.actor(pid).into_iter().collect(), Some(activity::signal_from_message(signal)))
            }
        };
        let inspect = |reply| SessionMessage::Inspect(signal, reply);
        let replies = join_all(actors.iter().map(|actor| actor.call(inspect, Some(NODE_WAIT)))).await;
        let mut sessions: Vec<Activity> =
            replies.into_iter().filter_map(|reply| reply.ok()?.success_or(()).ok()).collect();
        if matches!(request, SessionRequest::List | SessionRequest::ListAfterRelease(..)) {
            sessions.extend(lock(&self.forwarded).values().cloned());
            self.node.table_users.complete(&mut sessions);
        }
        sessions
    }

    /// Lists the [`Session::worker_activity`] of a forwarded statement, until the result is dropped.
    pub(crate) fn list_forwarded(&self, activity: Activity) -> ListedForwarded<'_> {
        let number = self.forwarded_counter.fetch_add(1, Ordering::Relaxed);
        lock(&self.forwarded).insert(number, activity);
        ListedForwarded { sessions: self, number }
    }

    /// Their statements, encoded for another node's index advisor and `trandb_cluster_statements`.
    pub(crate) fn workload(&self, is_under_pressure: bool) -> Bytes {
        let statements = &self.node.statements;
        statements.workload.encoded(is_under_pressure, statements.costliest())
    }

    /// Cancels the statement of the session with this key. False if this node has no such session.
    pub(crate) async fn cancel(&self, pid: i32, secret: i32) -> bool {
        let Some(actor) = self.actor(pid) else { return false };
        let reply = actor.call(|reply| SessionMessage::Cancel(secret, reply), Some(NODE_WAIT)).await;
        matches!(reply, Ok(CallResult::Success(true)))
    }

    /// Terminates all sessions.
    pub(crate) fn terminate_all(&self) {
        for actor in lock(&self.entries).values() {
            // The session may have just ended.
            let _ = actor.cast(SessionMessage::Terminate);
        }
    }

    fn actor(&self, pid: i32) -> Option<ActorRef<SessionMessage>> {
        lock(&self.entries).get(&pid).cloned()
    }

    /// An unused process ID. A node has fewer connections than the counter has values.
    pub(crate) fn next_pid(&self, node: NodeId) -> i32 {
        let entries = lock(&self.entries);
        loop {
            let count = self.counter.fetch_add(1, Ordering::Relaxed) % (1 << COUNTER_BITS);
            let pid = (slot_of(node) << COUNTER_BITS | count) as i32;
            if count != 0 && !entries.contains_key(&pid) {
                return pid;
            }
        }
    }

    /// Gives an actor control of its SQL session, and lists it.
    pub(crate) fn register(
        self: &Arc<Self>,
        actor: ActorRef<SessionMessage>,
        session: &Session,
        client: String,
        secret: i32,
    ) -> Registered {
        let activity = session.activity(client);
        let pid = activity.pid;
        let entry = Arc::new(SqlControl {
            activity: Mutex::new(activity),
            is_cancelled: session.is_cancelled.clone(),
            statement: AtomicWaker::new(),
            termination: Arc::default(),
            secret,
            user_name: session.user_name_source(),
        });

        // If the actor has stopped, the calling pump is being aborted.
        let _ = actor.cast(SessionMessage::Opened(entry.clone()));
        lock(&self.entries).insert(pid, actor);
        Registered { sessions: self.clone(), pid, entry }
    }
}

fn slot_of(node: NodeId) -> u32 {
    (node.0 % u64::from(NODE_SLOTS)) as u32
}

/// A session's entry in the list, which is removed when this is dropped.
pub(crate) struct Registered {
    sessions: Arc<Sessions>,
    pid: i32,
    entry: Arc<SqlControl>,
}

impl Registered {
    /// Records that the session runs a statement, or with none that it waits for its client.
    pub(crate) fn update(&self, session: &Session, running: Option<&Prepared>) {
        session.update_activity(&mut lock(&self.entry.activity), running);
    }

    /// Requested by `pg_terminate_backend`.
    pub(crate) fn termination(&self) -> &Arc<Termination> {
        &self.entry.termination
    }

    /// The time until the next tick of a clock that all sessions share, so that the node wakes once for all of them.
    pub(crate) fn until_tick(&self, interval: Duration) -> Duration {
        let elapsed = self.sessions.first_tick.get_or_init(Instant::now).elapsed();
        interval - Duration::from_nanos((elapsed.as_nanos() % interval.as_nanos()) as u64)
    }

    /// Runs a statement whose task is woken when the session gets a signal.
    pub(crate) fn interruptible<F: Future + Unpin>(
        &self,
        mut statement: F,
    ) -> impl Future<Output = F::Output> + Unpin {
        poll_fn(move |context| {
            self.entry.statement.register(context.waker());
            Pin::new(&mut statement).poll(context)
        })
    }
}

impl Drop for Registered {
    fn drop(&mut self) {
        lock(&self.sessions.entries).remove(&self.pid);
    }
}

/// The entry of a forwarded statement.
pub(crate) struct ListedForwarded<'a> {
    sessions: &'a Sessions,
    number: u32,
}

impl Drop for ListedForwarded<'_> {
    fn drop(&mut self) {
        lock(&self.sessions.forwarded).remove(&self.number);
    }
}

/// Adds the locks and transactions of forwarded statements to the entries of their sessions. Those of jobs get negative process IDs.
fn merge_forwarded(all: impl Iterator<Item = Activity>) -> Vec<Activity> {
    let (forwarded, mut sessions): (Vec<_>, Vec<_>) = all.partition(|activity| activity.database.is_empty());
    for (number, mut part) in (1..).zip(forwarded) {
        let Some(session) = sessions.iter_mut().find(|session| session.pid == part.pid) else {
            sessions.push(Activity { pid: -number, ..part });
            continue;
        };
        session.locks.entries().append(&mut part.locks.entries());
        session.transactions.entries().append(&mut part.transactions.entries());
        session.weak_locks.entries().append(&mut part.weak_locks.entries());
        session.unchanged_rows.entries().append(&mut part.unchanged_rows.entries());
        session.blockers.append(&mut part.blockers);
    }
    sessions
}

/// The last message to a terminated session's client.
pub(crate) fn terminated() -> SqlError {
    SqlError::new(state::ADMIN_SHUTDOWN, "terminating connection due to administrator command")
}

impl Source {
    /// The sessions of the nodes that answer, and whether all do.
    pub(crate) async fn list_sessions(&self, awaited: Option<WeakLock>) -> (Vec<Activity>, bool) {
        let request = match awaited {
            Some((pid, lock)) => SessionRequest::ListAfterRelease(pid, lock),
            None => SessionRequest::List,
        };
        let query_node = |node| self.backend.query_sessions(node, request, self.user.context(NODE_WAIT));
        let answers = join_all(self.nodes().into_iter().map(query_node)).await;
        let sessions = merge_forwarded(answers.iter().flatten().flatten().map(activity::from_message));
        (sessions, answers.iter().all(Result::is_ok))
    }

    /// The [`Sessions::workload`] of each other node, if it answers.
    pub(crate) async fn list_workloads(&self) -> Vec<Option<Bytes>> {
        let others = self.nodes().into_iter().filter(|node| *node != self.backend.node());
        join_all(others.map(|node| self.backend.query_workload(node, NODE_WAIT))).await
    }

    /// Sends a request about the cumulative statistics to all other nodes.
    pub(crate) async fn query_statistics(&self, request: Bytes) -> Vec<(NodeId, Option<Bytes>)> {
        let request = Bytes::from([STATISTICS_REQUEST, &request[..]].concat());
        let others = self.nodes().into_iter().filter(|node| *node != self.backend.node());
        let ask = |node| {
            let answer = self.backend.fragment(node, request.clone(), self.user.context(NODE_WAIT));
            async move { (node, answer.await.ok()) }
        };
        join_all(others.map(ask)).await
    }

    /// Sends a request about one session to its node.
    pub(crate) async fn query_session(&self, pid: i32, signal: Option<Signal>) -> Result<Option<Activity>> {
        let Some(node) = self.nodes().into_iter().find(|node| slot_of(*node) == pid as u32 >> COUNTER_BITS)
        else {
            return Ok(None);
        };
        let request = match signal {
            Some(signal) => SessionRequest::Signal(pid, activity::signal_to_message(signal)),
            None => SessionRequest::Find(pid),
        };
        let answer = self.backend.query_sessions(node, request, self.user.context(NODE_WAIT)).await;
        Ok(answer.map_err(translated)?.last().map(activity::from_message))
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.backend.topology().nodes.iter().map(|(node, _)| *node).collect()
    }
}
