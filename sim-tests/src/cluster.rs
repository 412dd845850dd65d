//! The hosts of a simulation, and the operations on them that must run outside of simulated hosts.

use crate::background_faults::BackgroundFaults;
use crate::clock;
use crate::host::{Host, NATIVE_PORT, PeerPorts};
use crate::name_service::NameService;
use crate::net::Tunnel;
use crate::plan::Plan;
use crate::trace::Trace;
use crate::watchdog;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use trandb_client::{Client, Error, KeyspaceRequest, NewKeyspace, NodeId};
use turmoil::Sim;

/// The maximum number of TCP segments in flight before a sender blocks. turmoil counts each write as one segment.
const TCP_SEGMENTS_MAX: usize = 4096;

/// The default timeout of a client's calls.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// An operation on a host or link that a scenario requests.
#[derive(Debug, Clone, Copy)]
enum Order {
    Crash(usize),
    Bounce(usize),
    /// See [`Cluster::lose_disk`].
    Replace(usize, bool),
    /// See [`Cluster::corrupt_disk`].
    Corrupt(usize),
    /// Messages to and from the node take up to this long.
    Slow(usize, Duration),
    /// See [`Cluster::set_latency`].
    Latency(Duration),
    /// See [`Cluster::set_link_latency`].
    LinkLatency(usize, usize, Duration),
}

/// Pending orders, each with a channel that signals its completion. They are executed between two steps of the simulation.
type Orders = Rc<RefCell<VecDeque<(Order, oneshot::Sender<()>)>>>;

/// A scenario's handle on the cluster. Clones share their state.
#[derive(Clone)]
pub struct Cluster {
    names: Rc<Vec<String>>,
    hosts: Rc<Vec<Arc<Host>>>,
    /// How many nodes have clients.
    clients: usize,
    client_timeout: Duration,
    /// The keyspace of all clients; `None` means `default`.
    keyspace: Option<Rc<NewKeyspace>>,
    latency_max: Duration,
    clock_error: Option<Duration>,
    background_faults: BackgroundFaults,
    name_service: NameService,
    orders: Orders,
}

impl Cluster {
    /// Sets up the network and new nodes.
    pub fn new<'a>(plan: &Plan) -> (Sim<'a>, Self, OrderExecutor) {
        let mut sim = turmoil::Builder::new()
            .simulation_duration(plan.limit)
            .min_message_latency(plan.latency_min)
            .max_message_latency(plan.latency_max)
            .tcp_capacity(TCP_SEGMENTS_MAX)
            // ractor_cluster binds a real listener.
            .enable_tokio_io()
            .enable_random_order()
            .rng_seed(plan.seed)
            .build();
        let names: Vec<String> = (1..=plan.nodes).map(|id| format!("n{id}")).collect();
        let peer_ports = PeerPorts::new(&names);
        let background_faults = BackgroundFaults::new(plan);
        let name_service = NameService::default();
        let hosts: Vec<Arc<Host>> = (0..plan.nodes)
            .map(|index| {
                Arc::new(Host::new(plan, index, peer_ports.clone(), &background_faults, &name_service))
            })
            .collect();
        for host in &hosts {
            let software = host.clone();
            sim.host(host.name(), move || software.clone().run());
        }
        let cluster = Self {
            names: Rc::new(names),
            hosts: Rc::new(hosts),
            clients: plan.clients,
            client_timeout: plan.client_timeout,
            keyspace: plan.keyspace.clone().map(Rc::new),
            latency_max: plan.latency_max,
            clock_error: clock::error_max(plan),
            background_faults,
            name_service,
            orders: Rc::default(),
        };
        let crew = OrderExecutor {
            names: cluster.names.clone(),
            hosts: cluster.hosts.clone(),
            orders: cluster.orders.clone(),
        };
        (sim, cluster, crew)
    }

    /// How many nodes there are.
    pub fn nodes(&self) -> usize {
        self.names.len()
    }

    /// How many nodes have clients: the first ones.
    pub fn clients(&self) -> usize {
        self.clients
    }

    /// Names of the hosts, by index.
    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// The background faults.
    pub fn background_faults(&self) -> &BackgroundFaults {
        &self.background_faults
    }

    /// The name service that nodes ask.
    pub fn name_service(&self) -> &NameService {
        &self.name_service
    }

    /// See [`clock::error_max`].
    pub fn clock_error(&self) -> Option<Duration> {
        self.clock_error
    }

    /// The machine of a node.
    pub fn host(&self, node: usize) -> &Host {
        &self.hosts[node]
    }

    /// A client that reaches this one node only.
    ///
    /// # Errors
    /// None in practice: the address is well-formed.
    pub fn client(&self, node: usize, seed: u64) -> Result<Client, Error> {
        let to = format!("{}:{NATIVE_PORT}", self.names[node]);
        let client = Client::builder()
            .dialer(Tunnel { to: to.clone(), background_faults: self.background_faults.clone() })
            .seed(seed)
            .timeout(CALL_TIMEOUT)
            .build(to)?;
        Ok(match &self.keyspace {
            Some(keyspace) => client.with_keyspace(&keyspace.name),
            None => client,
        })
    }

    /// Like [`Cluster::client`], but first creates the plan's keyspace. The client uses the plan's timeout.
    ///
    /// # Errors
    /// As [`Cluster::client`].
    pub async fn user(&self, node: usize, seed: u64) -> Result<Client, Error> {
        let client = self.client(node, seed)?;
        if let Some(keyspace) = &self.keyspace {
            while client.keyspaces(KeyspaceRequest::Make((**keyspace).clone())).await.is_err() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
        Ok(client.with_timeout(self.client_timeout))
    }

    /// Cuts a node off from all other nodes. Its clients still reach it.
    pub fn isolate(&self, node: usize) {
        self.for_other_nodes(node, |one, other| turmoil::partition(one, other));
    }

    /// Ends [`Cluster::isolate`].
    pub fn heal(&self, node: usize) {
        self.for_other_nodes(node, |one, other| turmoil::repair(one, other));
    }

    /// Cuts one node off from one other.
    pub fn part(&self, one: usize, other: usize) {
        turmoil::partition(&*self.names[one], &*self.names[other]);
    }

    /// Drops messages from one node to another, in that direction only.
    pub fn silence(&self, from: usize, to: usize) {
        turmoil::partition_oneway(&*self.names[from], &*self.names[to]);
    }

    /// Restores all links between nodes.
    pub fn heal_all(&self) {
        for node in 0..self.nodes() {
            self.heal(node);
        }
    }

    /// Holds back the messages between a node and the other nodes.
    pub fn hold(&self, node: usize) {
        self.for_other_nodes(node, |one, other| turmoil::hold(one, other));
    }

    /// Ends [`Cluster::hold`] and delivers the held messages.
    pub fn release(&self, node: usize) {
        self.for_other_nodes(node, |one, other| turmoil::release(one, other));
    }

    /// Holds back all messages to and from a node, including those of its clients.
    pub fn hold_all(&self, node: usize) {
        self.hold(node);
        self.for_clients(node, |node, client| turmoil::hold(node, client));
    }

    /// Ends [`Cluster::hold_all`].
    pub fn release_all(&self, node: usize) {
        self.release(node);
        self.for_clients(node, |node, client| turmoil::release(node, client));
    }

    /// Drops a node's responses to its clients. If the node has no clients, another node is muted instead.
    pub fn mute(&self, node: usize) {
        self.for_clients(node, |node, client| turmoil::partition_oneway(node, client));
    }

    /// Ends [`Cluster::mute`].
    pub fn unmute(&self, node: usize) {
        self.for_clients(node, |node, client| turmoil::repair_oneway(node, client));
    }

    /// Sets the maximum latency between a node and the other nodes. `None` restores the plan's.
    pub async fn slow(&self, node: usize, latency: Option<Duration>) {
        self.order(Order::Slow(node, latency.unwrap_or(self.latency_max))).await;
    }

    /// Every operation of every disk takes this much longer.
    pub fn slow_disks(&self, by: Duration) {
        for host in self.hosts.iter() {
            host.disk_delay().slow(by);
        }
    }

    /// Every message between nodes takes exactly this long. The latency of clients stays that of the plan.
    pub async fn set_latency(&self, latency: Duration) {
        self.order(Order::Latency(latency)).await;
    }

    /// The same for the messages between two nodes.
    pub async fn set_link_latency(&self, one: usize, other: usize, latency: Duration) {
        self.order(Order::LinkLatency(one, other, latency)).await;
    }

    /// The leader of a group, according to the first node that responds. `group` is taken modulo the number of groups.
    pub async fn leader_of(&self, group: usize) -> Option<usize> {
        let groups = self.groups().await?;
        groups.get(group % groups.len().max(1))?.leader
    }

    /// All groups, the system group first, as the first node that answers sees them.
    pub async fn groups(&self) -> Option<Vec<Group>> {
        let place = |id: NodeId| self.hosts.iter().position(|host| host.member() == Some(id));
        for node in 0..self.nodes() {
            let client = self.client(node, node as u64).ok()?.with_timeout(Duration::from_millis(300));
            if let Ok(view) = client.cluster_status().await {
                let groups = view.partitions.iter().map(|group| Group {
                    leader: group.leader.and_then(place),
                    replicas: group.replicas.iter().copied().filter_map(place).collect(),
                });
                return Some(groups.collect());
            }
        }
        None
    }

    /// Waits for a node to fail from an injected fault, cuts its power, and boots it once `lasts` has passed. A node that does not fail
    /// within that time also loses power.
    pub async fn fails_and_restarts(&self, node: usize, lasts: Duration) {
        self.fails(node, lasts).await;
        self.recovers(node).await;
    }

    /// The first half of [`Cluster::fails_and_restarts`]. Returns after `lasts`, with the power still off.
    pub async fn fails(&self, node: usize, lasts: Duration) {
        const POLL_INTERVAL: Duration = Duration::from_millis(5);
        let host = &self.hosts[node];
        host.may_fail(true);
        let mut left = lasts;
        while !host.has_failed() && !left.is_zero() {
            tokio::time::sleep(POLL_INTERVAL).await;
            left = left.saturating_sub(POLL_INTERVAL);
        }
        self.crash(node).await;
        tokio::time::sleep(left.max(POLL_INTERVAL)).await;
    }

    /// Boots a crashed node, which must not fail again.
    pub async fn recovers(&self, node: usize) {
        self.hosts[node].may_fail(false);
        self.bounce(node).await;
    }

    /// Boots a crashed node, which is allowed to fail during startup.
    pub async fn boots_or_fails(&self, node: usize) {
        self.hosts[node].may_fail(true);
        self.bounce(node).await;
    }

    /// Cuts a node's power.
    pub async fn crash(&self, node: usize) {
        tracing::info!(node = self.names[node], "power off");
        self.order(Order::Crash(node)).await;
    }

    /// Kills a node's process. Unlike a crashed machine, its machine refuses connections. [`Host::set_killed`] restarts it.
    pub async fn kill(&self, node: usize) {
        self.hosts[node].set_killed(true);
        self.crash(node).await;
        self.bounce(node).await;
    }

    /// Cuts a node's power and replaces its disk with an empty one. If `repaired`, the new disk records the node's cluster.
    pub async fn lose_disk(&self, node: usize, repaired: bool) {
        tracing::info!(node = self.names[node], repaired, "power off, and the disk is replaced");
        self.order(Order::Replace(node, repaired)).await;
    }

    /// Cuts a node's power and flips a bit in its log. It must not start again until [`Cluster::lose_disk`].
    pub async fn corrupt_disk(&self, node: usize) {
        self.order(Order::Corrupt(node)).await;
    }

    /// Boots a crashed node from the data that survived on its disk.
    pub async fn bounce(&self, node: usize) {
        tracing::info!(node = self.names[node], "power on");
        self.order(Order::Bounce(node)).await;
    }

    fn for_other_nodes(&self, node: usize, act: impl Fn(&str, &str)) {
        for (index, name) in self.names.iter().enumerate() {
            if index != node {
                act(&self.names[node], name);
            }
        }
    }

    fn for_clients(&self, node: usize, act: impl Fn(&str, &str)) {
        let node = node % self.clients;
        act(&self.names[node], &client_host(node));
    }

    async fn order(&self, order: Order) {
        let (done, completion) = oneshot::channel();
        self.orders.borrow_mut().push_back((order, done));
        completion.await.expect("the crew outlives every simulated host");
    }
}

/// A replica group as a scenario sees it.
#[derive(Debug, Clone)]
pub struct Group {
    /// The group's leader, if known.
    pub leader: Option<usize>,
    /// The nodes that have a replica.
    pub replicas: Vec<usize>,
}

/// The simulated host of a node's clients, one of each workload.
pub fn client_host(node: usize) -> String {
    format!("c{}", node + 1)
}

/// Executes orders between two steps of the simulation.
pub struct OrderExecutor {
    names: Rc<Vec<String>>,
    hosts: Rc<Vec<Arc<Host>>>,
    orders: Orders,
}

impl OrderExecutor {
    /// Runs the simulation until all its clients have ended.
    ///
    /// # Errors
    /// The error of a client or node, or a timeout of the simulation.
    pub fn run(&self, sim: &mut Sim<'_>, trace: &Trace) -> turmoil::Result {
        while !sim.step()? {
            trace.now(sim.elapsed());
            watchdog::alive(sim.elapsed());
            while let Some((order, done)) = self.next() {
                match order {
                    Order::Crash(node) => {
                        sim.crash(self.hosts[node].name());
                        self.hosts[node].lose_power();
                    }
                    Order::Replace(node, repaired) => {
                        sim.crash(self.hosts[node].name());
                        self.hosts[node].replace_disk(repaired);
                    }
                    Order::Corrupt(node) => {
                        sim.crash(self.hosts[node].name());
                        self.hosts[node].lose_power();
                        self.hosts[node].corrupt_log()?;
                    }
                    Order::Bounce(node) => sim.bounce(self.hosts[node].name()),
                    Order::Latency(latency) => {
                        for (node, name) in self.names.iter().enumerate() {
                            for other in &self.names[..node] {
                                sim.set_link_latency(&**name, &**other, latency);
                            }
                        }
                    }
                    Order::LinkLatency(one, other, latency) => {
                        sim.set_link_latency(&*self.names[one], &*self.names[other], latency);
                    }
                    Order::Slow(node, latency) => {
                        for other in self.names.iter().filter(|&name| *name != self.names[node]) {
                            sim.set_link_max_message_latency(&*self.names[node], &**other, latency);
                        }
                    }
                }
                // The requester may no longer be waiting.
                let _ = done.send(());
            }
        }
        Ok(())
    }

    fn next(&self) -> Option<(Order, oneshot::Sender<()>)> {
        self.orders.borrow_mut().pop_front()
    }
}
