//! The writer's side of the protocol.

use crate::database::Database;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use trandb_api::Timestamp;
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_types::error::Result;

/// How long a new window lasts. The nodes read the table from its leaders meanwhile.
const WINDOW_MS: u64 = 2000;

/// A commit extends a window that ends sooner than this.
const MARGIN_MS: u64 = 500;

/// The key of the counter that holds the end of a table's window, in milliseconds. The hash tag lets one request read all windows.
pub(super) fn window_key(table: ObjectId) -> Bytes {
    format!("{{reference}}/{table}").into()
}

pub(super) fn end_of(counter: i64) -> Timestamp {
    Timestamp::from_millis(counter.unsigned_abs())
}

/// The ends of the open windows that this node has announced to all others.
#[derive(Default)]
pub(super) struct Announced(Mutex<BTreeMap<ObjectId, Timestamp>>);

impl Announced {
    fn ends(&self) -> MutexGuard<'_, BTreeMap<ObjectId, Timestamp>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Stops all nodes from using their copies of these tables. Returns the timestamp before which writes to them must commit.
pub(crate) async fn open_windows(database: &dyn Database, tables: &[ObjectId]) -> Result<Option<Timestamp>> {
    let Some(copies) = database.reference_copies() else { return Ok(None) };
    let now = database.fresh_timestamp().await?;
    let mut ends: BTreeMap<ObjectId, Timestamp> = {
        let mut announced = copies.announced.ends();
        announced.retain(|_, end| *end > now.plus_millis(MARGIN_MS));
        tables.iter().filter_map(|table| Some((*table, *announced.get(table)?))).collect()
    };

    if ends.len() < tables.len() {
        let wanted = now.plus_millis(WINDOW_MS).millis().cast_signed();
        for &table in tables {
            database.raise(window_key(table), wanted).await?;
            ends.insert(table, end_of(wanted));
        }
        if !is_planted(Planted::ReferenceWritesUnannounced) {
            database.wait_for_nodes().await;
        }
        copies.announced.ends().extend(&ends);
    }
    Ok(ends.into_values().min())
}
