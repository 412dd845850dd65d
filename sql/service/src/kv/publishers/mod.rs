//! The PostgreSQL client through which subscriptions reach their publishers.

mod connection;
mod startup;
mod wire;

use super::store::Source;
use connection::Connection;
use futures_util::future::BoxFuture;
use trandb_runtime::conninfo::{ConnInfo, ConnInfoError};
use trandb_sql::kv::{PublisherConnection, Publishers};
use trandb_sql::{Result, SqlError, state};

fn parse(connection: &str) -> Result<ConnInfo> {
    ConnInfo::parse(connection).map_err(|error| match error {
        ConnInfoError::Invalid(_) => SqlError::new(state::SYNTAX_ERROR, error.to_string()),
        ConnInfoError::Unsupported(_) => SqlError::new(state::FEATURE_NOT_SUPPORTED, error.to_string()),
    })
}

#[warn(clippy::missing_trait_methods)]
impl Publishers for Source {
    fn cluster_identity(&self) -> String {
        self.backend.cluster_id().map(|id| format!("{:032x}", id.0)).unwrap_or_default()
    }

    fn check_connection_string(&self, connection: &str) -> Result<()> {
        parse(connection).map(drop)
    }

    fn connect_to_publisher<'a>(
        &'a self,
        connection: &'a str,
        application: &'a str,
    ) -> BoxFuture<'a, Result<Box<dyn PublisherConnection>>> {
        Box::pin(async move {
            let wire = startup::connect(&*self.options.net, &parse(connection)?, application).await?;
            Ok(Box::new(Connection::new(wire, self.clone())) as Box<dyn PublisherConnection>)
        })
    }
}
