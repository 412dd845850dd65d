//! Receives the results of a fragment that was pushed down.

use super::keys::{Keys, keys_of};
use super::{Exec, Outer, place_of};
use crate::error::Result;
use crate::plan::Scan;
use crate::pushdown::{Answers, Found, Fragment};
use crate::store::{Range, Reading};
use crate::value::Row;
use futures_util::future::{Either, select};
use std::sync::Arc;

/// After so many microseconds a statement that waits for answers looks whether it was cancelled.
const WAIT_MICROS: u64 = 50_000;

/// The results of a scan's fragment.
pub(super) struct Sent<'p> {
    scan: &'p Scan,
    answers: Box<dyn Answers>,
}

impl<'p> Sent<'p> {
    /// Sends a fragment to the leaders of a scan's partitions. None if the store does not push it down.
    pub(super) async fn new(
        scan: &'p Scan,
        fragment: Arc<Fragment>,
        outer: &Outer,
        exec: &mut Exec<'_>,
    ) -> Result<Option<Self>> {
        let mut keys = keys_of(&scan.table, &scan.access, &[], outer, exec).await?;
        match keys.pop() {
            Some(Keys::Range(start, end)) if keys.is_empty() => {
                Self::of_range(scan, fragment, (start, end), exec).await
            }
            _ => Ok(None),
        }
    }

    /// The same for a part of them.
    pub(super) async fn of_range(
        scan: &'p Scan,
        fragment: Arc<Fragment>,
        (start, end): (bytes::Bytes, Option<bytes::Bytes>),
        exec: &mut Exec<'_>,
    ) -> Result<Option<Self>> {
        let keyspace = scan.table.rows.keyspace.clone();
        let range = Range { keyspace, start, end, limit: 0, how: Reading::Snapshot };
        let is_join = fragment.joined_keyspace().is_some();
        let answers = exec.store.send(range, fragment).await?;
        exec.note(place_of(scan), |scan| scan.is_colocated |= is_join && answers.is_some());
        Ok(answers.map(|answers| Self { scan, answers }))
    }

    /// The next rows; none at the end.
    pub(super) async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        loop {
            let database = exec.database;
            let wait = Box::pin(async move { database.sleep(WAIT_MICROS).await });
            let Either::Left((found, _)) = select(self.answers.next(), wait).await else {
                exec.check()?;
                exec.stay().await;
                continue;
            };
            let Some(Found { rows, count }) = found? else { return Ok(None) };
            exec.note(place_of(self.scan), |scan| scan.left_out += count.read - count.kept);
            // Another task has made them. The last one stands for all: a large row ends its batch.
            let last = &rows[rows.len().saturating_sub(1)..];
            crate::effort::spend(super::weight(last) * rows.len())?;
            exec.check()?;
            exec.stay().await;
            return Ok(Some(rows));
        }
    }
}
