//! Connections to the publishers of subscriptions.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use trandb_sql_types::error::{Result, SqlError};

/// A row of a publisher's result, in text format.
pub type TextRow = Vec<Option<String>>;

/// The servers that subscriptions follow.
pub trait Publishers: Send + Sync {
    /// Identifies this cluster. A standby and a restored cluster have their own.
    fn cluster_identity(&self) -> String {
        String::new()
    }
    /// Validates a connection string. The error does not quote it.
    fn check_connection_string(&self, _connection: &str) -> Result<()> {
        Ok(())
    }
    /// Opens a logical replication connection. `application` is its default `application_name`.
    fn connect_to_publisher<'a>(
        &'a self,
        _connection: &'a str,
        _application: &'a str,
    ) -> BoxFuture<'a, Result<Box<dyn PublisherConnection>>> {
        Box::pin(std::future::ready(Err(SqlError::unsupported("connecting to a publisher"))))
    }
}

/// A replication connection, which is closed on drop. [`SqlError::code`] is the SQLSTATE of a publisher's error, or 08006 if the
/// connection has failed.
pub trait PublisherConnection: Send {
    /// Runs SQL or a replication command. `COPY` and `START_REPLICATION` return once their data begins.
    fn query<'a>(&'a mut self, command: &'a str) -> BoxFuture<'a, Result<Vec<TextRow>>>;
    /// Waits for the next part of that data.
    fn receive(&mut self, wait_micros: u64) -> BoxFuture<'_, Result<CopyOutput>>;
    /// Reports a durable position. The connection repeats it in the background, so that the publisher does not time out.
    fn confirm(&mut self, lsn: u64);
}

/// The result of [`PublisherConnection::receive`].
pub enum CopyOutput {
    Data(Bytes),
    /// Nothing has arrived during the wait.
    Idle,
    /// The command has completed.
    End,
}
