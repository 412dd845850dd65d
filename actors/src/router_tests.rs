//! Which report of a group's leader and members the router keeps.

use crate::mailboxes::{Lead, RouterMessage};
use crate::testing;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_cluster::calls::Gossip;
use trandb_cluster::{NodeId, PartitionId, wire};
use trandb_runtime::disk::SimDisk;

#[tokio::test]
async fn a_follower_does_not_override_its_leader_within_a_term() {
    let options = testing::options(&SimDisk::new(), |_| ());
    let node = testing::start(options).await.unwrap_or_else(|error| panic!("{error}"));
    testing::wait_ready(&node).await;
    let context = &node.kv().context;
    let (leader, voters) = (NodeId(7), vec![NodeId(7), NodeId(8), NodeId(9)]);
    let [same_term, later_term, last] = [101, 102, 103].map(PartitionId);

    let leads = [same_term, later_term].map(|group| (group, 2, 10, voters.clone())).into();
    let gossip = wire::encode(&Gossip { leads, ..Gossip::default() });
    context
        .actors
        .notify_router(RouterMessage::PeerGossip(Arc::new(BTreeMap::from([(leader, gossip.into())]))));
    for (group, term) in [(same_term, 2), (later_term, 3), (last, 1)] {
        let without_members = Lead { term, leader: Some(leader), ..Lead::default() };
        context.actors.notify_router(RouterMessage::Seen(group, without_members));
    }

    let mut routes = context.routes.subscribe();
    let routes = routes.wait_for(|routes| routes.leads.contains_key(&last)).await.expect("runs").clone();
    assert_eq!(routes.leads[&same_term].voters, voters);
    assert_eq!(routes.leads[&later_term].term, 3);
    node.shutdown().await;
}
