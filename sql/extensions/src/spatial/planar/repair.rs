//! Valid operands for the algorithms that need them.

use super::areas;
use super::edges::turn;
use super::parts::Parts;
use super::prepared::Prepared;
use geo::Coord;
use trandb_sql_types::error::Result;

/// The first two vertices differ.
fn is_collinear(path: &[Coord]) -> bool {
    path.iter().skip(2).all(|at| turn(path[0], path[1], *at) == 0)
}

impl Prepared {
    /// Itself if it is valid. Otherwise collapsed members become lines or points, and the polygons are dissolved.
    pub(super) fn repaired(&self) -> Result<&Self> {
        if let Some(known) = self.repaired.get() {
            return Ok(known.as_deref().unwrap_or(self));
        }
        let repaired = if self.is_valid()? {
            None
        } else {
            let Parts { mut points, mut lines, mut polygons } = self.parts.clone();
            let collapsed = polygons.extract_if(.., |polygon| is_collinear(&polygon.exterior().0));
            lines.extend(collapsed.map(|polygon| polygon.into_inner().0));
            points.extend(lines.extract_if(.., |line| line.0.len() < 2).flatten());
            Some(Box::new(Self::new(Parts { points, lines, polygons: areas::dissolve(polygons)? })?))
        };
        Ok(self.repaired.get_or_init(|| repaired).as_deref().unwrap_or(self))
    }
}
