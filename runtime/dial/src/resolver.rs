//! Name lookups that outlive their callers, and the last good addresses of each name.
//!
//! A name has one lookup in flight at most, and it continues if its callers time out, so a later attempt finds its result. Once a name has
//! had addresses, a slow or failing lookup delays a caller only briefly.
//!
//! **Caveat.** A name that was deleted keeps its last addresses, because the standard library does not distinguish that from a failure.

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::{LazyLock, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

/// How long a caller waits for a name that has never had addresses. The C library waits 5 s for each name server that is down.
const FIRST_WAIT: Duration = Duration::from_secs(15);

/// How long a caller waits for a lookup before it takes the last good addresses.
const REFRESH_WAIT: Duration = Duration::from_millis(250);

/// How long addresses are used again without a lookup. A caller can thus resolve a name before its connection timeout begins.
const REUSE: Duration = Duration::from_secs(1);

/// The names that are remembered. A further one replaces the least recently used.
const NAMES_MAX: usize = 1024;

/// A lookup that is under way, whether or not it is polled. It yields at least one `address:port`, or the reason for its failure.
pub type Lookup = BoxFuture<'static, Result<Vec<String>, String>>;

/// See the module.
pub struct Resolver {
    start_lookup: Box<dyn Fn(&str) -> Lookup + Send + Sync>,
    names: Mutex<BTreeMap<String, Name>>,
}

#[derive(Default)]
struct Name {
    /// The result of the last successful lookup.
    addresses: Vec<String>,
    lookup: Option<Shared<Lookup>>,
    /// When a caller last stopped waiting for a lookup.
    checked_at: Option<Instant>,
}

impl Resolver {
    /// A resolver that calls this function with each `host:port` to look up.
    pub fn new(start_lookup: impl Fn(&str) -> Lookup + Send + Sync + 'static) -> Self {
        Self { start_lookup: Box::new(start_lookup), names: Mutex::default() }
    }

    /// The process's resolver, which asks the C library.
    pub fn system() -> &'static Self {
        static SYSTEM: LazyLock<Resolver> = LazyLock::new(|| Resolver::new(system_lookup));
        &SYSTEM
    }

    /// The addresses of `addr`, a `host:port`, each with that port.
    ///
    /// # Errors
    /// If the lookup fails or times out, and no earlier one has succeeded.
    pub async fn resolve(&self, addr: &str) -> io::Result<Vec<String>> {
        if addr.parse::<SocketAddr>().is_ok() {
            return Ok(vec![addr.to_owned()]);
        }

        let pending = self.with_name(addr, |name| {
            let is_known = !name.addresses.is_empty();
            if is_known && name.checked_at.is_some_and(|at| at.elapsed() < REUSE) {
                return Err(name.addresses.clone());
            }
            let lookup = name.lookup.get_or_insert_with(|| (self.start_lookup)(addr).shared());
            Ok((lookup.clone(), if is_known { REFRESH_WAIT } else { FIRST_WAIT }))
        });
        let (lookup, wait) = match pending {
            Ok(pending) => pending,
            Err(recent) => return Ok(recent),
        };

        let answer = timeout(wait, lookup).await;
        let last_good = self.with_name(addr, |name| {
            name.checked_at = Some(Instant::now());
            name.addresses.clone()
        });
        match answer.unwrap_or_else(|_| Err(format!("no answer within {} s", wait.as_secs()))) {
            Ok(addresses) => Ok(addresses),
            Err(why) if last_good.is_empty() => {
                Err(io::Error::other(format!("cannot resolve {addr}: {why}")))
            }
            Err(_) => Ok(last_good),
        }
    }

    /// Visits a name's entry, after storing the result of its lookup if that has ended.
    fn with_name<T>(&self, addr: &str, visit: impl FnOnce(&mut Name) -> T) -> T {
        let mut names = self.names.lock().unwrap_or_else(PoisonError::into_inner);
        if names.len() >= NAMES_MAX
            && !names.contains_key(addr)
            && let Some((oldest, _)) = names.iter().min_by_key(|(_, name)| name.checked_at)
        {
            let oldest = oldest.clone();
            names.remove(&oldest);
        }

        let name = names.entry(addr.to_owned()).or_default();
        if let Some(answer) = name.lookup.clone().and_then(FutureExt::now_or_never) {
            name.lookup = None;
            if let Ok(addresses) = answer {
                name.addresses = addresses;
            }
        }
        visit(name)
    }
}

/// Looks a name up on a thread of its own. A runtime's shutdown would wait for a lookup on one of its blocking threads.
#[allow(clippy::disallowed_methods, reason = "the simulation supplies its own lookups")]
fn system_lookup(addr: &str) -> Lookup {
    let (addr, (sender, receiver)) = (addr.to_owned(), oneshot::channel());
    let spawned = std::thread::Builder::new().name("lookup".into()).spawn(move || {
        // The name may have been evicted meanwhile.
        let _ = sender.send(addr.to_socket_addrs());
    });
    Box::pin(async move {
        spawned.map_err(|error| error.to_string())?;
        let found = receiver.await.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
        let addresses: Vec<String> = found.map(|address| address.to_string()).collect();
        if addresses.is_empty() { Err("the name has no address".to_owned()) } else { Ok(addresses) }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::sleep;

    /// A resolver whose lookups take these seconds and give these addresses, in order. An empty address is a failure.
    fn scripted(answers: Vec<(u64, &'static str)>) -> Resolver {
        let answers = Mutex::new(answers.into_iter());
        Resolver::new(move |_| {
            let (seconds, address) = answers.lock().unwrap().next().expect("no further lookup");
            let delay = sleep(Duration::from_secs(seconds));
            Box::pin(async move {
                delay.await;
                if address.is_empty() { Err("no server".to_owned()) } else { Ok(vec![address.to_owned()]) }
            })
        })
    }

    #[tokio::test(start_paused = true)]
    async fn lookup_outlives_its_callers() {
        let resolver = scripted(vec![(5, "one")]);
        for _ in 0..2 {
            assert!(timeout(Duration::from_secs(2), resolver.resolve("db:1")).await.is_err());
        }
        for _ in 0..2 {
            assert_eq!(resolver.resolve("db:1").await.unwrap(), ["one"]);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn last_good_addresses_replace_slow_and_failed_lookups() {
        let resolver = scripted(vec![(0, ""), (0, "one"), (0, ""), (5, "two"), (5, ""), (0, "three")]);
        let error = resolver.resolve("db:1").await.unwrap_err();
        assert_eq!(error.to_string(), "cannot resolve db:1: no server");
        for expected in ["one", "one", "one", "two", "three"] {
            let found = timeout(REFRESH_WAIT * 2, resolver.resolve("db:1")).await.expect("is not delayed");
            assert_eq!(found.unwrap(), [expected]);
            sleep(Duration::from_secs(10)).await;
        }
    }

    #[tokio::test]
    async fn system_resolves_localhost() {
        let addresses = Resolver::system().resolve("localhost:7").await.unwrap();
        assert!(addresses.contains(&"127.0.0.1:7".to_owned()), "{addresses:?}");
    }
}
