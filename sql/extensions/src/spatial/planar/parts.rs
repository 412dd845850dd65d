//! A geometry as its points, lines and polygons.

use geo::{
    Coord, Geometry, GeometryCollection, LineString, MultiLineString, MultiPoint, MultiPolygon, Polygon,
};

/// The non-empty members of a geometry, without the nesting of its collections.
#[derive(Clone, Default)]
pub(crate) struct Parts {
    pub(crate) points: Vec<Coord>,
    pub(crate) lines: Vec<LineString>,
    pub(crate) polygons: Vec<Polygon>,
}

impl Parts {
    /// The highest dimension of a member.
    pub(crate) fn dimension(&self) -> Option<usize> {
        [self.points.len(), self.lines.len(), self.polygons.len()].iter().rposition(|count| *count > 0)
    }

    /// Whether its members differ in dimension.
    pub(super) fn is_mixed(&self) -> bool {
        [self.points.len(), self.lines.len(), self.polygons.len()].iter().filter(|count| **count > 0).count()
            > 1
    }

    /// The vertices of each point, line and ring.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &[Coord]> {
        let lines = self.lines.iter().chain(self.polygons.iter().flat_map(rings));
        self.points.chunks(1).chain(lines.map(|line| &line.0[..]))
    }

    pub(super) fn to_geo(&self) -> Geometry {
        let Self { points, lines, polygons } = self.clone();
        let members = [
            (!points.is_empty()).then(|| Geometry::MultiPoint(MultiPoint::from(points))),
            (!lines.is_empty()).then_some(Geometry::MultiLineString(MultiLineString(lines))),
            (!polygons.is_empty()).then_some(Geometry::MultiPolygon(MultiPolygon(polygons))),
        ];
        let mut members: Vec<Geometry> = members.into_iter().flatten().collect();
        if members.len() == 1 {
            members.remove(0)
        } else {
            Geometry::GeometryCollection(GeometryCollection(members))
        }
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.points.extend(other.points);
        self.lines.extend(other.lines);
        self.polygons.extend(other.polygons);
    }
}

impl From<Vec<Polygon>> for Parts {
    fn from(polygons: Vec<Polygon>) -> Self {
        Self { polygons, ..Self::default() }
    }
}

/// The shell, then the holes.
pub(crate) fn rings(polygon: &Polygon) -> impl Iterator<Item = &LineString> {
    std::iter::once(polygon.exterior()).chain(polygon.interiors())
}

/// A position as the key of a map, ordered by X and then Y.
pub(crate) type Key = [i64; 2];

pub(crate) fn key(at: Coord) -> Key {
    [at.x, at.y].map(|number| {
        let magnitude = number.abs().to_bits().cast_signed();
        if number < 0.0 { -magnitude } else { magnitude }
    })
}
