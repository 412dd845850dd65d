//! Spatial functions where PostGIS is no reference: invalid and extreme input, limits and refusals.

use super::{Client, Random, with_client};

fn with_postgis(test: impl FnOnce(&mut Client) + Send) {
    with_client(|client| {
        client.execute("create extension postgis");
        test(client);
    });
}

/// Most of the polygons are invalid.
fn scribble(random: &mut Random, numbers: &[&str]) -> String {
    let [a, b, c] = [3, 4, 5].map(|count| {
        let vertices: Vec<String> =
            (0..count).map(|_| format!("{} {}", random.pick(numbers), random.pick(numbers))).collect();
        format!("({},{})", vertices.join(","), vertices[0])
    });
    random.pick(&[
        format!("POLYGON({a})"),
        format!("POLYGON({c},{a})"),
        format!("MULTIPOLYGON(({a}),({b}))"),
        format!("MULTILINESTRING({a},{b})"),
        format!("GEOMETRYCOLLECTION(MULTIPOINT{a},LINESTRING{b},POLYGON({c}),POINT EMPTY)"),
    ])
}

fn random_pair(random: &mut Random, numbers: &[&str]) -> String {
    format!(
        "(values ('{}'::geometry, '{}'::geometry)) v(a, b)",
        scribble(random, numbers),
        scribble(random, numbers)
    )
}

#[test]
fn overlays_of_invalid_polygons_are_valid_and_add_up() {
    with_postgis(|client| {
        let mut random = Random(1);
        for _ in 0..100 {
            let query = format!(
                "select st_isvalid(st_union(a, b)) and st_isvalid(st_buffer(a, 0.3))
                    and abs(st_area(st_union(a, b)) - st_area(st_intersection(a, b)) - st_area(st_symdifference(a, b))) < 1e-6 from {}",
                random_pair(&mut random, &["0", "1", "2", "3", "4"])
            );
            assert_eq!(client.rows(&query), ["t"], "{query}");
        }
    });
}

#[test]
fn extreme_coordinates_give_a_result_or_a_range_error() {
    const NUMBERS: &[&[&str]] = &[
        &["0", "-0", "1"],
        &["0.1", "0.2", "0.3", "0.30000000000000004", "0.4"],
        &["1e15", "1000000000000000.1", "1000000000000000.4"],
        &["0", "5e-324", "1e-300", "-1e-160"],
        &["0", "1e-70", "1", "1e70", "-1e70"],
        &["0", "1.7e308", "-1.7e308"],
    ];
    with_postgis(|client| {
        let mut random = Random(2);
        for numbers in NUMBERS.iter().cycle().take(60) {
            let (pair, number) = (
                random_pair(&mut random, numbers),
                random.pick(&["1", "-1", "1e-70", "1e70", "NaN", "Infinity"]),
            );
            for calls in [
                "st_relate(a, b), st_distance(a, b), st_isvalid(a)",
                "st_intersection(a, b), st_symdifference(a, b)",
                "st_centroid(a), st_pointonsurface(a), st_convexhull(a)",
                &format!("st_simplify(a, '{number}'), st_buffer(a, '{number}')"),
            ] {
                let query = format!("select {calls} from {pair}");
                if let Err(error) = client.try_rows(&query) {
                    assert_eq!(error.code(), "22003", "{query}: {error}");
                }
            }
        }
    });
}

#[test]
fn refuses_excessive_and_unsupported_calls() {
    with_postgis(|client| {
        for (call, code, name) in [
            ("st_buffer(st_point(0, 0), 1, 2000000000)", "54000", "too complex"),
            (
                "st_relate(st_collect(st_point(n, 0)), st_collect(st_point(n, 1))) from generate_series(1, 15000) n",
                "54000",
                "too complex",
            ),
            ("st_buffer('LINESTRING(0 0,100 100)'::geometry, 1e-9)", "22003", "too small"),
            ("st_voronoipolygons(st_point(0, 0))", "0A000", "st_voronoipolygons"),
            ("st_union(st_point(0, 0), st_point(0, 0), 0.1)", "0A000", "st_union"),
            ("st_buffer(st_point(0, 0), 1, 'side=left')", "0A000", "side=left"),
            ("st_buffer(st_point(0, 0)::geography, 1)", "0A000", "st_buffer"),
            ("st_distance('LINESTRING(0 0,1 1)'::geography, 'POINT(0 0)')", "0A000", "st_distance"),
            ("st_transform(st_point(2, 48, 4326), 6871)", "0A000", "6871"),
            ("st_transform(st_point(2, 48, 4326), 4807)", "0A000", "4807"),
            ("st_transform(st_point(2, 48, 4326), 5513)", "0A000", "5513"),
            ("st_transform('SRID=4267;POINT(-100 40)', 4326)", "0A000", "4267"),
        ] {
            let error = client.try_rows(&format!("select {call}")).expect_err(call);
            assert!(error.code() == code && error.to_string().contains(name), "{call}: {error}");
        }
    });
}

#[test]
fn a_mixed_collection_relates_as_the_union_of_its_members() {
    with_postgis(|client| {
        let mixed = "GEOMETRYCOLLECTION(POLYGON((6 1,0 6,0 4,6 1)),POINT(1 2),LINESTRING(1 4,-2 4))";
        for (other, matrix) in [
            ("LINESTRING(1 2,0 4)", "FF100F212"),
            ("LINESTRING(-1 0,-1 9)", "0F1FF0212"),
            ("LINESTRING(-2 4,0 4)", "1FFF0F212"),
            ("POINT(1 4)", "0FFFFF212"),
            ("POLYGON((1 2,0 0,2 0,1 2))", "FF20F1212"),
            (mixed, "2FFF1FFF2"),
        ] {
            assert_eq!(
                client.rows(&format!("select st_relate('{other}'::geometry, '{mixed}')")),
                [matrix],
                "{other}"
            );
        }
    });
}

#[test]
fn a_union_absorbs_a_line_along_one_of_two_overlapping_polygons() {
    with_postgis(|client| {
        let members = "('POLYGON((1 1,1 0,5 3,4 4,5 6,2 6,1 1))'), ('POLYGON((2 1,6 1,1 4,2 1))'), ('LINESTRING(1 4,6 1,0 3,4 6)')";
        let length = format!(
            "select round(st_length(st_union(g::geometry))::numeric, 4) from (values {members}) v(g)"
        );
        assert_eq!(client.rows(&length), ["3.2942"]);
    });
}
