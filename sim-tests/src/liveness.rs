//! Checks that a cluster recovers once all faults have ended: every node sees every other, every group has a leader, all replicas are
//! identical, no transaction holds keys, and every node serves every key.

use crate::cluster::Cluster;
use crate::plan::Plan;
use crate::workload::{Board, REGISTERS, register};
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_client::{Client, ClusterView, Condition, Error, ErrorCode, NodeView};
use trandb_cluster::limits::{TXN_LEASE_MS, TXN_STAGED_LEASE_MS};

/// How long a cluster may take to form, or to recover from a fault.
const WHOLE_MAX: Duration = Duration::from_secs(20);

/// How long a node may take to join during faults. This exceeds the total duration of a plan's faults.
const JOINED_MAX: Duration = Duration::from_secs(40);

/// How long nodes that reach a majority may take to serve every register again.
const TAKE_OVER_MAX: Duration = Duration::from_secs(5);

/// How long after its lease an abandoned transaction may still hold keys in a healthy cluster.
const RELEASE_MAX: Duration = Duration::from_secs(7);

/// How long an isolated node may take to detect its isolation. Its leases must expire and its peers' heartbeats time out first.
pub const CUT_OFF_KNOWN: Duration = Duration::from_millis(1_500);

/// Checks the cluster's health through its nodes.
pub struct Liveness {
    /// One per node that is to be a member.
    clients: Vec<Client>,
    /// How many of these nodes are members at the end.
    members: usize,
    /// The minimum number of data partitions in a healthy cluster.
    partitions: usize,
    /// The longest lease of a transaction, plus [`RELEASE_MAX`].
    held_max: Duration,
    board: Board,
}

impl Liveness {
    /// Creates a client for every node of the cluster, except for uninvited nodes.
    ///
    /// # Errors
    /// None in practice: addresses are well-formed.
    pub fn new(cluster: &Cluster, plan: &Plan, board: Board) -> Result<Self, Error> {
        let client = |node| cluster.client(node, plan.seed.wrapping_add(100 + node as u64));
        let clients = (0..cluster.nodes() - plan.uninvited).map(client).collect::<Result<_, _>>()?;
        let spills = plan.settings.iter().any(|settings| settings.spills());
        let held_max =
            Duration::from_millis(if spills { TXN_STAGED_LEASE_MS } else { TXN_LEASE_MS }) + RELEASE_MAX;
        Ok(Self {
            clients,
            members: plan.members(),
            partitions: plan.partitions.max(1) as usize,
            held_max,
            board,
        })
    }

    /// Waits until every node sees every other and a leader of every partition, and all replicas are identical.
    ///
    /// # Errors
    /// If a condition is still unmet after `WHOLE_MAX`.
    pub async fn whole(&self, when: &str) -> turmoil::Result {
        self.whole_of(self.members, when).await
    }

    /// Like [`Liveness::whole`], for a cluster that has only `nodes` members so far.
    ///
    /// # Errors
    /// As [`Liveness::whole`].
    pub async fn whole_of(&self, nodes: usize, when: &str) -> turmoil::Result {
        let deadline = Instant::now() + WHOLE_MAX;
        let mut node = 0;
        while node < nodes {
            match self.missing(node, nodes).await {
                None => node += 1,
                Some(why) if Instant::now() >= deadline => {
                    return Err(format!("not whole within {WHOLE_MAX:?} {when}: n{}: {why}", node + 1).into());
                }
                Some(_) => sleep(Duration::from_millis(50)).await,
            }
        }
        tracing::info!(when, "the cluster is whole");
        Ok(())
    }

    /// Returns the reason why `node` does not see a healthy cluster of `nodes` members, if there is one.
    async fn missing(&self, node: usize, nodes: usize) -> Option<String> {
        let view = match self.clients[node].cluster_status().await {
            Ok(view) => view,
            Err(error) => return Some(error.to_string()),
        };
        // The system group is one of them.
        let groups = view.partitions.iter().filter(|partition| partition.keyspace.is_none()).count();
        if members(&view).count() != nodes || groups <= self.partitions {
            return Some(format!("{} nodes, {groups} groups", members(&view).count()));
        }
        if let Some(down) = members(&view).find(|node| node.state != "up") {
            return Some(format!("{} is {}", down.id, down.state));
        }
        if let Some(leaderless) = view.partitions.iter().find(|partition| partition.leader.is_none()) {
            return Some(format!("{} has no leader", leaderless.id));
        }
        match self.clients[node].verify().await {
            Ok(report) if report.identical => None,
            Ok(report) => Some(format!("replicas differ: {:?}", report.partitions)),
            Err(error) => Some(error.to_string()),
        }
    }

    /// Waits until every node reports exactly these peer addresses.
    ///
    /// # Errors
    /// If a node reports other addresses after `WHOLE_MAX`.
    pub async fn found_at(&self, addresses: &BTreeSet<String>) -> turmoil::Result {
        let deadline = Instant::now() + WHOLE_MAX;
        for client in &self.clients {
            loop {
                let known = client.cluster_status().await;
                let known =
                    known.map(|view| members(&view).map(|node| node.peer.clone()).collect::<BTreeSet<_>>());
                if known.as_ref().is_ok_and(|known| known == addresses) {
                    break;
                }
                if Instant::now() >= deadline {
                    return Err(format!("{known:?} are known after {WHOLE_MAX:?}, not {addresses:?}").into());
                }
                sleep(Duration::from_millis(5)).await;
            }
        }
        Ok(())
    }

    /// Waits until the cluster has at least `nodes` members.
    ///
    /// # Errors
    /// If it has fewer after `JOINED_MAX`.
    pub async fn has_members(&self, nodes: usize) -> turmoil::Result {
        let deadline = Instant::now() + JOINED_MAX;
        loop {
            for client in &self.clients {
                if client.cluster_status().await.is_ok_and(|view| members(&view).count() >= nodes) {
                    return Ok(());
                }
            }
            if Instant::now() >= deadline {
                return Err(format!("n{nodes} is no member {JOINED_MAX:?} after its start").into());
            }
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// The cluster as this node sees it.
    ///
    /// # Errors
    /// The client's error.
    pub async fn view(&self, node: usize) -> Result<ClusterView, Error> {
        self.clients[node].cluster_status().await
    }

    /// Stops all workloads. Then checks that the cluster is healthy, holds no keys, serves through every node, and is still healthy.
    ///
    /// # Errors
    /// If one of these checks fails.
    pub async fn ends_well(&self) -> turmoil::Result {
        self.board.stop();
        self.whole("at the end").await?;
        self.releases("at the end").await?;
        self.serves((0..self.members).collect(), "at the end").await?;
        self.whole("after the last writes").await
    }

    /// Waits until no transaction holds any keys. The clients' last commits and those of background jobs may still begin meanwhile.
    ///
    /// # Errors
    /// If a transaction holds keys for `held_max` without a further log entry. A spilled commit can take longer as a whole, and only the
    /// plan's time limit bounds it.
    pub async fn releases(&self, when: &str) -> turmoil::Result {
        let mut first_seen = BTreeMap::new();
        loop {
            // The partitions of a dropped keyspace are gone, with whatever they held.
            let view = self.view(0).await;
            let exists = |group| match &view {
                Ok(view) => view.partitions.iter().any(|partition| u64::from(partition.id.0) == group),
                Err(_) => true,
            };
            let all = self.board.entries.held(exists);
            if all.is_empty() {
                return Ok(());
            }
            for (holder, index) in all {
                let time = first_seen.entry((holder.clone(), index)).or_insert_with(Instant::now).elapsed();
                if time >= self.held_max {
                    return Err(format!("held for {time:?} {when}: {holder} since entry {index}").into());
                }
            }
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// Checks that each of these nodes writes and reads every register.
    ///
    /// # Errors
    /// If a node does not serve a register after `TAKE_OVER_MAX`.
    pub async fn serves(&self, nodes: Vec<usize>, when: &str) -> turmoil::Result {
        self.serves_since(Instant::now(), nodes, when).await
    }

    /// The same, with the time counted from the `failure`.
    ///
    /// # Errors
    /// As [`Liveness::serves`].
    pub async fn serves_since(&self, failure: Instant, nodes: Vec<usize>, when: &str) -> turmoil::Result {
        let deadline = failure + TAKE_OVER_MAX;
        for node in nodes {
            for key in (0..REGISTERS).map(register) {
                let (mut attempts, mut began) = (0, Instant::now());
                while let Err(error) = self.write_and_read(node, &key, when, attempts).await {
                    if began >= deadline {
                        let why = format!("n{} does not serve {key} {when}: {error}", node + 1);
                        return Err(why.into());
                    }
                    sleep(Duration::from_millis(10)).await;
                    (attempts, began) = (attempts + 1, Instant::now());
                }
            }
        }
        Ok(())
    }

    /// Checks that every write and read of a register through this node fails with one of these codes.
    ///
    /// # Errors
    /// If a request succeeds or fails with another code.
    pub async fn refuses(&self, node: usize, codes: &[ErrorCode]) -> turmoil::Result {
        let (client, board) = (&self.clients[node], &self.board);
        // The probes run concurrently, because each is refused only after a delay.
        let probes = (0..REGISTERS).map(register).map(|key| async move {
            let value = bytes::Bytes::from(format!("refused by n{}", node + 1));
            let wrote = board.put(client, &key, value, Condition::Any).await.map(drop);
            let read = board.get(client, &key).await.map(drop);
            (key, [("write", wrote), ("read", read)])
        });
        for (key, answers) in futures_util::future::join_all(probes).await {
            for (what, answer) in answers {
                let how = match answer {
                    Err(error) if codes.contains(&error.code) => continue,
                    Err(error) => format!("failed with {error}"),
                    Ok(()) => "succeeded".to_owned(),
                };
                return Err(
                    format!("n{} should be unavailable, but a {what} of {key} {how}", node + 1).into()
                );
            }
        }
        Ok(())
    }

    async fn write_and_read(&self, node: usize, key: &str, when: &str, attempt: u32) -> Result<(), Error> {
        let value = bytes::Bytes::from(format!("probe of n{} {when}, attempt {attempt}", node + 1));
        self.board.put(&self.clients[node], key, value, Condition::Any).await?;
        self.board.get(&self.clients[node], key).await.map(drop)
    }
}

/// The nodes that have not been removed.
fn members(view: &ClusterView) -> impl Iterator<Item = &NodeView> {
    view.nodes.iter().filter(|node| node.state != "removed")
}
