//! Retries transient errors in long-running commands, such as a node restart or an election.

use std::time::Duration;
use tokio::time::Instant;
use trandb_client::{Error, ErrorCode};

/// How long something is tried again, beyond what the client does by itself.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// Between two tries.
const PAUSE: Duration = Duration::from_millis(250);

/// Tries until it succeeds, fails with a code that is not among the `passing` ones, or has failed for a minute. A full
/// memory seldom passes, so it is not waited for.
pub(super) async fn patiently<T>(
    passing: &[ErrorCode],
    mut attempt: impl AsyncFnMut() -> Result<T, Error>,
) -> Result<T, Error> {
    let until = Instant::now() + RETRY_TIMEOUT;
    loop {
        match attempt().await {
            Err(error) if passing.contains(&error.code) && !error.out_of_memory && Instant::now() < until => {
                tokio::time::sleep(PAUSE).await;
            }
            done => return done,
        }
    }
}
