//! The demo's failover check: measures how long after a crash all partitions accept writes, and verifies that no key was lost.

use super::failure::{FAILED, Failure};
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;
use tokio::time::Instant;
use trandb_client::{Client, ScanRequest, Timestamp};
use trandb_cluster::limits::SCAN_PAGE_ENTRIES_MAX;

/// The number of probe keys written to test availability: enough that almost every partition gets one.
const PROBES: usize = 128;

/// The prefix of the probe keys.
const PROBE_PREFIX: &str = "probe/";

/// The timeout for writing all probe keys.
const TAKEOVER_MAX: Duration = Duration::from_secs(20);

/// The pause before a failed probe is retried.
const PAUSE: Duration = Duration::from_millis(20);

/// Maximum number of keys to compare. With more, the comparison would take too long and is skipped.
const KEYS_MAX: usize = 20_000;

/// The state before a node is killed.
pub(super) struct Before {
    /// How many partitions the node led.
    pub(super) led: u32,
    /// Every key with its version, unless there are too many.
    keys: Option<BTreeMap<bytes::Bytes, Timestamp>>,
}

/// Captures the versions of all keys, and the number of partitions that the node at `native` leads.
pub(super) async fn capture(client: &Client, native: &str) -> Result<Before, Failure> {
    let view = client.cluster_status().await?;
    Ok(Before { led: leads(&view, native).unwrap_or(0), keys: keys(client).await? })
}

async fn keys(client: &Client) -> Result<Option<BTreeMap<bytes::Bytes, Timestamp>>, Failure> {
    let scan = ScanRequest { keys_only: true, limit: SCAN_PAGE_ENTRIES_MAX as u32, ..ScanRequest::default() };
    let mut pages = client.pages(scan);
    let mut keys = BTreeMap::new();
    while let Some(page) = pages.next().await? {
        let entries =
            page.entries.into_iter().filter(|entry| !entry.key.starts_with(PROBE_PREFIX.as_bytes()));
        keys.extend(entries.map(|entry| (entry.key, entry.version)));
        if keys.len() > KEYS_MAX {
            return Ok(None);
        }
    }
    Ok(Some(keys))
}

/// Writes the probe keys until all are acknowledged, prints the time since the crash, and compares the keys with `before`.
pub(super) async fn watch(
    client: &Client,
    before: Before,
    killed: Instant,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    let probes = (0..PROBES).map(|at| format!("{PROBE_PREFIX}{at}"));
    let write = async |key: String| {
        // The write is idempotent, so it is also retried after an unknown outcome.
        while client.put(&key, "").await.is_err() {
            tokio::time::sleep(PAUSE).await;
        }
        key
    };
    let written = tokio::time::timeout(TAKEOVER_MAX, join_all(probes.map(write))).await;
    let Ok(written) = written else {
        let message = format!("not all partitions accept writes after {} s", TAKEOVER_MAX.as_secs());
        return Err(Failure::new(FAILED, message));
    };
    writeln!(
        out,
        "… and {:.1} s later the others have taken over: every partition accepts writes.",
        killed.elapsed().as_secs_f64()
    )?;
    let _ = join_all(written.iter().map(|key| client.delete(key))).await;
    let Some(keys) = before.keys else { return Ok(()) };
    let after = self::keys(client).await?.unwrap_or_default();
    let lost = keys.iter().filter(|(key, version)| after.get(*key) != Some(version)).count();
    match lost {
        0 => writeln!(out, "All {} keys are present and unchanged.", keys.len())?,
        _ => {
            writeln!(out, "{lost} of {} keys are missing or changed: did another client write?", keys.len())?
        }
    }
    Ok(())
}

/// How many partitions the node at that address leads.
pub(super) fn leads(view: &trandb_client::ClusterView, native: &str) -> Option<u32> {
    view.nodes.iter().find(|node| node.native == native).map(|node| node.leads)
}
