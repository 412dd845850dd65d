//! The Douglas-Peucker algorithm, without recursion. It breaks ties as PostGIS does.

use super::edges::{cross, dot};
use geo::Coord;
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::error::Result;

/// The places of the vertices that remain. At least `fewest` do, if the path has so many.
pub(crate) fn kept_vertices(path: &[Coord], tolerance: f64, fewest: usize) -> Result<Vec<usize>> {
    if path.len() < 3 {
        return Ok((0..path.len()).collect());
    }
    let (mut kept, mut pending) = (vec![0], vec![path.len() - 1]);
    while let (Some(&first), Some(&last)) = (kept.last(), pending.last()) {
        spend(STEP * (last - first))?;
        let threshold = if kept.len() + pending.len() < fewest { -1.0 } else { tolerance * tolerance };
        match farthest(&path[first..=last], threshold) {
            Some(place) => pending.push(first + place),
            None => kept.extend(pending.pop()),
        }
    }
    Ok(kept)
}

/// The first vertex with the greatest distance from the chord, if the square of that exceeds the threshold.
fn farthest(path: &[Coord], threshold: f64) -> Option<usize> {
    let [from, ref inner @ .., to] = *path else { return None };
    let squared = |vector: Coord| dot(vector, vector);
    // Scaling all distances avoids a division, so ties on a grid stay exact.
    let scale = if from == to { 1.0 } else { squared(to - from) };
    let (mut best, mut greatest) = (None, threshold * scale);
    for (place, &at) in inner.iter().enumerate() {
        let distance = match dot(at - from, to - from) {
            ..=0.0 => squared(at - from) * scale,
            along if along >= scale => squared(at - to) * scale,
            _ => cross(at - from, to - from).powi(2),
        };
        if distance > greatest {
            (best, greatest) = (Some(place + 1), distance);
        }
    }
    best
}
