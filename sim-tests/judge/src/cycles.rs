//! Finds and classifies cycles in the dependency graph of transactions.
//!
//! | name | edges of the cycle |
//! |---|---|
//! | `G0` | write-write dependencies only |
//! | `G1c` | write-write and write-read dependencies |
//! | `G-single` | those, and one read-write anti-dependency |
//! | `G-nonadjacent` | several anti-dependencies, no two adjacent: still impossible under snapshot isolation |
//! | `G2` | several anti-dependencies, at least two adjacent: write skew and similar anomalies |
//!
//! The suffix `-realtime` means that the cycle depends on real-time order.

use crate::Anomaly;
use crate::graph::{Edge, EdgeKind, Graph};
use crate::transactions::{Outcome, Run};

/// The number of anti-dependencies that are tested for a `G-single` cycle before the cycle is reported as `G-nonadjacent`. All levels treat
/// both alike.
const SINGLE_TRIES: usize = 1000;

const NAMES: [[&str; 5]; 2] = [
    ["G0", "G1c", "G-single", "G-nonadjacent", "G2"],
    ["G0-realtime", "G1c-realtime", "G-single-realtime", "G-nonadjacent-realtime", "G2-realtime"],
];

/// Returns the most severe cycle, and the most severe real-time cycle if that is worse. A level that allows these also allows all other
/// cycles.
pub(crate) fn anomalies<'h>(run: &Run<'h>, mut edges: Vec<Edge<'h>>) -> Vec<Anomaly> {
    let plain = worst(&edges, run.all.len());
    let vertices = add_time(run, &mut edges);
    let timed = worst(&edges, vertices);
    let name = |names: [&'static str; 5], (rank, cycle): &(usize, Vec<usize>)| Anomaly {
        name: names[*rank],
        message: describe(run, &edges, cycle),
    };
    let worse = timed.filter(|(rank, _)| plain.as_ref().is_none_or(|(plain, _)| rank < plain));
    plain
        .iter()
        .map(|cycle| name(NAMES[0], cycle))
        .chain(worse.iter().map(|cycle| name(NAMES[1], cycle)))
        .collect()
}

/// Adds the real-time edges and returns the new number of vertices. The end of each transaction becomes a vertex in a chain ordered by
/// time, which keeps the number of edges small.
fn add_time<'h>(run: &Run<'h>, edges: &mut Vec<Edge<'h>>) -> usize {
    let mut lines: Vec<(usize, usize, bool)> = Vec::new();
    for (at, transaction) in run.all.iter().enumerate() {
        if transaction.outcome != Outcome::Failed {
            lines.push((transaction.began, at, false));
            lines.extend(transaction.ended.map(|ended| (ended, at, true)));
        }
    }
    lines.sort_unstable();
    let (mut vertices, mut last) = (run.all.len(), None);
    for (_, at, ended) in lines {
        let time = |from, to| Edge { from, to, kind: EdgeKind::Time, key: "" };
        if ended {
            edges.push(time(at, vertices));
            edges.extend(last.map(|last| time(last, vertices)));
            last = Some(vertices);
            vertices += 1;
        } else {
            edges.extend(last.map(|last| time(last, at)));
        }
    }
    vertices
}

/// Returns the most severe cycle: its index in a row of `NAMES`, and its edges.
fn worst(edges: &[Edge<'_>], vertices: usize) -> Option<(usize, Vec<usize>)> {
    use EdgeKind::{Rw, Time, Wr, Ww};
    let of = |kinds: &[EdgeKind]| {
        let mut graph = Graph::new(vertices);
        for (label, edge) in edges.iter().enumerate().filter(|(_, edge)| kinds.contains(&edge.kind)) {
            graph.connect(edge.from, edge.to, label);
        }
        let components = graph.components();
        (graph, components)
    };
    let through = |wanted: EdgeKind, (graph, components): &(Graph, Vec<usize>)| {
        let inside = |edge: &Edge<'_>| edge.kind == wanted && components[edge.from] == components[edge.to];
        let label = edges.iter().position(inside)?;
        let back = graph.path(edges[label].to, edges[label].from, components)?;
        Some(std::iter::once(label).chain(back).collect())
    };
    if let Some(cycle) = through(Ww, &of(&[Ww, Time])) {
        return Some((0, cycle));
    }
    let written = of(&[Ww, Wr, Time]);
    if let Some(cycle) = through(Wr, &written) {
        return Some((1, cycle));
    }
    if let Some(cycle) = nonadjacent_cycle(edges, vertices) {
        let anywhere = vec![0; vertices];
        let reads = edges.iter().enumerate().filter(|(_, edge)| edge.kind == Rw).take(SINGLE_TRIES);
        let single = reads.filter_map(|(label, edge)| {
            let back = written.0.path(edge.to, edge.from, &anywhere)?;
            Some(std::iter::once(label).chain(back).collect())
        });
        return Some(single.min_by_key(Vec::len).map_or((3, cycle), |single| (2, single)));
    }
    through(Rw, &of(&[Ww, Wr, Rw, Time])).map(|cycle| (4, cycle))
}

/// Finds a cycle without adjacent anti-dependencies. Each vertex has a copy, which only anti-dependencies enter and no anti-dependency
/// leaves.
fn nonadjacent_cycle(edges: &[Edge<'_>], vertices: usize) -> Option<Vec<usize>> {
    let mut graph = Graph::new(2 * vertices);
    for (label, edge) in edges.iter().enumerate() {
        if edge.kind == EdgeKind::Rw {
            graph.connect(edge.from, vertices + edge.to, label);
        } else {
            graph.connect(edge.from, edge.to, label);
            graph.connect(vertices + edge.from, edge.to, label);
        }
    }
    let components = graph.components();
    let inside = |edge: &Edge<'_>| {
        edge.kind == EdgeKind::Rw && components[edge.from] == components[vertices + edge.to]
    };
    let label = edges.iter().position(inside)?;
    let back = graph.path(vertices + edges[label].to, edges[label].from, &components)?;
    Some(std::iter::once(label).chain(back).collect())
}

fn describe(run: &Run<'_>, edges: &[Edge<'_>], cycle: &[usize]) -> String {
    let mut description = String::new();
    for label in cycle {
        let Edge { from, kind, key, .. } = edges[*label];
        // Vertices after the last transaction are points in time.
        let Some(transaction) = run.all.get(from) else { continue };
        let why = match kind {
            EdgeKind::Ww => format!("wrote {key} before"),
            EdgeKind::Wr => format!("wrote what of {key} was seen by"),
            EdgeKind::Rw => format!("did not see what to {key} was written by"),
            EdgeKind::Time => "had ended before there began".to_owned(),
        };
        description.push_str(&format!("{transaction} {why} "));
    }
    description.push_str("the first of these");
    description
}
