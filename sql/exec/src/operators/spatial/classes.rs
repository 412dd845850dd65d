//! Finds the size classes that an index has entries in, other than that of points.
//!
//! No record lists them, because all writers would conflict on it. A statement probes for the first key of each, once. These reads also make a
//! serializable transaction conflict with the writer of a new class.

use super::range;
use crate::operators::{Exec, place_of};
use trandb_sql_catalog::definitions::Index;
use trandb_sql_catalog::index::spatial::Class;
use trandb_sql_catalog::store::{Page, Range};
use trandb_sql_types::error::Result;

/// The classes that are probed together. The sizes in a table are mostly adjacent.
const PROBES_PER_BATCH: usize = 4;

/// Each asks for the first key from one of the next classes on.
fn probes(index: &Index, after: Class, count: usize) -> Vec<Range> {
    after
        .larger()
        .take(count)
        .map(|class| range(index, class.keys().start..Class::EMPTY.keys().start, 1))
        .collect()
}

/// The classes, if the statement has found them already.
pub(super) fn known(index: &Index, exec: &Exec<'_>) -> Option<Vec<Class>> {
    exec.caches.lookups.get(&place_of(index))?.size_classes.clone()
}

/// Finds the classes. The first request also reads the given ranges, so an index of points needs no further one.
pub(super) async fn discover(
    index: &Index,
    mut ranges: Vec<Range>,
    exec: &mut Exec<'_>,
) -> Result<(Vec<Class>, Vec<Page>)> {
    let count = ranges.len();
    ranges.extend(probes(index, Class::POINTS, 1));
    let mut pages = exec.store.scan_all(ranges).await?;

    let (mut probed, mut classes) = (pages.split_off(count), Vec::new());
    loop {
        let mut last = None;
        for page in probed {
            last = first_class(index, page, exec).await?;
            classes.extend(last);
        }
        let Some(last) = last else { break };
        probed = exec.store.scan_all(probes(index, last, PROBES_PER_BATCH)).await?;
    }
    classes.dedup();
    exec.caches.lookups.entry(place_of(index)).or_default().size_classes = Some(classes.clone());
    Ok((classes, pages))
}

/// The result of a probe. Its page is empty but incomplete if the transaction has deleted the first keys.
async fn first_class(index: &Index, mut page: Page, exec: &mut Exec<'_>) -> Result<Option<Class>> {
    const PAGE: usize = 256;
    while page.entries.is_empty()
        && let Some(next) = page.next.take()
    {
        exec.pause(PAGE).await?;
        page = exec.store.scan(range(index, next..Class::EMPTY.keys().start, PAGE)).await?;
    }
    Ok(page.entries.first().map(|(key, _)| Class::of_key(key)))
}
