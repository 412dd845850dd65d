//! Points that represent a geometry.

use super::edges::separation;
use super::parts::{Parts, rings};
use geo::{BoundingRect, Centroid, Coord, Line, LineString, Polygon};

/// The centre of mass of the members with the highest dimension.
pub(crate) fn centroid(parts: &Parts) -> Option<Coord> {
    parts.to_geo().centroid().map(|point| point.0)
}

/// A point on a member with the highest dimension. It is the one that PostGIS chooses; `geo` chooses another.
pub(crate) fn point_on_surface(parts: &Parts) -> Option<Coord> {
    if !parts.polygons.is_empty() {
        let widest = parts.polygons.iter().flat_map(sections).min_by(|a, b| b.dx().total_cmp(&a.dx()))?;
        return Some((widest.start + widest.end) / 2.0);
    }
    let centre = centroid(parts)?;
    let closest = |candidates: &mut dyn Iterator<Item = &Coord>| {
        candidates.copied().min_by(|a, b| separation(*a, centre).total_cmp(&separation(*b, centre)))
    };
    closest(&mut parts.lines.iter().flat_map(|line| &line.0[1..line.0.len() - 1]))
        .or_else(|| closest(&mut parts.lines.iter().flatten()))
        .or_else(|| closest(&mut parts.points.iter()))
}

/// The intersections with a horizontal line near the middle that avoids all vertices. The first vertex stands for a collapsed polygon.
fn sections(polygon: &Polygon) -> Vec<Line> {
    let Some(bounds) = polygon.bounding_rect() else { return Vec::new() };
    let (mut below, mut above) = (bounds.min().y, bounds.max().y);
    let middle = (below + above) / 2.0;
    for at in rings(polygon).flatten() {
        if at.y <= middle { below = below.max(at.y) } else { above = above.min(at.y) }
    }

    let y = (below + above) / 2.0;
    let crossed =
        rings(polygon).flat_map(LineString::lines).filter(|line| (line.start.y > y) != (line.end.y > y));
    let mut crossings: Vec<f64> =
        crossed.map(|line| line.start.x + (y - line.start.y) / line.slope()).collect();
    crossings.sort_by(f64::total_cmp);
    let first = polygon.exterior()[0];
    let inside = crossings.as_chunks().0.iter().map(|&[from, to]| Line::new((from, y), (to, y)));
    std::iter::once(Line::new(first, first)).chain(inside).collect()
}
