//! Places with a spatial index, which are the vertices of a graph.

use super::{Problem, Session, expect_rows};
use rand::RngExt;
use rand::rngs::StdRng;

/// Bounds both the identifiers and the coordinates.
const PLACES: i64 = 8;
const HOPS_MAX: i64 = 3;

pub(super) const SCHEMA: &str = "
    CREATE EXTENSION IF NOT EXISTS postgis;
    CREATE TABLE places (id int PRIMARY KEY, at geometry);
    CREATE INDEX ON places USING gist (at);
    CREATE TABLE roads (id int PRIMARY KEY, a int, b int);
    CREATE PROPERTY GRAPH map VERTEX TABLES (places)
        EDGE TABLES (roads SOURCE KEY (a) REFERENCES places (id) DESTINATION KEY (b) REFERENCES places (id));
    INSERT INTO places SELECT n, ST_Point(n, n) FROM generate_series(0, 7) n;
    INSERT INTO roads SELECT n, n, (n + 1) % 8 FROM generate_series(0, 7) n";

pub(super) fn change(random: &mut StdRng) -> String {
    let [id, x, y] = [(); 3].map(|()| random.random_range(0..PLACES));
    match random.random_range(0..8) {
        0 => format!("DELETE FROM places WHERE id = {id}"),
        1 => {
            format!("UPDATE places SET at = ST_Point({y}, {id}) WHERE ST_DWithin(at, ST_Point({x}, {y}), 2)")
        }
        2..4 => format!("UPDATE roads SET a = {x}, b = {y} WHERE id = {id}"),
        _ => format!(
            "INSERT INTO places VALUES ({id}, ST_Point({x}, {y})) ON CONFLICT (id) DO UPDATE SET at = excluded.at"
        ),
    }
}

pub(super) async fn audit(session: &mut Session) -> Result<(), Problem> {
    const ALL: &str = "SELECT id, ST_X(at), ST_Y(at) FROM places";
    let places: Vec<[i64; 3]> = session.integers(ALL).await?;
    let in_box = session.integers(&format!("{ALL} WHERE at && ST_MakeEnvelope(0, 0, 4, 4)")).await?;
    expect_rows(
        "spatial index",
        in_box,
        places.iter().copied().filter(|[_, x, y]| *x.max(y) <= 4).collect(),
    )?;

    let distance = |[_, x, y]: &[i64; 3]| x * x + y * y;
    let mut distances: Vec<i64> = places.iter().map(distance).collect();
    distances.sort_unstable();
    distances.truncate(3);
    let nearest = session.integers(&format!("{ALL} ORDER BY at <-> ST_Point(0, 0) LIMIT 3")).await?;
    expect_rows("spatial index, by distance,", nearest.iter().map(distance).collect(), distances)?;

    let mut roads: Vec<[i64; 2]> = session.integers("SELECT a, b FROM roads").await?;
    roads.retain(|ends| ends.iter().all(|end| places.iter().any(|place| place[0] == *end)));
    audit_graph(session, &roads).await
}

async fn audit_graph(session: &mut Session, roads: &[[i64; 2]]) -> Result<(), Problem> {
    let start = roads.first().map_or(0, |road| road[0]);
    let (mut walks, mut frontier) = (Vec::new(), vec![start]);
    for hops in 1..=HOPS_MAX {
        frontier = frontier
            .iter()
            .flat_map(|from| roads.iter().filter(move |[a, _]| a == from).map(|[_, b]| *b))
            .collect();
        walks.extend(frontier.iter().map(|end| [*end, hops]));
    }
    let source = format!(
        "GRAPH_TABLE(map MATCH (s WHERE s.id = {start})-[e]->{{1,{HOPS_MAX}}}(t) COLUMNS (t.id, count(e) AS hops))"
    );
    expect_rows(
        "graph traversal",
        session.integers(&format!("SELECT * FROM {source}")).await?,
        walks.clone(),
    )?;

    walks.sort_unstable();
    walks.dedup_by_key(|[end, _]| *end);
    expect_rows(
        "graph search",
        session.integers(&format!("SELECT id, min(hops) FROM {source} GROUP BY id")).await?,
        walks,
    )
}
