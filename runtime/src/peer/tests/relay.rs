//! Links whose direct path is broken.

use super::*;
use crate::net::BoxedStream;
use futures_util::future::BoxFuture;
use std::io;
use tokio::time::sleep;

/// Dials `b` over a network of its own, which a test can break alone.
struct Split {
    to_b: MemNet,
    rest: MemNet,
}

impl Net for Split {
    fn connect<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        if addr == "b" { self.to_b.dial(addr) } else { self.rest.dial(addr) }
    }

    fn bind<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        self.rest.bind(addr)
    }
}

/// Three linked nodes, and the path on which the first dials the second. The third cannot dial the second at all.
async fn triangle() -> (MemNet, [TestNode; 3]) {
    let net = MemNet::default();
    let path = net.separate_path();
    let split = Arc::new(Split { to_b: path.clone(), rest: net.clone() });
    let blocked = Arc::new(Split { to_b: MemNet::default(), rest: net.clone() });
    let [a, b, c] = fresh_ids();
    let nodes = [
        start(a, Setup { net: split, ..on(&net, "a") }).await,
        start(b, on(&net, "b")).await,
        start(c, Setup { net: blocked, ..on(&net, "c") }).await,
    ];
    introduce(&nodes.each_ref());
    sleep(Duration::from_secs(1)).await;
    (path, nodes)
}

#[tokio::test(start_paused = true)]
async fn a_broken_link_is_relayed_until_the_direct_path_works_again() {
    let (path, [a, b, c]) = triangle().await;
    assert!(a.hub.relayed().is_empty());

    path.freeze();
    sleep(Duration::from_secs(4)).await;
    assert_eq!(a.hub.relayed(), BTreeMap::from([(b.id, c.id)]));
    for (from, to) in [(&a, &b), (&b, &a)] {
        for sent in [pattern(10), pattern(1 << 20)] {
            assert_eq!(from.call(to, Request::Echo(sent.clone())).await, Ok(Response::Bytes(sent)));
        }
    }

    path.thaw();
    sleep(Duration::from_secs(8)).await;
    assert!(a.hub.relayed().is_empty());
    c.stop().await;
    assert_eq!(a.call(&b, Request::Echo(vec![1])).await, Ok(Response::Bytes(vec![1])));
    a.stop().await;
    b.stop().await;
}
