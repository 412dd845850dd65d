//! Loads and writes the large values of rows. `trandb_sql_catalog::large` decides which values these are.

use super::SqlTransaction;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use trandb_sql_catalog::definitions::Table;
use trandb_sql_catalog::encoding::{
    Loaded, Pointer, Wanted, has_pointers, missing_value, requests, resolve, wanted_pointers,
};
use trandb_sql_catalog::large::Encoded;
use trandb_sql_catalog::large::limit_values;
use trandb_sql_catalog::store::{KeyspaceName, Mutation, Page, ReadMode};
use trandb_sql_types::error::{Result, SqlError, state};

/// Selects the large values to load, by the position of their row and the number of their column.
pub type WantedInRows<'a> = &'a (dyn Fn(usize, u32) -> bool + Sync);

/// The writes of an encoded row: the row first, then its large values.
pub fn puts_of(
    table: &Table,
    key: Bytes,
    encoded: Encoded,
    is_new: bool,
) -> impl Iterator<Item = Mutation> + use<> {
    let put = |key, value, is_new| Mutation::new(table.rows.keyspace.clone(), key, value, is_new);
    let values: Vec<Mutation> =
        encoded.writes.into_iter().map(|(key, value)| put(key, value, false)).collect();
    std::iter::once(put(key, Some(encoded.row), is_new)).chain(values)
}

/// Fetches values. Those that do not exist are left out.
///
/// # Errors
/// Storage errors.
pub fn fetch<'f>(
    store: &'f mut SqlTransaction,
    keyspace: &'f KeyspaceName,
    pointers: Vec<Pointer>,
    read_mode: ReadMode,
) -> BoxFuture<'f, Result<Loaded>> {
    Box::pin(async move {
        let mut loaded = Loaded::new();
        for keys in requests(pointers)? {
            let values = match &keys[..] {
                [key] => vec![store.get(keyspace, key, read_mode).await?],
                _ => store.get_all(keyspace, &keys, read_mode).await?,
            };
            loaded.extend(keys.into_iter().zip(values).filter_map(|(key, value)| Some((key, value?))));
        }
        Ok(loaded)
    })
}

/// Adds the values that the statement's snapshot lacks. The transaction's own version of a row may have kept one from a commit that the
/// statement has waited for.
pub(crate) async fn fetch_newer(
    store: &mut SqlTransaction,
    keyspace: &KeyspaceName,
    mut pointers: Vec<Pointer>,
    loaded: &mut Loaded,
) -> Result<()> {
    pointers.retain(|pointer| !loaded.contains_key(&pointer.key));
    if !store.has_single_snapshot() {
        loaded.append(&mut fetch(store, keyspace, pointers, ReadMode::Current).await?);
    }
    Ok(())
}

/// Makes stored rows decodable. `read_mode` is the way they were read, and [`ReadMode::Current`] for those that a lock has returned.
///
/// A row that was read without a snapshot may have been replaced since, together with its values. It is then read again.
///
/// # Errors
/// `40001` if a lock has returned a version that the transaction's snapshot does not show, and storage errors.
#[inline]
pub async fn load(
    store: &mut SqlTransaction,
    keyspace: &KeyspaceName,
    (keys, rows): (&[Bytes], &mut [Option<Bytes>]),
    read_mode: ReadMode,
    is_wanted: WantedInRows<'_>,
) -> Result<()> {
    if !rows.iter().flatten().any(|row| has_pointers(row)) {
        return Ok(());
    }
    follow_pointers(store, keyspace, keys, rows, read_mode, is_wanted).await
}

fn follow_pointers<'f>(
    store: &'f mut SqlTransaction,
    keyspace: &'f KeyspaceName,
    keys: &'f [Bytes],
    rows: &'f mut [Option<Bytes>],
    read_mode: ReadMode,
    is_wanted: WantedInRows<'f>,
) -> BoxFuture<'f, Result<()>> {
    Box::pin(async move {
        // A value does not change without its row, so it needs no check of its own.
        let read_mode = if read_mode == ReadMode::Checked { ReadMode::Current } else { read_mode };
        let mut pointers = Vec::new();
        for (position, row) in rows.iter().enumerate() {
            let Some(row) = row else { continue };
            pointers.extend(wanted_pointers(row, &|column| is_wanted(position, column))?);
        }
        let loaded = fetch(store, keyspace, pointers, read_mode).await?;

        for (position, row) in rows.iter_mut().enumerate() {
            let Some(stored) = row.as_ref().filter(|row| has_pointers(row)) else { continue };
            let is_wanted = |column: u32| is_wanted(position, column);
            *row = match resolve(stored, &is_wanted, &loaded)? {
                Some(resolved) => Some(resolved),
                None => read_again(store, keyspace, &keys[position], read_mode, &is_wanted).await?,
            };
        }
        Ok(())
    })
}

/// Reads a row and its values at one time.
async fn read_again(
    store: &mut SqlTransaction,
    keyspace: &KeyspaceName,
    key: &Bytes,
    read_mode: ReadMode,
    is_wanted: Wanted<'_>,
) -> Result<Option<Bytes>> {
    let changed =
        || SqlError::new(state::SERIALIZATION_FAILURE, "could not serialize access due to concurrent update");
    match read_mode {
        ReadMode::Snapshot => _ = store.snapshot().await?,
        _ if store.has_single_snapshot() => return Err(changed()),
        _ => {}
    }

    // Unlike `get`, `get_all` never reads the latest version instead of the snapshot.
    let row = match store.get_all(keyspace, std::slice::from_ref(key), read_mode).await?.pop().flatten() {
        Some(row) if has_pointers(&row) => row,
        other => return Ok(other),
    };
    let mut loaded = Loaded::new();
    for keys in requests(wanted_pointers(&row, is_wanted)?)? {
        let values = store.get_all(keyspace, &keys, read_mode).await?;
        loaded.extend(keys.into_iter().zip(values).filter_map(|(key, value)| Some((key, value?))));
    }
    if read_mode == ReadMode::Snapshot {
        fetch_newer(store, keyspace, wanted_pointers(&row, is_wanted)?, &mut loaded).await?;
    }
    let resolved = resolve(&row, is_wanted, &loaded)?;
    resolved
        .map(Some)
        .ok_or_else(|| if read_mode == ReadMode::Snapshot { missing_value() } else { changed() })
}

/// [`load`] for a page of a forward scan, which may then end earlier.
///
/// # Errors
/// The same.
pub fn load_page<'f>(
    store: &'f mut SqlTransaction,
    keyspace: &'f KeyspaceName,
    mut page: Page,
    read_mode: ReadMode,
    is_wanted: Wanted<'f>,
) -> BoxFuture<'f, Result<Page>> {
    Box::pin(async move {
        if !page.entries.iter().any(|(_, row)| has_pointers(row)) {
            return Ok(page);
        }
        limit_values(&mut page, false, is_wanted)?;
        let (keys, mut rows): (Vec<Bytes>, Vec<Option<Bytes>>) =
            page.entries.into_iter().map(|(key, row)| (key, Some(row))).unzip();
        follow_pointers(store, keyspace, &keys, &mut rows, read_mode, &|_, column| is_wanted(column)).await?;
        let entries = keys.into_iter().zip(rows).filter_map(|(key, row)| Some((key, row?))).collect();
        Ok(Page { entries, next: page.next })
    })
}
