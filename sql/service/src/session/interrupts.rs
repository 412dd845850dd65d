//! The events that end a session while it waits for its client.

use super::client::End;
use crate::kv::sessions::terminated;
use std::pin::Pin;
use tokio::sync::oneshot;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};
use trandb_cluster::Error;
use trandb_sql::{SqlError, state};

/// Node shutdown and `pg_terminate_backend`. A protocol waits for them wherever it waits for input.
pub struct Interrupts {
    close: oneshot::Receiver<Error>,
    /// Replaced with the session's token once it is open.
    terminated: CancellationToken,
    /// It stays registered between two waits, of which there is one for each message.
    termination: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl Interrupts {
    /// `close` receives the actor's order to end.
    pub fn new(close: oneshot::Receiver<Error>) -> Self {
        let terminated = CancellationToken::new();
        Self { close, termination: Box::pin(terminated.clone().cancelled_owned()), terminated }
    }

    pub(super) fn watch(&mut self, terminated: &CancellationToken) {
        self.terminated = terminated.clone();
        self.termination.set(terminated.clone().cancelled_owned());
    }

    /// Fails once the session has been terminated.
    pub fn check(&self) -> Result<(), End> {
        check_terminated(&self.terminated)
    }

    /// Waits for an interrupt. Safe to cancel, but must not be called again after it has returned.
    pub async fn wait(&mut self) -> End {
        End::Fatal(tokio::select! {
            biased;
            () = &mut self.termination => terminated(),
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
