//! The validity of a multipolygon by the OGC rules. The test in `geo` compares all pairs of rings and cannot be cancelled.

use super::edges::{Edge, EdgeTree, Window, by_angle};
use super::parts::{Key, key, rings};
use geo::{Coord, LineString, Polygon};
use std::collections::{BTreeMap, BTreeSet};
use trandb_sql_types::error::Result;

/// The tree holds the edges of the polygons, which have no consecutive repeated vertices.
pub(super) fn is_valid(polygons: &[Polygon], tree: &EdgeTree) -> Result<bool> {
    let all: Vec<&LineString> = polygons.iter().flat_map(rings).collect();
    if all.iter().any(|ring| ring.0.len() < 4) {
        return Ok(false);
    }
    let mut checker =
        Checker { tree, shells: Vec::new(), groups: (0..all.len()).collect(), touches: BTreeSet::new() };
    for polygon in polygons {
        let shell = checker.shells.len();
        checker.shells.extend(rings(polygon).map(|_| shell));
    }

    for edge in tree.edges.iter().filter(|edge| edge.ring.is_some()) {
        let is_crossed = tree.any(edge.window(), &mut |near| near.ring.is_some() && near.crosses(edge))?;
        if is_crossed || !checker.is_valid_vertex(edge.from)? {
            return Ok(false);
        }
    }
    for (number, ring) in all.iter().enumerate() {
        if !checker.is_nested_correctly(number, ring)? {
            return Ok(false);
        }
    }
    Ok(true)
}

struct Checker<'a> {
    tree: &'a EdgeTree,
    /// For each ring, the shell of its polygon.
    shells: Vec<usize>,
    /// A union-find forest of the rings that touch within one polygon.
    groups: Vec<usize>,
    /// The vertices where rings touch that are already checked.
    touches: BTreeSet<Key>,
}

impl Checker<'_> {
    /// Rings may touch at a vertex, but not overlap, cross, touch themselves or disconnect an interior.
    fn is_valid_vertex(&mut self, at: Coord) -> Result<bool> {
        if self.touches.contains(&key(at)) {
            return Ok(true);
        }
        let mut spokes = Vec::new();
        for edge in self.tree.within(Window::around(at, 0.0))? {
            if let Some(ring) = edge.ring
                && edge.covers(at)
            {
                spokes.extend(
                    [edge.from, edge.to].into_iter().filter(|end| *end != at).map(|end| (end, ring as usize)),
                );
            }
        }
        spokes.sort_by(|a, b| by_angle(at, a.0, b.0));
        if spokes.windows(2).any(|pair| by_angle(at, pair[0].0, pair[1].0).is_eq()) {
            return Ok(false);
        }
        if spokes.len() == 2 {
            return Ok(true);
        }

        // Rings that do not cross are nested like parentheses around the vertex.
        self.touches.insert(key(at));
        let (mut open, mut last_rings) = (Vec::new(), BTreeMap::new());
        for (_, ring) in spokes {
            if open.pop_if(|last| *last == ring).is_some() {
                continue;
            }
            open.push(ring);
            if last_rings.insert(self.shells[ring], ring).is_some_and(|other| !self.connect(ring, other)) {
                return Ok(false);
            }
        }
        Ok(open.is_empty())
    }

    /// Returns false if the rings were connected already, so that this touch closes a cycle.
    fn connect(&mut self, a: usize, b: usize) -> bool {
        let [a, b] = [a, b].map(|mut ring| {
            while self.groups[ring] != ring {
                self.groups[ring] = self.groups[self.groups[ring]];
                ring = self.groups[ring];
            }
            ring
        });
        self.groups[a] = b;
        a != b
    }

    /// A hole lies in its shell and in none of that shell's other holes. A shell lies in no polygon's interior.
    fn is_nested_correctly(&self, number: usize, ring: &LineString) -> Result<bool> {
        let Some(around) = enclosing_rings(self.tree, ring, Some(number))? else { return Ok(false) };
        let shell = self.shells[number];
        Ok(if shell == number {
            around.len() == 2 * around.iter().filter(|ring| self.shells[**ring] == **ring).count()
        } else {
            around.into_iter().filter(|ring| self.shells[*ring] == shell).eq([shell])
        })
    }
}

/// The rings around one that crosses none of them. `number` identifies it, if it is in the tree. None if it runs along others everywhere.
pub(super) fn enclosing_rings(
    tree: &EdgeTree,
    ring: &LineString,
    number: Option<usize>,
) -> Result<Option<BTreeSet<usize>>> {
    // Every vertex may touch another ring. Touches at this irrational fraction of every segment are not realistic.
    let between = ring.lines().map(|line| line.start + line.delta() * std::f64::consts::FRAC_1_PI);
    for at in ring.0.iter().copied().chain(between) {
        let mut around = BTreeSet::new();
        let is_on_ring = tree.any(Window::ray(at), &mut |edge: &Edge| {
            let Some(other) = edge.ring.map(|other| other as usize).filter(|other| Some(*other) != number)
            else {
                return false;
            };
            let Some(step) = edge.winding(at) else { return true };
            if step != 0 && !around.remove(&other) {
                around.insert(other);
            }
            false
        })?;
        if !is_on_ring {
            return Ok(Some(around));
        }
    }
    Ok(None)
}
