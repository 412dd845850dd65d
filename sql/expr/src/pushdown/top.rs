//! Keeps the first rows of a sort with a limit. The node that runs the query sorts what all partitions return.

use crate::eval::order;
use crate::plan::SortKey;
use trandb_sql_types::budget::reserve;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value, weight};

/// The bytes of rows beyond which they are returned early.
const BYTES_MAX: usize = 4 << 20;

/// The rows beyond twice the limit at which they are sorted and cut.
const SPARE_ROWS: usize = 64;

#[derive(Default)]
pub(super) struct Top {
    /// Sort keys and rows.
    rows: Vec<(Row, Row)>,
    bytes: usize,
    /// The keys of a row that has enough others before it.
    threshold: Option<Row>,
}

impl Top {
    /// The first key of the threshold.
    pub(super) fn threshold(&self) -> Option<&Value> {
        self.threshold.as_ref()?.first()
    }

    /// Adds a row with its keys, unless it sorts after the threshold. Returns the kept rows if they exceed the memory limit.
    pub(super) fn add(
        &mut self,
        keys: &[SortKey],
        limit: usize,
        values: &mut Row,
        row: &mut Row,
    ) -> Result<Vec<Row>> {
        if self.threshold.as_ref().is_some_and(|threshold| order(keys, values, threshold).is_ge()) {
            return Ok(Vec::new());
        }
        let bytes = weight(std::slice::from_ref(row)) + weight(std::slice::from_ref(values));
        reserve(bytes)?;
        self.bytes += bytes;
        self.rows.push((std::mem::take(values), std::mem::take(row)));
        if self.bytes > BYTES_MAX {
            return Ok(self.take(keys, limit));
        }
        if self.rows.len() / 2 > limit.saturating_add(SPARE_ROWS) {
            self.cut(keys, limit);
        }
        Ok(Vec::new())
    }

    fn cut(&mut self, keys: &[SortKey], limit: usize) {
        if self.rows.len() > limit {
            let (_, (first_cut, _), _) =
                self.rows.select_nth_unstable_by(limit, |(left, _), (right, _)| order(keys, left, right));
            self.threshold = Some(std::mem::take(first_cut));
            self.rows.truncate(limit);
            self.bytes = self
                .rows
                .iter()
                .flat_map(|(values, row)| [values, row])
                .map(|row| weight(std::slice::from_ref(row)))
                .sum();
        }
    }

    /// Returns the rows that were kept.
    pub(super) fn take(&mut self, keys: &[SortKey], limit: usize) -> Vec<Row> {
        self.cut(keys, limit);
        self.bytes = 0;
        self.rows.drain(..).map(|(_, row)| row).collect()
    }
}
