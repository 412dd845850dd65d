//! The compressed part of a scan.

use super::{Batches, Selection, compressed_chunks};
use crate::operators::gather::Each;
use crate::operators::{Exec, Outer, place_of};
use trandb_sql_catalog::columnar::Batch;
use trandb_sql_catalog::definitions::TimeSpan;
use trandb_sql_catalog::store::ReadMode;
use trandb_sql_expr::plan::{Expr, Scan};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Row;

/// The chunks that a scan needs, and the way from their batches to its rows.
pub(super) struct Source<'p> {
    pub(super) scan: &'p Scan,
    pub(super) chunks: Vec<TimeSpan>,
    selection: Selection,
    filter: Option<Expr>,
    outer: Outer,
    read_mode: ReadMode,
}

impl<'p> Source<'p> {
    pub(super) async fn open(
        scan: &'p Scan,
        outer: Outer,
        read_mode: ReadMode,
        exec: &mut Exec<'_>,
    ) -> Result<Self> {
        let selection = Selection::of_scan(scan, &outer, exec).await?;
        let chunks = compressed_chunks(&scan.table, selection.times, read_mode, exec).await?;
        let filter = scan.filter.as_ref().map(|filter| exec.computed_once(filter));
        Ok(Self { scan, chunks, selection, filter, outer, read_mode })
    }

    pub(super) fn batches(&self, chunks: &[TimeSpan]) -> Batches<'p> {
        Batches::new(&self.scan.table, chunks.to_vec(), self.selection.clone(), self.read_mode)
    }

    /// The rows of a batch that pass the filter, each with its position.
    pub(super) async fn rows(&self, batch: &[u8], exec: &mut Exec<'_>) -> Result<Vec<(usize, Row)>> {
        let (scan, filter) = (self.scan, Each::new(&self.filter));
        let rows =
            Batch::parse(batch)?.select(&scan.table, (0..scan.width()).map(|column| scan.ordinal(column)))?;
        let (count, mut passed) = (rows.len(), Vec::with_capacity(rows.len()));
        for (position, row) in rows.into_iter().enumerate() {
            if filter.hold(&row, &self.outer, exec).await? {
                passed.push((position, row));
            }
        }
        exec.note(place_of(scan), |scan| scan.left_out += (count - passed.len()) as u64);
        exec.pause(count).await?;
        Ok(passed)
    }
}
