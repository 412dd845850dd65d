//! Buffers, with arcs divided as in PostGIS. Those of `geo` have other vertices.
//!
//! An offset curve runs along the right side of a path. It goes around the outside of each turn, and through the vertex on the inside. Its
//! winding number therefore counts the rectangles beside the segments and the wedges at the turns, and the buffer is where that is positive.

use super::edges::{cross, dot, separation, turn};
use super::guard::{NODES_MAX, check_limit};
use super::parts::rings;
use super::prepared::Prepared;
use super::{areas, grid, simplify};
use geo::{Coord, LineString, OpType, Polygon};
use std::f64::consts::{FRAC_PI_2, PI, TAU};
use trandb_sql_types::budget::reserve;
use trandb_sql_types::error::Result;

/// Longer paths are buffered in sections, because an offset curve can cross itself quadratically often.
const SECTION_VERTICES: usize = 64;

/// Those paths are first simplified by this fraction of the distance, which is far below the error of the default arcs.
const SIMPLIFICATION: f64 = 1e-4;

/// The shape at the end of a line.
#[derive(Clone, Copy)]
pub(crate) enum Cap {
    Round,
    Flat,
    Square,
}

/// The shape on the outside of a turn.
#[derive(Clone, Copy)]
pub(crate) enum Join {
    Round,
    Mitre,
    Bevel,
}

#[derive(Clone, Copy)]
pub(crate) struct Style {
    /// The segments of a quarter circle.
    pub(crate) quadrant_segments: u32,
    pub(crate) cap: Cap,
    pub(crate) join: Join,
    /// A mitre is cut off at this multiple of the distance.
    pub(crate) mitre_limit: f64,
}

impl Default for Style {
    fn default() -> Self {
        Self { quadrant_segments: 8, cap: Cap::Round, join: Join::Round, mitre_limit: 5.0 }
    }
}

/// A negative distance shrinks the polygons.
pub(crate) fn buffer(geometry: &Prepared, distance: f64, style: Style) -> Result<Vec<Polygon>> {
    let (parts, pen) = (&geometry.repaired()?.parts, Pen { radius: distance.abs(), style });
    if distance == 0.0 {
        return Ok(parts.polygons.clone());
    }
    let mut members = Vec::new();
    for polygon in &parts.polygons {
        grid::check_resolution(pen.radius, polygon.exterior())?;
        members.push(pen.polygon(polygon, distance > 0.0)?);
    }
    if distance > 0.0 {
        for line in &parts.lines {
            grid::check_resolution(pen.radius, line)?;
            members.push(pen.line(&line.0)?);
        }
        for at in &parts.points {
            members.push(pen.point(*at)?);
        }
    }
    if members.len() == 1 { Ok(members.remove(0)) } else { areas::dissolve(members.concat()) }
}

struct Pen {
    radius: f64,
    style: Style,
}

fn reversed(path: &[Coord]) -> Vec<Coord> {
    path.iter().rev().copied().collect()
}

/// Rotates a vector clockwise by a right angle.
fn right_of(Coord { x, y }: Coord) -> Coord {
    Coord { x: y, y: -x }
}

impl Pen {
    fn point(&self, at: Coord) -> Result<Vec<Polygon>> {
        let east = Coord { x: self.radius, y: 0.0 };
        let mut ring = vec![at + east];
        match self.style.cap {
            Cap::Round => self.arc(at, east, TAU, &mut ring)?,
            Cap::Square => {
                ring = [(1.0, 1.0), (-1.0, 1.0), (-1.0, -1.0), (1.0, -1.0)]
                    .map(|corner| at + Coord::from(corner) * self.radius)
                    .into()
            }
            Cap::Flat => {}
        }
        ring.dedup();
        Ok(if ring.len() < 4 { Vec::new() } else { vec![Polygon::new(LineString(ring), Vec::new())] })
    }

    fn line(&self, path: &[Coord]) -> Result<Vec<Polygon>> {
        let mut path = path.to_vec();
        if path.len() > SECTION_VERTICES {
            path = simplify::kept_vertices(&path, self.radius * SIMPLIFICATION, 4)?
                .into_iter()
                .map(|place| path[place])
                .collect();
            path.dedup();
        }
        if path.len() > 3 && path.first() == path.last() {
            path.push(path[1]);
            return self.stroke(&path, [Cap::Flat; 2]);
        }
        self.stroke(&path, [self.style.cap; 2])
    }

    fn stroke(&self, path: &[Coord], [start, end]: [Cap; 2]) -> Result<Vec<Polygon>> {
        if path.len() > SECTION_VERTICES {
            // The halves share a segment, so that every turn is inside one of them.
            let middle = path.len() / 2;
            let first = self.stroke(&path[..middle + 2], [start, Cap::Flat])?;
            return areas::combine(first, self.stroke(&path[middle..], [Cap::Flat, end])?, OpType::Union);
        }
        let mut curve = Vec::new();
        for (path, cap) in [(path, end), (&reversed(path)[..], start)] {
            self.joins(path, &mut curve)?;
            if let [.., before, last] = *path {
                self.cap(before, last, cap, &mut curve)?;
            }
        }
        grid::fill(vec![curve])
    }

    fn polygon(&self, polygon: &Polygon, grows: bool) -> Result<Vec<Polygon>> {
        if rings(polygon).map(|ring| ring.0.len()).sum::<usize>() > SECTION_VERTICES {
            let strokes = rings(polygon).map(|ring| self.line(&ring.0)).collect::<Result<Vec<_>>>()?;
            let operation = if grows { OpType::Union } else { OpType::Difference };
            return areas::combine(vec![polygon.clone()], areas::dissolve(strokes.concat())?, operation);
        }
        let directed = |path: &[Coord]| if grows { path.to_vec() } else { reversed(path) };
        let offset = |ring: &LineString| {
            let (mut path, mut curve) = (directed(&ring.0), Vec::new());
            path.extend(path.get(1).copied());
            self.joins(&path, &mut curve).map(|()| directed(&curve))
        };
        grid::fill(rings(polygon).map(offset).collect::<Result<_>>()?)
    }

    /// The direction of a segment, with the radius as its length.
    fn heading(&self, from: Coord, to: Coord) -> Coord {
        (to - from) / (to.x - from.x).hypot(to.y - from.y) * self.radius
    }

    fn joins(&self, path: &[Coord], curve: &mut Vec<Coord>) -> Result<()> {
        path.windows(3).try_for_each(|corner| self.join([corner[0], corner[1], corner[2]], curve))
    }

    fn join(&self, [before, at, after]: [Coord; 3], curve: &mut Vec<Coord>) -> Result<()> {
        let (incoming, outgoing) = (self.heading(before, at), self.heading(at, after));
        let (start, end) = (at + right_of(incoming), at + right_of(outgoing));
        let angle = cross(incoming, outgoing).abs().atan2(dot(incoming, outgoing));
        curve.push(start);
        if separation(start, end) < self.radius * SIMPLIFICATION {
            return Ok(());
        }
        match self.style.join {
            _ if turn(before, at, after) < 0 => curve.push(at),
            Join::Round => self.arc(at, right_of(incoming), angle, curve)?,
            Join::Mitre if turn(before, at, after) > 0 => {
                let (sin, cos) = (angle / 2.0).sin_cos();
                curve.pop();
                if cos * self.style.mitre_limit >= 1.0 {
                    curve.push(
                        start + incoming * (cross(incoming, outgoing) / dot(incoming, incoming + outgoing)),
                    );
                } else {
                    let reach = ((self.style.mitre_limit - cos) / sin).max(0.0);
                    curve.extend([start + incoming * reach, end - outgoing * reach]);
                }
                return Ok(());
            }
            Join::Mitre | Join::Bevel => {}
        }
        curve.push(end);
        Ok(())
    }

    fn cap(&self, before: Coord, at: Coord, cap: Cap, curve: &mut Vec<Coord>) -> Result<()> {
        let heading = self.heading(before, at);
        let middle = if let Cap::Square = cap { at + heading } else { at };
        curve.push(middle + right_of(heading));
        if let Cap::Round = cap {
            self.arc(at, right_of(heading), PI, curve)?;
        }
        curve.push(middle - right_of(heading));
        Ok(())
    }

    /// Appends the inner vertices of a counterclockwise arc.
    fn arc(&self, centre: Coord, start: Coord, angle: f64, curve: &mut Vec<Coord>) -> Result<()> {
        let segments = (angle / FRAC_PI_2 * f64::from(self.style.quadrant_segments)).round() as usize;
        check_limit(curve.len() + segments, NODES_MAX)?;
        reserve(segments * size_of::<Coord>())?;
        // Multiples of a right angle give exact coordinates.
        let snapped = |ratio: f64| if ratio.abs() < 4.0 * f64::EPSILON { 0.0 } else { ratio };
        curve.extend((1..segments).map(|step| {
            let (sin, cos) = (angle * step as f64 / segments as f64).sin_cos();
            centre + (start * snapped(cos) - right_of(start) * snapped(sin))
        }));
        Ok(())
    }
}
