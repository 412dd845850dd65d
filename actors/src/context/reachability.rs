//! Tells an unreachable cluster from one that answers with an error.

use super::NodeContext;
use futures_util::future::{BoxFuture, join_all};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, copy, duplex, split};
use tokio::sync::Notify;
use tokio::time::timeout;
use trandb_client::{BoxedStream, Client, Dialer, parse_address};
use trandb_runtime::net::Net;

/// The buffer for a client's greeting.
const GREETING_BYTES: usize = 4096;

/// Forwards the client's greeting, and reports the first byte that comes back.
struct ProbeDialer {
    net: Arc<dyn Net>,
    answered: Arc<Notify>,
    within: Duration,
}

impl Dialer for ProbeDialer {
    fn dial<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        Box::pin(async move {
            let addr = parse_address(addr).map_err(io::Error::other)?;
            let (mut reader, mut writer) = split(self.net.dial(&addr).await?);
            let ((client, mut greeting), answered) = (duplex(GREETING_BYTES), self.answered.clone());
            tokio::spawn(timeout(self.within, async move {
                tokio::select! {
                    biased;
                    Ok(_) = reader.read_u8() => answered.notify_one(),
                    _ = copy(&mut greeting, &mut writer) => {}
                }
            }));
            Ok(Box::new(client) as BoxedStream)
        })
    }
}

impl NodeContext {
    /// Whether any of these addresses sends anything in time, be it a TLS alert. A connection alone proves nothing: the kernel accepts
    /// one for a frozen process, and so does a proxy. The probe carries no credentials.
    pub(crate) async fn is_reachable_at(&self, addresses: &str, within: Duration) -> bool {
        // A slow name server says nothing about the primary, so lookups do not count towards the time.
        let names: Vec<String> = addresses.split(',').filter_map(|it| parse_address(it).ok()).collect();
        join_all(names.iter().map(|name| self.jobs.net.resolve(name))).await;

        let answered = Arc::new(Notify::new());
        let client = |address: &str| {
            let dialer = ProbeDialer { net: self.jobs.net.clone(), answered: answered.clone(), within };
            let builder = Client::builder().name("trandb standby").timeout(within);
            builder.seed(self.random.next_u64()).dialer(dialer).build(address).ok()
        };
        let clients: Vec<Client> = addresses.split(',').filter_map(client).collect();
        let pings: Vec<_> = clients.iter().map(Client::ping).collect();
        tokio::select! {
            biased;
            () = answered.notified() => true,
            _ = timeout(within, join_all(pings)) => false,
        }
    }
}
