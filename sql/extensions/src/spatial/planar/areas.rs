//! The overlay of polygons. In arguments and results, the interior lies to the left of each ring.
//!
//! The pieces with the result on exactly one side are linked into rings. That keeps every input vertex, so neighbours merge without slivers.
//! If rounded crossings make the outcome invalid, the overlay is repeated on a [`grid`].

use super::edges::{Edge, EdgeTree, by_angle, edges_of};
use super::noding::{self, selects};
use super::parts::{Key, Parts, key};
use super::prepared::Prepared;
use super::{grid, validity};
use geo::{Area, Coord, LineString, OpType, Polygon, Winding};
use std::collections::BTreeMap;
use trandb_sql_types::error::Result;

/// Each operand is a valid multipolygon.
pub(super) fn combine(a: Vec<Polygon>, b: Vec<Polygon>, operation: OpType) -> Result<Vec<Polygon>> {
    let (a, b) = (Prepared::new(a.into())?, Prepared::new(b.into())?);
    if !a.intersects(&b)? {
        let kept = [(a, [true, false]), (b, [false, true])]
            .into_iter()
            .filter(|(_, side)| selects(operation, *side));
        return Ok(kept.flat_map(|(operand, _)| operand.parts.polygons).collect());
    }

    let outline = noding::pieces([&a, &b])?.into_iter().filter_map(|piece| {
        match [piece.left, piece.right].map(|side| selects(operation, side)) {
            [true, false] => Some(piece.edge),
            [false, true] => Some(Edge::new(piece.edge.to, piece.edge.from)),
            _ => None,
        }
    });
    if let Some(rings) = link(outline)
        && let Some(result) = nest(rings)?
        && validity::is_valid(&result.polygons, &EdgeTree::new(edges_of(&result))?)?
    {
        return Ok(result.polygons);
    }
    grid::combine(a.parts.polygons, b.parts.polygons, operation)
}

/// The union of polygons that may overlap or be invalid. Merging neighbours first discards inner edges early.
pub(super) fn dissolve(mut polygons: Vec<Polygon>) -> Result<Vec<Polygon>> {
    if polygons.len() <= 1 {
        let only = Prepared::new(polygons.into())?;
        return if only.is_valid()? {
            Ok(only.parts.polygons)
        } else {
            grid::combine(only.parts.polygons, Vec::new(), OpType::Union)
        };
    }
    // The axis alternates with each halving.
    let (half, axis) = (polygons.len() / 2, polygons.len().ilog2() as usize % 2);
    polygons.select_nth_unstable_by_key(half, |polygon| key(polygon.exterior()[0])[axis]);
    let second = polygons.split_off(half);
    combine(dissolve(polygons)?, dissolve(second)?, OpType::Union)
}

/// Links directed edges into rings that do not touch themselves. None if they do not close.
fn link(outline: impl Iterator<Item = Edge>) -> Option<Vec<LineString>> {
    let edges: Vec<Edge> = outline.collect();
    let mut exits: BTreeMap<Key, Vec<usize>> = BTreeMap::new();
    edges.iter().enumerate().for_each(|(place, edge)| exits.entry(key(edge.from)).or_default().push(place));
    exits
        .values_mut()
        .for_each(|exits| exits.sort_by(|a, b| by_angle(edges[*a].from, edges[*a].to, edges[*b].to)));

    let (mut rings, mut is_used) = (Vec::new(), vec![false; edges.len()]);
    for first in 0..edges.len() {
        let (mut walk, mut place) = (vec![edges[first].from], first);
        while !std::mem::replace(&mut is_used[place], true) {
            // The sharpest left turn stays in the same face.
            let Edge { from, to, .. } = edges[place];
            let exits = exits.get(&key(to))?;
            place = exits
                [exits.partition_point(|exit| by_angle(to, edges[*exit].to, from).is_le()) % exits.len()];
            walk.push(to);
        }
        if place != first {
            return None;
        }
        split_loops(walk, &mut rings);
    }
    Some(rings)
}

/// Cuts a closed walk into rings wherever it returns to a vertex.
fn split_loops(walk: Vec<Coord>, rings: &mut Vec<LineString>) {
    let (mut open, mut places) = (Vec::new(), BTreeMap::new());
    for at in walk {
        if let Some(&place) = places.get(&key(at))
            && open.get(place) == Some(&at)
        {
            rings.push(open.drain(place..).chain([at]).collect());
        }
        places.insert(key(at), open.len());
        open.push(at);
    }
}

/// Puts each hole into the smallest shell around it. None if it has none.
fn nest(rings: Vec<LineString>) -> Result<Option<Parts>> {
    let (shells, holes): (Vec<_>, Vec<_>) =
        rings.into_iter().filter(|ring| ring.0.len() > 3).partition(Winding::is_ccw);
    let mut result =
        Parts::from(shells.into_iter().map(|shell| Polygon::new(shell, Vec::new())).collect::<Vec<_>>());
    if holes.is_empty() {
        return Ok(Some(result));
    }
    let tree = EdgeTree::new(edges_of(&result))?;
    let sizes: Vec<f64> = result.polygons.iter().map(Area::unsigned_area).collect();
    for hole in holes {
        let around = validity::enclosing_rings(&tree, &hole, None)?.into_iter().flatten();
        let Some(shell) = around.min_by(|a, b| sizes[*a].total_cmp(&sizes[*b])) else { return Ok(None) };
        result.polygons[shell].interiors_push(hole);
    }
    Ok(Some(result))
}
