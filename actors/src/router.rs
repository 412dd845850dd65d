//! The router: the authority on where a key lives.
//!
//! Lookups never queue behind it: it publishes an immutable [`Routes`] whenever the partition map or a leader changes, and callers read the
//! latest one. It learns leaders immediately from this node's replicas, and from other nodes' heartbeats, which list the groups that they
//! lead. The higher term wins, and within a term the leader's report.
//!
//! Publishing copies the leaders of all groups, so a cluster with many of them publishes its changes in batches.

use crate::context::limits::{self, UsageReport};
use crate::context::{Impaired, NodeContext, Routes};
use crate::leaders::{GATHER, Leaders};
use crate::mailboxes::{Lead, RouterMessage};
use bytes::Bytes;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::calls::Gossip;
use trandb_cluster::peer_addresses::PeerAddresses;
use trandb_cluster::placement::CpuReport;
use trandb_cluster::wire::PartitionLoad;
use trandb_cluster::{NodeId, PartitionId, wire};
use trandb_runtime::alarm_clock::AlarmClock;
use trandb_runtime::fault::{Planted, is_planted, pace};

/// With up to this many groups, every change is published at once.
const UNBATCHED_GROUPS_MAX: usize = 64;

/// How long a change of leaders, members or this node's condition waits for others: for each group, and at most.
const URGENT_PAUSE: (Duration, Duration) = (Duration::from_micros(25), Duration::from_millis(100));

/// The same for applied indexes, which no request waits for.
const QUIET_PAUSE: (Duration, Duration) = (Duration::from_millis(1), Duration::from_secs(5));

/// The actor. See the module.
pub(crate) struct RouterActor;

/// The actor's state.
pub(crate) struct RouterState {
    context: Arc<NodeContext>,
    routes: Routes,
    peer_addresses: PeerAddresses,
    /// The last `Gossip::usage` of every node, this one included.
    usage: BTreeMap<NodeId, UsageReport>,
    me: ActorRef<RouterMessage>,
    leaders: Leaders,
    /// The last gossip of each peer, and the parts of it that are not kept elsewhere.
    peer_gossip: BTreeMap<NodeId, (Bytes, Gossip)>,
    flush_clock: AlarmClock,
    /// Leaders or members have changed since the last flush.
    is_urgent: bool,
}

impl Actor for RouterActor {
    type Msg = RouterMessage;
    type State = RouterState;
    type Arguments = Arc<NodeContext>;

    async fn pre_start(
        &self,
        me: ActorRef<RouterMessage>,
        context: Arc<NodeContext>,
    ) -> Result<RouterState, ActorProcessingErr> {
        let peer_addresses = PeerAddresses::new(context.hub.peers());
        let (routes, usage, leaders) = (Routes::default(), BTreeMap::new(), Leaders::default());
        let mut router = RouterState {
            context,
            routes,
            peer_addresses,
            usage,
            me,
            leaders,
            peer_gossip: BTreeMap::new(),
            flush_clock: AlarmClock::default(),
            is_urgent: false,
        };
        router.map_changed();
        Ok(router)
    }

    async fn handle(
        &self,
        _me: ActorRef<RouterMessage>,
        message: RouterMessage,
        router: &mut RouterState,
    ) -> Result<(), ActorProcessingErr> {
        pace(router.context.node, "router").await;
        match message {
            RouterMessage::MapChanged => router.map_changed(),
            RouterMessage::Seen(group, lead) => router.seen(group, lead),
            RouterMessage::PeerGossip(received) => router.handle_gossip(&received),
            RouterMessage::Publish => router.flush_soon(URGENT_PAUSE),
            RouterMessage::Flush(at) if router.flush_clock.rings(at) => router.flush(),
            RouterMessage::Flush(_) => {}
            RouterMessage::Cpu(report) => {
                router.note_cpu(router.context.node, report);
                router.gossip();
            }
            RouterMessage::Members(epoch, members) => {
                router.peer_addresses.record_members(epoch, members);
                router.map_changed();
            }
            RouterMessage::Moved(node, to) => router.moved(node, to),
            RouterMessage::LogLeaders => {
                if let Some(news) = router.leaders.describe_changes(&router.routes.leads) {
                    tracing::info!("{news}");
                }
            }
        }
        Ok(())
    }
}

/// The term in which a peer says that it leads the group. It lists its groups in order.
fn reported_term(gossip: &Gossip, group: PartitionId) -> Option<u64> {
    let at = gossip.leads.binary_search_by_key(&group, |&(group, ..)| group).ok()?;
    Some(gossip.leads[at].1)
}

impl RouterState {
    fn map_changed(&mut self) {
        let system = self.context.system();
        let is_new = self.routes.table.epoch() != system.epoch;
        let mut table = self.routes.table.followed_by(&system);
        let to_reach = self.context.system_to_reach();
        if to_reach.epoch > system.epoch {
            table.take_rules_from(&to_reach);
        }
        self.context.hub.set_instances(to_reach.instances());
        self.context.hub.set_peers(self.peer_addresses.peers(&to_reach, self.context.node));
        self.routes.set_table(table);
        let is_kept = |id: &PartitionId| id.is_system() || !system.is_dropped(*id);
        if !self.routes.leads.keys().all(is_kept) {
            Arc::make_mut(&mut self.routes.leads).retain(|id, _| is_kept(id));
        }
        self.publish();
        self.context.budgets.accounts.update_users(|user| self.routes.describe_user(user));
        self.context.transactions.locking().held.follow(self.routes.table.map());
        self.gossip();
        if is_new {
            self.context.hub.expedite_gossip();
        }
    }

    fn moved(&mut self, node: NodeId, to: String) {
        if self.peer_addresses.moves(&self.context.system_to_reach(), node, to.clone()) {
            tracing::info!(%node, peer = to, "a member's address has changed");
            self.map_changed();
        }
    }

    fn seen(&mut self, group: PartitionId, lead: Lead) {
        // A follower's view may be older than its leader's gossip, which an idle leader does not send again.
        let gossip = lead.leader.and_then(|leader| self.peer_gossip.get(&leader));
        if gossip.and_then(|(_, gossip)| reported_term(gossip, group)) != Some(lead.term) {
            self.learn([(group, lead)]);
        }
    }

    fn learn(&mut self, news: impl IntoIterator<Item = (PartitionId, Lead)>) {
        let system = self.context.system();
        let (mut is_changed, mut has_other_members, mut moved) = (false, false, false);
        for (group, lead) in news {
            let unknown = Lead::default();
            let known = self.routes.leads.get(&group).unwrap_or(&unknown);
            // A newer term always counts; within a term, a known leader counts more than none.
            let newer = lead.term > known.term || (lead.term == known.term && lead.leader.is_some());
            let stale =
                is_planted(Planted::StaleRouter) && known.leader.is_some_and(|it| lead.leader != Some(it));
            if newer && !stale && *known != lead && (group.is_system() || !system.is_dropped(group)) {
                moved |= known.leader != lead.leader || known.term != lead.term;
                has_other_members |= known.voters != lead.voters || known.learners != lead.learners;
                is_changed = true;
                Arc::make_mut(&mut self.routes.leads).insert(group, lead);
            }
        }

        if moved && !std::mem::replace(&mut self.leaders.is_due, true) {
            self.me.send_after(GATHER, || RouterMessage::LogLeaders);
        }
        if moved || has_other_members {
            self.is_urgent = true;
            self.flush_soon(URGENT_PAUSE);
        } else if is_changed {
            self.flush_soon(QUIET_PAUSE);
        }
    }

    /// Publishes the routes and the gossip after a pause that grows with the groups, or at once if they are few.
    fn flush_soon(&mut self, (per_group, pause_max): (Duration, Duration)) {
        let groups = self.routes.leads.len();
        if groups <= UNBATCHED_GROUPS_MAX {
            return self.flush();
        }
        let pause = pause_max.min(per_group * groups as u32);
        let at = self.context.time.now() + pause;
        if self.flush_clock.set(at) {
            self.me.send_after(pause, move || RouterMessage::Flush(at));
        }
    }

    fn flush(&mut self) {
        if std::mem::take(&mut self.is_urgent) {
            self.publish()
        } else {
            self.publish_quietly()
        }
        self.gossip();
    }

    /// Decodes the gossip that has changed. Returns the leads in it, and whether any loads have changed.
    fn decode(&mut self, received: &BTreeMap<NodeId, Bytes>) -> (Vec<(PartitionId, Lead)>, bool) {
        let (mut news, known) = (Vec::new(), self.peer_gossip.len());
        self.peer_gossip.retain(|node, _| received.contains_key(node));
        let mut has_other_loads = self.peer_gossip.len() != known;
        for (&node, bytes) in received {
            if self.peer_gossip.get(&node).is_some_and(|(known, _)| known == bytes) {
                continue;
            }
            // A peer of a newer version may use another format. Its groups' leaders are then learned from the local replicas and from
            // refusals.
            let Ok(mut gossip) = wire::decode::<Gossip>(bytes) else { continue };
            self.note_cpu(node, std::mem::take(&mut gossip.cpu));
            self.usage.insert(node, std::mem::take(&mut gossip.usage));
            for &mut (group, term, applied, ref mut voters) in &mut gossip.leads {
                let voters = std::mem::take(voters);
                let learners = gossip.learners.remove(&group).unwrap_or_default();
                news.push((group, Lead { term, leader: Some(node), applied, voters, learners }));
            }
            has_other_loads |=
                self.peer_gossip.get(&node).is_none_or(|(_, known)| known.loads != gossip.loads);
            self.peer_gossip.insert(node, (bytes.clone(), gossip));
        }
        (news, has_other_loads)
    }

    fn handle_gossip(&mut self, received: &BTreeMap<NodeId, Bytes>) {
        let (news, has_other_loads) = self.decode(received);
        let (mut stopping, mut full, mut impaired) = (BTreeSet::new(), BTreeSet::new(), BTreeMap::new());
        let (mut snapshots, mut epochs) = (BTreeMap::new(), BTreeMap::new());
        for (&node, (_, gossip)) in &self.peer_gossip {
            stopping.extend(gossip.stopping.then_some(node));
            full.extend(gossip.full.then_some(node));
            epochs.insert(node, gossip.epoch);
            snapshots.insert(node, gossip.oldest_snapshot);
            let impairments = Impaired {
                cut_off: gossip.cut_off.clone(),
                read_only: gossip.read_only,
                stalled: gossip.stalled.clone(),
                catching_up: gossip.catching_up,
                unfit: gossip.unfit,
                disk_short: gossip.disk_short,
            };
            if impairments != Impaired::default() {
                impaired.insert(node, impairments);
            }
        }

        if has_other_loads {
            self.routes.loads = Arc::new(self.newest_loads());
            self.publish_quietly();
        }
        self.context.transactions.record_peer_snapshots(snapshots, self.context.time.now());
        if *self.routes.stopping != stopping || *self.routes.full != full {
            (self.routes.stopping, self.routes.full) = (Arc::new(stopping), Arc::new(full));
            self.publish();
        }
        if *self.routes.epochs != epochs {
            self.routes.epochs = Arc::new(epochs);
            self.publish();
        }
        if *self.routes.impaired != impaired {
            self.routes.impaired = Arc::new(impaired);
            self.publish();
        }
        self.learn(news);
        self.sum_usage();
    }

    /// Each partition's load as reported in the highest term. The last gossip of a lost node still lists the partitions that it led.
    fn newest_loads(&self) -> BTreeMap<PartitionId, (NodeId, PartitionLoad)> {
        let mut reports = Vec::new();
        for (&node, (_, gossip)) in &self.peer_gossip {
            for &(id, [keys, bytes, reads, writes]) in &gossip.loads {
                reports.push((
                    id,
                    reported_term(gossip, id),
                    node,
                    PartitionLoad { keys, bytes, reads, writes },
                ));
            }
        }
        reports.sort_unstable_by_key(|&(id, term, ..)| (id, Reverse(term)));
        reports.dedup_by_key(|&mut (id, ..)| id);
        reports.into_iter().map(|(id, _, node, load)| (id, (node, load))).collect()
    }

    fn note_cpu(&mut self, node: NodeId, report: CpuReport) {
        if self.routes.cpu.get(&node) != Some(&report) {
            Arc::make_mut(&mut self.routes.cpu).insert(node, report);
            self.publish_quietly();
        }
    }

    /// Sums the usage of the keyspaces that have limits.
    fn sum_usage(&mut self) {
        if self.routes.table.limits().is_empty() && self.routes.usage.is_empty() {
            return;
        }
        // A lost node's usage is now reported by its partitions' new leaders.
        let (me, peers) = (self.context.node, self.context.hub.states().borrow().clone());
        let is_up = |node: &NodeId| *node == me || peers.get(node).is_some_and(|peer| peer.is_up());
        let reported = self.usage.iter().filter(|(node, _)| is_up(node)).map(|(_, reported)| reported);
        let usage = limits::total(reported);
        if *self.routes.usage != usage {
            self.routes.usage = Arc::new(usage);
            self.publish_quietly();
        }
    }

    /// Publishes without waking subscribers. Applied indexes and loads are read on demand, and no task waits for them.
    fn publish_quietly(&self) {
        self.context.publish_routes(self.routes.clone(), false);
    }

    fn publish(&mut self) {
        self.routes.changes += 1;
        self.context.publish_routes(self.routes.clone(), true);
    }

    fn gossip(&mut self) {
        let me = self.context.node;
        let led = || self.routes.leads.iter().filter(|(_, lead)| lead.leader == Some(me));
        let leads = led().map(|(&id, lead)| (id, lead.term, lead.applied, lead.voters.clone())).collect();
        let learners = led()
            .filter(|(_, lead)| !lead.learners.is_empty())
            .map(|(&id, lead)| (id, lead.learners.clone()))
            .collect();
        let local = self.context.replicas.local.load();
        let loads = led()
            .filter_map(|(id, _)| Some((*id, local.get(id)?.load().now())))
            .map(|(id, PartitionLoad { keys, bytes, reads, writes })| (id, [keys, bytes, reads, writes]))
            .collect();

        let (stopping, full) = (!self.context.lifecycle.may_lead(), self.context.budgets.memory.is_full());
        let epoch = self.context.system().epoch;
        let oldest_snapshot = self.context.transactions.oldest_local_snapshot();
        let cut_off = led().map(|(&id, _)| id).filter(|&id| self.context.is_cut_off(id)).collect();
        let read_only = self.context.log_write_error().is_some();
        // Without limits, usage is neither summed nor reported.
        let usage = match self.routes.table.limits().is_empty() {
            true => UsageReport::new(),
            false => limits::usage_report(&self.routes.table, &limits::local_usage(&self.context)),
        };
        self.usage.insert(me, usage.clone());
        self.sum_usage();
        let cpu = self.routes.cpu.get(&me);
        let gossip = Gossip {
            cpu: cpu.cloned().unwrap_or_default(),
            leads,
            stopping,
            full,
            epoch,
            learners,
            loads,
            oldest_snapshot,
            cut_off,
            read_only,
            usage,
            stalled: (*self.context.replicas.health.stalled()).clone(),
            catching_up: self.context.replicas.health.catching_up().is_some(),
            unfit: self.context.lifecycle.unfit(),
            disk_short: self.context.disk.load.is_short(),
        };
        let bytes = Bytes::from(wire::encode(&gossip));
        self.context.hub.gossip().send_if_modified(|current| {
            let changed = *current != bytes;
            *current = bytes;
            changed
        });
    }
}

#[cfg(test)]
#[path = "router_tests.rs"]
mod tests;
