//! The convex hull, by Andrew's monotone chain algorithm. Unlike the quickhull in `geo`, it is exact and never quadratic.

use super::edges::turn;
use super::parts::{Parts, key};
use geo::Coord;

/// The corners, clockwise from the lowest one.
pub(crate) fn corners(parts: &Parts) -> Vec<Coord> {
    let mut points: Vec<Coord> = parts.paths().flatten().copied().collect();
    points.sort_unstable_by_key(|at| key(Coord { x: at.y, y: at.x }));
    points.dedup();
    if points.len() < 3 {
        return points;
    }
    [chain(points.iter()), chain(points.iter().rev())].concat()
}

/// One side of the hull, without its last corner.
fn chain<'a>(points: impl Iterator<Item = &'a Coord>) -> Vec<Coord> {
    let mut chain = Vec::new();
    for &at in points {
        while matches!(chain[..], [.., before, last] if turn(before, last, at) >= 0) {
            chain.pop();
        }
        chain.push(at);
    }
    chain.pop();
    chain
}
