//! Queries return the same rows with a spatial index as with the optimizer disabled, on seeded random data.

use super::{Client, Random, with_client};
use crate::harness::shared;
use std::sync::Arc;

const INDEX_SCAN: &str = "Spatial Index Scan";
const NEAREST: &str = "Order By";

/// Checks that the plan has this text, and compares the rows in order. Returns their number.
#[track_caller]
fn compare(client: &mut Client, expected: &str, query: &str) -> usize {
    let plan = client.rows(&format!("EXPLAIN {query}")).join("\n");
    assert!(plan.contains(expected), "{query} has no {expected}:\n{plan}");
    let rows = client.rows(query);
    client.rows("SET trandb.disabled_rules = 'all'");
    assert_eq!(rows, client.rows(query), "{query}");
    client.rows("RESET trandb.disabled_rules");
    rows.len()
}

/// Geometries that often touch, and lie at the edges of cells, of size classes and of the grid.
fn geometry(random: &mut Random) -> String {
    let scale = random.pick(&[1.0, 1.0, 1.0, 1.0, 1.000_000_01, 0.1, 0.1, 1e-10, 1e5, 1e9, 1e38]);
    let [x, y] = [(); 2].map(|()| (random.below(17) as f64 - 8.0) * scale);
    let [right, top] = [x, y].map(|low| low + random.pick(&[0.001, 0.25, 0.5, 1.0, 2.0, 7.9, 16.0]) * scale);
    let text = match random.below(24) {
        0 => return "NULL::geometry".to_owned(),
        1 => random.pick(&["POINT EMPTY", "POLYGON EMPTY"]).to_owned(),
        2 => format!("POINT Z({x} {y} 5)"),
        3 => format!("MULTIPOINT({x} {y})"),
        4..8 => format!("LINESTRING({x} {top},{right} {y})"),
        8..13 => format!("POLYGON(({x} {y},{right} {y},{right} {top},{x} {y}))"),
        _ => format!("POINT({x} {y})"),
    };
    format!("'{text}'::geometry")
}

/// Points that cluster at the poles and the antimeridian.
fn geography(random: &mut Random) -> String {
    let [longitude, latitude] = [180.0, 90.0].map(|limit: f64| {
        let inside = random.below(1000) as f64 / 1000.0 * random.pick(&[0.0, 1e-4, 1.0, 10.0, limit, limit]);
        (limit - inside) * random.pick(&[-1.0, 1.0])
    });
    match random.below(40) {
        0 => "NULL::geography".to_owned(),
        1 => "'POINT EMPTY'::geography".to_owned(),
        2 => format!("'MULTIPOINT({longitude} {latitude},0 0)'::geography"),
        _ => format!("'POINT({longitude} {latitude})'::geography"),
    }
}

/// Creates the indexed table `places`, and `probes` with 12 rows.
fn fill(client: &mut Client, ty: &str, rows: usize, mut value: impl FnMut() -> String) {
    client.rows("CREATE EXTENSION postgis");
    for (table, rows) in [("places", rows), ("probes", 12)] {
        let values: Vec<_> = (0..rows).map(|id| format!("({id}, {}, {})", id % 3, value())).collect();
        client.rows(&format!("CREATE TABLE {table} (id int PRIMARY KEY, kind int, g {ty})"));
        client.rows(&format!("INSERT INTO {table} VALUES {}", values.join(",")));
    }
    client.rows("CREATE INDEX ON places USING gist (g)");
    client.rows("ANALYZE probes");
}

fn predicates(a: &str, b: &str) -> Vec<String> {
    let functions =
        "intersects contains containsproperly within covers coveredby touches crosses overlaps equals";
    let calls = functions.split(' ').map(|name| format!("st_{name}({a}, {b})"));
    let operators = ["&&", "~", "@", "~="].map(|sign| format!("{a} {sign} {b}"));
    let distances =
        ["0", "1", "2.5", "1e10", "'inf'"].map(|distance| format!("st_dwithin({a}, {b}, {distance})"));
    calls.chain(operators).chain(distances).collect()
}

#[test]
fn predicates_find_the_same_rows_while_the_table_changes() {
    with_client(|client| {
        let (random, mut matches) = (&mut Random(1), 0);
        fill(client, "geometry", 300, || geometry(random));
        client.rows("BEGIN");
        for round in 0..150 {
            let [first, second] = [(); 2].map(|()| format!("(SELECT {})", geometry(random)));
            let one = random.pick(&predicates("g", &first));
            let other = random.pick(&predicates(&second, "g"));
            let condition = random.pick(&[format!("{one} AND {other}"), one, other]);
            matches += compare(
                client,
                INDEX_SCAN,
                &format!("SELECT id, g FROM places WHERE {condition} ORDER BY id"),
            );
            client.rows(&match round % 3 {
                0 => format!("UPDATE places SET g = {first} WHERE id = {round}"),
                1 => format!("UPDATE places SET id = -id WHERE id = {round}"),
                _ => format!("DELETE FROM places WHERE id = {round}"),
            });
        }
        assert!(matches > 1000, "{matches}");
    });
}

#[test]
fn dense_windows_return_each_row_once() {
    with_client(|client| {
        let random = &mut Random(2);
        fill(client, "geometry", 16, || geometry(random));
        client.execute(
            "BEGIN;
             INSERT INTO places SELECT n, 0, st_point(n * 37 % 61 - 30, n % 47 - 20) FROM generate_series(100, 2000) n;
             INSERT INTO places SELECT n, 0, st_point(3, 3) FROM generate_series(3000, 3300) n;\n",
        );
        for _ in 0..20 {
            let [x, y, width, height] = [(); 4].map(|()| random.below(40));
            let window =
                format!("g && st_makeenvelope({x} - 30, {y} - 25, {x} - 30 + {width}, {y} - 25 + {height})");
            compare(client, INDEX_SCAN, &format!("SELECT count(*), sum(id) FROM places WHERE {window}"));
        }
        let union = "SELECT id FROM places WHERE st_dwithin(g, 'POINT(0 0)', 5) OR g && 'POINT(3 3)' OR id = 7 ORDER BY id";
        assert!(compare(client, "Index Union", union) > 300);

        client.execute("COMMIT;\nANALYZE places;\n");
        compare(
            client,
            "Seq Scan",
            "SELECT count(*) FROM places WHERE g && st_makeenvelope(-30, -30, 20, 20)",
        );
        compare(client, INDEX_SCAN, "SELECT count(*) FROM places WHERE g && st_makeenvelope(9, 9, 10, 10)");
    });
}

fn compare_neighbours(
    client: &mut Client,
    random: &mut Random,
    value: fn(&mut Random) -> String,
    radius: &str,
) {
    for _ in 0..40 {
        let origin = format!("(SELECT {})", value(random));
        let filter = random.pick(&["true", "true", "kind <> 0", "sign(id % 100) <> 1"]);
        let limit = random.pick(&[1, 3, 10, 30]);
        let query =
            format!("SELECT id, g <-> {origin} FROM places WHERE {filter} ORDER BY 2, id LIMIT {limit}");
        assert!(compare(client, NEAREST, &query) > 0);
    }
    let within = format!("st_dwithin(g, p.g, {radius})");
    for (filter, plan) in [("true", NEAREST), ("id + 0 <> p.id", NEAREST), (&within, INDEX_SCAN)] {
        let nearest = format!("SELECT p.g <-> g FROM places WHERE {filter} ORDER BY 1 LIMIT 4 OFFSET 1");
        compare(
            client,
            plan,
            &format!("SELECT p.id, n.* FROM probes p, LATERAL ({nearest}) n ORDER BY 1, 2"),
        );
        compare(client, plan, &format!("SELECT ARRAY({nearest}) FROM probes p ORDER BY id"));
    }
}

#[test]
fn nearest_geometries_come_in_order() {
    with_client(|client| {
        let random = &mut Random(3);
        fill(client, "geometry", 300, || geometry(random));
        compare_neighbours(client, random, geometry, "2");
        compare(
            client,
            NEAREST,
            "SELECT a.id, b.kind FROM places a JOIN places b ON b.id = a.kind ORDER BY a.g <-> 'POINT(1 1)', a.id LIMIT 9",
        );
        for order in ["DESC", "NULLS FIRST"] {
            compare(
                client,
                "Seq Scan",
                &format!("SELECT id FROM places ORDER BY g <-> 'POINT(1 1)' {order}, id LIMIT 3"),
            );
        }
    });
}

#[test]
fn nearest_geographies_come_in_order() {
    with_client(|client| {
        let random = &mut Random(4);
        fill(client, "geography", 400, || geography(random));
        compare_neighbours(client, random, geography, "1e5");
    });
}

#[test]
fn distances_reach_across_the_poles_and_the_antimeridian() {
    with_client(|client| {
        let (random, mut matches) = (&mut Random(5), 0);
        fill(client, "geography", 150, || geography(random));
        for id in 0..80 {
            let (origin, on_spheroid) = (format!("(SELECT {})", geography(random)), id % 4 == 0);
            let exactly =
                format!("(SELECT st_distance(g, {origin}, {on_spheroid}) FROM places WHERE id = {id})");
            let meters = random.pick(&["0", "10", "1e5", "1e6", "3e7", &exactly, &exactly]);
            let query = format!(
                "SELECT id, g FROM places WHERE st_dwithin(g, {origin}, {meters}, {on_spheroid}) ORDER BY id"
            );
            matches += compare(client, INDEX_SCAN, &query);
        }
        assert!(matches > 1000, "{matches}");
        compare_joins(client, "st_dwithin(a.g, b.g, 1e6 * a.kind, false)");
    });
}

fn compare_joins(client: &mut Client, on: &str) {
    for (kind, plan) in [("LEFT", "Lookup Left Join"), ("FULL", "Spatial Full Join")] {
        compare(
            client,
            plan,
            &format!("SELECT a.id, b.id FROM probes a {kind} JOIN places b ON {on} ORDER BY 1, 2"),
        );
    }
    compare(
        client,
        "Anti Join",
        &format!("SELECT id FROM places b WHERE NOT EXISTS (SELECT FROM probes a WHERE {on}) ORDER BY 1"),
    );
}

#[test]
fn joins_find_the_same_pairs() {
    with_client(|client| {
        let random = &mut Random(6);
        fill(client, "geometry", 120, || geometry(random));
        client.rows("UPDATE probes SET g = 'POINT EMPTY' WHERE id = 0");
        for on in [
            "a.g ~= b.g",
            "a.kind > 0 AND b.g && st_translate(a.g, 1 / a.kind, 0)",
            "st_intersects(b.g, a.g)",
            "st_dwithin(a.g, b.g, 1e10)",
            "a.g && b.g AND a.kind = b.kind",
        ] {
            compare_joins(client, on);
        }
        for on in [
            "st_dwithin(a.g, b.g, b.kind)",
            "b.kind * (a.id + 1) > 0 AND a.g && st_translate(b.g, 1 / b.kind, 0)",
        ] {
            let query = format!("SELECT a.id, b.id FROM probes a JOIN places b ON {on} ORDER BY 1, 2");
            assert!(compare(client, "Spatial Join", &query) > 0);
        }
    });
}

#[test]
fn more_ties_than_fit_in_memory_are_all_returned() {
    with_client(|client| {
        *client = Client::new(Arc::new(shared(1 << 20)));
        fill(client, "geometry", 3, || "st_point(1, 1)".to_owned());
        client.rows("BEGIN");
        client.rows(
            "INSERT INTO places SELECT n, n * 7 % 2003, st_point(5, 5) FROM generate_series(10, 2010) n",
        );
        let query = "SELECT id FROM places ORDER BY g <-> 'POINT(0 0)', kind, id LIMIT 40";
        assert_eq!(compare(client, NEAREST, query), 40);
    });
}

#[test]
fn expressions_and_partial_indexes_are_searched() {
    with_client(|client| {
        client.execute(
            "CREATE EXTENSION postgis;
             CREATE TABLE stops (id int, x float8, y float8, is_open bool);
             INSERT INTO stops SELECT n, n % 20, nullif(n / 20, 3), n % 2 = 0 FROM generate_series(1, 200) n;
             CREATE INDEX ON stops USING gist (st_point(x, y)) WHERE is_open;
             CREATE INDEX ON stops USING gist ((st_point(x, y)::geography));
             UPDATE stops SET is_open = NOT is_open, x = x + 0.5 WHERE id % 3 = 0;
             PREPARE near (geometry, float8) AS SELECT id FROM stops WHERE is_open AND st_dwithin(st_point(x, y), $1, $2) ORDER BY id;\n",
        );
        for (plan, clauses) in [
            (INDEX_SCAN, "WHERE is_open AND st_dwithin(st_point(x, y), 'POINT(5 5)', 3) ORDER BY id"),
            ("Seq Scan", "WHERE st_dwithin(st_point(x, y), 'POINT(5 5)', 3) ORDER BY id"),
            (INDEX_SCAN, "WHERE st_dwithin(st_point(x, y)::geography, 'POINT(5 5)', 3e5) ORDER BY id"),
            (NEAREST, "WHERE is_open ORDER BY st_point(x, y) <-> 'POINT(5 5)', id LIMIT 5"),
            (NEAREST, "WHERE is_open ORDER BY st_point(x, y) <-> 'POINT EMPTY', id LIMIT 5"),
        ] {
            assert!(compare(client, plan, &format!("SELECT id FROM stops {clauses}")) > 0);
        }
        assert_eq!(client.rows("EXECUTE near('POINT(4 0)', 0.6)"), ["3", "4"]);
        assert_eq!(
            client.error("CREATE INDEX ON stops USING gist (st_point(x, y), st_point(y, x))"),
            "0A000"
        );
        assert_eq!(client.error("CREATE INDEX ON stops USING brin (st_point(x, y))"), "0A000");
    });
}

#[test]
fn an_index_does_not_hide_an_operand_of_another_srid() {
    let mut session = trandb_sql::session::Session::new(Arc::new(shared(1 << 24)), "trandb", 1);
    for statement in [
        "CREATE EXTENSION postgis",
        "CREATE TABLE places (id int PRIMARY KEY, at geometry(Point, 4326))",
        "INSERT INTO places SELECT n, ST_SetSRID(ST_MakePoint(n % 90, n / 90), 4326) FROM generate_series(1, 3000) n",
        "CREATE INDEX ON places USING gist (at)",
        "ANALYZE places",
    ] {
        crate::harness::run(&mut session, statement).expect(statement);
    }

    let query = "SELECT id FROM places WHERE ST_Intersects(at, 'SRID=3857;POINT(1000000 1000000)')";
    assert!(crate::harness::shown(&mut session, &format!("EXPLAIN {query}")).contains("places_at_idx"));
    let error = crate::harness::run(&mut session, query).expect_err("has mixed SRIDs");
    assert!(error.to_string().contains("mixed SRID"), "{error}");
}
