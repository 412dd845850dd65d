//! Staggered connection attempts, as in RFC 8305.

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use std::io;
use std::time::Duration;
use tokio::time::timeout;

/// The head start of an attempt over the next one.
const STAGGER: Duration = Duration::from_millis(250);

/// All attempts begin within this time, which is half of the shortest connection timeout.
const SPREAD_MAX: Duration = Duration::from_secs(1);

/// Returns the first connection that succeeds. Each address is tried when the previous one has failed or has had its head start. The caller
/// bounds the time.
///
/// # Errors
/// The error of the last address, if all have failed.
pub async fn connect_any<'a, S, F: Future<Output = io::Result<S>>>(
    addresses: &'a [String],
    connect: impl Fn(&'a str) -> F,
) -> io::Result<S> {
    if let [address] = addresses {
        return connect(address).await;
    }

    let stagger = STAGGER.min(SPREAD_MAX / addresses.len().max(1) as u32);
    let (mut untried, mut attempts) = (addresses.iter(), FuturesUnordered::new());
    let mut failure = io::Error::from(io::ErrorKind::AddrNotAvailable);
    loop {
        if let Some(address) = untried.next() {
            let (attempt, is_last) = (connect(address), untried.len() == 0);
            attempts.push(async move { (attempt.await, is_last) });
        }
        let ended = match untried.len() {
            0 => Ok(attempts.next().await),
            _ => timeout(stagger, attempts.next()).await,
        };
        match ended {
            Ok(Some((Ok(stream), _))) => return Ok(stream),
            Ok(Some((Err(error), true))) => failure = error,
            Ok(None) => return Err(failure),
            Ok(Some((Err(_), false))) | Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use io::ErrorKind::{ConnectionRefused, HostUnreachable};
    use tokio::time::{Instant, sleep};

    /// The address that was connected to, or the error, and the milliseconds taken.
    async fn attempt(addresses: &str) -> (Result<String, io::ErrorKind>, u128) {
        let addresses: Vec<String> = addresses.split_whitespace().map(str::to_owned).collect();
        let began = Instant::now();
        let connected = connect_any(&addresses, |address| async move {
            match address {
                "dead" => std::future::pending().await,
                "slow" => sleep(Duration::from_millis(400)).await,
                "refuses" => return Err(ConnectionRefused.into()),
                "unreachable" => {
                    sleep(Duration::from_millis(400)).await;
                    return Err(HostUnreachable.into());
                }
                _ => {}
            }
            Ok(address.to_owned())
        });
        (connected.await.map_err(|error| error.kind()), began.elapsed().as_millis())
    }

    #[tokio::test(start_paused = true)]
    async fn attempts_are_staggered() {
        for (addresses, outcome, ms) in [
            ("up other", Ok("up"), 0),
            ("refuses up", Ok("up"), 0),
            ("dead up", Ok("up"), 250),
            ("slow dead", Ok("slow"), 400),
            ("dead dead dead dead dead dead dead dead dead up", Ok("up"), 900),
            ("unreachable refuses", Err(ConnectionRefused), 400),
            ("refuses unreachable", Err(HostUnreachable), 400),
        ] {
            assert_eq!(attempt(addresses).await, (outcome.map(str::to_owned), ms), "{addresses}");
        }
    }
}
