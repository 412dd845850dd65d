//! Intersection, union and differences of any two geometries. `geo` has them only for polygons.
//!
//! The polygons of a result come from [`areas`]. Its lines are the selected [pieces](noding) outside them, and its points are the selected
//! nodes and input points outside both.

use super::areas;
use super::edges::{Edge, Window};
use super::noding::{self, Piece, selects};
use super::parts::{Key, Parts, key};
use super::prepared::Prepared;
use geo::coordinate_position::CoordPos;
use geo::{Coord, LineString, OpType};
use std::collections::BTreeMap;
use trandb_sql_types::error::Result;

/// The end of one or more pieces.
#[derive(Default)]
struct Node {
    at: Coord,
    /// The number of input segments that end here, and of input lines that start here.
    degree: usize,
    /// Whether it belongs to each operand.
    covered: [bool; 2],
    /// It is part of a line or a polygon of the result.
    is_taken: bool,
}

pub(crate) fn overlay(a: &Prepared, b: &Prepared, operation: OpType) -> Result<Parts> {
    let inputs = [a, b];
    let operands @ [a, b] = [a.repaired()?, b.repaired()?];
    let polygons = areas::combine(a.parts.polygons.clone(), b.parts.polygons.clone(), operation)?;
    let has_lines =
        operation == OpType::Intersection || operands.iter().any(|operand| !operand.parts.lines.is_empty());
    let mut pieces = if has_lines { noding::pieces(operands)? } else { Vec::new() };
    for side in (0..2).filter(|side| !std::ptr::eq(inputs[*side], operands[*side])) {
        absorb_lines_along_rings(&mut pieces, operands[side], side)?;
    }

    let nodes = nodes(&pieces, operands, operation);
    let lines = lines(&pieces, &nodes, operation);
    let isolated = nodes.into_iter().filter(|(_, node)| !node.is_taken && selects(operation, node.covered));
    let mut points: BTreeMap<Key, Coord> = isolated.map(|(key, node)| (key, node.at)).collect();
    for &at in a.parts.points.iter().chain(&b.parts.points) {
        if selects(operation, [a.covers_point(at)?, b.covers_point(at)?])
            && !selects(operation, [absorbs(a, at)?, absorbs(b, at)?])
        {
            points.insert(key(at), at);
        }
    }
    Ok(Parts { points: points.into_values().collect(), lines, polygons })
}

/// Dissolving polygons rounds their crossings. A line that ran along a ring can then lie just outside of it.
fn absorb_lines_along_rings(pieces: &mut [Piece], dissolved: &Prepared, side: usize) -> Result<()> {
    for piece in pieces.iter_mut().filter(|piece| !is_in_area(piece, OpType::Union)) {
        let ends = [piece.edge.from, piece.edge.to];
        let error = 16.0 * f64::EPSILON * ends.iter().map(|at| at.x.abs() + at.y.abs()).sum::<f64>();
        let mut runs_along =
            |edge: &Edge| edge.ring.is_some() && ends.iter().all(|at| edge.distance_to(*at) <= error);
        if dissolved.tree.any(Window::around(ends[0], error), &mut runs_along)? {
            (piece.covered[side], piece.left[side]) = (true, true);
        }
    }
    Ok(())
}

/// The union of all members of a geometry.
pub(crate) fn unary_union(parts: Parts) -> Result<Parts> {
    overlay(&Prepared::new(parts)?, &Prepared::new(Parts::default())?, OpType::Union)
}

/// Whether a point is part of a line or a polygon.
fn absorbs(operand: &Prepared, at: Coord) -> Result<bool> {
    Ok(operand.parts.dimension() > Some(0)
        && (operand.locate_in_area(at)? != CoordPos::Outside
            || operand
                .tree
                .any(Window::around(at, 0.0), &mut |edge| edge.from != edge.to && edge.covers(at))?))
}

fn is_in_area(piece: &Piece, operation: OpType) -> bool {
    selects(operation, piece.left) || selects(operation, piece.right)
}

fn nodes(pieces: &[Piece], operands: [&Prepared; 2], operation: OpType) -> BTreeMap<Key, Node> {
    let mut nodes = BTreeMap::new();
    for piece in pieces {
        for at in [piece.edge.from, piece.edge.to] {
            let node = nodes.entry(key(at)).or_insert(Node { at, ..Node::default() });
            node.degree += piece.count;
            node.covered = [0, 1].map(|side| node.covered[side] || piece.covered[side]);
            node.is_taken |= is_in_area(piece, operation) || selects(operation, piece.covered);
        }
    }
    for start in operands.iter().flat_map(|operand| &operand.parts.lines).filter_map(|line| line.0.first()) {
        nodes.entry(key(*start)).and_modify(|node| node.degree += 1);
    }
    nodes
}

/// Joins consecutive pieces wherever nothing else meets them.
fn lines(pieces: &[Piece], nodes: &BTreeMap<Key, Node>, operation: OpType) -> Vec<LineString> {
    let mut lines: Vec<LineString> = Vec::new();
    for Piece { edge, .. } in
        pieces.iter().filter(|piece| selects(operation, piece.covered) && !is_in_area(piece, operation))
    {
        let continues = nodes.get(&key(edge.from)).is_some_and(|node| node.degree == 2);
        match lines.last_mut() {
            Some(line) if continues && line.0.last() == Some(&edge.from) => line.0.push(edge.to),
            _ => lines.push(LineString(vec![edge.from, edge.to])),
        }
    }
    lines
}
