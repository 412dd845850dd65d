//! Evidence that a peer's process has exited.

use super::*;
use crate::net::BoxedStream;
use futures_util::future::BoxFuture;
use std::io;
use std::sync::atomic::AtomicBool;
use tokio::time::sleep;
use trandb_cluster::exits::Evidence;

/// Longer than all attempts to find an exit.
const SETTLED: Duration = Duration::from_secs(5);

/// Refuses connections to `b` on demand.
struct Firewall {
    net: MemNet,
    refuses: AtomicBool,
}

impl Net for Firewall {
    fn connect<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        self.net.dial(if addr == "b" && self.refuses.load(Ordering::Relaxed) { "nowhere" } else { addr })
    }

    fn bind<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        self.net.bind(addr)
    }
}

/// Three linked nodes, and the firewall of the first.
async fn triangle() -> (Arc<Firewall>, [TestNode; 3]) {
    let net = MemNet::default();
    let firewall = Arc::new(Firewall { net: net.clone(), refuses: AtomicBool::new(false) });
    let [a, b, c] = fresh_ids();
    let nodes = [
        start(a, Setup { net: firewall.clone(), ..on(&net, "a") }).await,
        start(b, on(&net, "b")).await,
        start(c, on(&net, "c")).await,
    ];
    introduce(&nodes.each_ref());
    sleep(Duration::from_secs(1)).await;
    (firewall, nodes)
}

#[tokio::test(start_paused = true)]
async fn both_ends_of_a_link_notice_an_exit_and_a_restart() {
    let (firewall, [a, b, c]) = triangle().await;
    let before = [&a, &c].map(|node| node.hub.exits());
    b.stop().await;
    sleep(Duration::from_millis(100)).await;
    assert!(a.hub.exits().is_down(b.id) && c.hub.exits().is_down(b.id));

    let b = start(b.id, on(&firewall.net, "b")).await;
    introduce(&[&a, &b, &c]);
    sleep(SETTLED).await;
    for (node, before) in [&a, &c].into_iter().zip(before) {
        assert_eq!(node.hub.exits().since(&before), Some(vec![(b.id, Evidence::Restart)]));
        assert!(!node.hub.exits().is_down(b.id));
    }
    for node in [a, b, c] {
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn resets_single_path_refusals_and_silence_are_not_exits() {
    let (firewall, [a, b, c]) = triangle().await;
    let reports = [&a, &b, &c].map(|node| node.hub.exit_changes());
    for refuses in [false, true] {
        firewall.refuses.store(refuses, Ordering::Relaxed);
        a.hub.hub.peer(b.id).and_then(|peer| peer.link()).expect("is linked").cut();
        sleep(SETTLED).await;
    }
    assert_eq!(a.hub.relayed(), BTreeMap::from([(b.id, c.id)]));

    firewall.net.freeze();
    sleep(SETTLED).await;
    assert!(reports.iter().all(|reports| reports.has_changed().is_ok_and(|has_changed| !has_changed)));
    for node in [a, b, c] {
        node.stop().await;
    }
}
