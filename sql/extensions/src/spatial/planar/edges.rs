//! Segments, and a static R-tree of them.
//!
//! A tree is built for each operand of each call, where `rstar` is too slow: see `docs/internals/decisions.md`.

use super::parts::{Parts, rings};
use geo::kernels::RobustKernel;
use geo::{Coord, Kernel, Orientation};
use std::ops::Range;
use trandb_sql_types::budget::{STEP, reserve, spend};
use trandb_sql_types::error::Result;

/// The most edges in a leaf of the tree.
const LEAF_EDGES: usize = 8;

/// The exact direction of a turn: 1 to the left, -1 to the right, 0 if the points are collinear.
pub(super) fn turn(from: Coord, via: Coord, to: Coord) -> i32 {
    match RobustKernel::orient2d(from, via, to) {
        Orientation::CounterClockwise => 1,
        Orientation::Clockwise => -1,
        Orientation::Collinear => 0,
    }
}

/// Orders points clockwise around a centre, exactly.
pub(super) fn by_angle(centre: Coord, a: Coord, b: Coord) -> std::cmp::Ordering {
    let half = |end: Coord| end.x_y() < centre.x_y();
    half(a).cmp(&half(b)).then_with(|| turn(centre, a, b).cmp(&0))
}

pub(super) fn cross(a: Coord, b: Coord) -> f64 {
    a.x * b.y - a.y * b.x
}

pub(super) fn dot(a: Coord, b: Coord) -> f64 {
    a.x * b.x + a.y * b.y
}

/// The distance between two points.
pub(crate) fn separation(a: Coord, b: Coord) -> f64 {
    let square = dot(a - b, a - b);
    // `hypot` cannot overflow or underflow, but is slower and rounds differently from PostGIS.
    if square.is_normal() { square.sqrt() } else { (a.x - b.x).hypot(a.y - b.y) }
}

/// Where a segment comes closest to a point, from 0 at its start to 1 at its end.
pub(crate) fn fraction_along(from: Coord, to: Coord, at: Coord) -> f64 {
    let squared = dot(to - from, to - from);
    if squared == 0.0 { 0.0 } else { (dot(at - from, to - from) / squared).clamp(0.0, 1.0) }
}

/// A closed box.
#[derive(Clone, Copy)]
pub(super) struct Window {
    pub(super) min: Coord,
    pub(super) max: Coord,
}

impl Window {
    pub(super) fn around(at: Coord, radius: f64) -> Self {
        let offset = Coord { x: radius, y: radius };
        Self { min: at - offset, max: at + offset }
    }

    /// The ray from a point towards larger X.
    pub(super) fn ray(from: Coord) -> Self {
        Self { min: from, max: Coord { x: f64::INFINITY, y: from.y } }
    }

    fn merged(self, other: Self) -> Self {
        Self {
            min: Coord { x: self.min.x.min(other.min.x), y: self.min.y.min(other.min.y) },
            max: Coord { x: self.max.x.max(other.max.x), y: self.max.y.max(other.max.y) },
        }
    }

    fn overlaps(&self, other: &Self) -> bool {
        (self.min.y <= other.max.y)
            & (other.min.y <= self.max.y)
            & (self.min.x <= other.max.x)
            & (other.min.x <= self.max.x)
    }

    fn distance(&self, other: &Self) -> f64 {
        let (before, after) = (self.min - other.max, other.min - self.max);
        let gap = Coord { x: before.x.max(after.x).max(0.0), y: before.y.max(after.y).max(0.0) };
        dot(gap, gap).sqrt()
    }
}

/// A segment of a line or a ring. A point is an edge whose ends are equal.
#[derive(Clone, Copy)]
pub(crate) struct Edge {
    pub(crate) from: Coord,
    pub(crate) to: Coord,
    /// The number of its ring among all rings of the geometry, if it is part of one.
    pub(super) ring: Option<u32>,
}

impl Edge {
    pub(super) fn new(from: Coord, to: Coord) -> Self {
        Self { from, to, ring: None }
    }

    pub(super) fn window(&self) -> Window {
        Window { min: self.from, max: self.from }.merged(Window { min: self.to, max: self.to })
    }

    pub(super) fn covers(&self, at: Coord) -> bool {
        self.window().overlaps(&Window { min: at, max: at }) && turn(self.from, self.to, at) == 0
    }

    /// Negative if the ends of the other edge lie on different sides of this one, positive if on the same side.
    fn sides(&self, other: &Self) -> i32 {
        turn(self.from, self.to, other.from) * turn(self.from, self.to, other.to)
    }

    pub(super) fn meets(&self, other: &Self) -> bool {
        self.window().overlaps(&other.window()) && self.sides(other) <= 0 && other.sides(self) <= 0
    }

    /// Whether they share exactly one point, which is an end of neither.
    pub(super) fn crosses(&self, other: &Self) -> bool {
        self.sides(other) < 0 && other.sides(self) < 0
    }

    /// The point where they cross, rounded. It does not depend on the order or the direction of the edges.
    pub(super) fn crossing(&self, other: &Self) -> Option<Coord> {
        if !self.crosses(other) {
            return None;
        }
        let [first, second] = [self, other].map(|edge| {
            let (from, to) = (edge.from.x_y(), edge.to.x_y());
            if from < to { [from, to] } else { [to, from] }
        });
        let ordered = if first < second { [first, second] } else { [second, first] };
        let [[a, b], [c, d]] = ordered.map(|ends| ends.map(Coord::from));

        // Starting on the shorter edge keeps the error small. With a single division, concurrent lines on an integer grid meet in one point.
        let [a, b, c, d] = if separation(a, b) <= separation(c, d) { [a, b, c, d] } else { [c, d, a, b] };
        let divisor = cross(b - a, d - c);
        let at = (a * divisor + (b - a) * cross(c - a, d - c)) / divisor;
        Some([self.window(), other.window()].iter().fold(at, |at, Window { min, max }| Coord {
            x: at.x.max(min.x).min(max.x) + 0.0,
            y: at.y.max(min.y).min(max.y) + 0.0,
        }))
    }

    /// Its contribution to the winding number of a point, or None if it covers the point. Its box must overlap the point's ray.
    pub(super) fn winding(&self, at: Coord) -> Option<i32> {
        let direction = i32::from(self.to.y > at.y) - i32::from(self.from.y > at.y);
        if at.x < self.from.x.min(self.to.x) {
            return Some(direction);
        }
        let side = turn(self.from, self.to, at);
        (side != 0).then_some(if side == direction { direction } else { 0 })
    }

    pub(super) fn distance_to(&self, at: Coord) -> f64 {
        let Self { from, to, .. } = *self;
        match fraction_along(from, to, at) {
            0.0 => separation(from, at),
            1.0 => separation(to, at),
            fraction => separation(from + (to - from) * fraction, at),
        }
    }

    /// The distance to an edge that it does not cross.
    fn distance(&self, other: &Self) -> f64 {
        let one_way = |a: &Self, b: &Self| a.distance_to(b.from).min(a.distance_to(b.to));
        one_way(self, other).min(one_way(other, self))
    }
}

/// The edges of all members, in order.
pub(super) fn edges_of(parts: &Parts) -> Vec<Edge> {
    let mut edges: Vec<Edge> = parts.points.iter().map(|at| Edge::new(*at, *at)).collect();
    let lines = parts.lines.iter().map(|line| (line, None));
    for (path, ring) in lines.chain(parts.polygons.iter().flat_map(rings).zip((0..).map(Some))) {
        if let [only] = path.0[..] {
            edges.push(Edge { from: only, to: only, ring });
        }
        edges.extend(path.0.windows(2).map(|ends| Edge { from: ends[0], to: ends[1], ring }));
    }
    edges
}

struct Node {
    window: Window,
    /// Empty for an inner node, whose first child follows it.
    edges: Range<usize>,
    /// The first node after its subtree.
    next: usize,
}

/// A balanced binary tree of bounding boxes, stored in preorder.
pub(super) struct EdgeTree {
    pub(super) edges: Vec<Edge>,
    nodes: Vec<Node>,
}

impl EdgeTree {
    pub(super) fn new(edges: Vec<Edge>) -> Result<Self> {
        reserve(2 * size_of_val(&edges[..]))?;
        let mut tree = Self { edges, nodes: Vec::new() };
        tree.build(0..tree.edges.len())?;
        Ok(tree)
    }

    fn build(&mut self, range: Range<usize>) -> Result<()> {
        spend(STEP * range.len())?;
        let (edges, place) = (&mut self.edges[range.clone()], self.nodes.len());
        let Some(window) = edges.iter().map(Edge::window).reduce(Window::merged) else { return Ok(()) };
        if edges.len() <= LEAF_EDGES {
            self.nodes.push(Node { window, edges: range, next: place + 1 });
            return Ok(());
        }

        let (size, half) = (window.max - window.min, edges.len() / 2);
        let middle =
            |edge: &Edge| if size.x > size.y { edge.from.x + edge.to.x } else { edge.from.y + edge.to.y };
        edges.select_nth_unstable_by(half, |a, b| middle(a).total_cmp(&middle(b)));
        self.nodes.push(Node { window, edges: 0..0, next: 0 });
        self.build(range.start..range.start + half)?;
        self.build(range.start + half..range.end)?;
        self.nodes[place].next = self.nodes.len();
        Ok(())
    }

    /// The box of all edges.
    pub(super) fn window(&self) -> Option<Window> {
        self.nodes.first().map(|root| root.window)
    }

    /// Tests the edges whose boxes overlap a window, until one passes.
    pub(super) fn any(&self, window: Window, test: &mut dyn FnMut(&Edge) -> bool) -> Result<bool> {
        let (mut place, mut steps, mut is_found) = (0, 0, false);
        while !is_found && let Some(node) = self.nodes.get(place) {
            steps += 1;
            if node.window.overlaps(&window) {
                let edges = &self.edges[node.edges.clone()];
                is_found = edges.iter().any(|edge| edge.window().overlaps(&window) && test(edge));
                steps += edges.len();
                place += 1;
            } else {
                place = node.next;
            }
        }
        spend(STEP * steps)?;
        Ok(is_found)
    }

    /// The edges whose boxes overlap a window.
    pub(super) fn within(&self, window: Window) -> Result<Vec<Edge>> {
        let mut found = Vec::new();
        self.any(window, &mut |edge| {
            found.push(*edge);
            false
        })?;
        Ok(found)
    }

    /// The edge closest to one that crosses none of them, and its distance, if that is below a limit.
    pub(super) fn nearest(&self, to: &Edge, mut limit: f64) -> Result<Option<(Edge, f64)>> {
        let (window, mut best, mut pending) = (to.window(), None, vec![0]);
        while let Some(place) = pending.pop() {
            spend(STEP * LEAF_EDGES)?;
            let Some(node) = self.nodes.get(place).filter(|node| node.window.distance(&window) < limit)
            else {
                continue;
            };
            if node.edges.is_empty() {
                let (left, right) = (place + 1, self.nodes[place + 1].next);
                let gap = |child: usize| self.nodes[child].window.distance(&window);
                pending.extend(if gap(left) < gap(right) { [right, left] } else { [left, right] });
            }
            for edge in &self.edges[node.edges.clone()] {
                let distance = edge.distance(to);
                if distance < limit {
                    (best, limit) = (Some((*edge, distance)), distance);
                }
            }
        }
        Ok(best)
    }
}
