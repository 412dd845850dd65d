//! The events that end a session while it waits for its client.

use super::client::End;
use crate::kv::sessions::terminated;
use crate::termination::Termination;
use std::sync::Arc;
use tokio::sync::oneshot;
use trandb_cluster::Error;
use trandb_sql::{SqlError, state};

/// Node shutdown and `pg_terminate_backend`. A protocol waits for them wherever it waits for input.
pub struct Interrupts {
    close: oneshot::Receiver<Error>,
    /// Replaced with the session's once it is open.
    termination: Arc<Termination>,
    is_in_transaction: bool,
}

impl Interrupts {
    /// `close` receives the actor's order to end.
    pub fn new(close: oneshot::Receiver<Error>) -> Self {
        Self { close, termination: Arc::default(), is_in_transaction: false }
    }

    pub(super) fn watch(&mut self, termination: Arc<Termination>) {
        self.termination = termination;
    }

    /// Fails once the session has been terminated.
    pub fn check(&self) -> Result<(), End> {
        check_terminated(&self.termination)
    }

    /// Node shutdown waits for the end of a transaction. The listener terminates the session when the drain time is up.
    pub fn set_in_transaction(&mut self, is_in_transaction: bool) {
        self.is_in_transaction = is_in_transaction;
    }

    /// Waits for termination alone, which also ends a wait for a client that does not read.
    pub async fn terminated(&self) -> End {
        self.termination.requested().await;
        End::Fatal(terminated())
    }

    /// Waits for an interrupt. Safe to cancel, but must not be called again after it has returned.
    pub async fn wait(&mut self) -> End {
        End::Fatal(tokio::select! {
            biased;
            () = self.termination.requested() => terminated(),
            order = &mut self.close, if !self.is_in_transaction => {
                let why = order.map_or_else(|_| "the session has ended".to_owned(), |error| error.message);
                SqlError::new(state::ADMIN_SHUTDOWN, format!("terminating connection: {why}"))
            }
        })
    }
}

pub(super) fn check_terminated(termination: &Termination) -> Result<(), End> {
    if termination.is_requested() { Err(End::Fatal(terminated())) } else { Ok(()) }
}
