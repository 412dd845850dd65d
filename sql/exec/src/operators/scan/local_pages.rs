//! Reads the pages of a scan from this node's replica, without a future.

use super::{PAGE_MAX, PAGE_MIN, ScanState};
use crate::operators::Exec;
use crate::operators::keys::Keys;
use crate::operators::local_rows::{RowSink, rows_of_page};
use trandb_sql_catalog::store::{Range, ReadMode};
use trandb_sql_catalog::stored::RowReader;
use trandb_sql_expr::plan::Direction;
use trandb_sql_types::error::Result;

impl ScanState<'_> {
    /// Adds the rows of the next page of its one range to an empty sink, if this node has them at once. They are not filtered yet.
    pub(super) fn next_local(
        &mut self,
        reader: Option<&RowReader>,
        rows: &mut impl RowSink,
        exec: &mut Exec<'_>,
    ) -> Result<bool> {
        let Some(reader) =
            reader.filter(|_| self.has_begun && self.is_local && self.read_mode == ReadMode::Snapshot)
        else {
            return Ok(false);
        };
        self.is_local = self.next_local_page(reader, rows, exec)?.is_some();
        match self.is_local {
            true => self.pages += 1,
            false => rows.clear(),
        }
        Ok(self.is_local)
    }

    fn next_local_page(
        &mut self,
        reader: &RowReader,
        rows: &mut impl RowSink,
        exec: &mut Exec<'_>,
    ) -> Result<Option<()>> {
        let (scan, limit) = (self.scan, self.page_size);
        let is_plain = self.unread.len() == 1 && self.nearest.is_none() && !scan.access.is_combined();
        let Some((_, Keys::Range(start, end))) =
            self.unread.front_mut().filter(|(access, _)| is_plain && std::ptr::eq(*access, &scan.access))
        else {
            return Ok(None);
        };
        let (keyspace, is_backward) =
            (scan.access.index_of(&scan.table).keyspace.clone(), scan.order == Some(Direction::Backward));
        let mut range = Range {
            keyspace,
            start: std::mem::take(start),
            end: end.take(),
            limit,
            read_mode: ReadMode::Snapshot,
        };
        let page = exec.store.scan_local(&mut range, is_backward);
        (*start, *end) = (range.start, range.end);
        let Some(page) = page else { return Ok(None) };
        if rows_of_page((scan, reader), (&scan.access, &page), rows, exec)?.is_none() {
            return Ok(None);
        }
        let Some(next) = page.next(is_backward) else {
            self.unread.clear();
            return Ok(Some(()));
        };
        if is_backward {
            *end = Some(next);
        } else {
            *start = next;
        }
        self.page_size =
            (4 * limit).clamp(PAGE_MIN, PAGE_MAX).min(exec.next_page_size(page.ends.len(), page.bytes.len()));
        Ok(Some(()))
    }
}
