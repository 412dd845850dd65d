//! Valid operands for the algorithms that need them.

use super::areas;
use super::parts::Parts;
use super::prepared::Prepared;
use crate::error::Result;

impl Prepared {
    /// Itself if it is valid. Otherwise its polygons are dissolved, and lines without length become points.
    pub(super) fn repaired(&self) -> Result<&Self> {
        if let Some(known) = self.repaired.get() {
            return Ok(known.as_deref().unwrap_or(self));
        }
        let repaired = if self.is_valid()? {
            None
        } else {
            let Parts { mut points, mut lines, polygons } = self.parts.clone();
            points.extend(lines.extract_if(.., |line| line.0.len() < 2).flatten());
            Some(Box::new(Self::new(Parts { points, lines, polygons: areas::dissolve(polygons)? })?))
        };
        Ok(self.repaired.get_or_init(|| repaired).as_deref().unwrap_or(self))
    }
}
