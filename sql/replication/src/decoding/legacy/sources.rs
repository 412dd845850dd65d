//! The places where the changes of a transaction are found.

use super::image::Image;
use super::order::Change;
use super::records::read_transient;
use super::writes::{RowPair, Writes};
use crate::decoding::history::{Scan, with_large_values};
use crate::decoding::published::PublishedTable;
use bytes::Bytes;
use std::sync::Arc;
use trandb_sql_catalog::encoding::without_values;
use trandb_sql_catalog::legacy_record::RECORDS;
use trandb_sql_catalog::row_version::RowVersion;
use trandb_sql_catalog::stored::{RowReader, read_row};
use trandb_sql_exec::kv::replication::Replication;
use trandb_sql_types::error::Result;

/// The changes of one table.
pub(super) enum Source {
    /// The writes to its keyspace.
    Written(Arc<PublishedTable>),
    /// The rows of a new keyspace are inserts: all of them, or those with this `xmin`.
    Loaded(Arc<PublishedTable>, Option<u32>),
    /// The rows of an old keyspace are deletes.
    Discarded(Arc<PublishedTable>),
    /// The differences between an old and a new keyspace, whose keys have the same encoding.
    Rewritten([Arc<PublishedTable>; 2]),
    /// The records of the rows that the transaction has inserted and deleted.
    Transient { table: Arc<PublishedTable>, is_new_keyspace: bool },
}

/// Decodes only the versions of a table's rows.
pub(super) struct VersionReader(RowReader);

impl VersionReader {
    pub(super) fn new(published: &PublishedTable) -> Result<Self> {
        RowReader::new(&published.table, &[published.table.columns.len()]).map(Self)
    }

    pub(super) fn read(&self, row: Option<&Bytes>) -> Result<Option<RowVersion>> {
        let Some(row) = row else { return Ok(None) };
        Ok(RowVersion::of(&self.0.read(Bytes::new(), without_values(row.clone())?)?.values[0]))
    }
}

async fn read_image(
    published: &Arc<PublishedTable>,
    (key, row): (&Bytes, &Option<Bytes>),
    at: u64,
    is_whole: bool,
    history: &dyn Replication,
) -> Result<Option<Image>> {
    let Some(row) = row else { return Ok(None) };
    let is_needed = |column| published.reads(column, is_whole);
    let row = with_large_values(row.clone(), (published.keyspace, at), &is_needed, history).await?;
    published.image(&read_row(&published.table, key.clone(), row)?, is_whole).map(Some)
}

/// Decodes the rows before and after the transaction at a position, each by its own table.
pub(super) async fn read_change(
    [before, after]: [&Arc<PublishedTable>; 2],
    RowPair { key, old, new }: RowPair,
    at: u64,
    history: &dyn Replication,
) -> Result<Change> {
    if key.starts_with(RECORDS) {
        return read_transient(after, RowPair { key, old, new });
    }
    let change = Change {
        old: read_image(before, (&key, &old), at - 1, false, history).await?,
        new: read_image(after, (&key, &new), at, true, history).await?,
    };

    // An index build writes rows without changing them.
    if let (Some(earlier), Some(later)) = (&change.old, &change.new)
        && earlier.version == later.version
        && read_image(before, (&key, &old), at - 1, true, history)
            .await?
            .is_some_and(|whole| whole.tuple == later.tuple)
    {
        return Ok(Change::default());
    }
    Ok(change)
}

/// One pass over a source, in key order.
pub(super) struct SourceReader<'a> {
    source: &'a Source,
    tables: [&'a Arc<PublishedTable>; 2],
    at: u64,
    before: Scan,
    after: Scan,
    writes: Writes,
    versions: VersionReader,
}

impl<'a> SourceReader<'a> {
    pub(super) fn new(source: &'a Source, at: u64) -> Result<Self> {
        let tables = match source {
            Source::Written(table)
            | Source::Loaded(table, _)
            | Source::Discarded(table)
            | Source::Transient { table, .. } => [table, table],
            Source::Rewritten([before, after]) => [before, after],
        };
        Ok(Self {
            source,
            tables,
            at,
            before: Scan::of_rows(tables[0].keyspace, at - 1, true),
            after: match source {
                Source::Transient { .. } => Scan::of_records(tables[1].keyspace, at),
                _ => Scan::of_rows(tables[1].keyspace, at, !matches!(source, Source::Written(_))),
            },
            writes: Writes::default(),
            versions: VersionReader::new(tables[1])?,
        })
    }

    /// The next change. `skips_inserts` leaves out those without an old row.
    pub(super) async fn next(
        &mut self,
        skips_inserts: bool,
        history: &dyn Replication,
    ) -> Result<Option<Change>> {
        if skips_inserts && matches!(self.source, Source::Loaded(..)) {
            return Ok(None);
        }
        while let Some(pair) = self.next_pair(history).await? {
            let is_changed = match self.source {
                _ if skips_inserts && pair.old.is_none() => false,
                Source::Loaded(_, xmin @ Some(_)) => {
                    self.versions.read(pair.new.as_ref())?.map(RowVersion::xmin) == *xmin
                }
                Source::Rewritten(_) => {
                    self.versions.read(pair.old.as_ref())? != self.versions.read(pair.new.as_ref())?
                }
                _ => true,
            };
            if is_changed {
                return read_change(self.tables, pair, self.at, history).await.map(Some);
            }
        }
        Ok(None)
    }

    async fn next_pair(&mut self, history: &dyn Replication) -> Result<Option<RowPair>> {
        let (takes_old, takes_new) = match self.source {
            Source::Written(_) | Source::Transient { is_new_keyspace: false, .. } => {
                if self.writes.peek().is_none() {
                    self.writes = Writes::new(std::mem::take(self.after.page(history).await?));
                }
                return self.writes.next(history).await;
            }
            Source::Loaded(..) | Source::Transient { .. } => (false, true),
            Source::Discarded(_) => (true, false),
            Source::Rewritten(_) => {
                match (self.before.page(history).await?.front(), self.after.page(history).await?.front()) {
                    (Some((old, _)), Some((new, _))) => (old.key <= new.key, new.key <= old.key),
                    _ => (true, true),
                }
            }
        };
        let (old_key, old) = if takes_old { self.before.next(history).await?.unzip() } else { (None, None) };
        let (new_key, new) = if takes_new { self.after.next(history).await?.unzip() } else { (None, None) };
        Ok(old_key.or(new_key).map(|found| RowPair {
            key: found.key,
            old: old.flatten(),
            new: new.flatten(),
        }))
    }
}
