//! The events that end a session while it waits for its client.

use super::client::End;
use crate::kv::sessions::terminated;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use trandb_cluster::Error;
use trandb_sql::{SqlError, state};

/// Node shutdown and `pg_terminate_backend`. A protocol waits for them wherever it waits for input.
pub struct Interrupts {
    close: oneshot::Receiver<Error>,
    /// Replaced with the session's token once it is open.
    pub(super) terminated: CancellationToken,
}

impl Interrupts {
    /// `close` receives the actor's order to end.
    pub fn new(close: oneshot::Receiver<Error>) -> Self {
        Self { close, terminated: CancellationToken::new() }
    }

    /// Fails once the session has been terminated.
    pub fn check(&self) -> Result<(), End> {
        check_terminated(&self.terminated)
    }

    /// Waits for an interrupt. Safe to cancel, but must not be called again after it has returned.
    pub async fn wait(&mut self) -> End {
        End::Fatal(tokio::select! {
            biased;
            () = self.terminated.cancelled() => terminated(),
            order = &mut self.close => {
                let why = order.map_or_else(|_| "the session has ended".to_owned(), |error| error.message);
                SqlError::new(state::ADMIN_SHUTDOWN, format!("terminating connection: {why}"))
            }
        })
    }
}

pub(super) fn check_terminated(token: &CancellationToken) -> Result<(), End> {
    if token.is_cancelled() { Err(End::Fatal(terminated())) } else { Ok(()) }
}
