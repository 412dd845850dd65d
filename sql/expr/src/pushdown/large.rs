//! The large values that a fragment reads. The node that runs it loads them for each page, at the time of the scan.

use super::{PackedPage, Step};
use crate::eval::{Context, is_rejected};
use bytes::Bytes;
use trandb_sql_catalog::encoding::{
    Loaded, Pointer, has_pointers, missing_value, resolve, rows_per_page, wanted_pointers, without_values,
};
use trandb_sql_catalog::store::Page;
use trandb_sql_catalog::stored::RowReader;
use trandb_sql_types::error::Result;

/// A page that waits for large values.
pub struct Incomplete {
    page: Page,
    reader: RowReader,
    /// The values to fetch.
    pub pointers: Vec<Pointer>,
}

impl Incomplete {
    /// None if the reader meets no pointer. Otherwise the page may end earlier, and it lacks the rows that the leading filters among
    /// `steps` reject for their other columns. Also returns the number of these.
    pub(super) fn of(
        page: &PackedPage,
        reader: &RowReader,
        steps: &[Step],
        context: Context<'_>,
    ) -> Result<Option<(Self, u64)>> {
        let meets_pointer = |row: &[u8]| {
            has_pointers(row)
                && !wanted_pointers(row, &|column| reader.reads(column)).is_ok_and(|met| met.is_empty())
        };
        if !reader.may_decode_pointers() || !page.entries().any(|(_, row)| meets_pointer(row)) {
            return Ok(None);
        }

        let leading = steps.iter().take_while(|step| matches!(step, Step::Keep(_) | Step::RuntimeFilter(..)));
        let filters: Vec<_> = leading
            .filter_map(|step| if let Step::Keep(filter) = step { Some(filter) } else { None })
            .collect();
        let is_wanted = |column: u32| reader.loads(column);
        let (mut entries, mut rejected) = (Vec::new(), Vec::new());
        for (key, row) in page.entries() {
            let (key, row) = (page.bytes.slice_ref(key), page.bytes.slice_ref(row));
            if !filters.is_empty() && !wanted_pointers(&row, &is_wanted)?.is_empty() {
                let values = reader.read(key.clone(), without_values(row.clone())?)?.values;
                if filters.iter().any(|filter| is_rejected(filter, &values, context)) {
                    rejected.push(entries.len());
                    continue;
                }
            }
            entries.push((key, row));
        }

        let count = rows_per_page(entries.iter().map(|(_, row)| &row[..]), &is_wanted)?;
        let next =
            entries.get(count).map(|(key, _)| Bytes::copy_from_slice(key)).or_else(|| page.next.clone());
        entries.truncate(count);
        let mut pointers = Vec::new();
        for (_, row) in &entries {
            pointers.extend(wanted_pointers(row, &is_wanted)?);
        }
        let rejected = rejected.partition_point(|position| *position <= count) as u64;
        Ok(Some((Self { page: Page { entries, next }, reader: reader.clone(), pointers }, rejected)))
    }

    /// Returns the page with these values.
    ///
    /// # Errors
    /// `XX001` if one is missing.
    pub fn complete(mut self, loaded: &Loaded) -> Result<PackedPage> {
        for (_, row) in self.page.entries.iter_mut().filter(|(_, row)| has_pointers(row)) {
            *row = resolve(row, &|column| self.reader.loads(column), loaded)?.ok_or_else(missing_value)?;
        }
        Ok(self.page.into())
    }
}
