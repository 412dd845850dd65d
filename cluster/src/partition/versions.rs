//! Answers history scans. Memory contributes the versions that no checkpoint has, and a reader thread adds those of the runs.
//!
//! The caller makes sure that the window is settled, and not below the GC floor.

use super::PartitionState;
use super::load::Load;
use super::recent::Recent;
use crate::history::{HistoryPage, HistoryScan, KeyVersion, ScanPosition};
use crate::ids::KeyspaceId;
use crate::key::EncodedKey;
use crate::mvcc::VersionView;

/// Keys in memory that one page visits. This takes about half a millisecond.
const KEYS_MAX: usize = if cfg!(test) { 5 } else { 8192 };

/// Keys in memory that one page of a snapshot visits. Such pages follow each other for a long time.
const SNAPSHOT_KEYS_MAX: usize = if cfg!(test) { 5 } else { 2048 };

impl PartitionState {
    /// Returns a page that still has to pass [`Self::finish_history`], or as an error the load that produces it.
    ///
    /// # Errors
    /// When the runs have to be read.
    pub fn read_history(&mut self, scan: &HistoryScan) -> Result<HistoryPage, Box<Load>> {
        if scan.end <= scan.start.key || scan.since >= Some(scan.upto) {
            return Ok(HistoryPage::default());
        }
        if scan.since.is_some()
            && let Some(versions) = self.recent.get_or_insert(Recent::new(self.last_timestamp)).read(scan)
        {
            let mut page = HistoryPage { versions, next: None };
            page.normalize(scan);
            return Ok(page);
        }

        Err(Box::new(Load::History { scan: scan.clone(), unflushed: self.unflushed_history(scan) }))
    }

    fn unflushed_history(&self, scan: &HistoryScan) -> HistoryPage {
        let mut page = HistoryPage::default();
        if self.unflushed_bytes() == 0 {
            return page;
        }
        let flushed = self.checkpoints.committed();
        let newest = |key: &[u8]| match *key == *scan.start.key.as_bytes() {
            true => scan.upto.min(scan.start.timestamp),
            false => scan.upto,
        };

        let (mut bytes, keys_max) = (0, if scan.since.is_some() { KEYS_MAX } else { SNAPSHOT_KEYS_MAX });
        for (nth, chain) in self.keys.range(&scan.start.key..&scan.end).enumerate() {
            if nth == keys_max || bytes > scan.bytes_max as usize {
                page.next = Some(ScanPosition::at(chain.to_key()));
                break;
            }
            if chain.newest().index <= flushed {
                continue;
            }
            let versions = chain.between_descending(flushed, u64::MAX, newest(chain.key()).plus(1));
            let wanted = versions.take_while(|version| scan.includes(chain.key(), version.timestamp));
            for version in wanted.take(if scan.since.is_some() { usize::MAX } else { 1 }) {
                if bytes > scan.bytes_max as usize {
                    page.next = Some(ScanPosition { key: chain.to_key(), timestamp: version.timestamp });
                    return page;
                }
                let version = key_version(chain.to_key(), version);
                bytes += version.weight();
                page.versions.push(version);
            }
        }
        page
    }

    /// Removes the versions of purged keyspaces from a page, and from a snapshot those that are not live.
    pub fn finish_history(&self, scan: &HistoryScan, mut page: HistoryPage) -> HistoryPage {
        let is_live = |version: &KeyVersion| {
            version.value.is_some() && version.expires.is_none_or(|expires| scan.upto < expires)
        };
        page.versions.retain(|version| {
            !self.is_purged(version.key.as_bytes()) && (scan.since.is_some() || is_live(version))
        });
        page
    }

    /// Whether a keyspace's versions are gone. Those of a keyspace that is only closed can still be read as history.
    pub fn has_purged(&self, keyspace: KeyspaceId) -> bool {
        self.purged.contains(keyspace)
    }

    /// Bounds the size of the list of recent versions.
    pub fn limit_recent_history(&mut self, bytes: u64) {
        if let Some(recent) = &mut self.recent {
            recent.limit(bytes);
        }
    }

    /// Called once a second: discards the list of recent versions if it is not being read.
    pub fn expire_recent_versions(&mut self) {
        self.recent.take_if(|recent| !recent.tick());
    }
}

fn key_version(key: EncodedKey, version: VersionView<'_>) -> KeyVersion {
    let value = version.value.map(|value| value.to_bytes());
    KeyVersion { key, timestamp: version.timestamp, value, expires: version.ends }
}
