//! Rows of one width in a single allocation, which the statements of a transaction reuse.

use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

/// A larger allocation is not kept.
const KEPT_VALUES_MAX: usize = 1024;

/// See the [module](self).
#[derive(Default)]
pub(crate) struct FlatRows {
    values: Vec<Value>,
    width: usize,
    len: usize,
}

impl FlatRows {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    #[inline]
    pub(crate) fn row(&self, position: usize) -> &[Value] {
        &self.values[position * self.width..][..self.width]
    }

    pub(crate) fn reserve(&mut self, values: usize) {
        self.values.reserve(values);
    }

    /// Adds the row that `decode` appends to a vector. After an error, the rows must be cleared.
    #[inline]
    pub(crate) fn append(&mut self, decode: impl FnOnce(&mut Row) -> Result<()>) -> Result<()> {
        let start = self.values.len();
        decode(&mut self.values)?;
        (self.width, self.len) = (self.values.len() - start, self.len + 1);
        Ok(())
    }

    pub(crate) fn extend(&mut self, rows: impl IntoIterator<Item = Row>) {
        for mut row in rows {
            (self.width, self.len) = (row.len(), self.len + 1);
            self.values.append(&mut row);
        }
    }

    #[inline]
    pub(crate) fn clear(&mut self) {
        self.len = 0;
        self.values.clear();
        if self.values.capacity() > KEPT_VALUES_MAX {
            self.values = Vec::new();
        }
    }
}
