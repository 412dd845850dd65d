//! Retries transient errors in long-running commands, such as a node restart or an election.

use std::time::Duration;
use tokio::time::Instant;
use trandb_client::{Error, ErrorCode};

/// How long an operation is retried, in addition to the client's own retries.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// The pause between attempts.
const PAUSE: Duration = Duration::from_millis(250);

/// Retries errors with a `transient` code for up to a minute. Out-of-memory errors rarely resolve, so they are not retried.
pub(super) async fn with_retries<T>(
    transient: &[ErrorCode],
    mut attempt: impl AsyncFnMut() -> Result<T, Error>,
) -> Result<T, Error> {
    let until = Instant::now() + RETRY_TIMEOUT;
    loop {
        match attempt().await {
            Err(error)
                if transient.contains(&error.code) && !error.out_of_memory && Instant::now() < until =>
            {
                tokio::time::sleep(PAUSE).await;
            }
            done => return done,
        }
    }
}
