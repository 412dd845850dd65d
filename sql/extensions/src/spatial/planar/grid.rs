//! The overlay of any rings, valid or not. The interior lies to the left of each ring.
//!
//! `geo` computes on an integer grid of about 2³⁰ steps across the operands. Each vertex of its result is moved back to the input vertex or
//! the crossing that it stands for, so results have full precision. Details smaller than a few steps can disappear.

use super::edges::{EdgeTree, Window, cross, dot, edges_of, separation};
use super::parts::{Parts, rings};
use super::{guard, validity};
use geo::bool_ops::FillRule;
use geo::{BooleanOps, BoundingRect, Coord, LineString, MultiPolygon, OpType, Polygon};
use trandb_sql_types::error::{Result, SqlError, state};

/// How far the grid may move a vertex, relative to the extent of the operands.
const GRID_ERROR: f64 = 1e-8;

/// Edges that cross at a shallow angle move their crossing by up to this multiple of the grid's error.
const SHALLOW_FACTOR: f64 = 1e3;

/// The most edges near a vertex among which its crossing is sought.
const NEAR_EDGES_MAX: usize = 16;

/// Refuses a size that would disappear on the grid for these vertices.
pub(super) fn check_resolution(size: f64, vertices: &LineString) -> Result<()> {
    if vertices.bounding_rect().is_some_and(|all| size < separation(all.min(), all.max()) * GRID_ERROR) {
        return Err(SqlError::new(
            state::NUMERIC_VALUE_OUT_OF_RANGE,
            format!("a size of {size:e} is too small for the extent of the geometry"),
        ));
    }
    Ok(())
}

/// Each operand is the area where its rings have a winding number other than 0.
pub(super) fn combine(a: Vec<Polygon>, b: Vec<Polygon>, operation: OpType) -> Result<Vec<Polygon>> {
    let shells =
        [&a, &b].map(|operand| operand.iter().flat_map(Polygon::exterior).copied().collect::<LineString>());
    let all = shells.iter().flatten().copied().collect();
    for own in shells.iter().filter_map(LineString::bounding_rect) {
        check_resolution(separation(own.min(), own.max()), &all)?;
    }
    on_grid(a, b, operation, FillRule::NonZero)
}

/// The area around which the curves have a positive winding number.
pub(super) fn fill(curves: Vec<Vec<Coord>>) -> Result<Vec<Polygon>> {
    let polygons = curves.into_iter().map(|curve| Polygon::new(LineString(curve), Vec::new()));
    on_grid(polygons.collect(), Vec::new(), OpType::Union, FillRule::Positive)
}

fn on_grid(a: Vec<Polygon>, b: Vec<Polygon>, operation: OpType, rule: FillRule) -> Result<Vec<Polygon>> {
    let (a, b) = (Parts::from(a), Parts::from(b));
    let inputs = EdgeTree::new([edges_of(&a), edges_of(&b)].concat())?;
    let Some(Window { min, max }) = inputs.window() else { return Ok(Vec::new()) };
    let (a, b) = (MultiPolygon(a.polygons), MultiPolygon(b.polygons));
    let rounded = guard::bounded(&[&inputs], || a.boolean_op_with_fill_rule(&b, operation, rule))?.0;

    let radius = separation(min, max) * GRID_ERROR;
    let mut restored = Parts::default();
    for polygon in &rounded {
        let mut holes =
            rings(polygon).map(|ring| restore_ring(ring, &inputs, radius)).collect::<Result<Vec<_>>>()?;
        let shell = holes.remove(0);
        holes.retain(|hole| !hole.0.is_empty());
        if !shell.0.is_empty() {
            restored.polygons.push(Polygon::new(shell, holes));
        }
    }
    let is_valid = validity::is_valid(&restored.polygons, &EdgeTree::new(edges_of(&restored))?)?;
    Ok(if is_valid { restored.polygons } else { rounded })
}

/// Returns an open ring, which is empty if it was only a sliver made by rounding.
fn restore_ring(ring: &LineString, inputs: &EdgeTree, radius: f64) -> Result<LineString> {
    let mut vertices = std::collections::VecDeque::<Coord>::new();
    for rounded in ring.0.iter().skip(1) {
        let at = restore_vertex(*rounded, inputs, radius)?;
        while vertices.len() > 1 && is_spike(vertices[vertices.len() - 2], vertices[vertices.len() - 1], at) {
            vertices.pop_back();
        }
        vertices.push_back(at);
    }
    while let count @ 3.. = vertices.len() {
        if is_spike(vertices[count - 2], vertices[count - 1], vertices[0]) {
            vertices.pop_back();
        } else if is_spike(vertices[count - 1], vertices[0], vertices[1]) {
            vertices.pop_front();
        } else {
            return Ok(LineString(vertices.into()));
        }
    }
    Ok(LineString(Vec::new()))
}

/// Whether a vertex is repeated, or the ring doubles back there to within the precision of its coordinates.
fn is_spike(before: Coord, at: Coord, after: Coord) -> bool {
    let length = separation(before, at).max(separation(after, at));
    let precision = 4.0 * f64::EPSILON * (at.x.abs() + at.y.abs() + length);
    dot(before - at, after - at) >= 0.0 && cross(before - at, after - at).abs() <= precision * length
}

fn restore_vertex(at: Coord, inputs: &EdgeTree, radius: f64) -> Result<Coord> {
    let closest = |candidates: &mut dyn Iterator<Item = Coord>, limit: f64| {
        let best = candidates.min_by(|a, b| separation(*a, at).total_cmp(&separation(*b, at)));
        best.filter(|best| separation(*best, at) <= limit)
    };
    let mut near = inputs.within(Window::around(at, radius))?;
    if let Some(vertex) = closest(&mut near.iter().map(|edge| edge.from), radius) {
        return Ok(vertex);
    }

    near.retain(|edge| edge.distance_to(at) <= radius);
    near.truncate(NEAR_EDGES_MAX);
    let mut crossings =
        near.iter().enumerate().flat_map(|(place, a)| near[..place].iter().filter_map(|b| a.crossing(b)));
    Ok(closest(&mut crossings, radius * SHALLOW_FACTOR).unwrap_or(at))
}
