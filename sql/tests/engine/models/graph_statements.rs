//! Property graphs as catalog objects, and the limits of `GRAPH_TABLE`.

use super::{Client, Random, with_client};

const SCHEMA: &str = "
CREATE TABLE v (id int PRIMARY KEY, name text, secret int);
CREATE TABLE e (s int, d int, w int, PRIMARY KEY (s, d));
INSERT INTO v VALUES (1, 'a', 10), (2, 'b', 20), (3, 'c', 30), (4, 'd', 40);
INSERT INTO e VALUES (1, 2, 1), (2, 3, 2), (3, 4, 3), (4, 1, 4);
CREATE PROPERTY GRAPH g VERTEX TABLES (v) EDGE TABLES (e SOURCE KEY (s) REFERENCES v (id) DESTINATION KEY (d) REFERENCES v (id));
";

const REACHED: &str = "SELECT * FROM GRAPH_TABLE (g MATCH (a IS % WHERE a.id = 1)-[x IS e|!e]->{1,3}(b) COLUMNS (b.name, sum(x.w))) ORDER BY 1";
const ALL: [&str; 3] = ["b|1", "c|3", "d|6"];

fn with_graph(test: impl FnOnce(&mut Client) + Send) {
    with_client(|client| {
        client.execute(SCHEMA);
        test(client);
    });
}

/// Each line has a SQLSTATE, and a text that replaces `{}` in the template.
#[track_caller]
fn assert_errors(client: &mut Client, template: &str, cases: &str) {
    let mut wrong = Vec::new();
    for (state, text) in cases.lines().filter_map(|line| line.trim().split_once(' ')) {
        let result = client.try_rows(&template.replace("{}", text));
        if !result.as_ref().is_err_and(|error| error.state() == state) {
            wrong.push(format!("{text}: {result:?}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn graphs_and_their_views_follow_renames() {
    with_graph(|client| {
        client.rows(&format!("CREATE VIEW reached AS {REACHED}"));
        for change in [
            "ALTER TABLE v RENAME name TO title",
            "ALTER TABLE v RENAME secret TO name",
            "ALTER TABLE e RENAME s TO source",
            "ALTER TABLE v RENAME TO u",
            "CREATE SCHEMA other",
            "ALTER TABLE e SET SCHEMA other",
            "ALTER PROPERTY GRAPH g ALTER VERTEX TABLE v ALTER LABEL v ADD PROPERTIES (name + 1 AS more)",
            "ALTER PROPERTY GRAPH g RENAME TO h",
            "ALTER PROPERTY GRAPH h SET SCHEMA other",
            "ALTER SCHEMA other RENAME TO last",
            "DROP INDEX last.e_d_s_idx",
        ] {
            client.rows(change);
            assert_eq!(client.rows("TABLE reached"), ALL, "{change}");
        }
        assert_eq!(
            client.rows(
                "SELECT * FROM GRAPH_TABLE (last.h MATCH (a WHERE a.id = 1)<-{2}(b) COLUMNS (b.name, b.more))"
            ),
            ["c|31"]
        );
        let components =
            "SELECT edge_end, edge_table_column_name FROM information_schema.pg_edge_table_components";
        assert_eq!(client.rows(components), ["SOURCE|source", "DESTINATION|d"]);
        assert_eq!(
            client.rows("SELECT table_schema, table_name FROM information_schema.pg_element_tables"),
            ["public|u", "last|e"]
        );

        client.rows("DROP TABLE u CASCADE");
        assert!(client.rows("TABLE information_schema.property_graphs").is_empty());
        assert_eq!(client.error("TABLE reached"), "42P01");
    });
}

#[test]
fn element_tables_and_labels_can_be_added_and_dropped() {
    with_graph(|client| {
        client.execute(
            "CREATE TABLE city (code text PRIMARY KEY);
            CREATE TABLE lives (id int PRIMARY KEY REFERENCES v, code text REFERENCES city);
            INSERT INTO city VALUES ('x');
            INSERT INTO lives VALUES (2, 'x');
            ALTER PROPERTY GRAPH g ADD VERTEX TABLES (city) ADD EDGE TABLES (lives SOURCE v DESTINATION city NO PROPERTIES);
            ALTER PROPERTY GRAPH g ALTER VERTEX TABLE city ADD LABEL place PROPERTIES (upper(code) AS name);
            ALTER PROPERTY GRAPH g ALTER VERTEX TABLE city DROP LABEL city;
            ALTER PROPERTY GRAPH g ALTER VERTEX TABLE v ALTER LABEL v DROP PROPERTIES (secret);
            ALTER TABLE v DROP secret;\n",
        );
        let neighbours =
            "SELECT * FROM GRAPH_TABLE (g MATCH (a WHERE a.id = 2)->(b) COLUMNS (b.name, b.id)) ORDER BY 1";
        assert_eq!(client.rows(neighbours), ["X|NULL", "c|3"]);
        assert_eq!(
            client.rows("SELECT indexname FROM pg_indexes WHERE indexname ~ 'idx' ORDER BY 1"),
            ["e_d_s_idx", "lives_code_id_idx"]
        );
        client
            .execute("ALTER PROPERTY GRAPH g DROP VERTEX TABLES (city) CASCADE;\nDROP TABLE lives, city;\n");
        assert_eq!(client.rows(neighbours), ["c|3"]);
    });
}

#[test]
fn invalid_definitions_and_uses_are_refused() {
    with_graph(|client| {
        client.rows(&format!("CREATE VIEW reached AS {REACHED}"));
        let uses = "
            2BP01 DROP TABLE e
            2BP01 ALTER TABLE v DROP secret
            0A000 ALTER TABLE e ALTER s TYPE text
            2BP01 DROP PROPERTY GRAPH g
            2BP01 ALTER PROPERTY GRAPH g DROP VERTEX TABLES (v)
            2BP01 ALTER PROPERTY GRAPH g DROP EDGE TABLES (e)
            2BP01 ALTER PROPERTY GRAPH g ALTER VERTEX TABLE v ALTER LABEL v DROP PROPERTIES (name)
            2BP01 ALTER PROPERTY GRAPH g ADD VERTEX TABLES (reached KEY (name))
            42P17 ALTER PROPERTY GRAPH g ALTER VERTEX TABLE v DROP LABEL v
            0A000 DROP PROPERTY GRAPH g, h
            0A000 ALTER PROPERTY GRAPH g ALTER VERTEX TABLE v DROP LABEL v CASCADE
            42809 TABLE g
            42809 INSERT INTO g VALUES (1)
            42809 DROP VIEW g
            42809 DROP PROPERTY GRAPH reached
            42809 ALTER TABLE g RENAME id TO other
            42P07 CREATE OR REPLACE VIEW g AS SELECT 1
            42703 GRANT SELECT (id) ON g TO PUBLIC
            42809 SELECT * FROM GRAPH_TABLE (v MATCH () COLUMNS (1))";
        assert_errors(client, "{}", uses);
        let definitions = "
            42P07 (v, v)
            42P17 (reached)
            42703 (v KEY (none))
            42601 (v PROPERTIES (id + 1))
            42803 (v PROPERTIES (sum(id) AS p))
            0A000 (v PROPERTIES ((SELECT 1) AS p))
            42804 (v, e PROPERTIES (s AS name))
            42P17 (v LABEL l, e LABEL l)
            42P17 (v LABEL l LABEL m PROPERTIES (secret AS id))
            42P17 (v) EDGE TABLES (e SOURCE v DESTINATION v)
            42704 (v) EDGE TABLES (e SOURCE u DESTINATION v)
            42883 (v) EDGE TABLES (e SOURCE KEY (s) REFERENCES v (name) DESTINATION v)";
        assert_errors(client, "CREATE PROPERTY GRAPH h VERTEX TABLES {}", definitions);
    });
}

#[test]
fn invalid_and_unsupported_patterns_are_refused() {
    let cases = "
        0A000 (a:v)
        0A000 (a)-[x]->*(b)
        0A000 (a)->+(b)
        0A000 (a)->{1,}(b)
        0A000 ANY SHORTEST (a)->{1,3}(b)
        0A000 TRAIL (a)->(b)
        0A000 p = (a)->(b)
        0A000 (a)<-[x]->(b)
        0A000 (a)<->(b)
        0A000 ((a)->(b)){2}
        0A000 (a)->(b) WHERE a = b
        0A000 (a)-[x WHERE x.w > a.id]->{2}(b)
        0A000 (a)-[x]->{2}(b) WHERE count(DISTINCT x) = 2
        0A000 (a)-[x]->{2}(b) WHERE sum(x.w) FILTER (WHERE x.w > 1) = 2
        42803 (a)-[x]->{2}(b) WHERE x.w = 1
        42803 (a)-[x]->{2}(b) WHERE sum(x.w + a.id) = 1
        42803 (a)-[x]->{2}(b) WHERE (SELECT sum(x.w)) = 1
        42803 (a) WHERE count(*) = 1
        42809 (a)-[a]->(b)
        42704 (a IS e)
        42703 (a WHERE id = 1)
        42703 (a WHERE a.w = 1)
        42601 (a IS v + v)
        42601 (a)->{3,2}(b)
        54000 (a)->{9999999}(b)
        54001 ()-()-()-()-()-()-()-()-()-()-()-()";
    with_graph(|client| assert_errors(client, "SELECT * FROM GRAPH_TABLE (g MATCH {} COLUMNS (1))", cases));
}

#[test]
fn the_callers_privileges_and_policies_apply() {
    with_graph(|client| {
        client.rows("CREATE ROLE reader");
        let grants = ["ON PROPERTY GRAPH g", "(id, name) ON v", "ON e"];
        grants.iter().for_each(|grant| drop(client.rows(&format!("GRANT SELECT {grant} TO reader"))));
        for grant in grants {
            client.execute(&format!("REVOKE SELECT {grant} FROM reader;\nSET ROLE reader;\n"));
            assert_eq!(client.error(REACHED), "42501", "{grant}");
            client.execute(&format!("RESET ROLE;\nGRANT SELECT {grant} TO reader;\n"));
        }
        client.rows("SET ROLE reader");
        assert_eq!(client.rows(REACHED), ALL);
        let denied = "
            42501 SELECT * FROM GRAPH_TABLE (g MATCH (a WHERE a.secret = 10) COLUMNS (1))
            42501 ALTER PROPERTY GRAPH g DROP EDGE TABLES (e)
            42501 DROP PROPERTY GRAPH g";
        assert_errors(client, "{}", denied);

        // A hidden vertex or edge ends a walk, and no condition sees it.
        for (table, policy, condition) in [("v", "id <> 3", "true"), ("e", "w <> 2", "1 / (x.w - 2) < 9")] {
            client.execute(&format!(
                "RESET ROLE;\nBEGIN;\nALTER TABLE {table} ENABLE ROW LEVEL SECURITY;\nCREATE POLICY p ON {table} USING ({policy});\nSET ROLE reader;\n"
            ));
            assert_eq!(client.rows(&REACHED.replace(']', &format!(" WHERE {condition}]"))), ["b|1"]);
            client.rows("ROLLBACK");
        }
    });
}

#[test]
fn patterns_take_parameters_and_lateral_references() {
    with_graph(|client| {
        client.rows(
            "PREPARE p AS SELECT v.id, t.* FROM v LEFT JOIN GRAPH_TABLE (g MATCH (a WHERE a.id = v.id)-[x WHERE x.w < $1 + v.id]->{2}(b)
                WHERE EXISTS (SELECT FROM e WHERE e.s = b.id AND e.d <> v.id + 3) COLUMNS (b.id, array_agg(x.w * v.id))) t ON true ORDER BY 1",
        );
        assert_eq!(client.rows("EXECUTE p (2)"), ["1|NULL|NULL", "2|4|{4,6}", "3|1|{9,12}", "4|2|{16,4}"]);
        assert_eq!(client.rows("EXECUTE p (1)"), ["1|NULL|NULL", "2|NULL|NULL", "3|NULL|NULL", "4|2|{16,4}"]);
    });
}

/// The hub has more edges than one page. With statistics, the traversal changes from lookups to a scan.
#[test]
fn large_frontiers_count_each_edge_once() {
    with_graph(|client| {
        client.execute(
            "INSERT INTO v SELECT generate_series(5, 1204);
            INSERT INTO e SELECT 1, generate_series(5, 1204) UNION ALL SELECT generate_series(5, 1204), 4;\n",
        );
        for _ in 0..2 {
            let walks =
                "SELECT count(*) FROM GRAPH_TABLE (g MATCH (a WHERE a.id = 1)->{1,3}(b) COLUMNS (b.id))";
            assert_eq!(client.rows(walks), ["3603"]);
            client.rows("ANALYZE");
        }
    });
}

/// Enumerating the 2^60 walks would not end.
#[test]
fn consumers_that_ignore_duplicates_search_breadth_first() {
    with_graph(|client| {
        let from = "GRAPH_TABLE (g MATCH (a WHERE a.id = 1)-[x]-{1,60}(b) COLUMNS (b.id, count(x.s) AS hops, array_agg(x.w) AS path))";
        for (query, expected) in [
            ("SELECT count(DISTINCT id) FROM {}", "4"),
            ("SELECT min(hops), max(hops) FROM {} WHERE id = 2", "1|59"),
            ("SELECT path FROM {} WHERE id = 4 ORDER BY hops LIMIT 1", "{4}"),
            ("SELECT EXISTS (SELECT * FROM {} WHERE id = 2 AND hops = 60)", "f"),
            ("SELECT 5 NOT IN (SELECT id FROM {})", "t"),
            ("SELECT 5 EXCEPT SELECT id FROM {}", "5"),
        ] {
            let query = query.replace("{}", from);
            assert!(client.rows(&format!("EXPLAIN {query}")).concat().contains("breadth-first"), "{query}");
            assert_eq!(client.rows(&query), [expected]);
        }
    });
}

#[test]
fn mutated_statements_fail_cleanly() {
    let seeds = [
        "SELECT * FROM GRAPH_TABLE ( g MATCH ( a IS v | ! % WHERE a.id = 1 ) <- [ x IS e ] - { 0 , 2 } ( b ) -> ( ) , ( a ) COLUMNS ( count ( x ) , b.id AS c ) )",
        "ALTER PROPERTY GRAPH g ADD EDGE TABLES ( e AS f KEY ( s ) SOURCE KEY ( s ) REFERENCES v ( id ) DESTINATION KEY ( d ) REFERENCES v ( id ) LABEL l PROPERTIES ( w AS p ) )",
        "ALTER PROPERTY GRAPH g ALTER VERTEX TABLE v ALTER LABEL v DROP PROPERTIES ( name , id )",
    ];
    with_graph(|client| {
        let (mut random, mut accepted) = (Random(7), 0);
        for _ in 0..600 {
            let mut words = Vec::from_iter(random.pick(&seeds).split(' '));
            let (start, inserted) = (1 + random.below(words.len() - 1), random.pick(&words));
            words.splice(start..words.len().min(start + random.below(4)), [inserted].repeat(random.below(2)));
            client.rows("BEGIN");
            match client.try_rows(&words.join(" ")) {
                Ok(_) => accepted += 1,
                Err(error) => assert_ne!(error.state(), "XX000", "{words:?}"),
            }
            client.rows("ROLLBACK");
        }
        assert!(accepted > 40, "{accepted}");
    });
}
