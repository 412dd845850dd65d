//! Scans within a transaction: committed keys merged with the transaction's own writes.
//!
//! A page is empty only at the end of its range, and has the same bounds as any other page.

use super::storage::Storage;
use crate::database::Range;
use bytes::Bytes;
use trandb_cluster::limits::{SCAN_PAGE_BYTES_MAX, SCAN_PAGE_ENTRIES_DEFAULT, SCAN_PAGE_ENTRIES_MAX};
use trandb_cluster::txn::{Coordinator, OWN_VERSION};
use trandb_cluster::wire::{Entry, Page, ScanRequest};
use trandb_cluster::{EncodedKey, Error, Timestamp};

/// How a scan reads.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Reading {
    /// At the snapshot.
    Snapshot,
    /// At [`Coordinator::checks_at`].
    Current,
    /// The same, and the commit checks the range whatever the isolation level.
    Checked,
}

/// Returns a page of a scan as the transaction sees it.
pub(super) async fn page(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    scan: ScanRequest,
    reading: Reading,
) -> Result<Page, Error> {
    let keyspace = storage.keyspace(scan.keyspace.as_deref())?;
    let range = Range::of(&scan, keyspace)?;
    let mut known_at = read_time(core, range.at, reading)?;
    let limit = match scan.limit as usize {
        0 => SCAN_PAGE_ENTRIES_DEFAULT,
        limit => limit.min(SCAN_PAGE_ENTRIES_MAX),
    };

    let (mut unread, mut fetch) = (range.clone(), limit);
    let (at, entries, has_more) = loop {
        let found = storage.scan(&unread, fetch, known_at, scan.keys_only).await?;
        let at = *known_at.get_or_insert_with(|| {
            core.set_check_time(found.at);
            found.at
        });
        let last = found.entries.last().filter(|_| found.cursor.is_some());
        let mut last = last.map(|last| last.key.clone());
        let mut committed = found.entries;
        if core.has_spilled() {
            let page = (committed, last);
            (committed, last) =
                Box::pin(with_spilled(storage, core, &unread, page, fetch, scan.keys_only)).await?;
        }
        let (covered, rest) = last.map(|last| unread.split_after(&last)).unzip();
        let covered = covered.unwrap_or_else(|| unread.clone());
        let mut own = core.own_in(&covered.start, &covered.end);
        let own = std::iter::from_fn(|| if range.is_reverse { own.next_back() } else { own.next() });
        let (entries, is_full) = merge(committed, own, limit, scan.keys_only, range.is_reverse);
        match rest {
            // The transaction has deleted all of these keys, and perhaps many more.
            Some(rest) if entries.is_empty() => {
                unread = rest;
                fetch = (4 * fetch).min(SCAN_PAGE_ENTRIES_MAX);
            }
            rest => break (at, entries, is_full || rest.is_some()),
        }
    };

    let last = entries.last().filter(|_| has_more).map(|last| &last.key);
    let cursor = last.map(|last| range.cursor(at, last));
    let Range { start, end, .. } = match last {
        Some(last) => range.split_after(last).0,
        None => range,
    };
    match reading {
        Reading::Checked => core.check_range(start, end, at)?,
        Reading::Current | Reading::Snapshot => core.saw_range(start, end, at)?,
    }
    Ok(Page { cursor, entries, at })
}

/// Applies the spilled writes to the first committed entries of a range. A page comes with its last covered key, unless it reaches the
/// range's end. It may become shorter.
async fn with_spilled(
    storage: &mut impl Storage,
    core: &Coordinator,
    range: &Range,
    (mut committed, last): (Vec<Entry>, Option<Bytes>),
    limit: usize,
    keys_only: bool,
) -> Result<(Vec<Entry>, Option<Bytes>), Error> {
    let covered = last.as_ref().map_or_else(|| range.clone(), |last| range.split_after(last).0);
    let Some(read) = core.writes_read(&covered.start, &covered.end, range.is_reverse, limit) else {
        return Ok((committed, last));
    };
    let page = storage.read_spilled(read).await?;
    let cut = page.cut.as_ref().map(EncodedKey::user_key);
    if let Some(cut) = &cut {
        committed.retain(|entry| if range.is_reverse { entry.key >= *cut } else { entry.key <= *cut });
    }

    let mut writes = core.spilled_writes(page);
    if range.is_reverse {
        writes.reverse();
    }
    let own = writes.iter().map(|(key, value)| (key, value));
    let (entries, is_full) = merge(committed, own, usize::MAX, keys_only, range.is_reverse);
    let full_at = entries.last().filter(|_| is_full).map(|entry| entry.key.clone());
    Ok((entries, full_at.or(cut).or(last)))
}

/// The time at which a page is read; none if a new timestamp is due. A cursor carries that of its first page, which must have been a time of
/// this transaction.
fn read_time(
    core: &Coordinator,
    cursor: Option<Timestamp>,
    reading: Reading,
) -> Result<Option<Timestamp>, Error> {
    match cursor {
        None if reading == Reading::Snapshot => Ok((!core.needs_snapshot()).then(|| core.read_at())),
        None => Ok((!core.needs_check_time()).then(|| core.checks_at())),
        Some(at) if at == core.read_at() || !core.has_one_snapshot() && at <= core.checks_at() => {
            Ok(Some(at))
        }
        Some(_) => Err(Error::invalid("the cursor belongs to another snapshot")),
    }
}

/// Merges committed entries with the transaction's writes, both in the scan's order. Also returns whether the page's bounds cut the result.
fn merge<'a>(
    committed: Vec<Entry>,
    own: impl Iterator<Item = (&'a EncodedKey, &'a Option<Bytes>)>,
    limit: usize,
    keys_only: bool,
    is_reverse: bool,
) -> (Vec<Entry>, bool) {
    let mut own = own.map(|(key, value)| (key.user_key(), value)).peekable();
    if own.peek().is_none() && committed.len() <= limit {
        return (committed, false);
    }

    let mut committed = committed.into_iter().peekable();
    let (mut entries, mut bytes) = (Vec::new(), 0);
    loop {
        let is_due = |key: &Bytes, next: &Entry| if is_reverse { *key >= next.key } else { *key <= next.key };
        let entry = match own.next_if(|(key, _)| committed.peek().is_none_or(|next| is_due(key, next))) {
            Some((key, value)) => {
                committed.next_if(|replaced| replaced.key == key);
                let Some(value) = value else { continue };
                Entry {
                    key,
                    value: if keys_only { Bytes::new() } else { value.clone() },
                    version: OWN_VERSION,
                }
            }
            None => match committed.next() {
                Some(entry) => entry,
                None => return (entries, false),
            },
        };
        bytes += entry.key.len() + entry.value.len() + 32;
        if entries.len() == limit || bytes > SCAN_PAGE_BYTES_MAX && !entries.is_empty() {
            return (entries, true);
        }
        entries.push(entry);
    }
}
