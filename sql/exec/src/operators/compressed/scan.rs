//! A scan that adds the compressed rows to those of its access path.

use super::Batches;
use super::ordered::Merge;
use super::source::Source;
use crate::operators::pushdown::Pipeline;
use crate::operators::scan::ScanState;
use crate::operators::{Exec, Outer};
use trandb_sql_catalog::store::ReadMode;
use trandb_sql_catalog::stored::StoredRow;
use trandb_sql_expr::plan::Scan;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

enum Phase<'p> {
    Unopened(&'p Scan, Outer),
    Batches(Source<'p>, Batches<'p>),
    Merge(Merge<'p>),
    /// No compressed rows are left.
    Plain,
}

/// See the [module](self).
pub(in crate::operators) struct CompressedScan<'p> {
    plain: ScanState<'p>,
    phase: Phase<'p>,
    /// Its time range has no compressed chunk.
    is_only_plain: bool,
}

impl<'p> CompressedScan<'p> {
    pub(in crate::operators) fn new(scan: &'p Scan, outer: Outer) -> Self {
        Self {
            plain: ScanState::new(scan, outer.clone()),
            phase: Phase::Unopened(scan, outer),
            is_only_plain: false,
        }
    }

    async fn open(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        let Phase::Unopened(scan, outer) = &self.phase else { return Ok(()) };
        let source = Source::open(scan, outer.clone(), ReadMode::Snapshot, exec).await?;
        self.is_only_plain = source.chunks.is_empty();
        self.phase = match source.scan.order {
            _ if self.is_only_plain => Phase::Plain,
            Some(direction) => Phase::Merge(Merge::new(source, direction)?),
            None => {
                let batches = source.batches(&source.chunks);
                Phase::Batches(source, batches)
            }
        };
        Ok(())
    }

    /// The partition leaders do not read batches.
    pub(in crate::operators) async fn pipeline(
        &mut self,
        exec: &mut Exec<'_>,
    ) -> Result<Option<Pipeline<'p>>> {
        self.open(exec).await?;
        Ok(if self.is_only_plain { self.plain.pipeline(exec) } else { None })
    }

    /// Returns the next batch, which may be empty, or `None` at the end.
    pub(in crate::operators) async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        self.open(exec).await?;
        match &mut self.phase {
            Phase::Merge(merge) => return merge.next(&mut self.plain, exec).await,
            Phase::Batches(source, batches) => {
                if let Some(batch) = batches.next(exec).await? {
                    return Ok(Some(
                        source.rows(&batch.value, exec).await?.into_iter().map(|(_, row)| row).collect(),
                    ));
                }
                self.phase = Phase::Plain;
            }
            Phase::Unopened(..) | Phase::Plain => {}
        }
        self.plain.next(exec).await
    }
}

/// The compressed rows of a scan of all columns, as of [`ReadMode::Current`].
pub(in crate::operators) async fn current_rows(scan: &Scan, exec: &mut Exec<'_>) -> Result<Vec<StoredRow>> {
    let source = Source::open(scan, Outer::default(), ReadMode::Current, exec).await?;
    let (mut batches, mut rows) = (source.batches(&source.chunks), Vec::new());
    while let Some(batch) = batches.next(exec).await? {
        for (_, values) in source.rows(&batch.value, exec).await? {
            exec.charge(values.iter().map(Value::weight).sum())?;
            rows.push(StoredRow::new(&scan.table, values));
        }
    }
    Ok(rows)
}
