//! Compares `GRAPH_TABLE` with a brute-force matcher, on seeded random graphs and patterns.

use super::{Client, Random, with_client};
use std::collections::{BTreeMap, BTreeSet};

/// `p` has a plain key and `q` a composite one, which `qp` references in another order. `pq` is partitioned, and `qq` has no usable index.
const SCHEMA: &str = "
CREATE TABLE p (id bigint PRIMARY KEY, n int);
CREATE TABLE q (x text, id int, n int);
CREATE TABLE pp (k int PRIMARY KEY, s int, d int, w int, x varchar(3) DEFAULT 'a/');
CREATE TABLE pq (LIKE pp INCLUDING ALL) PARTITION BY HASH (k);
CREATE TABLE pq0 PARTITION OF pq FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE pq1 PARTITION OF pq FOR VALUES WITH (MODULUS 2, REMAINDER 1);
CREATE TABLE qp (LIKE pp INCLUDING ALL);
CREATE TABLE qq (LIKE pp INCLUDING ALL);
CREATE VIEW qq_view AS SELECT DISTINCT * FROM qq;
CREATE INDEX ON pp (w);
CREATE INDEX ON qp (d DESC);
CREATE PROPERTY GRAPH g VERTEX TABLES (p PROPERTIES (n), q KEY (x, id) PROPERTIES (n)) EDGE TABLES (
    pp SOURCE KEY (s) REFERENCES p (id) DESTINATION KEY (d) REFERENCES p (id) LABEL pp LABEL same,
    pq SOURCE KEY (s) REFERENCES p (id) DESTINATION KEY (x, d) REFERENCES q (x, id),
    qp SOURCE KEY (s, x) REFERENCES q (id, x) DESTINATION KEY (d) REFERENCES p (id),
    qq_view KEY (k) SOURCE KEY (x, s) REFERENCES q (x, id) DESTINATION KEY (x, d) REFERENCES q (x, id) LABEL same);
";

/// Each vertex table has keys below this. The property `n` numbers the vertices of both.
const KEYS: usize = 6;

/// Label expressions, with a bit for each table that satisfies them.
const VERTEX_LABELS: [(&str, usize); 5] = [("", 3), ("IS p", 1), ("IS p", 1), ("IS !p", 2), ("IS %", 3)];
const EDGE_LABELS: [(&str, usize); 6] =
    [("", 15), ("", 15), ("IS pp", 1), ("IS pq|qp", 6), ("IS same&!pp|pq", 10), ("IS !(pq|qp)&%", 9)];

struct Graph {
    vertices: Vec<usize>,
    /// The table, source, destination and weight. An end may be missing from `vertices`.
    edges: Vec<[usize; 4]>,
}

fn random_graph(client: &mut Client, random: &mut Random) -> Graph {
    client.execute(
        "TRUNCATE p, q, pp, pq, qp, qq;\nINSERT INTO pp VALUES (-1, 0, NULL, 1), (-2, NULL, 1, 1);\n",
    );
    let vertices = Vec::from_iter((0..2 * KEYS).filter(|_| random.below(7) > 0));
    for n in &vertices {
        client.rows(&format!(
            "INSERT INTO {} {}, {n})",
            ["p VALUES (", "q VALUES ('a/',"][n / KEYS],
            n % KEYS
        ));
    }
    let mut edges = Vec::new();
    for k in 0..14 + random.below(12) {
        let [s, d, w] = [2 * KEYS, 2 * KEYS, 4].map(|bound| random.below(bound));
        let table = s / KEYS * 2 + d / KEYS;
        client.rows(&format!(
            "INSERT INTO {} VALUES ({k}, {}, {}, {w})",
            ["pp", "pq", "qp", "qq"][table],
            s % KEYS,
            d % KEYS
        ));
        edges.push([table, s, d, w]);
    }
    Graph { vertices, edges }
}

/// The vertex of each vertex pattern, and the edges of each edge pattern.
#[derive(Clone)]
struct Match {
    vertices: Vec<usize>,
    edges: Vec<Vec<usize>>,
}

/// Returns the text of a vertex pattern, and its vertices.
fn vertex_pattern(name: &str, graph: &Graph, random: &mut Random) -> (String, Vec<usize>) {
    let (labels, tables) = random.pick(&VERTEX_LABELS);
    let mut vertices =
        Vec::from_iter(graph.vertices.iter().copied().filter(|n| tables >> (n / KEYS) & 1 == 1));
    if vertices.is_empty() || random.below(2) == 0 {
        return (format!("({name} {labels})"), vertices);
    }
    vertices = vec![random.pick(&vertices)];
    (format!("({name} {labels} WHERE {name}.n = {})", vertices[0]), vertices)
}

/// Returns the text of an edge pattern, and extends the matches by its walks.
fn edge_pattern(
    name: &str,
    bounds: Option<(usize, usize)>,
    matches: &mut Vec<Match>,
    graph: &Graph,
    random: &mut Random,
) -> String {
    let ((labels, tables), (left, right)) =
        (random.pick(&EDGE_LABELS), random.pick(&[("", ">"), ("<", ""), ("", "")]));
    let (is_filtered, (min, max)) = (random.below(3) == 0, bounds.unwrap_or((1, 1)));
    for before in std::mem::take(matches) {
        let mut pending = vec![(before.vertices[before.edges.len()], Vec::new())];
        while let Some((at, walk)) = pending.pop() {
            for (k, &[table, s, d, w]) in graph.edges.iter().enumerate().filter(|_| walk.len() < max) {
                let touches = s == at && left.is_empty() || d == at && right.is_empty();
                if touches
                    && graph.vertices.contains(&(s + d - at))
                    && tables >> table & 1 == 1
                    && (w > 0 || !is_filtered)
                {
                    pending.push((s + d - at, [&walk[..], &[k]].concat()));
                }
            }
            if walk.len() >= min {
                matches.push(Match {
                    vertices: [&before.vertices[..], &[at]].concat(),
                    edges: [&before.edges[..], &[walk]].concat(),
                });
            }
        }
    }
    let condition = if is_filtered { format!("WHERE {name}.w IN (1, 2, 3)") } else { String::new() };
    format!(
        "{left}-[{name} {labels} {condition}]-{right}{}",
        bounds.map_or(String::new(), |_| format!("{{{min},{max}}}"))
    )
}

/// The first and last vertex, and of the first edge pattern the number of edges, their keys and their total weight.
type Row = (usize, usize, usize, String, usize);

fn random_query(graph: &Graph, random: &mut Random) -> (String, Vec<Row>) {
    let (mut text, first) = vertex_pattern("a", graph, random);
    let mut matches =
        Vec::from_iter(first.into_iter().map(|n| Match { vertices: vec![n], edges: Vec::new() }));
    let (hops, mut last, mut columns) = (random.pick(&[1, 1, 2]), "a", "1, ARRAY[e.k], e.w");
    for hop in 0..hops {
        let max = random.below(4 / hops) + 1;
        let bounds = (random.below(4) > hop).then_some((random.below(max + 1), max));
        if hop == 0 && bounds.is_some() {
            columns = "count(e), coalesce(array_agg(e.k), '{}'), coalesce(sum(e.w), 0)";
        }
        text += &edge_pattern(["e", "f"][hop], bounds, &mut matches, graph, random);
        last = if random.below(6) == 0 { "a" } else { ["b", "c"][hop] };
        let (vertex, allowed) = vertex_pattern(last, graph, random);
        text += &vertex;
        matches.retain(|one| {
            allowed.contains(&one.vertices[hop + 1])
                && (last != "a" || one.vertices[hop + 1] == one.vertices[0])
        });
    }
    let row = |Match { vertices, edges }: &Match| {
        let keys = Vec::from_iter(edges[0].iter().map(usize::to_string)).join(",");
        (vertices[0], vertices[hops], edges[0].len(), keys, edges[0].iter().map(|k| graph.edges[*k][3]).sum())
    };
    (
        format!("GRAPH_TABLE (g MATCH {text} COLUMNS (a.n, {last}.n, {columns})) t (a, b, hops, path, w)"),
        matches.iter().map(row).collect(),
    )
}

fn line((a, b, hops, path, w): &Row) -> String {
    format!("{a}|{b}|{hops}|{{{path}}}|{w}")
}

/// Checks one kind of consumer, each of which lets the optimizer choose another search.
fn check(client: &mut Client, kind: usize, from: &str, rows: &[Row]) {
    let distinct =
        |show: fn(&Row) -> Option<String>| Vec::from_iter(BTreeSet::from_iter(rows.iter().filter_map(show)));
    let least = |value: fn(&Row) -> usize| {
        let mut least = BTreeMap::new();
        for row in rows {
            least
                .entry((row.0, row.1))
                .and_modify(|known| *known = value(row).min(*known))
                .or_insert(value(row));
        }
        Vec::from_iter(least.iter().map(|((a, b), value)| format!("{a}|{b}|{value}")))
    };
    let (query, mut expected) = match kind {
        0 => (format!("SELECT * FROM {from}"), rows.iter().map(line).collect()),
        1 => (
            format!("SELECT DISTINCT a, b, hops FROM {from}"),
            distinct(|(a, b, hops, ..)| Some(format!("{a}|{b}|{hops}"))),
        ),
        2 => (format!("SELECT a, b, min(hops) FROM {from} GROUP BY 1, 2"), least(|row| row.2)),
        3 => (format!("SELECT a, b, min(w) FROM {from} GROUP BY 1, 2"), least(|row| row.4)),
        4 => (
            format!(
                "SELECT n FROM generate_series(0, 11) n WHERE EXISTS (SELECT FROM {from} WHERE b = n AND a <> b)"
            ),
            distinct(|row| (row.0 != row.1).then(|| row.1.to_string())),
        ),
        6 => (
            format!(
                "SELECT t.* FROM generate_series(0, 11, 2) n JOIN {from} ON n = a WHERE b IN (SELECT generate_series(2, 10))"
            ),
            rows.iter().filter(|row| row.0 % 2 == 0 && (2..=10).contains(&row.1)).map(line).collect(),
        ),
        _ => (format!("SELECT DISTINCT ON (a, b) * FROM {from} ORDER BY a, b, hops"), least(|row| row.2)),
    };

    let mut found = client.rows(&query);
    if kind == 5 {
        let walks = BTreeSet::from_iter(rows.iter().map(line));
        for row in &mut found {
            assert!(walks.contains(row), "{query}: {row} is no walk");
            row.truncate(row.find("|{").expect("has a path"));
        }
    }
    found.sort();
    expected.sort();
    assert_eq!(found, expected, "{query}");
}

fn compare(seed: u64, disabled_rules: &str) {
    with_client(|client| {
        client.execute(SCHEMA);
        client.rows(&format!("SET trandb.disabled_rules = '{disabled_rules}'"));
        let (mut random, mut with_rows) = (Random(seed), 0);
        for _ in 0..4 {
            let graph = random_graph(client, &mut random);
            for kind in (0..7).cycle().take(28) {
                let (from, rows) = random_query(&graph, &mut random);
                with_rows += usize::from(!rows.is_empty());
                check(client, kind, &from, &rows);
            }
        }
        assert!(with_rows > 30, "only {with_rows} patterns match");
    });
}

#[test]
fn patterns_match_the_model() {
    compare(1, "");
}

#[test]
fn searches_between_all_pairs_match_the_model() {
    compare(2, "graph_start");
}

#[test]
fn unoptimized_plans_match_the_model() {
    compare(3, "all");
}
