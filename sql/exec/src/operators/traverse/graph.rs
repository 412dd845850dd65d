//! The part of a graph that a traversal has read. Vertices are numbered in the order in which they are met.

use std::ops::Range;
use trandb_sql_types::hashing::{ByHash, hash};
use trandb_sql_types::value::{Row, Value, equal};

pub(super) type VertexId = usize;

/// A kind of data that a traversal reads for a vertex.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Aspect {
    /// The edges that lead away from the start of the traversal.
    Forward,
    /// The edges that lead towards it.
    Backward,
    /// Its rows in the vertex table.
    Existence,
}

#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Edge {
    pub(super) to: VertexId,
    /// A position in [`Graph::edge_rows`].
    pub(super) row: usize,
}

#[derive(Default)]
pub(super) struct Vertex {
    pub(super) table: usize,
    pub(super) key: Row,
    /// The number of visible rows with this key. Zero at the end of a dangling edge.
    pub(super) rows: usize,
    pub(super) is_read: [bool; 3],
    edges: [Vec<Edge>; 2],
}

/// The meaning of the rows of one element table.
pub(super) struct Role {
    pub(super) aspect: Aspect,
    /// The table and the key columns of the vertex that a row belongs to.
    pub(super) near: (usize, Range<usize>),
    /// The same for the other end of an edge.
    pub(super) far: Option<(usize, Range<usize>)>,
    pub(super) skips_loops: bool,
    /// Aggregates need the rows.
    pub(super) keeps_rows: bool,
}

#[derive(Default)]
pub(super) struct Graph {
    pub(super) vertices: Vec<Vertex>,
    pub(super) edge_rows: Vec<Row>,
    /// After a collision, a vertex takes the next free hash.
    ids: ByHash<VertexId>,
    /// For each table, the vertices whose key is one integer. Finding them needs no comparison, which would miss the cache.
    by_integer: Vec<ByHash<VertexId>>,
    pub(super) bytes: usize,
}

/// A hash without collisions: each step can be inverted.
pub(super) fn perfect_hash(number: u64) -> u64 {
    let mixed = (number ^ (number >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed ^ (mixed >> 32)
}

impl Graph {
    /// Returns the number of a vertex. None if its key has a NULL.
    pub(super) fn vertex(&mut self, table: usize, key: &[Value]) -> Option<VertexId> {
        if key.iter().any(Value::is_null) {
            return None;
        }
        let id = self.number(table, key);
        if id == self.vertices.len() {
            self.bytes += 2 * size_of::<Vertex>() + key.iter().map(Value::weight).sum::<usize>();
            self.vertices.push(Vertex { table, key: key.to_vec(), ..Vertex::default() });
        }
        Some(id)
    }

    /// An unknown key gets the next number.
    fn number(&mut self, table: usize, key: &[Value]) -> VertexId {
        if let [Value::Int(number)] = key {
            self.by_integer.resize_with(self.by_integer.len().max(table + 1), ByHash::default);
            return *self.by_integer[table]
                .entry(perfect_hash(number.cast_unsigned()))
                .or_insert(self.vertices.len());
        }
        let mut slot = hash(key);
        loop {
            let id = *self.ids.entry(slot).or_insert(self.vertices.len());
            if self.vertices.get(id).is_none_or(|known| known.table == table && equal(&known.key, key)) {
                return id;
            }
            slot = slot.wrapping_add(1);
        }
    }

    /// Records a row of a vertex or of one of its edges.
    pub(super) fn add(&mut self, near: VertexId, role: &Role, row: Row) {
        let Some((table, key)) = role.far.clone() else {
            self.vertices[near].rows += 1;
            return;
        };
        let Some(to) = self.vertex(table, &row[key]).filter(|far| *far != near || !role.skips_loops) else {
            return;
        };
        self.vertices[near].edges[role.aspect as usize].push(Edge { to, row: self.edge_rows.len() });
        self.bytes += 2 * size_of::<Edge>();
        if role.keeps_rows {
            self.bytes += size_of::<Row>() + row.iter().map(Value::weight).sum::<usize>();
            self.edge_rows.push(row);
        }
    }

    /// Returns the edges of a vertex that has been read. A missing vertex has none.
    pub(super) fn edges(&self, id: VertexId, direction: Aspect) -> &[Edge] {
        let vertex = &self.vertices[id];
        if vertex.rows == 0 { &[] } else { &vertex.edges[direction as usize] }
    }
}
