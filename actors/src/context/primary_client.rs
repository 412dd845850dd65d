//! A standby's connection to its primary, through the client library.

use super::NodeContext;
use futures_util::future::BoxFuture;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use trandb_client::{BoxedStream, Client, Credentials, Dialer, parse_address};
use trandb_cluster::Error;
use trandb_cluster::jobs::Primary;
use trandb_runtime::net::Net;
use trandb_tls::ClientTls;

/// How long one request may take. A page of a long backlog can take several seconds.
const TIMEOUT: Duration = Duration::from_secs(25);

/// Dials through the node's network, which the simulation replaces.
struct NodeDialer {
    net: Arc<dyn Net>,
    tls_dir: Option<String>,
}

impl Dialer for NodeDialer {
    fn dial<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        Box::pin(async move {
            let addr = parse_address(addr).map_err(io::Error::other)?;
            // Certificates are read for each connection, so renewed ones are used.
            let tls = self.tls_dir.as_deref().map(|dir| ClientTls::from_directory(Path::new(dir)));
            let (tls, stream) = (tls.transpose().map_err(io::Error::other)?, self.net.dial(&addr).await?);
            let host = addr.rsplit_once(':').map_or(&*addr, |(host, _)| host);
            Ok(match tls {
                Some(tls) => Box::new(tls.open(stream, host)?) as BoxedStream,
                None => Box::new(stream),
            })
        })
    }

    fn resolve<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(
            async move { self.net.resolve(&parse_address(addr).map_err(io::Error::other)?).await.map(drop) },
        )
    }
}

impl NodeContext {
    /// A client that connects when it is used.
    pub(crate) fn primary_client(&self, primary: &Primary) -> Result<Client, Error> {
        let builder = Client::builder()
            .name("trandb standby")
            .timeout(TIMEOUT)
            .seed(self.random.next_u64())
            .dialer(NodeDialer { net: self.jobs.net.clone(), tls_dir: primary.tls_dir.clone() });
        let builder = match &primary.credentials {
            Some(Credentials::Password { user, password }) => builder.user(user, &password.0),
            Some(Credentials::Token(token)) => builder.token(&token.0),
            None => builder,
        };
        builder.build(primary.addresses.as_str())
    }
}
