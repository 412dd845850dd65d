//! Reads the entries whose boxes meet the conditions of an access path.

use super::{classes, range, regions_of};
use crate::operators::fetch::{Entries, Matches, rows_of};
use crate::operators::gather::Each;
use crate::operators::scan::ScanState;
use crate::operators::{Exec, Outer, place_of};
use trandb_sql_catalog::definitions::Index;
use trandb_sql_catalog::index::spatial::WindowSearch;
use trandb_sql_catalog::store::ReadMode;
use trandb_sql_expr::plan::{Access, Scan};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

/// The entries that one search asks for at a time, over all its spans.
const ENTRIES_PER_REQUEST: usize = 4096;

/// The left rows of a join that are looked up together, and the rows that are fetched for each of them.
const LEFT_ROWS_PER_BATCH: usize = 32;
const ROWS_PER_LEFT: usize = 64;

/// A running search.
pub(in crate::operators) struct WindowScan {
    search: WindowSearch,
    has_classes: bool,
    /// The matches that have not been returned.
    found: Entries,
}

impl WindowScan {
    pub(in crate::operators) async fn begin(
        access: &Access,
        row: &[Value],
        outer: &Outer,
        exec: &mut Exec<'_>,
    ) -> Result<Self> {
        let search = WindowSearch::new(regions_of(access, row, outer, exec).await?);
        Ok(Self { has_classes: search.is_done(), search, found: Entries::new() })
    }

    fn is_done(&self) -> bool {
        self.found.is_empty() && self.search.is_done()
    }

    fn take(&mut self, count: usize) -> Entries {
        self.found.split_off(self.found.len().saturating_sub(count))
    }

    /// At most `count` further entries. None at the end.
    pub(in crate::operators) async fn next(
        &mut self,
        index: &Index,
        count: usize,
        exec: &mut Exec<'_>,
    ) -> Result<Option<Entries>> {
        while self.found.len() < count && !self.search.is_done() {
            advance(index, std::slice::from_mut(self), exec).await?;
        }
        Ok((!self.is_done()).then(|| self.take(count)))
    }
}

/// Gives the searches the size classes of the index. Returns false if these are not known yet.
fn add_classes(index: &Index, scans: &mut [WindowScan], exec: &Exec<'_>) -> bool {
    for scan in scans.iter_mut().filter(|scan| !scan.has_classes) {
        let Some(classes) = classes::known(index, exec) else { return false };
        classes.into_iter().for_each(|class| scan.search.add_class(class));
        scan.has_classes = true;
    }
    true
}

/// Reads the next spans of several searches with one request.
async fn advance(index: &Index, scans: &mut [WindowScan], exec: &mut Exec<'_>) -> Result<()> {
    let has_classes = add_classes(index, scans, exec);
    let (mut spans, mut ranges) = (Vec::new(), Vec::new());
    for (owner, scan) in scans.iter_mut().enumerate() {
        for span in scan.search.take_spans(ENTRIES_PER_REQUEST) {
            ranges.push(range(index, span.keys.clone(), span.page_size));
            spans.push((owner, span));
        }
    }

    let pages = match has_classes {
        true => exec.store.scan_all(ranges).await?,
        false => classes::discover(index, ranges, exec).await?.1,
    };
    add_classes(index, scans, exec);
    for ((owner, span), page) in spans.into_iter().zip(pages) {
        exec.pause(page.entries.len()).await?;
        let WindowScan { search, found, .. } = &mut scans[owner];
        search.consume(span, page, found)?;
    }
    Ok(())
}

/// Looks up the candidates of a join's first left rows, at least one.
pub(in crate::operators) async fn look_up_windows<'p>(
    (scan, access): (&'p Scan, &'p Access),
    lefts: &[Row],
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<Vec<Matches<'p>>> {
    let (index, mut windows) = (access.index_of(&scan.table), Vec::new());
    for left in lefts.iter().take(LEFT_ROWS_PER_BATCH) {
        exec.count_scans(&scan.table, access, 1);
        windows.push(WindowScan::begin(access, left, outer, exec).await?);
    }
    // The second round reads newly discovered classes, and the rest of spans that were slightly too long.
    for _ in 0..2 {
        if windows.iter().any(|window| !window.search.is_done()) {
            advance(index, &mut windows, exec).await?;
        }
    }

    let (mut entries, mut owners, mut matches) = (Entries::new(), Vec::new(), Vec::new());
    for mut window in windows {
        entries.append(&mut window.take(ROWS_PER_LEFT));
        owners.resize(entries.len(), matches.len());
        let rest =
            (!window.is_done()).then(|| Box::new(ScanState::of_window(scan, access, window, outer.clone())));
        matches.push(Matches { rows: Vec::new(), rest });
    }

    let filter = Each::new(&scan.filter);
    for (row, owner) in
        rows_of(scan, access, entries, ReadMode::Snapshot, exec).await?.into_iter().zip(owners)
    {
        match row {
            Some(row) if filter.hold(&row.values, outer, exec).await? => matches[owner].rows.push(row.values),
            _ => exec.note(place_of(scan), |scan| scan.left_out += 1),
        }
    }
    Ok(matches)
}
