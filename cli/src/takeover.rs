//! What the death of a node does to the data: how long until all of it can be written again, and whether all of it is there.

use super::failure::{FAILED, Failure};
use super::playground::leads;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;
use tokio::time::Instant;
use trandb_client::{Client, ScanRequest, Timestamp};
use trandb_cluster::limits::SCAN_PAGE_ENTRIES_MAX;

/// Keys that are written to see whether their partitions take writes: so many that hardly a partition has none.
const PROBES: usize = 128;

/// What their names begin with.
const PROBE_PREFIX: &str = "probe/";

/// How long all of them may take.
const TAKEOVER_MAX: Duration = Duration::from_secs(20);

/// Before a probe is written again.
const PAUSE: Duration = Duration::from_millis(20);

/// Keys that are compared. With more than these nobody would wait for it.
const KEYS_MAX: usize = 20_000;

/// The data before a node dies.
pub(super) struct Before {
    /// How many partitions the node led.
    pub(super) led: u32,
    /// Every key with its version, unless there are too many.
    keys: Option<BTreeMap<bytes::Bytes, Timestamp>>,
}

/// Looks at the data, and at what the node at that address leads.
pub(super) async fn look(client: &Client, native: &str) -> Result<Before, Failure> {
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

/// Writes all over the cluster until everything was acknowledged, and says how long after the death that was.
pub(super) async fn watch(
    client: &Client,
    before: Before,
    killed: Instant,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    let probes = (0..PROBES).map(|at| format!("{PROBE_PREFIX}{at}"));
    let write = async |key: String| {
        // Whether one of them was done that nobody answered for does not matter: it is done again.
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
