//! The times and series that a read needs. Batches outside of them are skipped.

use crate::operators::keys::{end_of, values_of};
use crate::operators::{Exec, Outer};
use std::collections::BTreeSet;
use trandb_sql_catalog::columnar::{BatchKey, KeyRange, SeriesHash, batches_of, hash_of};
use trandb_sql_catalog::definitions::{Hypertable, Table, TimeSpan};
use trandb_sql_expr::plan::{Expr, KeyValues, Scan};
use trandb_sql_planner::optimize::restriction::{Keys, Restriction, restrictions};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// The most key ranges for one chunk. With more series, wider ranges are read.
const RANGES_MAX: usize = 4096;

/// See the [module](self).
#[derive(Clone)]
pub struct Selection {
    pub times: TimeSpan,
    /// The possible values of each segment column. None: all.
    series: Vec<Option<BTreeSet<SeriesHash>>>,
}

fn segment_columns(table: &Table) -> &[u32] {
    table.compression().map_or(&[], |compression| &compression.segment_by)
}

impl Selection {
    const NO_TIMES: TimeSpan = TimeSpan { first: i64::MAX, last: i64::MIN };

    pub fn all(table: &Table) -> Self {
        Self { times: TimeSpan::ALL, series: vec![None; segment_columns(table).len()] }
    }

    /// Selects the series of some rows, by the columns that are `known`.
    pub(crate) fn of_rows(table: &Table, times: TimeSpan, rows: &[&[Value]], known: &[u32]) -> Self {
        let hashes = |id: &u32| {
            let place = table.place(*id).filter(|_| known.contains(id))?;
            Some(rows.iter().map(|row| hash_of(&row[place])).collect())
        };
        Self { times, series: segment_columns(table).iter().map(hashes).collect() }
    }

    /// Evaluates the predicates of a scan that an index could use.
    pub(super) async fn of_scan(scan: &Scan, outer: &Outer, exec: &mut Exec<'_>) -> Result<Self> {
        let mut selection = Self::all(&scan.table);
        for predicate in Expr::conjuncts_of(scan.filter.as_ref()) {
            for restriction in restrictions(scan, predicate).filter(|restriction| restriction.fits(None)) {
                selection.restrict(&scan.table, restriction, outer, exec).await?;
            }
        }
        Ok(selection)
    }

    async fn restrict(
        &mut self,
        table: &Table,
        restriction: Restriction<'_>,
        outer: &Outer,
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        let (column, is_time) =
            (&table.columns[restriction.column], table.time_place() == Some(restriction.column));
        let segment = segment_columns(table).iter().position(|id| *id == column.id);
        match (&restriction.keys, segment) {
            (Keys::Range { is_lower, bound, .. }, _) if is_time => {
                let end = end_of(bound, column.ty(), !is_lower, &[], outer, exec).await?;
                self.narrow(match end.map(|(values, _)| Hypertable::time_of(&values[0])) {
                    None => Self::NO_TIMES,
                    Some(None) => TimeSpan::ALL,
                    Some(Some(first)) if *is_lower => TimeSpan { first, ..TimeSpan::ALL },
                    Some(Some(last)) => TimeSpan { last, ..TimeSpan::ALL },
                });
            }
            (Keys::Values(values), _) if is_time => {
                let values = values_of(values, &[], outer, exec).await?;
                self.narrow(
                    TimeSpan::around(values.iter().filter_map(Hypertable::time_of)).unwrap_or(Self::NO_TIMES),
                );
            }
            (Keys::Values(KeyValues::Null), Some(at)) => {
                self.series[at] = Some([hash_of(&Value::Null)].into())
            }
            (Keys::Values(values), Some(at)) => {
                self.series[at] =
                    Some(values_of(values, &[], outer, exec).await?.iter().map(hash_of).collect());
            }
            _ => {}
        }
        Ok(())
    }

    fn narrow(&mut self, times: TimeSpan) {
        self.times =
            TimeSpan { first: self.times.first.max(times.first), last: self.times.last.min(times.last) };
    }

    /// Key ranges that contain a chunk's selected batches.
    pub(super) fn ranges(&self, chunk: TimeSpan) -> Vec<KeyRange> {
        let mut prefixes = vec![Vec::new()];
        for hashes in self.series.iter().map_while(Option::as_ref) {
            if prefixes.len() * hashes.len() > RANGES_MAX {
                break;
            }
            prefixes = prefixes
                .iter()
                .flat_map(|prefix| hashes.iter().map(|hash| [prefix, &[*hash][..]].concat()))
                .collect();
        }
        let from = |prefix: &[SeriesHash]| (prefix.len() == self.series.len()).then_some(self.times.first);
        prefixes.iter().map(|prefix| batches_of(chunk, prefix, from(prefix))).collect()
    }

    pub(super) fn includes(&self, batch: &BatchKey) -> bool {
        let mut columns = self.series.iter().zip(&batch.series);
        self.times.overlaps(batch.times)
            && columns.all(|(hashes, hash)| hashes.as_ref().is_none_or(|all| all.contains(hash)))
    }
}
