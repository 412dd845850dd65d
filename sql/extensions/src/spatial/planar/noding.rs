//! Splits the lines and rings of two geometries into pieces that meet only at their ends.
//!
//! Segments are first split at vertices, which is exact and makes overlapping segments identical. Only then are they split at crossings,
//! whose coordinates are rounded.

use super::edges::{Edge, dot, edges_of};
use super::guard::{NODE_BYTES, NODES_MAX, check_limit};
use super::parts::key;
use super::prepared::Prepared;
use geo::coordinate_position::CoordPos;
use geo::{Coord, OpType};
use std::collections::BTreeMap;
use trandb_sql_types::budget::reserve;
use trandb_sql_types::error::Result;

/// A segment and its position relative to each operand.
#[derive(Clone, Copy)]
pub(super) struct Piece {
    pub(super) edge: Edge,
    /// How many input segments run along it.
    pub(super) count: usize,
    /// Whether the segment belongs to the operand.
    pub(super) covered: [bool; 2],
    /// Whether the area to its left does.
    pub(super) left: [bool; 2],
    /// Whether the area to its right does.
    pub(super) right: [bool; 2],
}

/// Whether a place is part of the result, given whether it is part of each operand.
pub(super) fn selects(operation: OpType, [a, b]: [bool; 2]) -> bool {
    match operation {
        OpType::Intersection => a && b,
        OpType::Union => a || b,
        OpType::Difference => a && !b,
        OpType::Xor => a != b,
    }
}

/// The pieces of two valid geometries, in the order and direction of their first occurrence.
pub(super) fn pieces(operands: [&Prepared; 2]) -> Result<Vec<Piece>> {
    let mut pieces = Vec::new();
    for whole in distinct_segments(operands)? {
        for edge in split(whole.edge, operands, |edge, near, cuts| cuts.extend(edge.crossing(near)))? {
            let mut piece = Piece { edge, ..whole };
            for (side, operand) in operands.iter().enumerate() {
                let is_on_ring = piece.left[side] || piece.right[side];
                if !is_on_ring && operand.locate_in_area((edge.from + edge.to) / 2.0)? != CoordPos::Outside {
                    (piece.covered[side], piece.left[side], piece.right[side]) = (true, true, true);
                }
            }
            pieces.push(piece);
        }
        check_limit(pieces.len(), NODES_MAX)?;
    }
    Ok(pieces)
}

fn distinct_segments(operands: [&Prepared; 2]) -> Result<Vec<Piece>> {
    let at_vertices = |edge: &Edge, near: &Edge, cuts: &mut Vec<Coord>| {
        cuts.extend([near.from, near.to].into_iter().filter(|end| near.from != near.to && edge.covers(*end)));
    };
    let (mut segments, mut places) = (Vec::new(), BTreeMap::new());
    for (side, operand) in operands.iter().enumerate() {
        for whole in edges_of(&operand.parts) {
            for edge in split(whole, operands, at_vertices)? {
                let (from, to) = (key(edge.from), key(edge.to));
                let place = *places.entry((from.min(to), from.max(to))).or_insert(segments.len());
                if place == segments.len() {
                    segments.push(Piece {
                        edge,
                        count: 0,
                        covered: [false; 2],
                        left: [false; 2],
                        right: [false; 2],
                    });
                }
                let segment = &mut segments[place];
                let interior =
                    if segment.edge.from == edge.from { &mut segment.left } else { &mut segment.right };
                interior[side] |= whole.ring.is_some();
                segment.covered[side] = true;
                segment.count += 1;
            }
        }
    }
    Ok(segments)
}

/// Splits an edge at the points that `find` reports for the edges near it.
fn split(edge: Edge, operands: [&Prepared; 2], find: fn(&Edge, &Edge, &mut Vec<Coord>)) -> Result<Vec<Edge>> {
    let mut cuts = vec![edge.from];
    for operand in operands {
        operand.tree.within(edge.window())?.iter().for_each(|near| find(&edge, near, &mut cuts));
    }
    let along = |at: &Coord| dot(*at - edge.from, edge.to - edge.from);
    cuts[1..].sort_by(|a, b| along(a).total_cmp(&along(b)));
    cuts.push(edge.to);
    cuts.dedup();
    reserve(cuts.len() * NODE_BYTES)?;
    Ok(cuts.windows(2).map(|ends| Edge::new(ends[0], ends[1])).collect())
}
