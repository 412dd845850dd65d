//! The intersection matrix of collections whose members differ in dimension, which `geo` does not compute correctly.
//!
//! A collection stands for the union of its members. Where they overlap, the one with the highest dimension determines the position.

use super::noding::{Piece, pieces};
use super::parts::{Key, key};
use super::prepared::Prepared;
use geo::Coord;
use geo::coordinate_position::CoordPos::{self, Inside, OnBoundary, Outside};
use std::collections::{BTreeMap, BTreeSet};
use trandb_sql_types::error::Result;

/// The part of an operand that a piece lies in. A node lies in the last one among those of its pieces.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cover {
    Nothing,
    Line,
    Area,
    Ring,
}

impl Cover {
    fn of(piece: &Piece, side: usize) -> Self {
        match (piece.left[side], piece.right[side]) {
            (true, true) => Self::Area,
            (false, false) if piece.covered[side] => Self::Line,
            (false, false) => Self::Nothing,
            _ => Self::Ring,
        }
    }

    fn position(self) -> CoordPos {
        match self {
            Self::Nothing => Outside,
            Self::Line | Self::Area => Inside,
            Self::Ring => OnBoundary,
        }
    }
}

/// The points at which an odd number of lines end.
fn line_boundary(operand: &Prepared) -> BTreeSet<Key> {
    let mut ends = BTreeSet::new();
    for end in operand.parts.lines.iter().flat_map(|line| [line.0.first(), line.0.last()]).flatten() {
        if !ends.remove(&key(*end)) {
            ends.insert(key(*end));
        }
    }
    ends
}

fn locate(operand: &Prepared, line_boundary: &BTreeSet<Key>, at: Coord) -> Result<CoordPos> {
    Ok(match operand.locate_in_area(at)? {
        Outside if line_boundary.contains(&key(at)) => OnBoundary,
        Outside if operand.covers_point(at)? => Inside,
        position => position,
    })
}

/// Reports the positions in two valid geometries of each face, segment and node of their overlay, with its dimension.
pub(super) fn each_cell(operands: [&Prepared; 2], visit: &mut dyn FnMut([CoordPos; 2], char)) -> Result<()> {
    visit([Outside; 2], '2');
    let mut crossings: BTreeMap<Key, [Cover; 2]> = BTreeMap::new();
    for piece in pieces(operands)? {
        let covers = [0, 1].map(|side| Cover::of(&piece, side));
        visit(covers.map(Cover::position), '1');
        for face in [piece.left, piece.right] {
            visit(face.map(|is_area| if is_area { Inside } else { Outside }), '2');
        }
        for end in [piece.edge.from, piece.edge.to] {
            let node = crossings.entry(key(end)).or_insert(covers);
            *node = [0, 1].map(|side| node[side].max(covers[side]));
        }
    }

    // Vertices are located exactly. Crossings are rounded, so only their pieces tell where they are.
    let boundaries = operands.map(line_boundary);
    for &vertex in operands.iter().flat_map(|operand| operand.parts.paths()).flatten() {
        let [a, b] = [0, 1].map(|side| locate(operands[side], &boundaries[side], vertex));
        visit([a?, b?], '0');
        crossings.remove(&key(vertex));
    }
    crossings.into_values().for_each(|covers| visit(covers.map(Cover::position), '0'));
    Ok(())
}
