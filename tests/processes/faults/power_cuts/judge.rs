//! Starts a node on a disk image, and checks its contents against the clients' history.

use super::load::{Attempt, History, paired_key, value};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;
use trandb_client::{Client, ScanRequest};
use trandb_server::{NodeOptions, start};

/// The time limit for starting and reading a node. Exceeding it counts as a failure to start.
const TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The key and value that are written to every checked node. The load never writes this key.
const AFTER: (&str, &str) = ("after", "the cut");

/// The keys and values of a node.
pub(crate) type Found = BTreeMap<String, Bytes>;

/// More keys than the load can write.
const KEYS_MAX: usize = 100_000;

/// Starts a node on the image of a cut and checks it. Returns its contents, without the key that the check has written.
///
/// # Errors
/// The first violation.
pub(crate) async fn judge(options: NodeOptions, history: &History, cut: u64) -> Result<Found, String> {
    tokio::time::timeout(TEST_TIMEOUT, start_and_check(options, history, cut))
        .await
        .unwrap_or_else(|_| Err(format!("the node does not answer within {TEST_TIMEOUT:?}")))
}

async fn start_and_check(options: NodeOptions, history: &History, cut: u64) -> Result<Found, String> {
    let node = start(options).await.map_err(|error| format!("the node does not start: {error}"))?;
    let checked = tokio::select! {
        biased;
        checked = read(&node.addresses().native, node.addresses().postgres.clone()) => checked,
        fatal = node.failed() => Err(format!("the node failed: {}", fatal.message)),
    };
    node.shutdown().await;
    let mut found = checked?;
    // After a second cut, the node may have this key from the first check.
    if found.get(AFTER.0).is_some_and(|value| value == AFTER.1) {
        found.remove(AFTER.0);
    }
    check(&found, history, cut)?;
    Ok(found)
}

/// Reads all contents of the node, and checks that it accepts writes again.
async fn read(addr: &str, postgres: Option<String>) -> Result<Found, String> {
    let fail = |error: trandb_client::Error| format!("the node refuses: {error}");
    let client = Client::builder().timeout(TEST_TIMEOUT).connect(addr.to_owned()).await.map_err(fail)?;
    let (entries, more) = client.pages(ScanRequest::default()).collect(KEYS_MAX).await.map_err(fail)?;
    assert!(!more, "the load writes fewer keys");
    client.put(AFTER.0, AFTER.1).await.map_err(fail)?;
    if client.get(AFTER.0).await.map_err(fail)?.is_none_or(|found| found.value != AFTER.1) {
        return Err("a write after the cut cannot be read back".to_owned());
    }
    let text = |key: Bytes| String::from_utf8_lossy(&key).into_owned();
    let postgres = postgres.ok_or("the node does not listen for SQL")?;
    let tables =
        tokio::task::spawn_blocking(move || super::tables::read(&postgres)).await.expect("no panic")?;
    Ok(entries.into_iter().map(|entry| (text(entry.key), entry.value)).chain(tables).collect())
}

/// Checks the contents against the writes that were sent up to `cut`.
fn check(found: &Found, history: &History, cut: u64) -> Result<(), String> {
    if let Some(unexpected) = found.keys().find(|key| !history.contains_key(*key)) {
        return Err(format!("key {unexpected:?} was never written"));
    }
    let mut numbers = BTreeMap::new();
    for (key, attempts) in history {
        let number = visible_attempt(key, found.get(key), attempts, cut)?;
        numbers.insert(key.as_str(), number);
    }
    for (key, number) in &numbers {
        if let Some(other) = paired_key(key)
            && numbers[other.as_str()] != *number
        {
            return Err(format!(
                "{key} is as attempt {number:?} of a transaction left it, {other} as {:?}",
                numbers[other.as_str()]
            ));
        }
    }
    Ok(())
}

/// The number of the attempt that a key reflects, or zero for none. It must be the last one acknowledged before the cut, or a later one.
fn visible_attempt(
    key: &str,
    found: Option<&Bytes>,
    attempts: &[Attempt],
    cut: u64,
) -> Result<usize, String> {
    let is_acked = |attempt: &Attempt| attempt.acked.is_some_and(|acked| acked <= cut);
    let acknowledged = attempts.iter().rposition(is_acked).map_or(0, |at| at + 1);
    let sent = attempts.partition_point(|attempt| attempt.sent <= cut).max(acknowledged);
    for number in acknowledged..=sent {
        let bytes = number.checked_sub(1).and_then(|at| attempts[at].bytes);
        let wanted = bytes.map(|bytes| value(key, number, bytes));
        if wanted.as_ref() == found {
            return Ok(number);
        }
    }
    let older = (0..attempts.len())
        .map(|at| at + 1)
        .find(|&number| attempts[number - 1].bytes.map(|bytes| value(key, number, bytes)).as_ref() == found);
    let shows = match (found, older) {
        (None, _) => "is not there".to_owned(),
        (Some(_), Some(number)) => format!("is as attempt {number} left it"),
        (Some(value), None) => format!("has {} bytes that nobody wrote", value.len()),
    };
    Err(format!("{key} {shows}; attempt {acknowledged} was acknowledged before the cut, {sent} were sent"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history() -> History {
        let attempt = |bytes, sent, acked| Attempt { bytes, sent, acked };
        let single = vec![
            attempt(Some(50), 1, Some(2)),
            attempt(None, 3, Some(4)),
            attempt(Some(60), 5, Some(6)),
            attempt(Some(70), 7, None),
        ];
        let pair = vec![attempt(Some(10), 1, Some(2)), attempt(Some(11), 3, None)];
        History::from([
            ("single".to_owned(), single),
            ("pair/a/1".to_owned(), pair.clone()),
            ("pair/b/1".to_owned(), pair),
        ])
    }

    fn verdict(cut: u64, single: Option<(usize, usize)>, a: usize, b: usize) -> Result<(), String> {
        let mut found = BTreeMap::new();
        if let Some((number, bytes)) = single {
            found.insert("single".to_owned(), value("single", number, bytes));
        }
        for (key, number) in [("pair/a/1", a), ("pair/b/1", b)] {
            if number > 0 {
                found.insert(key.to_owned(), value(key, number, 9 + number));
            }
        }
        check(&found, &history(), cut)
    }

    #[test]
    fn accepts_only_acknowledged_or_in_flight_writes() {
        verdict(0, None, 0, 0).unwrap();
        verdict(1, Some((1, 50)), 1, 1).unwrap();
        verdict(3, Some((1, 50)), 1, 1).unwrap();
        verdict(3, None, 2, 2).unwrap();
        verdict(7, Some((4, 70)), 1, 1).unwrap();
        let wrong = [
            // A lost value, an outdated one, one that had not been sent yet, and one that was never written.
            verdict(2, None, 1, 1),
            verdict(6, Some((1, 50)), 1, 1),
            verdict(3, Some((3, 60)), 1, 1),
            verdict(6, Some((3, 61)), 1, 1),
            // Half a transaction.
            verdict(7, Some((4, 70)), 2, 1),
        ];
        assert!(wrong.iter().all(Result::is_err), "{wrong:?}");
        let unexpected = BTreeMap::from([("other".to_owned(), Bytes::new())]);
        assert!(check(&unexpected, &history(), 0).is_err());
    }
}
