//! Scans within a transaction: committed keys merged with the transaction's own writes.
//!
//! A page is empty only at the end of its range, and has the same bounds as any other page.

use crate::{KeyRange, Storage, predecessors};
use bytes::Bytes;
use std::collections::BTreeSet;
use trandb_api::txn::ReadMode;
use trandb_cluster::limits::{SCAN_PAGE_BYTES_MAX, SCAN_PAGE_ENTRIES_DEFAULT, SCAN_PAGE_ENTRIES_MAX};
use trandb_cluster::txn::{Coordinator, OWN_VERSION};
use trandb_cluster::wire::{Entry, Page, ScanRequest};
use trandb_cluster::{EncodedKey, Error, Timestamp};

/// Returns a page of a scan as the transaction sees it.
pub(super) async fn page(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    scan: ScanRequest,
    mode: ReadMode,
) -> Result<Page, Error> {
    let keyspace = storage.keyspace(scan.keyspace.as_deref())?;
    let range = KeyRange::of(&scan, keyspace)?;
    let mut known_at = read_time(core, range.at, mode)?;
    if known_at.is_none() {
        predecessors::wait_to_read(storage, core).await?;
    }
    let limit = page_limit(scan.limit as usize);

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
    let KeyRange { start, end, .. } = match last {
        Some(last) => range.split_after(last).0,
        None => range,
    };
    record_page(core, (start, end), at, mode)?;
    Ok(Page { cursor, entries, at })
}

/// The most entries of a page for which so many were requested.
pub(super) fn page_limit(requested: usize) -> usize {
    if requested == 0 { SCAN_PAGE_ENTRIES_DEFAULT } else { requested.min(SCAN_PAGE_ENTRIES_MAX) }
}

/// Records the range that a page covers.
pub(super) fn record_page(
    core: &mut Coordinator,
    (start, end): (EncodedKey, EncodedKey),
    at: Timestamp,
    mode: ReadMode,
) -> Result<(), Error> {
    match mode {
        ReadMode::Checked => core.check_range(start, end, at),
        ReadMode::Current | ReadMode::Snapshot | ReadMode::Latest => core.record_range_read(start, end, at),
    }
}

/// Applies the spilled writes to the first committed entries of a range. A page comes with its last covered key, unless it reaches the
/// range's end. It may become shorter.
async fn with_spilled(
    storage: &mut impl Storage,
    core: &Coordinator,
    range: &KeyRange,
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
pub(super) fn read_time(
    core: &Coordinator,
    cursor: Option<Timestamp>,
    mode: ReadMode,
) -> Result<Option<Timestamp>, Error> {
    match cursor {
        None if mode.is_at_snapshot() => Ok((!core.needs_snapshot()).then(|| core.read_at())),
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

/// A page of the keys that the transaction has written or deleted, without values.
pub(super) async fn written(
    storage: &mut impl Storage,
    core: &Coordinator,
    scan: &ScanRequest,
) -> Result<Page, Error> {
    let range = KeyRange::of(scan, storage.keyspace(scan.keyspace.as_deref())?)?;
    if range.is_reverse {
        return Err(Error::invalid("written keys cannot be listed in reverse"));
    }
    let (at, limit) = (core.read_at(), (scan.limit as usize).clamp(1, SCAN_PAGE_ENTRIES_MAX));
    let mut keys: BTreeSet<EncodedKey> =
        core.own_in(&range.start, &range.end).take(limit).map(|(key, _)| key.clone()).collect();
    let (mut next, mut spilled) = (Some(range.start.clone()), 0);
    while spilled < limit
        && let Some(read) = next.take().and_then(|start| core.writes_read(&start, &range.end, false, limit))
    {
        let page = storage.read_spilled(read).await?;
        next = page.cut.as_ref().map(EncodedKey::successor);
        let writes = core.spilled_writes(page);
        spilled += writes.len();
        keys.extend(writes.into_iter().map(|(key, _)| key));
    }

    let entries: Vec<_> = (keys.into_iter().take(limit))
        .map(|key| Entry { key: key.user_key(), value: Bytes::new(), version: OWN_VERSION })
        .collect();
    let cursor = entries.get(limit - 1).map(|last| range.cursor(at, &last.key));
    Ok(Page { entries, cursor, at })
}
