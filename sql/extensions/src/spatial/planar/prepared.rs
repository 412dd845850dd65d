//! A geometry with an index of its segments: point location, intersection tests and distances.

use super::edges::{Edge, EdgeTree, Window, edges_of};
use super::parts::Parts;
use super::validity;
use geo::coordinate_position::CoordPos;
use geo::orient::Direction;
use geo::{Coord, Orient, RemoveRepeatedPoints};
use std::sync::OnceLock;
use trandb_sql_types::error::Result;

/// A geometry that is indexed once for many tests. It need not be valid.
pub(crate) struct Prepared {
    /// No vertex is repeated consecutively, and the interior lies to the left of each ring.
    pub(crate) parts: Parts,
    pub(super) tree: EdgeTree,
    /// Holds None if the geometry needs no repair.
    pub(super) repaired: OnceLock<Option<Box<Prepared>>>,
}

impl Prepared {
    pub(crate) fn new(mut parts: Parts) -> Result<Self> {
        parts.lines.iter_mut().for_each(|line| line.0.dedup());
        for polygon in &mut parts.polygons {
            *polygon = polygon.remove_repeated_points().orient(Direction::Default);
        }
        Ok(Self { tree: EdgeTree::new(edges_of(&parts))?, parts, repaired: OnceLock::new() })
    }

    /// Whether each line has a length and the polygons form a valid multipolygon.
    pub(crate) fn is_valid(&self) -> Result<bool> {
        Ok(self.parts.lines.iter().all(|line| line.0.len() > 1)
            && validity::is_valid(&self.parts.polygons, &self.tree)?)
    }

    /// The position of a point relative to the polygons, by its winding number.
    pub(crate) fn locate_in_area(&self, at: Coord) -> Result<CoordPos> {
        if self.parts.polygons.is_empty() || self.tree.window().is_some_and(|all| at.x < all.min.x) {
            return Ok(CoordPos::Outside);
        }
        let mut winding = 0;
        let is_on_ring = self.tree.any(Window::ray(at), &mut |edge| {
            let step = if edge.ring.is_some() { edge.winding(at) } else { Some(0) };
            winding += step.unwrap_or(0);
            step.is_none()
        })?;
        Ok(match (is_on_ring, winding) {
            (true, _) => CoordPos::OnBoundary,
            (false, 0) => CoordPos::Outside,
            (false, _) => CoordPos::Inside,
        })
    }

    pub(super) fn covers_point(&self, at: Coord) -> Result<bool> {
        Ok(self.tree.any(Window::around(at, 0.0), &mut |edge| edge.covers(at))?
            || self.locate_in_area(at)? != CoordPos::Outside)
    }

    /// Whether a point, line or ring of the other geometry starts at this position relative to the polygons.
    pub(super) fn has_start_of(&self, other: &Self, position: CoordPos) -> Result<bool> {
        for start in other.parts.paths().filter_map(<[Coord]>::first) {
            if self.locate_in_area(*start)? == position {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The edges of the smaller geometry and the tree of the larger one.
    fn by_size<'a>(&'a self, other: &'a Self) -> (&'a [Edge], &'a EdgeTree) {
        let (a, b) = (&self.tree, &other.tree);
        if a.edges.len() <= b.edges.len() { (&a.edges, b) } else { (&b.edges, a) }
    }

    pub(super) fn edges_meet(&self, other: &Self) -> Result<bool> {
        let (edges, tree) = self.by_size(other);
        for edge in edges {
            if tree.any(edge.window(), &mut |near| near.meets(edge))? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(crate) fn intersects(&self, other: &Self) -> Result<bool> {
        Ok(self.has_start_of(other, CoordPos::Inside)?
            || other.has_start_of(self, CoordPos::Inside)?
            || self.edges_meet(other)?)
    }

    pub(crate) fn distance(&self, other: &Self) -> Result<f64> {
        if self.intersects(other)? {
            return Ok(0.0);
        }
        let (edges, tree) = self.by_size(other);
        edges.iter().try_fold(f64::INFINITY, |least, edge| {
            Ok(tree.nearest(edge, least)?.map_or(least, |(_, distance)| distance))
        })
    }

    /// The edge closest to a point, and its distance.
    pub(crate) fn nearest_edge(&self, to: Coord) -> Result<Option<(Edge, f64)>> {
        self.tree.nearest(&Edge::new(to, to), f64::INFINITY)
    }
}
