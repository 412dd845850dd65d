//! Finds the entries whose boxes intersect given regions.
//!
//! In each size class, the lower-left corners of these entries lie in a rectangle. A few key ranges cover it roughly. A range that fills its
//! page is cut into tighter ones, so the number of requests follows the density of the data.

use super::entry::{Class, footprint_of, z_of};
use super::grid::{GridBox, cell_of, z_order};
use super::{Footprint, KeyRange, Region};
use crate::store::Page;
use bytes::Bytes;
use trandb_sql_types::error::Result;

/// The most spans that a rectangle is cut into at a time.
const PIECES_MAX: usize = 4;

/// The waste that a span may have relative to the rectangle's area: at first, and after a full page.
const FIRST_WASTE_MAX: f64 = 2.0;
const WASTE_MAX: f64 = 0.2;

/// The same at first for a class of boxes. Its rectangle is mostly a few boxes wide, so requests cost more than entries.
const BOX_WASTE_MAX: f64 = 32.0;

/// The size of a span's first page, and the size that pages grow to.
const PAGE_MIN: usize = 64;
const PAGE_MAX: usize = 1024;

/// The unread entries of one class whose corners are in a rectangle.
pub struct Span {
    class: Class,
    corners: GridBox,
    pub keys: KeyRange,
    pub page_size: usize,
}

/// See the [module](self).
pub struct WindowSearch {
    /// An entry must be admitted by all. The first is the smallest.
    regions: Vec<Region>,
    unread: Vec<Span>,
}

impl WindowSearch {
    /// A search among points. [`Self::add_class`] extends it.
    pub fn new(mut regions: Vec<Region>) -> Self {
        regions.sort_by(|left, right| left.area().total_cmp(&right.area()));
        let mut search = Self { regions, unread: Vec::new() };
        search.add_class(Class::POINTS);
        if search.admits(Footprint::Empty) {
            search.add_class(Class::EMPTY);
        }
        search
    }

    fn admits(&self, footprint: Footprint) -> bool {
        self.regions.iter().all(|region| region.admits(footprint))
    }

    pub fn add_class(&mut self, class: Class) {
        let span = |corners| Span { class, corners, keys: class.keys(), page_size: PAGE_MIN };
        if class >= Class::UNBOUNDED {
            return self.unread.push(span(GridBox::ALL));
        }
        let smallest = self.regions.first().copied().unwrap_or(Region::EVERYTHING);
        for window in smallest.boxes().map(GridBox::of) {
            let min = window.min.map(|cell| cell.saturating_sub(class.size()));
            self.add_pieces(
                &span(GridBox { min, ..window }),
                if class == Class::POINTS { FIRST_WASTE_MAX } else { BOX_WASTE_MAX },
            );
        }
    }

    fn add_pieces(&mut self, span: &Span, waste_max: f64) {
        let (class, first, waste_max) = (span.class, z_of(&span.keys.start), waste_max * span.corners.area());
        let mut pieces = vec![(span.corners.waste(), span.corners)];
        while let Some(&(waste, worst)) = pieces.last()
            && waste > waste_max
            && pieces.len() < PIECES_MAX
            && let Some(halves) = worst.split()
        {
            pieces.pop();
            pieces.extend(
                halves.iter().filter(|half| z_order(half.max) >= first).map(|half| (half.waste(), *half)),
            );
            pieces.sort_by(|left, right| left.0.total_cmp(&right.0));
        }

        let spans = pieces.into_iter().map(|(_, corners)| {
            let start = class.key_at(z_order(corners.min)).max(span.keys.start.clone());
            Span { corners, keys: start..class.key_after(z_order(corners.max)), ..*span }
        });
        self.unread.extend(spans.filter(|span| !span.keys.is_empty()));
    }

    pub fn is_done(&self) -> bool {
        self.unread.is_empty()
    }

    /// Removes spans whose pages together have about this number of entries.
    pub fn take_spans(&mut self, entries: usize) -> Vec<Span> {
        let (mut spans, mut total) = (Vec::new(), 0);
        while total < entries
            && let Some(span) = self.unread.pop()
        {
            total += span.page_size;
            spans.push(span);
        }
        spans
    }

    /// Consumes the page of a span, and appends its matching entries.
    pub fn consume(&mut self, span: Span, page: Page, found: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        for (key, value) in page.entries {
            let footprint = footprint_of(&key, &value)?;
            // The key ranges of a region's two boxes may overlap.
            let is_foreign = matches!(footprint, Footprint::Box(bounds) if !span.corners.contains([bounds.min_x, bounds.min_y].map(cell_of)));
            if !is_foreign && self.admits(footprint) {
                found.push((key, value));
            }
        }
        if let Some(next) = page.next {
            let page_size = (2 * span.page_size).min(PAGE_MAX);
            self.add_pieces(&Span { keys: next..span.keys.end, page_size, ..span }, WASTE_MAX);
        }
        Ok(())
    }
}
