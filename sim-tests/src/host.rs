//! A simulated machine: the state that survives a node's crash, and the node's startup.

use crate::background_faults::BackgroundFaults;
use crate::clock::SimClock;
use crate::corruption;
use crate::disk_delay::DiskDelay;
use crate::name_service::NameService;
use crate::net::SimNet;
use crate::plan::Plan;
use crate::settings::Settings;
use crate::workload::SQL;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::runtime::{self, Handle};
use tokio::sync::watch;
use trandb_cluster::{ClusterId, InstanceId, NodeId};
use trandb_memory::Usage;
use trandb_runtime::config::{Config, Secret};
use trandb_runtime::datadir::Identity;
use trandb_runtime::disk::SimDisk;
use trandb_runtime::engine::MemoryEngine;
use trandb_runtime::memory::Meter;
use trandb_runtime::random::Random;
use trandb_server::{DiskWork, NodeOptions, ProcessInfo, StorageSource};

/// The port of a node's native listener.
pub const NATIVE_PORT: u16 = 7400;
/// The port of a node's HTTP listener.
const HTTP_PORT: u16 = 7402;
/// Where a node listens for SQL, if the plan has a workload for it.
pub const POSTGRES_PORT: u16 = 7405;
/// The initial port of a node's peer listener. Each address change increments it.
const PEER_PORT: u16 = 7410;

/// The join token. The founders admit any node that presents it, as in a cluster whose machines share one configuration, because
/// simulations lose disks frequently.
const JOIN_TOKEN: &str = "whoever has lost its disk";

/// Memory of a simulated machine.
const MEMORY_BYTES: u64 = 1 << 30;

/// The memory usage of a simulated machine. All machines share one process, whose real usage is therefore meaningless.
#[derive(Clone)]
pub struct SimMemory {
    is_full: Arc<AtomicBool>,
    is_scarce: Arc<AtomicBool>,
    /// Draws a usage for each reading, at which the node evicts, keeps or reloads keys. With `None`, the usage is zero.
    levels: Option<Random>,
}

impl SimMemory {
    /// While this is set, all memory is reported as used.
    pub fn fill(&self, full: bool) {
        self.is_full.store(full, Ordering::Relaxed);
    }

    /// While this is set, the node evicts all keys that it can, and still accepts writes.
    pub fn set_scarce(&self, is_scarce: bool) {
        self.is_scarce.store(is_scarce, Ordering::Relaxed);
    }
}

impl Meter for SimMemory {
    fn usage(&self) -> Option<Usage> {
        // Percentages of the machine's memory. The default limit is 70 %.
        const PERCENTS: [u64; 8] = [0, 42, 42, 49, 49, 49, 49, 53];
        const EVICTING_PERCENT: u64 = 49;
        let drawn =
            self.levels.as_ref().map_or(0, |levels| PERCENTS[levels.next_u64() as usize % PERCENTS.len()]);
        let least = if self.is_scarce.load(Ordering::Relaxed) { EVICTING_PERCENT } else { 0 };
        let percent = if self.is_full.load(Ordering::Relaxed) { 100 } else { drawn.max(least) };
        Some(Usage { allocated: None, resident: MEMORY_BYTES * percent / 100 })
    }
}

/// The peer ports of all nodes, by index. Clones share their state.
#[derive(Clone)]
pub struct PeerPorts(Arc<Vec<(String, AtomicU16)>>);

impl PeerPorts {
    /// Assigns the initial port to each of the named machines.
    pub fn new(names: &[String]) -> Self {
        Self(Arc::new(names.iter().map(|name| (name.clone(), AtomicU16::new(PEER_PORT))).collect()))
    }

    fn of(&self, index: usize) -> String {
        let (name, port) = &self.0[index];
        format!("{name}:{}", port.load(Ordering::Relaxed))
    }

    fn first_of(&self, index: usize) -> String {
        format!("{}:{PEER_PORT}", self.0[index].0)
    }
}

/// The storage that holds a node's data directory.
#[derive(Clone)]
struct Media {
    disk: SimDisk,
    engine: MemoryEngine,
    identity: Arc<Mutex<Identity>>,
    /// Whether a bit of the log was flipped.
    is_corrupt: bool,
}

impl Media {
    /// Creates storage that contains only the node's identity.
    fn blank(identity: Identity) -> Self {
        let identity = Arc::new(Mutex::new(identity));
        Self { disk: SimDisk::new(), engine: MemoryEngine::new(), identity, is_corrupt: false }
    }

    fn identity(&self) -> Identity {
        *self.identity.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A point-in-time copy of a machine's disk.
pub struct DiskCopy(Media);

/// The node group to which all simulated nodes belong.
pub const GROUP: &str = "storm";

/// A simulated machine with a node on it.
pub struct Host {
    name: String,
    index: usize,
    peer_ports: PeerPorts,
    founders: std::ops::Range<usize>,
    partitions: u32,
    replication: u32,
    zone: String,
    region: String,
    /// The runtime of its current boot.
    runtime: Mutex<Option<runtime::Id>>,
    work: DiskWork,
    disk_delay: DiskDelay,
    background_faults: BackgroundFaults,
    settings: Vec<Settings>,
    clock: SimClock,
    seed: u64,
    name_service: NameService,
    /// The seeds that replace the founders' addresses, if any.
    seeds: Mutex<Option<Vec<String>>>,
    boots: AtomicU64,
    /// Always replaced as a whole.
    media: Mutex<Media>,
    memory: SimMemory,
    /// The number of panics injected since the node started.
    panics: AtomicU64,
    /// Whether a fault is in progress that is expected to make the node fail.
    may_fail: AtomicBool,
    /// Whether the node has failed from that fault.
    failed: AtomicBool,
    /// Whether the machine should run a node. A node that joins later starts once this is set.
    there: watch::Sender<bool>,
    /// Whether the machine is up without its node.
    is_killed: watch::Sender<bool>,
    /// See [`Plan::keeps_seeds`].
    keeps_seeds: bool,
    may_move: bool,
    serves_sql: bool,
    /// Whether its node is started with the cluster's token.
    invited: AtomicBool,
    /// The total time by which the monotonic clock has been advanced. Each boot has its own clock, which follows the changes.
    leaps: watch::Sender<Duration>,
}

impl Host {
    /// Creates the machine at `index` in the plan, with an empty disk. `peer_ports` covers all machines. Unless its node is a founder, it
    /// waits for [`Host::arrive`].
    pub fn new(
        plan: &Plan,
        index: usize,
        peer_ports: PeerPorts,
        background_faults: &BackgroundFaults,
        name_service: &NameService,
    ) -> Self {
        let seed = plan.seed.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(index as u32 * 8)
            ^ (index as u64 / 8) << 32;
        let is_of_second = plan.has_second_cluster && index >= plan.founders();
        let disk_delay = DiskDelay::default();
        let work = if plan.has_timed_disks() {
            let (background_faults, delay, most) =
                (background_faults.clone(), disk_delay.clone(), plan.sync_max);
            DiskWork::Slow(Arc::new(move || background_faults.sync(most) + delay.current()))
        } else {
            DiskWork::Callers
        };
        Self {
            name: peer_ports.0[index].0.clone(),
            index,
            peer_ports,
            founders: if is_of_second { plan.founders()..plan.nodes } else { 0..plan.founders() },
            partitions: plan.partitions,
            replication: plan.replication,
            zone: index.checked_rem(plan.zones).map(|zone| format!("z{zone}")).unwrap_or_default(),
            region: plan.region_of(index),
            runtime: Mutex::default(),
            work,
            disk_delay,
            background_faults: background_faults.clone(),
            settings: plan.settings.clone(),
            clock: SimClock::ahead(plan.clocks_ms[index]),
            seed,
            name_service: name_service.clone(),
            seeds: Mutex::default(),
            boots: AtomicU64::new(0),
            keeps_seeds: plan.keeps_seeds,
            may_move: plan.may_move(index),
            serves_sql: plan.kinds().any(|kind| SQL.contains(&kind.name)),
            media: Mutex::new(Media::blank(Identity::fresh(InstanceId(seed | 1)))),
            memory: SimMemory {
                is_full: Arc::default(),
                is_scarce: Arc::default(),
                levels: plan
                    .settings
                    .iter()
                    .any(Settings::evicts)
                    .then(|| Random::seeded(seed.rotate_left(29))),
            },
            panics: AtomicU64::new(0),
            may_fail: AtomicBool::new(false),
            failed: AtomicBool::new(false),
            there: watch::Sender::new(index < plan.founders() || is_of_second),
            is_killed: watch::Sender::new(false),
            invited: AtomicBool::new(index < plan.nodes - plan.uninvited),
            leaps: watch::Sender::new(Duration::ZERO),
        }
    }

    /// The host's name on the simulated network.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The runtime that its node runs on; none before its first boot.
    pub fn runtime(&self) -> Option<runtime::Id> {
        *self.runtime.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The machine's disk.
    pub fn disk(&self) -> SimDisk {
        self.media().disk.clone()
    }

    /// The injected delay of the machine's disk.
    pub fn disk_delay(&self) -> &DiskDelay {
        &self.disk_delay
    }

    /// The node's ID, if it is a member.
    pub fn member(&self) -> Option<NodeId> {
        self.media().identity().node
    }

    /// The node's cluster, if it is a member.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.media().identity().cluster
    }

    /// From its next boot on, the node's only seed is this name, with the initial peer port.
    pub fn set_seed(&self, name: &str) {
        *self.seeds.lock().unwrap_or_else(PoisonError::into_inner) =
            Some(vec![format!("{name}:{PEER_PORT}")]);
    }

    /// Replaces the disk of the machine, which is off, with an empty one. If `repaired`, the new disk records the node's former cluster, as
    /// after `trandb-node --repair`.
    pub fn replace_disk(&self, repaired: bool) {
        let boot = self.boots.load(Ordering::Relaxed);
        let instance = InstanceId(self.seed.rotate_left(29) ^ (boot << 1) | 1);
        let mut media = self.media();
        let aside = media.identity().put_aside(instance).filter(|_| repaired);
        *media = Media::blank(aside.unwrap_or(Identity::fresh(instance)));
    }

    /// Flips a bit in the log of the machine, which is off.
    ///
    /// # Errors
    /// When the log cannot be read.
    pub fn corrupt_log(&self) -> io::Result<()> {
        let mut media = self.media();
        media.is_corrupt = corruption::flip_log_bit(&media.disk, self.seed)?;
        Ok(())
    }

    /// Copies the machine's disk, even while its node is running.
    pub fn copy_disk(&self) -> DiskCopy {
        let media = self.media();
        let disk = media.disk.copy(self.seed.rotate_left(23));
        let identity = Arc::new(Mutex::new(media.identity()));
        DiskCopy(Media { disk, engine: media.engine.copy(), identity, is_corrupt: media.is_corrupt })
    }

    /// Replaces the disk of the machine, which is off, with a copy.
    pub fn put_back(&self, DiskCopy(media): DiskCopy) {
        tracing::info!(host = self.name, "an older copy of the disk is put back");
        *self.media() = media;
    }

    fn media(&self) -> MutexGuard<'_, Media> {
        self.media.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The machine's memory.
    pub fn memory(&self) -> &SimMemory {
        &self.memory
    }

    /// The machine's wall clock.
    pub fn clock(&self) -> &SimClock {
        &self.clock
    }

    /// Sets whether the node is allowed to fail. A failed node stays down until its machine is crashed.
    pub fn may_fail(&self, may_fail: bool) {
        self.may_fail.store(may_fail, Ordering::Relaxed);
        self.failed.store(false, Ordering::Relaxed);
    }

    /// Counts an injected panic, and returns the number of them since the node started.
    pub fn count_panic(&self) -> u64 {
        self.panics.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Whether the node has failed since the last call of [`Host::may_fail`].
    pub fn has_failed(&self) -> bool {
        self.failed.load(Ordering::Relaxed)
    }

    /// Advances the node's monotonic clock at once, in addition to simulated time, so that all its timers in that interval fire. Its wall
    /// clock is unaffected.
    pub fn leap(&self, by: Duration) {
        self.leaps.send_modify(|total| *total += by);
    }

    /// The lease duration of the node's groups.
    pub fn lease(&self) -> Duration {
        let boot = self.boots.load(Ordering::Relaxed).saturating_sub(1);
        Duration::from_millis(self.config(boot).raft.election_max_ms)
    }

    /// Moves the monotonic clock of this boot.
    async fn keep_time(self: Arc<Self>) {
        let mut leaps = self.leaps.subscribe();
        let mut there = *leaps.borrow_and_update();
        while leaps.changed().await.is_ok() {
            let to = *leaps.borrow_and_update();
            tokio::time::advance(to.saturating_sub(there)).await;
            there = to;
        }
    }

    /// Moves the node's peer listener to another port from its next boot on. Nodes that boot later have the new address among their seeds,
    /// unless they keep their original seeds.
    pub fn move_peer_port(&self) {
        self.peer_ports.0[self.index].1.fetch_add(1, Ordering::Relaxed);
    }

    /// The address of the node's peer listener as of its next boot.
    pub fn peer_port(&self) -> String {
        self.peer_ports.of(self.index)
    }

    /// Whether the node's peer address may change. At least one seed must stay valid, and a machine that has lost its disk is identified by
    /// its previous address.
    pub fn may_move(&self) -> bool {
        self.may_move
    }

    /// Sets whether the node has the join token from its next boot on. Without it, only an existing member is admitted.
    pub fn invite(&self, invited: bool) {
        self.invited.store(invited, Ordering::Relaxed);
    }

    /// Starts a node that is not a founder.
    pub fn arrive(&self) {
        self.there.send_replace(true);
    }

    /// From its next boot on, the machine starts no node.
    pub fn depart(&self) {
        self.there.send_replace(false);
    }

    /// While this is set, a boot of the machine starts no node. The node starts when it is cleared.
    pub fn set_killed(&self, is_killed: bool) {
        self.is_killed.send_replace(is_killed);
    }

    /// Boots the node and runs it until it fails.
    ///
    /// # Errors
    /// If the node fails or does not start, unless [`Host::may_fail`] allows that.
    pub async fn run(self: Arc<Self>) -> turmoil::Result {
        let boot = self.boots.fetch_add(1, Ordering::Relaxed);
        self.panics.store(0, Ordering::Relaxed);
        *self.runtime.lock().unwrap_or_else(PoisonError::into_inner) = Some(Handle::current().id());
        crate::listen::register(crate::entries::Process { host: self.name().into(), boot });
        if self.founders.start > 0 {
            crate::listen::ignore_this_host();
        }
        tokio::task::spawn_local(self.clone().keep_time());
        // The host owns the sender, so waiting cannot fail.
        let _ = self.there.subscribe().wait_for(|there| *there).await;
        let _ = self.is_killed.subscribe().wait_for(|is_killed| !is_killed).await;
        let why = match trandb_server::start(self.options(boot)).await {
            Ok(_) if self.media().is_corrupt => {
                return Err(format!("{} started with a corrupt log", self.name).into());
            }
            Err(error) if self.media().is_corrupt => {
                tracing::info!(host = self.name, %error, "the node refuses its corrupt log");
                return std::future::pending().await;
            }
            Ok(node) => {
                tracing::info!(host = self.name, boot, node = %node.node(), "booted");
                node.failed().await.message
            }
            Err(error) => error.to_string(),
        };
        if self.may_fail.load(Ordering::Relaxed) {
            tracing::info!(host = self.name, why, "the node failed, as it must");
            self.failed.store(true, Ordering::Relaxed);
            return std::future::pending().await;
        }
        Err(format!("{}: {why}", self.name).into())
    }

    /// Applies a power failure to the disk: unsynced writes are lost, kept or torn.
    pub fn lose_power(&self) {
        let boot = self.boots.load(Ordering::Relaxed);
        let media = self.media();
        media.disk.crash(self.seed.rotate_left(17) ^ boot);
    }

    fn options(&self, boot: u64) -> NodeOptions {
        let Media { disk, engine, identity, .. } = self.media().clone();
        NodeOptions {
            config: self.config(boot),
            net: self.name_service.resolve_for(SimNet { background_faults: self.background_faults.clone() }),
            clock: Arc::new(self.clock.clone()),
            random: Random::seeded(self.seed.wrapping_add(boot)),
            meter: Arc::new(self.memory.clone()),
            memory_bytes: Some(MEMORY_BYTES),
            storage: StorageSource::Injected {
                disk: Arc::new(disk),
                engine: Arc::new(engine),
                identity,
                work: self.work.clone(),
            },
            status: Arc::default(),
            process: ProcessInfo {
                machine: String::new(),
                metrics: Arc::new(String::new),
                version: env!("CARGO_PKG_VERSION").to_owned(),
                commit: "simulated".to_owned(),
                control: None,
            },
        }
    }

    fn config(&self, boot: u64) -> Config {
        let mut config = Config::default();
        let seed = |index| {
            if self.keeps_seeds { self.peer_ports.first_of(index) } else { self.peer_ports.of(index) }
        };
        let seeds = self.seeds.lock().unwrap_or_else(PoisonError::into_inner).clone();
        config.node.seeds = seeds.unwrap_or_else(|| self.founders.clone().map(seed).collect());
        if self.invited.load(Ordering::Relaxed) {
            config.node.join = Secret::new(JOIN_TOKEN);
        }
        config.node.partitions = self.partitions;
        config.node.advertise = self.name.clone();
        config.node.insecure = true;
        config.node.group = GROUP.to_owned();
        config.node.zone = self.zone.clone();
        config.node.region = self.region.clone();
        // Otherwise a node's concurrency would depend on the number of cores.
        config.node.threads = 1;
        config.native.addr = format!("{}:{NATIVE_PORT}", self.name);
        config.peer.addr = self.peer_ports.of(self.index);
        config.http.addr = format!("{}:{HTTP_PORT}", self.name);
        config.grpc.addr = "off".to_owned();
        config.postgres.addr =
            if self.serves_sql { format!("{}:{POSTGRES_PORT}", self.name) } else { "off".to_owned() };
        config.node.replication = self.replication;
        self.settings[(self.index + boot as usize) % self.settings.len()].apply(&mut config);
        config
    }
}
