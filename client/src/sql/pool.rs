//! A bounded pool of SQL sessions.

use super::connection::Connection;
use super::error::SqlError;
use crate::Error;
use crate::dispatch::Dispatch;
use crate::node::lock;
use futures_util::future::BoxFuture;
use std::collections::VecDeque;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, Mutex};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

pub(crate) struct Pool {
    dispatch: Arc<Dispatch>,
    /// One for each session in use.
    permits: Arc<Semaphore>,
    idle: Mutex<VecDeque<Connection>>,
}

/// A connection that returns to its pool when dropped, if it has one and can be reused.
pub(super) struct Lease {
    connection: Option<Connection>,
    pool: Option<(Arc<Pool>, OwnedSemaphorePermit)>,
}

impl Pool {
    pub(crate) fn new(dispatch: Arc<Dispatch>) -> Arc<Self> {
        let permits =
            Arc::new(Semaphore::new(dispatch.options.sql_sessions.clamp(1, Semaphore::MAX_PERMITS)));
        Arc::new(Self { dispatch, permits, idle: Mutex::default() })
    }

    pub(super) async fn lease(self: &Arc<Self>, deadline: Instant) -> Result<Lease, SqlError> {
        let Ok(Ok(permit)) = timeout_at(deadline, self.permits.clone().acquire_owned()).await else {
            return Err(
                Error::overloaded("all SQL sessions of the pool stayed in use until the timeout").into()
            );
        };
        let connection = match self.take_idle() {
            Some(connection) => connection,
            None => self.connect(deadline).await?,
        };
        Ok(Lease { connection: Some(connection), pool: Some((self.clone(), permit)) })
    }

    /// Opens a session outside the pool.
    pub(super) async fn dedicated(&self, deadline: Instant) -> Result<Lease, SqlError> {
        Ok(Lease { connection: Some(self.connect(deadline).await?), pool: None })
    }

    fn take_idle(&self) -> Option<Connection> {
        loop {
            let mut connection = lock(&self.idle).pop_front()?;
            if connection.is_open() && connection.node.is_healthy() {
                return Some(connection);
            }
        }
    }

    fn connect(&self, deadline: Instant) -> BoxFuture<'_, Result<Connection, SqlError>> {
        Box::pin(async move {
            let (options, (node, stream)) = (&self.dispatch.options, self.dispatch.open_sql(deadline).await?);
            let start = Connection::start(node, stream, &options.database, &options.name);
            timeout_at(deadline, start)
                .await
                .map_err(|_| Error::unavailable("no SQL session within the timeout"))?
        })
    }
}

impl Deref for Lease {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        self.connection.as_ref().expect("only the drop takes it")
    }
}

impl DerefMut for Lease {
    fn deref_mut(&mut self) -> &mut Connection {
        self.connection.as_mut().expect("only the drop takes it")
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if let Some((pool, _)) = &self.pool {
            lock(&pool.idle).extend(self.connection.take().filter(|connection| !connection.has_state()));
        }
    }
}
