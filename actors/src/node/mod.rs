//! A node's lifecycle: from opening its data directory to serving, and its shutdown.
//!
//! ```text
//! lock the directory ─▶ recover the log ─▶ bind all listeners ─▶ identify ─▶ actors ─▶ serve
//!                                                             │ known member: continue
//!                                                             │ no seeds: found a cluster of one
//!                                                             └ seeds: query them, found or join
//! ```
//!
//! The steps are [`open`], [`OpenedNode::start`] and [`RunningNode::set_serving`]; the caller runs the protocols on the [`Listeners`]. All
//! resources are acquired before the node commits to anything: a port or directory in use fails with its own exit code, and nothing is left
//! behind.

mod catching_up;
mod disk_space;
#[cfg(test)]
mod disk_space_tests;
mod error;
mod first_admin;
mod fitness;
mod formation;
mod handover;
mod kill;
#[cfg(test)]
mod leftover_tests;
mod members;
mod monitor;
mod options;
mod parts;
#[cfg(test)]
mod read_only_tests;
mod readiness;
mod recovery;
mod root;
mod starting;
mod status;
mod storage;
mod tasks;
mod upgrade;

use crate::context::Principal;
use futures_util::FutureExt;
use handover::hand_over;
use std::panic::AssertUnwindSafe;

pub use crate::context::Fatal;
pub use disk_space::ENGINE_FREE_BYTES;
pub use error::StartError;
pub use options::{DiskWork, NodeOptions, ProcessInfo, StorageSource};
pub use recovery::{Recovery, RecoveryError};
pub use status::NodeStatus;

use crate::context::NodeContext;
use crate::mailboxes::RootMessage;
use formation::JoinHandler;
use futures_util::future::BoxFuture;
use parts::Parts;
use starting::{Serving, Starting};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use storage::Storage;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use trandb_backend::{Backend, SqlJobs, SqlService, Startup};
use trandb_cluster::formation::normalize;
use trandb_cluster::system::{LEVEL, NodeAddresses};
use trandb_cluster::{ClusterId, NodeId};
use trandb_runtime::config::Config;
use trandb_runtime::foreign_clients::Places;
use trandb_runtime::net::Listener;
use trandb_runtime::peer::{PeerHub, PeerOptions};
use trandb_runtime::tls::Nets;

/// The addresses of a node's listeners.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Addresses {
    /// Native protocol.
    pub native: String,
    /// Peers.
    pub peer: String,
    /// HTTP.
    pub http: String,
    /// The PostgreSQL protocol, if it is on.
    pub postgres: Option<String>,
    /// gRPC, if it is on.
    pub grpc: Option<String>,
}

impl Addresses {
    /// The addresses as reported to unknown clients on the peer port.
    pub fn places(&self, config: &Config) -> Places {
        Places {
            native: self.native.clone(),
            http: self.http.clone(),
            postgres: self.postgres.clone().unwrap_or_default(),
            grpc: self.grpc.clone().unwrap_or_default(),
            is_encrypted: config.tls.is_on(),
        }
    }

    /// The addresses as stored in the system group.
    fn as_member(&self, group: &str) -> NodeAddresses {
        NodeAddresses {
            peer: self.peer.clone(),
            http: self.http.clone(),
            native: self.native.clone(),
            group: group.to_owned(),
            level: LEVEL,
        }
    }
}

/// The bound client ports.
pub struct Listeners {
    /// Native protocol.
    pub native: Box<dyn Listener>,
    /// HTTP.
    pub http: Box<dyn Listener>,
    /// The PostgreSQL protocol, if it is on.
    pub postgres: Option<Box<dyn Listener>>,
    /// gRPC, if it is on.
    pub grpc: Option<Box<dyn Listener>>,
}

/// A node that holds its data directory and ports, and has not started its actors.
pub struct OpenedNode {
    beginning: Starting,
    parts: Parts,
}

/// A member of a cluster whose actors run.
pub struct RunningNode {
    context: Arc<NodeContext>,
    #[cfg(test)]
    kv: crate::kv::KvClient,
    addresses: Addresses,
    cluster: ClusterId,
    /// Whether its data directory belonged to no cluster before this start.
    is_new: bool,
    status: Arc<NodeStatus>,
    parts: Parts,
    failed: watch::Receiver<Option<Fatal>>,
    listeners: Vec<JoinHandle<()>>,
    closing: CancellationToken,
    // Held for its directory lock, and dropped last.
    storage: Storage,
}

/// Locks the data directory, recovers the log and binds all ports.
///
/// The future is boxed because an `async fn` is compiled where it is awaited, so each program that starts a node would compile it again.
///
/// # Errors
/// See [`StartError`]; nothing of the node is left running.
#[inline(never)]
pub fn open(options: NodeOptions) -> BoxFuture<'static, Result<(OpenedNode, Listeners), StartError>> {
    Box::pin(begin(options))
}

async fn begin(options: NodeOptions) -> Result<(OpenedNode, Listeners), StartError> {
    let (started, started_since_boot) = (Instant::now(), options.clock.since_boot());
    let config = Arc::new(options.config);
    let memory_bytes = config.memory.limit.of(options.memory_bytes);
    let mut storage = Storage::open(&config, options.storage, &options.random, memory_bytes).await?;
    let nets = Nets::of(&config.tls, options.net.clone())?;
    let native = bind(&*nets.clients, "native", &config.native.addr).await?;
    let peer = bind(&*nets.peers, "peer", &config.peer.addr).await?;
    let http = bind(&*nets.clients, "http", &config.http.addr).await?;
    let postgres = bind_optional(
        &*nets.postgres,
        "postgres",
        config.postgres_addr(),
        "the PostgreSQL protocol is off: use --pg",
    )
    .await?;
    // Last, so that its default never takes a port that is configured for another listener.
    let grpc = bind_optional(&*nets.http2, "grpc", config.grpc_addr(), "gRPC is off: use --grpc").await?;
    let optional = |listener: Option<&dyn Listener>| {
        listener.map(|listener| reachable(&config.node.advertise, listener)).transpose()
    };
    let addresses = Addresses {
        postgres: optional(postgres.as_deref())?,
        grpc: optional(grpc.as_deref())?,
        native: reachable(&config.node.advertise, &*native)?,
        peer: reachable(&config.node.advertise, &*peer)?,
        http: reachable(&config.node.advertise, &*http)?,
    };

    let vote_delay = Duration::from_millis(storage.record_lease(config.raft.election_max_ms)?);
    let identity = *storage.identity();
    let seeds = normalize(&config.node.seeds);
    let join_handler = Arc::new(JoinHandler::default());
    let hub = {
        let (join_handler, seeds) = (join_handler.clone(), seeds.clone());
        PeerHub::start(PeerOptions {
            net: nets.peers,
            listener: peer,
            clock: options.clock.clone(),
            random: options.random.clone(),
            node: None,
            cluster: storage.identity().cluster,
            version: trandb_runtime::peer::VERSION,
            instance: identity.instance,
            durable: storage.durable(),
            secret: config.peer.secret.expose().as_bytes().to_vec(),
            places: addresses.places(&config),
            lease_ms: config.raft.election_max_ms,
            heartbeat_ms: config.peer.heartbeat_ms,
            heartbeats_missed: config.peer.heartbeats_missed,
            calls_in_flight: config.peer.calls_in_flight as usize,
            bytes_in_flight: config.peer.bytes_in_flight as usize,
            transport: config.peer.transport,
            bootstrap_handler: Arc::new(move |request| {
                let (join_handler, seeds) = (join_handler.clone(), seeds.clone());
                Box::pin(async move { join_handler.answer(identity, seeds, request).await })
            }),
        })
        .await?
    };
    let parts = Parts::new(hub, storage.engine(), storage.runs());
    let startup = Startup::new("the node is starting".to_owned());
    options.status.set_starting(startup.clone());
    let beginning = Starting {
        started,
        started_since_boot,
        startup,
        status: options.status,
        config,
        memory_bytes,
        vote_delay,
        storage,
        seeds,
        addresses,
        join_handler,
        clock: options.clock,
        random: options.random,
        meter: options.meter,
        available_bytes: options.memory_bytes,
        net: options.net,
        process: options.process,
    };
    Ok((OpenedNode { beginning, parts }, Listeners { native, http, postgres, grpc }))
}

impl OpenedNode {
    /// The addresses of its listeners.
    pub fn addresses(&self) -> &Addresses {
        &self.beginning.addresses
    }

    /// The progress of [`Self::start`].
    pub fn startup(&self) -> Startup {
        self.beginning.startup.clone()
    }

    /// Founds or joins the cluster and starts the actors. This waits for as long as the seeds take to start.
    ///
    /// # Errors
    /// See [`StartError`]; nothing of the node is left running.
    #[inline(never)]
    pub fn start(self, sql: Arc<dyn SqlService>) -> BoxFuture<'static, Result<RunningNode, StartError>> {
        Box::pin(async move {
            let Self { beginning, mut parts } = self;
            let (status, is_new) = (beginning.status.clone(), beginning.storage.identity().cluster.is_none());
            match beginning.start_actors(&mut parts, sql).await {
                Ok(Serving { context, addresses, failed, cluster, storage }) => Ok(RunningNode {
                    #[cfg(test)]
                    kv: crate::kv::KvClient::new(context.clone()),
                    context,
                    addresses,
                    cluster,
                    is_new,
                    status,
                    parts,
                    failed,
                    listeners: Vec::new(),
                    closing: CancellationToken::new(),
                    storage,
                }),
                Err(error) => {
                    parts.end().await;
                    Err(error)
                }
            }
        })
    }
}

impl RunningNode {
    /// The database for protocols and SQL.
    #[inline(never)]
    pub fn backend(&self) -> Arc<dyn Backend> {
        crate::database::backend(Principal::Client, self.context.clone())
    }

    /// The node's data directory, if it has one.
    pub fn directory(&self) -> Option<&Path> {
        self.storage.directory()
    }

    /// Cancelled during [`Self::shutdown`], when the listeners must drain.
    pub fn closing(&self) -> CancellationToken {
        self.closing.clone()
    }

    /// Starts the scheduler of SQL jobs under the root supervisor.
    pub fn schedule_sql_jobs(&self, jobs: Box<dyn SqlJobs>) {
        let root = self.parts.root.as_ref().expect("a running node has a root supervisor");
        // A root that has stopped has failed the node.
        let _ = root.cast(RootMessage::ScheduleSqlJobs(jobs));
    }

    /// Runs the server of a client protocol. If it ends before [`Self::closing`], the node fails.
    pub fn spawn_listener(&self, protocol: &'static str, server: BoxFuture<'static, ()>) -> JoinHandle<()> {
        let (context, closing) = (Arc::downgrade(&self.context), self.closing());
        tokio::spawn(async move {
            // The panic hook has logged a panic.
            let _ = AssertUnwindSafe(server).catch_unwind().await;
            if let Some(context) = context.upgrade().filter(|_| !closing.is_cancelled()) {
                context.lifecycle.fail(Fatal::actor(format!("the {protocol} listener has failed")));
            }
        })
    }

    /// Reports to probes and the log that the node serves. [`Self::shutdown`] waits for the listeners' tasks before it stops the actors.
    pub fn set_serving(&mut self, tasks: Vec<JoinHandle<()>>) {
        self.listeners = tasks;
        self.status.set_serving();
        let Self { context, addresses, cluster, .. } = &*self;
        starting::log_serving(context.node, *cluster, addresses);

        // Logged once per cluster: by its first node, when its directory is new.
        let is_open = context.config.tls.is_on() && !context.config.auth.declares_admin();
        if self.is_new && context.node == NodeId(1) && is_open {
            tracing::info!(
                "any client with a certificate has all privileges until the first user is created: \
                 trandb --tls-dir {} --addr {} user create NAME --roles admin --new-password-file FILE",
                context.config.tls.dir.display(),
                addresses.native
            );
        }
    }

    /// The addresses of its listeners.
    pub fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    /// The node's id.
    pub fn node(&self) -> NodeId {
        self.context.node
    }

    #[cfg(test)]
    pub(crate) fn kv(&self) -> &crate::kv::KvClient {
        &self.kv
    }

    /// Waits until the node has failed, and returns the reason.
    #[inline(never)]
    pub fn failed(&self) -> BoxFuture<'static, Fatal> {
        let mut failed = self.failed.clone();
        Box::pin(async move {
            match failed.wait_for(Option::is_some).await {
                Ok(why) => why.clone().expect("waited for"),
                Err(_) => Fatal::actor("the node's root actor has stopped".into()),
            }
        })
    }

    /// Shuts down gracefully: reports not ready, transfers leadership, answers the requests in flight, and syncs everything.
    #[inline(never)]
    pub fn shutdown(self) -> BoxFuture<'static, ()> {
        Box::pin(self.stop())
    }

    async fn stop(mut self) {
        self.context.begin_stopping();
        let has_failed = self.failed.borrow().as_ref().is_some_and(|why| why.exit_code != 0);
        let delay = Duration::from_millis(self.context.live.get().shutdown.delay_ms);
        if !delay.is_zero() && !has_failed {
            // Load balancers keep sending requests until they have seen that the node is not ready.
            let _ = tokio::time::timeout(delay, handover::keep_handing_over(&self.context)).await;
        }
        hand_over(&self.context).await;
        self.closing.cancel();
        for protocol in self.listeners {
            // A listener that panicked has nothing left to drain.
            let _ = protocol.await;
        }
        if has_failed {
            self.parts.end().await;
        } else {
            self.parts.end_orderly().await;
        }
        if self.context.time.started.elapsed() > self.context.replicas.vote_delay
            && let Err(error) = self.storage.shorten_recorded_lease(self.context.config.raft.election_max_ms)
        {
            tracing::warn!(%error, "cannot record the lease duration; the next start will wait for leases that have already expired");
        }
    }
}

async fn bind(
    net: &dyn trandb_runtime::net::Net,
    protocol: &'static str,
    addr: &str,
) -> Result<Box<dyn Listener>, StartError> {
    net.bind(addr).await.map_err(|error| StartError::Bind { protocol, addr: addr.to_owned(), error })
}

/// Binds a listener that the node runs without if its default port is in use.
async fn bind_optional(
    net: &dyn trandb_runtime::net::Net,
    name: &'static str,
    addr: Option<(String, bool)>,
    warning: &str,
) -> Result<Option<Box<dyn Listener>>, StartError> {
    let Some((addr, is_needed)) = addr else { return Ok(None) };
    match bind(net, name, &addr).await {
        Ok(listener) => Ok(Some(listener)),
        Err(error) if is_needed => Err(error),
        Err(error) => {
            tracing::warn!(%error, "{warning} to set its listen address");
            Ok(None)
        }
    }
}

/// The address under which others reach a listener: the advertised host, else the one bound to.
fn reachable(advertise: &str, listener: &dyn Listener) -> Result<String, StartError> {
    let local = listener.local_addr().map_err(|error| StartError::Bind {
        protocol: "bound",
        addr: String::new(),
        error,
    })?;
    if advertise.is_empty() {
        return Ok(local.to_string());
    }
    Ok(format!("{advertise}:{}", local.port()))
}
