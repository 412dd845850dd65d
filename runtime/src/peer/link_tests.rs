use super::*;
use trandb_cluster::ids::InstanceId;

/// This happens when a node's actors are dropped with their runtime, for example if power fails while requests are pending on a link that
/// has not opened yet.
#[test]
fn a_request_may_be_dropped_after_the_runtime_has_ended() {
    let peer = Peer::new(NodeId(2), "peer:1".to_owned(), 1, 1, CancellationToken::new());
    let them = Identity {
        node: Some(NodeId(2)),
        cluster: None,
        instance: InstanceId(2),
        boot: 1,
        lease_ms: 1,
        batch: 0,
        version: super::super::VERSION,
    };
    let link = Link::new(
        Sender { me: NodeId(1), unflushed: Arc::default(), transport: Transport::Auto },
        peer,
        1,
        them,
        Origin { dialer: true, relay: None, round_trip: Duration::ZERO },
    );
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let until = runtime.block_on(async { tokio::time::Instant::now() });
    drop(runtime);
    assert!(!link.opened.is_cancelled());
    link.answer(Path::Session, Kind::Answer { id: 1, status: envelope::Status::Dropped }, Vec::new(), until);
}
