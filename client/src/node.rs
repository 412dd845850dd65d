//! The client's state for one node: its address, its circuit breaker, and a small pool of connections.

use crate::breaker::Breaker;
use crate::channel::Channel;
use crate::connection::{Connection, ConnectionError, broken};
use crate::join::Membership;
use crate::options::Options;
use futures_util::future::BoxFuture;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use trandb_protocol::{ClusterId, NodeId};

/// With this many requests in flight on a connection, a second one is worth opening. Below it, one connection batches better than two.
const BUSY_REQUESTS: usize = 64;

/// A node that takes longer to accept a connection is probably unreachable. Requests that can use another node do not wait for it.
const SLOW_DIAL: Duration = Duration::from_millis(300);

/// How long the connection of a greeting may wait for its first request. Nothing watches it meanwhile, so an older one
/// is replaced.
const GREETED_AGE_MAX: Duration = Duration::from_secs(1);

/// Locks a mutex and ignores poisoning. Holders assign whole values, so they cannot leave it inconsistent.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Default)]
struct Slot {
    channel: Mutex<Option<Arc<Channel>>>,
    /// When the current connection attempt began.
    dialling_since: Mutex<Option<Instant>>,
    /// Held while dialling, so that callers wait for one attempt together and share its failure.
    dialling: tokio::sync::Mutex<Option<(Instant, ConnectionError)>>,
}

impl Slot {
    fn open_channel(&self) -> Option<Arc<Channel>> {
        lock(&self.channel).as_ref().filter(|channel| channel.is_open()).cloned()
    }

    /// The same, unless it has gone silent and is to be replaced.
    fn usable_channel(&self) -> Option<Arc<Channel>> {
        self.open_channel().filter(|channel| !channel.is_silent())
    }

    fn is_slow_to_dial(&self) -> bool {
        lock(&self.dialling_since).is_some_and(|since| since.elapsed() > SLOW_DIAL)
    }
}

/// Clears `dialling_since` when dropped, even if the dialing caller is cancelled.
struct Dialling<'a>(&'a Slot);

impl<'a> Dialling<'a> {
    fn start(slot: &'a Slot) -> Self {
        *lock(&slot.dialling_since) = Some(Instant::now());
        Self(slot)
    }
}

impl Drop for Dialling<'_> {
    fn drop(&mut self) {
        *lock(&self.0.dialling_since) = None;
    }
}

/// A node and the connections to it.
pub(crate) struct Node {
    addr: String,
    /// The ID reported by the node or the topology; zero while unknown.
    id: AtomicU64,
    breaker: Mutex<Breaker>,
    slots: Vec<Slot>,
    /// Greetings that have no answer yet.
    greetings: AtomicUsize,
    greeting_ended: Notify,
    /// The connection of the last greeting, and when it was opened.
    greeted: Mutex<Option<(Instant, Connection)>>,
    /// The other cluster that this address belonged to when it was last dialled.
    foreign_cluster: Mutex<Option<ClusterId>>,
}

impl Node {
    pub(crate) fn new(addr: String, id: NodeId, options: &Options) -> Self {
        Self {
            addr,
            id: AtomicU64::new(id.0),
            breaker: Mutex::new(Breaker::new(options.breaker)),
            slots: (0..options.connections_per_node.max(1)).map(|_| Slot::default()).collect(),
            greetings: AtomicUsize::new(0),
            greeting_ended: Notify::new(),
            greeted: Mutex::default(),
            foreign_cluster: Mutex::default(),
        }
    }

    pub(crate) fn addr(&self) -> &str {
        &self.addr
    }

    pub(crate) fn id(&self) -> NodeId {
        NodeId(self.id.load(Ordering::Relaxed))
    }

    pub(crate) fn set_id(&self, id: NodeId) {
        self.id.store(id.0, Ordering::Relaxed);
    }

    pub(crate) fn breaker(&self) -> MutexGuard<'_, Breaker> {
        lock(&self.breaker)
    }

    /// Whether calls should go here rather than elsewhere.
    pub(crate) fn is_healthy(&self) -> bool {
        self.breaker().is_closed() && self.greetings.load(Ordering::Relaxed) == 0 && !self.is_stalled()
    }

    /// Whether it has connections and all have gone silent.
    pub(crate) fn is_silent(&self) -> bool {
        let mut open = self.slots.iter().filter_map(Slot::open_channel).peekable();
        open.peek().is_some() && open.all(|channel| channel.is_silent())
    }

    /// Whether it has just answered a greeting as a member of that cluster.
    pub(crate) fn has_greeted(&self, cluster: Option<ClusterId>) -> bool {
        lock(&self.greeted).as_ref().is_some_and(|(_, connection)| connection.welcome().cluster == cluster)
    }

    /// Why it is refused, if it belongs to another cluster than the client. Standbys decode this text as `Reason::OtherCluster`.
    pub(crate) fn refusal(&self, membership: &Membership) -> Option<String> {
        let (theirs, ours) = (*lock(&self.foreign_cluster)).zip(membership.cluster())?;
        Some(format!("{} belongs to cluster {theirs}, but this client has joined {ours}", self.addr))
    }

    /// Closes its connections once their requests are answered.
    pub(crate) fn disconnect(&self) {
        self.slots.iter().for_each(|slot| *lock(&slot.channel) = None);
    }

    /// Asks the node for its cluster, without credentials. The connection is kept for the first request.
    pub(crate) fn greet(
        self: &Arc<Self>,
        options: &Options,
        remaining: Duration,
    ) -> impl Future<Output = Result<Option<ClusterId>, ConnectionError>> + use<> {
        let (node, dialer, name) = (self.clone(), options.dialer.clone(), options.name.clone());
        let (began, timeout) = (Instant::now(), options.connect_timeout.min(remaining));
        node.greetings.fetch_add(1, Ordering::Relaxed);
        async move {
            let opened =
                timeout_at(began + remaining, Connection::open(dialer.as_ref(), &node.addr, &name, timeout));
            let late = |_| Err(broken(&node.addr, format!("no welcome within {} ms", remaining.as_millis())));
            let answer = match opened.await.unwrap_or_else(late) {
                Ok(connection) => {
                    let cluster = connection.welcome().cluster;
                    *lock(&node.greeted) = Some((Instant::now(), connection));
                    node.breaker().succeeded();
                    Ok(cluster)
                }
                Err(error) => {
                    // A quick refusal costs the next caller nothing, but a timeout would.
                    if began.elapsed() > SLOW_DIAL {
                        node.breaker().trip(Instant::now());
                    }
                    Err(error)
                }
            };
            node.greetings.fetch_sub(1, Ordering::Relaxed);
            node.greeting_ended.notify_waiters();
            answer
        }
    }

    /// Whether a greeting has no answer yet.
    pub(crate) fn is_greeting(&self) -> bool {
        self.greetings.load(Ordering::Relaxed) > 0
    }

    /// Waits briefly for an outstanding greeting, and leaves half of the time to another node.
    pub(crate) async fn wait_for_greeting(&self, deadline: Instant) {
        let ended = self.greeting_ended.notified();
        if self.is_greeting() {
            let wait_max = SLOW_DIAL.min(deadline.saturating_duration_since(Instant::now()) / 2);
            // After a timeout the node is not healthy, so the caller picks another.
            let _ = tokio::time::timeout(wait_max, ended).await;
        }
    }

    /// Whether no open connection is getting answers, or none is open and opening one takes long.
    fn is_stalled(&self) -> bool {
        let mut open = self.slots.iter().filter_map(Slot::open_channel).peekable();
        match open.peek() {
            Some(_) => open.all(|channel| channel.is_stalled() || channel.is_silent()),
            None => self.slots.iter().any(Slot::is_slow_to_dial),
        }
    }

    /// Returns the least busy connection, or a new one if all are busy and the pool is not full.
    pub(crate) async fn channel(
        &self,
        options: &Options,
        membership: &Membership,
        deadline: Instant,
    ) -> Result<Arc<Channel>, ConnectionError> {
        let best = self
            .slots
            .iter()
            .filter_map(Slot::usable_channel)
            .min_by_key(|channel| (channel.is_stalled(), channel.in_flight()));
        if let Some(best) = &best
            && best.in_flight() < BUSY_REQUESTS
        {
            return Ok(best.clone());
        }
        let empty = self.slots.iter().find(|slot| slot.usable_channel().is_none());
        if let (None, Some(best)) = (empty, &best) {
            return Ok(best.clone());
        }
        // Without either, another caller has just filled the pool.
        let slot = empty.unwrap_or(&self.slots[0]);
        match (self.dial(slot, options, membership, deadline).await, best) {
            (Err(_), Some(best)) => Ok(best),
            (dialled, _) => dialled,
        }
    }

    fn dial<'a>(
        &'a self,
        slot: &'a Slot,
        options: &'a Options,
        membership: &'a Membership,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Arc<Channel>, ConnectionError>> {
        Box::pin(async move {
            let asked = Instant::now();
            let Ok(mut last_failure) = timeout_at(deadline, slot.dialling.lock()).await else {
                return Err(ConnectionError::Broken {
                    addr: self.addr.clone(),
                    reason: "no connection before the deadline".to_owned(),
                });
            };
            if let Some(channel) = slot.usable_channel() {
                return Ok(channel);
            }
            if let Some((when, error)) = &*last_failure
                && *when >= asked
            {
                return Err(error.clone());
            }
            let _dialling = Dialling::start(slot);
            let timeout = options.connect_timeout.min(deadline.saturating_duration_since(asked));
            let open = async {
                let mut connection = match self.take_greeted() {
                    Some(connection) => connection,
                    None => {
                        Connection::open_within(options.dialer.as_ref(), &self.addr, &options.name, timeout)
                            .await?
                    }
                };
                // Before credentials are sent.
                self.check_cluster(&connection, membership)?;
                if let Some(credentials) = &options.credentials {
                    let late = |_| ConnectionError::Broken {
                        addr: self.addr.clone(),
                        reason: "authentication timed out".to_owned(),
                    };
                    timeout_at(asked + timeout, connection.sign_in(credentials)).await.map_err(late)??;
                }

                // Again under the lock: the client may have chosen its cluster meanwhile.
                let mut installed = lock(&slot.channel);
                self.check_cluster(&connection, membership)?;
                Ok::<_, ConnectionError>(installed.insert(Arc::new(Channel::start(connection))).clone())
            };
            match open.await {
                Ok(channel) => {
                    self.set_id(channel.node());
                    *last_failure = None;
                    Ok(channel)
                }
                Err(error) => {
                    *last_failure = Some((Instant::now(), error.clone()));
                    Err(error)
                }
            }
        })
    }

    /// Opens a connection outside the pool, and switches it to SQL.
    #[cfg(feature = "sql")]
    pub(crate) async fn open_sql(
        &self,
        options: &Options,
        membership: &Membership,
    ) -> Result<crate::dial::BoxedStream, ConnectionError> {
        let mut connection = Connection::open_within(
            options.dialer.as_ref(),
            &self.addr,
            &options.name,
            options.connect_timeout,
        )
        .await?;
        self.check_cluster(&connection, membership)?;
        if let Some(credentials) = &options.credentials {
            connection.sign_in(credentials).await?;
        }
        connection.into_sql().await
    }

    fn take_greeted(&self) -> Option<Connection> {
        let (opened, connection) = lock(&self.greeted).take()?;
        (opened.elapsed() < GREETED_AGE_MAX).then_some(connection)
    }

    /// Refuses a connection to a node outside of the client's cluster. Standbys decode the text, like that of [`Self::refusal`].
    fn check_cluster(&self, connection: &Connection, membership: &Membership) -> Result<(), ConnectionError> {
        let (theirs, ours) = (connection.welcome().cluster, membership.cluster());
        *lock(&self.foreign_cluster) = theirs.filter(|_| ours.is_some() && theirs != ours);
        let reason = match (theirs, ours) {
            _ if theirs == ours => return Ok(()),
            (Some(_), Some(_)) => {
                self.breaker().trip(Instant::now());
                "it belongs to another cluster"
            }
            (None, _) => "it is not a member of a cluster yet",
            (_, None) => "it has only just joined a cluster",
        };
        Err(ConnectionError::Broken { addr: self.addr.clone(), reason: reason.to_owned() })
    }
}
