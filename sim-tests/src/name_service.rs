//! The simulated name service, whose lookups can be slow, fail, or return several addresses. Nodes use their real resolver on top of it.

use crate::net::SimNet;
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::time::sleep;
use trandb_dial::{Lookup, Resolver};
use trandb_runtime::net::{BoxedStream, Listener, Net};

/// An address that drops all packets.
pub const DEAD: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

/// The answer for a name.
#[derive(Clone)]
struct Answer {
    delay: Duration,
    addresses: Vec<IpAddr>,
}

/// The answers that a scenario has set. Any other name leads to its host at once. Clones share their state.
#[derive(Clone, Default)]
pub struct NameService(Arc<Mutex<BTreeMap<String, Answer>>>);

impl NameService {
    /// From now on, lookups of the name take this long and return these addresses. Without addresses, they fail.
    pub fn set(&self, name: &str, delay: Duration, addresses: Vec<IpAddr>) {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(name.to_owned(), Answer { delay, addresses });
    }

    /// The network of a new process, which remembers no addresses yet.
    pub fn resolve_for(&self, net: SimNet) -> Arc<dyn Net> {
        let service = self.clone();
        Arc::new(ResolvingNet { net, resolver: Resolver::new(move |addr| service.look_up(addr)) })
    }

    fn look_up(&self, addr: &str) -> Lookup {
        let (name, port) = addr.rsplit_once(':').unwrap_or((addr, ""));
        let answer = self.0.lock().unwrap_or_else(PoisonError::into_inner).get(name).cloned();
        let Some(Answer { delay, addresses }) = answer else {
            return Box::pin(std::future::ready(Ok(vec![addr.to_owned()])));
        };

        let addresses: Vec<String> = addresses.iter().map(|address| format!("{address}:{port}")).collect();
        let answered = sleep(delay);
        Box::pin(async move {
            answered.await;
            if addresses.is_empty() { Err("no name server answers".to_owned()) } else { Ok(addresses) }
        })
    }
}

struct ResolvingNet {
    net: SimNet,
    resolver: Resolver,
}

impl Net for ResolvingNet {
    fn resolve<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        Box::pin(self.resolver.resolve(addr))
    }

    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        if address.starts_with(&format!("{DEAD}:")) {
            return Box::pin(std::future::pending());
        }
        self.net.connect(address)
    }

    fn bind<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        self.net.bind(addr)
    }
}
