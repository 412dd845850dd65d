//! Cluster formation: a new node queries its seeds until it has founded or joined a cluster.

use super::StartError;
use crate::context::NodeContext;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::Startup;
use trandb_cluster::formation::{
    Answers, Bootstrap, Candidate, Decision, SeedState, decide, decide_again, normalize,
};
use trandb_cluster::system::{JoinCredentials, NodeAddresses, NodeInfo};
use trandb_cluster::{ClusterId, InstanceId, NodeId};
use trandb_runtime::datadir::Identity;
use trandb_runtime::fault::{Planted, is_planted};
use trandb_runtime::peer::{
    BootstrapRequest, BootstrapResponse, Discovery, HandshakeError, PeerError, PeerHub, Refusal, Token,
};

/// The pause between rounds of queries.
const ROUND: Duration = Duration::from_millis(100);

/// The pause after this node was refused for lack of an invitation, which only an operator can fix.
const UNINVITED_ROUND: Duration = Duration::from_secs(2);

/// How often the node logs why it is still waiting.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The outcome of cluster formation for a new node.
#[derive(Debug)]
pub(super) enum Formed {
    /// It founds a cluster, with these members.
    Founder {
        /// Its id.
        me: NodeId,
        /// All founders.
        nodes: BTreeMap<NodeId, NodeInfo>,
    },
    /// It was admitted to an existing cluster.
    Member {
        /// Its id.
        me: NodeId,
        /// The cluster.
        cluster: ClusterId,
        /// All members' peer addresses.
        members: BTreeMap<NodeId, NodeAddresses>,
    },
}

/// The identity and settings of a node that is not yet a member.
pub(super) struct Newcomer {
    /// The ID of its data directory.
    pub(super) instance: InstanceId,
    /// The cluster that it must rejoin, if it was a member before.
    pub(super) belongs_to: Option<ClusterId>,
    /// Its instance ID as a member, before its data was moved aside.
    pub(super) was: Option<InstanceId>,
    /// The token that it was started with.
    pub(super) token: Option<Token>,
    /// When it may found a cluster.
    pub(super) bootstrap: Bootstrap,
    /// Its addresses.
    pub(super) addresses: NodeAddresses,
}

/// Why a node is not yet a member.
enum Delay {
    /// The cause may go away at any time.
    Soon(String),
    /// An operator must invite the node.
    Uninvited(String),
}

/// Queries the seeds until the node is in a cluster: its previous one, if it had one. It never gives up, because the seeds may start, or
/// the invitation may come, hours later.
pub(super) async fn form(hub: &PeerHub, newcomer: &Newcomer, seeds: &[String], startup: &Startup) -> Formed {
    let Newcomer { instance, belongs_to, addresses, .. } = newcomer;
    let seeds = normalize(seeds);
    let candidate = Candidate {
        instance: *instance,
        advertised: &addresses.peer,
        bootstrap: newcomer.bootstrap,
        has_token: newcomer.token.is_some(),
    };
    let mut logged_at: Option<Instant> = None;
    loop {
        let replies = join_all(seeds.iter().map(|seed| hub.discover(seed))).await;
        let answers: Vec<Answers> = replies.iter().map(|found| answers_of(found)).collect();
        let decision = match belongs_to {
            Some(cluster) => decide_again(*cluster, &answers),
            None => decide(candidate, &seeds, &answers),
        };
        let waits = match decision {
            Decision::Found { me, founders } => {
                let nodes = founders
                    .into_iter()
                    .map(|(id, peer)| {
                        let (instance, addresses) = if id == me {
                            (*instance, addresses.clone())
                        } else {
                            (InstanceId(0), NodeAddresses { peer, ..NodeAddresses::default() })
                        };
                        (id, NodeInfo { instance, addresses, removed: false })
                    })
                    .collect();
                return Formed::Founder { me, nodes };
            }
            Decision::Join(seed) => match join(hub, seed, newcomer).await {
                Ok(formed) => return formed,
                Err(waits) => waits,
            },
            Decision::Wait(why) => {
                let failures =
                    replies.iter().flatten().filter_map(|found| found.reply.as_ref().err()).map(explain);
                Delay::Soon(std::iter::once(why).chain(failures).collect::<Vec<_>>().join("; "))
            }
        };
        startup.set_reason(match &waits {
            Delay::Soon(why) => format!("the node is waiting for a cluster: {why}"),
            // The advice names addresses and the data directory, and /readyz needs no sign-in.
            Delay::Uninvited(_) => {
                "the node is waiting for an invitation: its log says how to invite it".to_owned()
            }
        });
        let should_log = logged_at.is_none_or(|at| at.elapsed() >= LOG_INTERVAL);
        if should_log {
            logged_at = Some(Instant::now());
        }
        match waits {
            Delay::Soon(why) => {
                if should_log {
                    tracing::info!(why, "waiting for a cluster");
                }
                tokio::time::sleep(ROUND).await;
            }
            Delay::Uninvited(why) => {
                if should_log {
                    tracing::warn!("this node was not admitted, retrying: {why}");
                }
                tokio::time::sleep(UNINVITED_ROUND).await;
            }
        }
    }
}

/// Checks that the seeds belong to this node's cluster. A mixed-up directory would otherwise serve its old data under its new name. One
/// seed of this cluster is enough, because an unrelated node may have taken the address of a seed that is down.
///
/// # Errors
/// [`StartError::OtherCluster`] if a seed is in another cluster, and none confirms this one for some seconds. Silent seeds are ignored.
pub(super) async fn check_seeds(
    hub: &PeerHub,
    seeds: &[String],
    instance: InstanceId,
    cluster: ClusterId,
) -> Result<(), StartError> {
    /// How long to wait for a confirmation from other members, which may also be starting.
    const CONFIRM_MAX: Duration = Duration::from_secs(3);
    let deadline = Instant::now() + CONFIRM_MAX;
    loop {
        let asked = seeds.iter().map(|seed| seen_at(hub, seed, instance));
        let seen = join_all(asked).await;
        let other = seeds.iter().zip(&seen).find(|(_, seen)| **seen == Seen::OtherCluster);
        let Some((seed, _)) = other.filter(|_| !seen.contains(&Seen::SameCluster)) else { return Ok(()) };
        if Instant::now() >= deadline {
            return Err(StartError::OtherCluster { ours: cluster, seed: seed.clone() });
        }
        tokio::time::sleep(ROUND).await;
    }
}

/// The kind of node found at a seed's address, from the most conclusive to the least.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Seen {
    SameCluster,
    OtherCluster,
    /// No response, a node without a cluster, or this node itself.
    Nothing,
}

async fn seen_at(hub: &PeerHub, seed: &str, me: InstanceId) -> Seen {
    /// How long a restart may be held up by seeds that do not answer.
    const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);
    let found = hub.discover_within(seed, RESPONSE_TIMEOUT).await;
    let seen = found.into_iter().map(|found| match found.reply {
        Err(PeerError::Handshake {
            reason:
                HandshakeError::Refused(Refusal::OtherCluster)
                | HandshakeError::RefusedByPeer(Refusal::OtherCluster),
            ..
        }) => Seen::OtherCluster,
        // A member of another cluster would have refused the handshake.
        Ok(BootstrapResponse::Discovered { instance, cluster, rejoins, .. })
            if instance != me && cluster.or(rejoins).is_some() =>
        {
            Seen::SameCluster
        }
        _ => Seen::Nothing,
    });
    seen.min().unwrap_or(Seen::Nothing)
}

fn answers_of(found: &[Discovery]) -> Answers {
    let addresses = if is_planted(Planted::FirstAddressOnly) { 1 } else { found.len() };
    found.iter().take(addresses).map(|found| (found.address.clone(), seed_state(&found.reply))).collect()
}

fn seed_state(reply: &Result<BootstrapResponse, PeerError>) -> SeedState {
    match reply {
        &Ok(BootstrapResponse::Discovered { cluster: Some(cluster), .. }) => SeedState::Member { cluster },
        &Ok(BootstrapResponse::Discovered { rejoins: Some(cluster), .. }) => SeedState::Rejoins { cluster },
        Ok(BootstrapResponse::Discovered { instance, seeds, .. }) => {
            SeedState::Fresh { instance: *instance, seeds: seeds.clone() }
        }
        Ok(_) | Err(_) => SeedState::Silent,
    }
}

/// Why a seed gave no answer.
fn explain(error: &PeerError) -> String {
    use HandshakeError::{Closed, FrameTooLarge, Io, Malformed};
    match error {
        PeerError::Handshake { addr, reason: Closed | FrameTooLarge { .. } | Io(_) | Malformed } => {
            format!(
                "{addr} does not speak the peer protocol: --seeds takes peer ports, not native or HTTP ports"
            )
        }
        other => other.to_string(),
    }
}

/// The spelling under which the cluster lists this node's peer address, if it differs from the advertised one.
///
/// Admission compares addresses as text, since applying an entry cannot resolve names. Under another spelling this node would be
/// added beside the founder or lost member that it is meant to be, which would remain a voter. So it contacts the members'
/// addresses to see whether one of them leads back to it. It reports its advertised address once it is a member.
async fn listed_address(hub: &PeerHub, seed: &str, newcomer: &Newcomer) -> Result<Option<String>, Delay> {
    let reply = hub
        .bootstrap_call(seed, BootstrapRequest::Discover)
        .await
        .map_err(|error| Delay::Soon(error.to_string()))?;
    let BootstrapResponse::Discovered { members, .. } = reply else { return Ok(None) };
    let listed: Vec<String> = members.into_values().map(|addresses| addresses.peer).collect();
    if listed.contains(&newcomer.addresses.peer) {
        return Ok(None);
    }

    let replies = join_all(listed.iter().map(|address| hub.discover(address))).await;
    let is_only_this_node = |found: &[Discovery]| {
        let mut instances = found.iter().filter_map(|found| match found.reply {
            Ok(BootstrapResponse::Discovered { instance, .. }) => Some(instance),
            _ => None,
        });
        instances.next() == Some(newcomer.instance) && instances.all(|other| other == newcomer.instance)
    };
    Ok(listed
        .into_iter()
        .zip(&replies)
        .find(|(_, found)| is_only_this_node(found))
        .map(|(address, _)| address))
}

/// Requests admission, following redirects until the system group's leader answers.
async fn join(hub: &PeerHub, seed: String, newcomer: &Newcomer) -> Result<Formed, Delay> {
    /// The redirects to follow before starting over. The leader may move during the search.
    const HOPS_MAX: usize = 4;
    let mut addresses = newcomer.addresses.clone();
    if let Some(listed) = listed_address(hub, &seed, newcomer).await? {
        addresses.peer = listed;
    }

    let mut at = seed;
    for _ in 0..HOPS_MAX {
        let request = BootstrapRequest::Join {
            instance: newcomer.instance,
            node: NodeId(0),
            addresses: addresses.clone(),
            token: newcomer.token.clone(),
            was: newcomer.was,
        };
        let why =
            match hub.bootstrap_call(&at, request).await.map_err(|error| Delay::Soon(error.to_string()))? {
                BootstrapResponse::Joined { node, cluster, members } => {
                    return Ok(Formed::Member { me: node, cluster, members });
                }
                BootstrapResponse::NotLeader { leader_addr: Some(leader) } => {
                    at = leader;
                    continue;
                }
                BootstrapResponse::Uninvited(why) => return Err(Delay::Uninvited(why)),
                BootstrapResponse::NotLeader { leader_addr: None } => format!("{at} knows no leader"),
                BootstrapResponse::NotFormed => format!("{at} has no cluster yet"),
                BootstrapResponse::Refused(why) => format!("{at} refuses: {why}"),
                BootstrapResponse::Removed => format!("{at} says that this node was removed"),
                BootstrapResponse::Discovered { .. } => format!("unexpected response from {at}"),
            };
        return Err(Delay::Soon(why));
    }
    Err(Delay::Soon(format!("redirected {HOPS_MAX} times, last to {at}")))
}

/// Answers discovery and join requests: from the stored identity during startup, and from the running node afterwards.
#[derive(Default)]
pub(super) struct JoinHandler {
    /// Weak, because the node's hub owns this handler.
    running: OnceLock<Weak<NodeContext>>,
}

impl JoinHandler {
    /// Attaches the running node.
    pub(super) fn hand_over(&self, context: &Arc<NodeContext>) {
        self.running.get_or_init(|| Arc::downgrade(context));
    }

    /// Answers a discovery or join request.
    pub(super) async fn answer(
        &self,
        identity: Identity,
        seeds: Vec<String>,
        request: BootstrapRequest,
    ) -> BootstrapResponse {
        let running = self.running.get().and_then(Weak::upgrade);
        match (request, running) {
            (BootstrapRequest::Discover, running) => {
                let system = running.as_ref().map(|context| context.system());
                BootstrapResponse::Discovered {
                    instance: identity.instance,
                    node: running.as_ref().map(|context| context.node),
                    cluster: system.as_ref().and_then(|system| system.cluster_id),
                    // A member still reading its log must not appear new, or a node with a lost disk would found a second cluster with it.
                    rejoins: match identity.rejoins {
                        None if is_planted(Planted::StartingIsFresh) => None,
                        rejoins => rejoins.or(identity.cluster),
                    },
                    seeds,
                    members: system.map(|system| peers(&system)).unwrap_or_default(),
                    system_leader: running
                        .as_ref()
                        .and_then(|context| context.leader(trandb_cluster::PartitionId::SYSTEM)),
                }
            }
            (BootstrapRequest::Join { .. }, None) => BootstrapResponse::NotFormed,
            (BootstrapRequest::Join { instance, node, addresses, token, was }, Some(context)) => {
                let shown = JoinCredentials { token: token.map(|token| token.digest()), was };
                super::members::admit(&context, instance, node, addresses, shown).await
            }
        }
    }
}

/// All members' addresses.
pub(super) fn peers(system: &trandb_cluster::system::SystemState) -> BTreeMap<NodeId, NodeAddresses> {
    system.members().map(|(id, info)| (id, info.addresses.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn starting_member_does_not_appear_new() {
        let identity =
            |node, cluster, rejoins| Identity { node, cluster, rejoins, ..Identity::fresh(InstanceId(7)) };
        let seen = async |identity| match JoinHandler::default()
            .answer(identity, Vec::new(), BootstrapRequest::Discover)
            .await
        {
            BootstrapResponse::Discovered { cluster, rejoins, .. } => (cluster, rejoins),
            other => panic!("{other:?}"),
        };
        let (node, cluster) = (Some(NodeId(1)), Some(ClusterId(5)));
        assert_eq!(seen(identity(None, None, None)).await, (None, None));
        assert_eq!(seen(identity(node, None, None)).await, (None, None), "it founds one with others");
        assert_eq!(seen(identity(node, cluster, None)).await, (None, cluster));
        assert_eq!(seen(identity(None, None, cluster)).await, (None, cluster));
    }
}
