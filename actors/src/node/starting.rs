//! The second half of startup: from acquired resources to a serving node.

use super::formation::{self, Formed, JoinHandler, Newcomer};
use super::options::ProcessInfo;
use super::parts::Parts;
use super::root::{self, RootArguments};
use super::status::NodeStatus;
use super::storage::Storage;
use super::tasks::OnFailure::{Restart, StopNode};
use super::tasks::Task;
use super::{
    Addresses, StartError, catching_up, disk_space, first_admin, fitness, members, monitor, readiness,
    upgrade,
};
use crate::alarms::Alarms;
use crate::closed_timestamps::Publisher;
use crate::context::{
    ActorRefs, AuthState, Budgets, ClusterClock, ExpectedSystem, Fatal, Granted, Headroom, JobResources,
    Lifecycle, LocalReplicas, Memory, Meters, NodeContext, NodeDisk, NodeStats, NodeTime, ReplicaHealth,
    SignIns, StorageLoad, SystemGroup, Timestamps, Transactions, VersionFence, publish_loads, watch_clocks,
    watch_cpu, watch_memory, watch_storage,
};
use crate::gauges::Gauges;
use crate::kv::KvClient;
use crate::large;
use crate::large::LargeWrites;
use crate::mailboxes::Turns;
use crate::replica::{SystemMachine, checkpoint_loop};
use crate::retention::keep_log_short;
use crate::snapshot_throttle::SnapshotThrottle;
use crate::txn::{Resolver, TxnIds, Txns};
use arc_swap::{ArcSwap, ArcSwapOption};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Semaphore, SetOnce, watch};
use tokio::time::Instant;
use trandb_backend::{Listeners, SqlService, Startup};
use trandb_cluster::system::{NodeAddresses, NodeInfo};
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::{ClusterId, InstanceId, NodeId};
use trandb_runtime::audit::AuditLog;
use trandb_runtime::clock::Clock;
use trandb_runtime::config::{Config, EngineKind};
use trandb_runtime::datadir::format_of;
use trandb_runtime::fault::{Planted, is_planted};
use trandb_runtime::jwt::Issuer;
use trandb_runtime::memory::Meter;
use trandb_runtime::peer::{PeerHub, Token};
use trandb_runtime::published::Published;
use trandb_runtime::random::Random;

/// A node that has acquired its resources.
pub(super) struct Starting {
    pub(super) started: Instant,
    pub(super) started_since_boot: Option<Duration>,
    pub(super) startup: Startup,
    pub(super) status: Arc<NodeStatus>,
    pub(super) config: Arc<Config>,
    pub(super) memory_bytes: Option<u64>,
    pub(super) available_bytes: Option<u64>,
    pub(super) vote_delay: Duration,
    pub(super) storage: Storage,
    pub(super) seeds: Vec<String>,
    pub(super) addresses: Addresses,
    pub(super) join_handler: Arc<JoinHandler>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) random: Random,
    pub(super) net: Arc<dyn trandb_runtime::net::Net>,
    pub(super) meter: Arc<dyn Meter>,
    pub(super) process: ProcessInfo,
}

/// A started node, apart from its [`Parts`].
pub(super) struct Serving {
    pub(super) context: Arc<NodeContext>,

    pub(super) addresses: Addresses,
    pub(super) failed: watch::Receiver<Option<Fatal>>,
    pub(super) cluster: ClusterId,
    pub(super) storage: Storage,
}

impl Starting {
    /// Determines this node's identity and starts its actors. They are added to `parts`, so they are stopped even if a later step fails.
    pub(super) async fn start_actors(
        self,
        parts: &mut Parts,
        sql: Arc<dyn SqlService>,
    ) -> Result<Serving, StartError> {
        let Self { started, config, mut storage, addresses, .. } = self;
        let (hub, instance) = (parts.hub.clone(), storage.identity().instance);
        let version_fence = VersionFence::restore(hub.clone(), storage.directory().map(Into::into))?;
        let own = addresses.as_member(&config.node.group);
        let view =
            StartView::find(&mut storage, &hub, &self.seeds, &config, own.clone(), &self.startup).await?;
        if let Some(version) =
            view.expected.as_ref().map(|expected| expected.state.version()).filter(|it| !it.is_served())
            // Otherwise the log may only lack the entry that has finalized the last upgrade.
            && !storage.directory().map(format_of).transpose()?.is_some_and(ClusterVersion::is_served)
        {
            // This release writes none of that version's formats.
            version_fence.raise(ClusterVersion::CURRENT).await?;
            tracing::warn!(%version, "this cluster version has no rolling upgrade: clients are served once a majority of the nodes runs this release");
        }
        self.startup.set_reason("the node is loading its replicas".to_owned());
        hub.identify(view.me).await?;

        let memory = Memory::new(self.memory_bytes);
        let writer = storage.take_writer();
        let (log_failed, log_full) = (writer.failed(), writer.full());
        let (wal_actor, sink) = root::start_wal(writer.clone()).await?;
        (parts.wal, parts.writer) = (Some(wal_actor.clone()), Some(writer.clone()));
        let turns = Turns::new(Arc::new(sink));
        let sign_ins = SignIns::new(&self.random);
        let audit = AuditLog::open(&config.audit).map_err(StartError::Audit)?;
        let issuer = Issuer::open(&config.jwt).map_err(StartError::Issuer)?;
        let context = Arc::new(NodeContext {
            node: view.me,
            instance,
            hub: hub.clone(),
            random: self.random,
            sql,
            listeners: Arc::new(Listeners::new(memory.limit())),
            unreported_gaps: watch::Sender::default(),
            system: Published::default(),
            expected_system: Arc::new(ArcSwapOption::new(view.expected)),
            routes: Published::default(),
            rules_address: Default::default(),
            transactions: Transactions::default(),
            feeds: Default::default(),
            resolver: &Resolver,
            backend: crate::database::backend,
            config: config.clone(),
            live: self.process.live_config(&config),
            time: NodeTime {
                clock: self.clock,
                cluster_clock: ClusterClock::default(),
                started,
                started_since_boot: self.started_since_boot,
                timestamps: Timestamps::default(),
                granted: Granted::default(),
                closed: Default::default(),
            },
            disk: NodeDisk {
                engine: storage.engine(),
                runs: storage.runs(),
                load: StorageLoad::new(config.node.ephemeral || config.storage.engine == EngineKind::Memory),
                log: writer,
                log_reader: storage.reader(),
                log_full,
                checkpoint_turn: Semaphore::new(1),
            },
            replicas: LocalReplicas {
                collecting: Arc::default(),
                local: ArcSwap::default(),
                system_group: SystemGroup::default(),
                turns,
                changing: Mutex::default(),
                health: ReplicaHealth::default(),
                vote_delay: self.vote_delay,
                snapshot_throttle: SnapshotThrottle::new(),
                fetch_turn: Semaphore::new(1),
            },
            actors: ActorRefs {
                oracle: ArcSwap::default(),
                router: ArcSwap::default(),
                coordinators: ArcSwap::default(),
            },
            lifecycle: Lifecycle {
                caught_up: SetOnce::new(),
                unfit: Default::default(),
                stopping: AtomicBool::new(false),
                failed: watch::Sender::new(None),
                version_fence,
                process_control: self.process.control,
            },
            budgets: Budgets {
                memory,
                headroom: Arc::new(Headroom::new(self.memory_bytes, self.meter.clone())),
                accounts: Default::default(),
                large_writes: LargeWrites::new(large::at_once(config.node.worker_threads())),
                large_responses: Default::default(),
            },
            auth: AuthState { sign_ins, meters: Meters::default(), issuer, audit },
            stats: NodeStats {
                gauges: Gauges::default(),
                metric_history: Default::default(),
                alarms: Alarms::default(),
                observed: ArcSwap::default(),
            },
            jobs: JobResources {
                backup_chains: Default::default(),
                bulk_reads: Default::default(),
                net: self.net,
            },
        });
        self.status.attach(&context);
        let (engine, published) = (context.disk.engine.clone(), context.system.clone());
        let system = SystemMachine::load(engine, published, context.expected_system.clone())
            .await
            .map_err(StartError::Checkpoint)?;
        hub.set_peers(view.peers.clone());
        let failed = context.lifecycle.failed.subscribe();
        let directory: Option<PathBuf> = storage.directory().map(Into::into);
        let (with_system, with_addresses) = (&(context.clone(), system.clone()), &(context.clone(), own));
        let kv = KvClient::new(context.clone());
        let mut tasks = vec![
            Task::new("system_checkpoints", StopNode, with_system, |(context, system)| {
                checkpoint_loop(context, system)
            }),
            Task::new("catching_up", StopNode, with_system, |(context, system)| {
                catching_up::watch(context, system)
            }),
            Task::new(
                "log_truncation",
                StopNode,
                &(with_system.clone(), wal_actor.clone()),
                |((context, system), wal)| keep_log_short(context, system, wal),
            ),
            Task::new("log_space", Restart, &context, disk_space::watch_log),
            Task::new("fitness", StopNode, &context, fitness::watch),
            Task::new("rollback_detection", Restart, &context, members::handle_rollback),
            Task::new("version_fence", Restart, &context, upgrade::follow_version),
            Task::new("clocks", Restart, &context, watch_clocks),
            Task::new("start_time", StopNode, &kv, |kv| async move { TxnIds::of(&kv).record_start().await }),
            Task::new("prepared_roles", Restart, &kv, |kv| async move {
                Txns::of(&kv).resolve_abandoned_roles().await
            }),
            Task::new("readiness", Restart, &context, readiness::watch),
            Task::new("replica_monitor", Restart, &context, monitor::watch),
            Task::new("loads", Restart, &context, publish_loads),
            Task::new("notification_gaps", Restart, &context, crate::notifications::watch_gaps),
            Task::new("cpu", Restart, &context, watch_cpu),
            Task::new("closed_timestamps", Restart, &kv, |kv| async move {
                Publisher::of(&kv).close_timestamps().await
            }),
            Task::new(
                "metric_history",
                Restart,
                &(context.clone(), self.process.metrics, directory.clone()),
                |(context, metrics, directory)| crate::monitoring::record(context, metrics, directory),
            ),
            Task::new("member_discovery", Restart, &context, members::catch_up),
            Task::new(
                "memory",
                Restart,
                &(context.clone(), self.meter, self.available_bytes),
                |(context, meter, bytes)| watch_memory(context, meter, bytes),
            ),
            Task::new(
                "disk_space",
                Restart,
                &(context.clone(), directory.clone()),
                |(context, directory)| watch_storage(context, directory),
            ),
            Task::new("address_report", Restart, with_addresses, |(context, own)| {
                members::report(context, own)
            }),
            Task::new("address_announcement", Restart, with_addresses, |(context, own)| {
                members::announce(context, own)
            }),
            Task::new(
                "attribute_report",
                Restart,
                &(context.clone(), addresses.grpc.clone(), addresses.postgres.clone()),
                |(context, grpc, postgres)| members::report_attributes(context, grpc, postgres),
            ),
        ];
        if let Some(directory) = directory {
            tasks.push(Task::new(
                "engine_health",
                Restart,
                &(context.clone(), directory),
                |(context, directory)| disk_space::watch_engine(context, directory),
            ));
        }
        if let Some(nodes) = view.founders.clone() {
            tasks.push(Task::new("bootstrap", Restart, &(context.clone(), nodes), |(context, nodes)| {
                members::found(context, nodes)
            }));
        }
        let root = root::start(RootArguments {
            tasks,
            context: context.clone(),
            wal: wal_actor.clone(),
            system: system.clone(),
            founders: view.founders.as_ref().map(|nodes| nodes.keys().copied().collect()),
            recovered: storage.take_recovered(),
            log_failed,
        })
        .await
        // The cause of an actor's failure is more informative than the failure to start.
        .map_err(|error| context.lifecycle.failed.borrow().clone().map_or(error, StartError::Failed))?;
        self.join_handler.hand_over(&context);

        parts.root = Some(root);
        self.startup
            .set_reason("the node has not caught up with the system group since it started".to_owned());
        let cluster = wait_for_cluster(&context, &failed, storage.identity().cluster).await?;
        storage.remember(view.me, cluster)?;
        hub.set_cluster(cluster);
        catching_up::wait(&context).await;
        first_admin::wait(&context).await?;

        Ok(Serving { context, addresses, failed, cluster, storage })
    }
}

pub(super) fn log_serving(node: NodeId, cluster: ClusterId, addresses: &Addresses) {
    tracing::info!(%node, %cluster, native = addresses.native, http = addresses.http,
        postgres = addresses.postgres, grpc = addresses.grpc, peer = addresses.peer, "the node is serving requests");
}

/// This node's ID and its initial view of the cluster.
struct StartView {
    me: NodeId,
    /// The initial peers, until the system group's state replaces them.
    peers: BTreeMap<NodeId, String>,
    /// The founding members, if this node is one of them and the cluster may not be founded yet.
    founders: Option<BTreeMap<NodeId, NodeInfo>>,
    /// The system state implied by its log.
    expected: Option<Arc<ExpectedSystem>>,
}

impl StartView {
    async fn find(
        storage: &mut Storage,
        hub: &PeerHub,
        seeds: &[String],
        config: &Config,
        own: NodeAddresses,
        startup: &Startup,
    ) -> Result<Self, StartError> {
        let identity = *storage.identity();
        let instance = identity.instance;
        let expected = match identity.node.and(identity.cluster) {
            Some(_) => storage.expected_system().await?,
            None => None,
        };
        // Where there are users, metrics need a sign-in, which a starting node cannot check.
        if !config.auth.declares_admin()
            && expected.as_ref().is_none_or(|expected| expected.state.access.users.is_empty())
        {
            startup.allow_monitoring();
        }
        if let (Some(me), Some(cluster)) = (identity.node, identity.cluster) {
            formation::check_seeds(hub, seeds, instance, cluster).await?;
            if is_planted(Planted::PeersForgotten) {
                return Ok(Self { me, peers: BTreeMap::new(), founders: None, expected: None });
            }
            if let Some(expected) = expected.filter(|expected| expected.state.cluster_id.is_some()) {
                let system = &expected.state;
                // A recovery from a minority was interrupted before it stored the new cluster ID.
                if let Some(renamed) = system.cluster_id.filter(|&id| id != cluster) {
                    storage.remember(me, renamed)?;
                    hub.set_cluster(renamed);
                }
                hub.set_instances(system.instances());
                let peers = formation::peers(system).into_iter().map(|(id, at)| (id, at.peer)).collect();
                return Ok(Self { me, peers, founders: None, expected: Some(Arc::new(expected)) });
            }
        }
        // A member that stopped before it received any state is admitted again under the same ID.
        let belongs_to = identity.rejoins.or(identity.cluster);
        let formed = match (identity.node, seeds.is_empty()) {
            // It stopped while founding the cluster. It may have voted already, so it keeps its ID.
            (Some(me), _) if belongs_to.is_none() && storage.has_system_log() => {
                let mut nodes = founders(seeds);
                nodes.insert(me, NodeInfo { instance, addresses: own, removed: false });
                Formed::Founder { me, nodes }
            }
            (_, true) if belongs_to.is_none() => {
                let me = NodeId(1);
                let info = NodeInfo { instance, addresses: own, removed: false };
                Formed::Founder { me, nodes: BTreeMap::from([(me, info)]) }
            }
            _ => {
                let (join, bootstrap) = (&config.node.join, config.node.bootstrap);
                let token = (!join.is_empty()).then(|| Token::new(join.expose()));
                let newcomer =
                    Newcomer { instance, belongs_to, was: identity.was, token, bootstrap, addresses: own };
                formation::form(hub, &newcomer, seeds, startup).await
            }
        };
        match formed {
            Formed::Founder { me, nodes } => {
                storage.remember_founder(me)?;
                let peers = nodes.iter().map(|(&id, info)| (id, info.addresses.peer.clone())).collect();
                Ok(Self { me, peers, founders: Some(nodes), expected: None })
            }
            Formed::Member { me, cluster, members } => {
                storage.remember(me, cluster)?;
                let peers = members.into_iter().map(|(id, addresses)| (id, addresses.peer)).collect();
                Ok(Self { me, peers, founders: None, expected: None })
            }
        }
    }
}

fn founders(seeds: &[String]) -> BTreeMap<NodeId, NodeInfo> {
    let node = |peer: &String| NodeInfo {
        instance: InstanceId(0),
        addresses: NodeAddresses { peer: peer.clone(), ..NodeAddresses::default() },
        removed: false,
    };
    (1..).map(NodeId).zip(seeds.iter().map(node)).collect()
}

/// Waits until the system group's state has a cluster ID, which must equal `known` if that is set. The state starts at the last checkpoint,
/// which may predate a recovery that changed the ID.
async fn wait_for_cluster(
    context: &NodeContext,
    failed: &watch::Receiver<Option<Fatal>>,
    known: Option<ClusterId>,
) -> Result<ClusterId, StartError> {
    let mut system = context.system.subscribe();
    let mut failed = failed.clone();
    tokio::select! {
        biased;
        why = failed.wait_for(Option::is_some) => {
            let stopped = || Fatal::actor("the node's root actor has stopped".into());
            Err(StartError::Failed(why.ok().and_then(|why| why.clone()).unwrap_or_else(stopped)))
        }
        state = system.wait_for(|state| state.cluster_id.is_some() && (known.is_none() || state.cluster_id == known)) => match state {
            Ok(state) => Ok(state.cluster_id.expect("just seen")),
            Err(_) => Err(StartError::Failed(Fatal::actor("the system group has stopped".into()))),
        },
    }
}
