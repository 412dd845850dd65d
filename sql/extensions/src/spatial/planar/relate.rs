//! The dimensionally extended nine-intersection model (DE-9IM).

use super::prepared::Prepared;
use super::{guard, mixed};
use geo::Relate;
use geo::coordinate_position::CoordPos::{Inside, OnBoundary, Outside};
use geo::dimensions::Dimensions;
use trandb_sql_types::error::Result;

/// The dimensions in which the interior, boundary and exterior of two geometries intersect, row by row: `F`, `0`, `1` or `2`.
pub(crate) struct Matrix(pub [char; 9]);

impl Matrix {
    pub(crate) fn of(a: &Prepared, b: &Prepared) -> Result<Self> {
        let (a, b) = (a.repaired()?, b.repaired()?);
        if a.parts.is_mixed() || b.parts.is_mixed() {
            return Self::of_mixed(a, b);
        }
        // The library locates each isolated member by scanning the other geometry.
        for (own, other) in [(a, b), (b, a)] {
            guard::check_limit(
                own.parts.paths().count().saturating_mul(other.tree.edges.len()),
                guard::PAIRS_MAX,
            )?;
        }
        let matrix = guard::bounded(&[&a.tree, &b.tree], || a.parts.to_geo().relate(&b.parts.to_geo()))?;
        let positions = [Inside, OnBoundary, Outside];
        Ok(Self(std::array::from_fn(|cell| match matrix.get(positions[cell / 3], positions[cell % 3]) {
            Dimensions::Empty => 'F',
            Dimensions::ZeroDimensional => '0',
            Dimensions::OneDimensional => '1',
            Dimensions::TwoDimensional => '2',
        })))
    }

    fn of_mixed(a: &Prepared, b: &Prepared) -> Result<Self> {
        let mut cells = [None; 9];
        mixed::each_cell([a, b], &mut |positions, dimension| {
            let [row, column] = positions.map(|position| match position {
                Inside => 0,
                OnBoundary => 1,
                Outside => 2,
            });
            let cell = &mut cells[3 * row + column];
            *cell = Some(dimension).max(*cell);
        })?;
        Ok(Self(cells.map(|dimension| dimension.unwrap_or('F'))))
    }

    /// In a pattern, `T` stands for any dimension and `*` for anything.
    pub(crate) fn matches(&self, pattern: &str) -> bool {
        pattern
            .chars()
            .zip(self.0)
            .all(|(wanted, cell)| wanted == '*' || wanted == cell || wanted == 'T' && cell != 'F')
    }
}

/// A named relationship. Each implies that the geometries intersect.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Relation {
    Intersects,
    Contains,
    ContainsProperly,
    Covers,
    Touches,
    Crosses,
    Overlaps,
    Equals,
}

impl Relation {
    pub(crate) fn is_containment(self) -> bool {
        matches!(self, Self::Contains | Self::ContainsProperly | Self::Covers)
    }

    /// Whether it holds between a polygon or multipolygon and a point.
    pub(crate) fn holds_for_point(self, area: &Prepared, at: geo::Coord) -> Result<bool> {
        Ok(match area.locate_in_area(at)? {
            Inside => self == Self::Intersects || self.is_containment(),
            OnBoundary => matches!(self, Self::Intersects | Self::Covers | Self::Touches),
            Outside => false,
        })
    }

    pub(crate) fn holds(self, a: &Prepared, b: &Prepared) -> Result<bool> {
        let intersects = a.intersects(b)?;
        if !intersects || self == Self::Intersects {
            return Ok(intersects);
        }
        // If no edges meet, every line and ring lies wholly inside or outside the other geometry.
        if self.is_containment() && !a.edges_meet(b)? && !b.has_start_of(a, Inside)? {
            return Ok(!a.has_start_of(b, Outside)?);
        }

        let matrix = Matrix::of(a, b)?;
        let (left, right) = (a.parts.dimension(), b.parts.dimension());
        Ok(matrix.matches(match self {
            Self::Intersects => "*********",
            Self::Contains => "T*****FF*",
            Self::ContainsProperly => "T**FF*FF*",
            Self::Covers => "******FF*",
            Self::Touches => "F********",
            Self::Equals => "T*F**FFF*",
            Self::Crosses if left < right => "T*T******",
            Self::Crosses if left > right => "T*****T**",
            Self::Crosses if left == Some(1) => "0********",
            Self::Overlaps if left == right && left == Some(1) => "1*T***T**",
            Self::Overlaps if left == right => "T*T***T**",
            Self::Crosses | Self::Overlaps => return Ok(false),
        }))
    }
}
