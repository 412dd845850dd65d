//! Hypertables: their chunks, and compression against a plain table with the same rows.

use super::{Client, Random, with_client};

const COMPRESS: &str = "SELECT count(compress_chunk(c)) FROM show_chunks('hyper') c";
const COMPRESSED_ROWS: &str = "SELECT compressed_rows FROM hypertable_compression_stats('hyper')";

/// Runs a statement with `hyper` and with `twin` in place of `@`. Returns whether both succeed.
#[track_caller]
fn on_both(client: &mut Client, statement: &str) -> bool {
    let [hyper, twin] = ["hyper", "twin"].map(|table| {
        let mut rows =
            client.try_rows(&statement.replace('@', table)).map_err(|error| error.code().to_string())?;
        if !statement.contains("ORDER BY") {
            rows.sort();
        }
        Ok::<_, String>(rows)
    });
    assert_eq!(hyper, twin, "{statement}");
    assert!(twin.as_ref().err().is_none_or(|code| code.starts_with("23")), "{statement}: {twin:?}");
    twin.is_ok()
}

fn create_both(client: &mut Client, constraints: &str, segments: &str) {
    on_both(client, &format!("CREATE TABLE @ (t int NOT NULL, s int, tag text, v numeric {constraints})"));
    on_both(
        client,
        "INSERT INTO @ SELECT t, s, nullif(s % 3, 0), t * 0.5 FROM generate_series(-20, 39, 2) t, generate_series(0, 3) s",
    );
    client.rows("SELECT create_hypertable('hyper', by_range('t', 20), migrate_data => true)");
    client.rows(&format!(
        "ALTER TABLE hyper SET (timescaledb.compress, timescaledb.compress_segmentby = '{segments}')"
    ));
    client.rows(COMPRESS);
    assert_eq!(client.rows(COMPRESSED_ROWS), ["120"]);
}

fn random_statement(random: &mut Random, is_unique: bool) -> String {
    let (t, s) = (random.below(60) as i64 - 20, random.below(4));
    let filter = random.pick(&[
        format!("t = {t} AND s = {s}"),
        format!("t BETWEEN {t} AND {t} + 9"),
        format!("t > {t} AND s IN ({s}, 1)"),
        format!("t < {t} AND tag IS NULL"),
        format!("tag = '{s}' AND s = ANY (ARRAY[{s}, 2]::int8[])"),
        format!("t IN ({t}, 4, NULL) OR v = {s}"),
        format!("s = {s} AND (t, s) >= ({t}, 2)"),
        format!("t = (SELECT max(t) FROM @ WHERE t < {t})"),
    ]);
    let insert = format!("INSERT INTO @ AS old VALUES ({t}, {s}, '1', 1.50), ({t} + 2, {s}, NULL, NULL)");
    match random.below(14) {
        0 => insert,
        1 => format!("{insert} ON CONFLICT DO NOTHING RETURNING *"),
        2 if is_unique => format!("{insert} ON CONFLICT (s, t) DO UPDATE SET v = old.v + 1 RETURNING *"),
        3 => format!("UPDATE @ SET v = v + 1, tag = '{s}' WHERE {filter} RETURNING *"),
        4 => format!("UPDATE @ SET t = t + {s} WHERE t = {t} RETURNING *"),
        5 => format!("DELETE FROM @ WHERE ({filter}) AND t % 5 = 0 RETURNING *"),
        6 => format!("SELECT * FROM @ WHERE {filter} FOR UPDATE"),
        7 => {
            format!("UPDATE @ a SET v = (SELECT count(*) FROM @ b WHERE b.s = a.s) WHERE t = {t} RETURNING *")
        }
        8 => format!(
            "MERGE INTO @ USING (VALUES ({t}), (41)) new (at) ON t = at AND s = {s} \
             WHEN MATCHED THEN UPDATE SET v = 7 WHEN NOT MATCHED THEN INSERT VALUES (at, {s})"
        ),
        9 => format!("SELECT t FROM @ WHERE {filter} ORDER BY t {} LIMIT 30", random.pick(&["ASC", "DESC"])),
        10 => format!("SELECT s FROM @ ORDER BY t DESC, s LIMIT {t} + 20"),
        11 => format!("SELECT min(t), max(t) FROM @ WHERE {filter}"),
        12 => format!("SELECT * FROM (VALUES ({t}, {s}), (0, 0)) keys (t, s) JOIN @ USING (t, s)"),
        _ => format!("SELECT * FROM @ WHERE {filter}"),
    }
}

fn equals_its_twin(seed: u64, constraints: &str, segments: &str) {
    with_client(|client| {
        create_both(client, constraints, segments);
        on_both(client, "CREATE INDEX ON @ (s, t DESC)");
        let mut random = Random(seed);
        for round in 0..200 {
            let function = random.pick(&["compress", "compress", "compress", "decompress"]);
            if round % 2 == 0 {
                client.rows(&format!(
                    "SELECT {function}_chunk(c) FROM show_chunks('hyper', {}) c",
                    random.below(80)
                ));
            }
            on_both(client, &random_statement(&mut random, !constraints.is_empty()));
            if round % 10 == 9 {
                on_both(client, "SELECT * FROM @");
            }
        }
    });
}

#[test]
fn random_statements_without_a_key() {
    equals_its_twin(1, "", "tag, s");
}

#[test]
fn random_statements_with_the_series_first() {
    equals_its_twin(2, ", PRIMARY KEY (s, t)", "s");
}

#[test]
fn random_statements_without_segments() {
    equals_its_twin(3, ", PRIMARY KEY (t, s)", "");
}

#[test]
fn random_statements_with_segments_outside_the_unique_key() {
    equals_its_twin(4, ", UNIQUE (s, t)", "tag");
}

#[test]
fn long_series_fill_batches_and_are_read_in_order() {
    with_client(|client| {
        client.execute(
            "CREATE TABLE hyper (t int, s int);
             SELECT create_hypertable('hyper', 't');
             ALTER TABLE hyper SET (timescaledb.compress, timescaledb.compress_segmentby = s, timescaledb.compress_orderby = 't DESC');
             CREATE TABLE twin (LIKE hyper);",
        );
        on_both(client, "INSERT INTO @ SELECT n / 5, n % 2 FROM generate_series(1, 5000) n");
        client.rows(COMPRESS);
        assert_eq!(client.rows("SELECT batches FROM chunk_compression_stats('hyper')"), ["6"]);
        on_both(client, "UPDATE @ SET s = 2 WHERE t = 500 AND s = 0");
        assert_eq!(client.rows(COMPRESSED_ROWS), ["4000"]);

        for order in ["t", "t DESC"] {
            let query = format!("SELECT t FROM @ ORDER BY {order} LIMIT (SELECT 4500)");
            assert!(
                !client.rows(&format!("EXPLAIN {}", query.replace('@', "hyper"))).concat().contains("Sort")
            );
            on_both(client, &query);
        }
    });
}

#[test]
fn schema_changes_see_compressed_rows() {
    with_client(|client| {
        client.execute("CREATE TABLE parents (s int PRIMARY KEY);\nCREATE DOMAIN amount AS int;");
        create_both(client, "", "s");
        for (change, succeeds) in [
            ("ADD CHECK (v < 10)", false),
            ("ALTER tag SET NOT NULL", false),
            ("ADD FOREIGN KEY (s) REFERENCES parents", false),
            ("ADD PRIMARY KEY (t)", false),
            ("ADD required int NOT NULL", false),
            ("ADD extra amount DEFAULT 5", true),
            ("ADD twice int GENERATED ALWAYS AS (2 * t) STORED", true),
            ("DROP twice", true),
            ("ALTER v TYPE float4", true),
            ("ALTER s TYPE bigint", true),
            ("ADD PRIMARY KEY (s, t)", true),
            ("DROP CONSTRAINT @_pkey", true),
            ("RENAME tag TO label", true),
        ] {
            assert_eq!(on_both(client, &format!("ALTER TABLE @ {change}")), succeeds, "{change}");
            on_both(client, "UPDATE @ SET v = v + 1 WHERE t = 2");
            client.rows(COMPRESS);
            on_both(client, "SELECT * FROM @");
        }

        client.execute("DROP TABLE twin;\nANALYZE hyper;");
        assert_eq!(client.rows("SELECT reltuples FROM pg_class WHERE relname = 'hyper'"), ["120"]);
        assert_eq!(client.error("ALTER DOMAIN amount ADD CHECK (VALUE > 5)"), "23514");
        for options in ["SET (timescaledb.compress_segmentby = label)", "SET (timescaledb.compress = false)"]
        {
            client.execute(&format!("{COMPRESS};\nALTER TABLE hyper {options};"));
            assert_eq!(client.rows("SELECT count(*) FROM hyper WHERE label = '1'"), ["30"]);
        }
        client
            .execute(&format!("ALTER TABLE hyper SET (timescaledb.compress);\n{COMPRESS};\nTRUNCATE hyper;"));
        assert_eq!(client.rows("SELECT count(*) FROM hyper"), ["0"]);
    });
}

#[test]
fn foreign_keys_and_triggers_see_only_logical_changes() {
    with_client(|client| {
        client.execute(
            "CREATE TABLE parents (s int PRIMARY KEY);\nINSERT INTO parents SELECT generate_series(0, 3);",
        );
        create_both(
            client,
            ", FOREIGN KEY (s) REFERENCES parents ON DELETE CASCADE INITIALLY DEFERRED",
            "tag",
        );
        client.execute(
            "DROP TABLE twin;
             CREATE TABLE fired (operation text);
             CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO fired VALUES (TG_OP); RETURN NULL; END $$;
             CREATE TRIGGER note AFTER INSERT OR UPDATE OR DELETE ON hyper FOR EACH ROW EXECUTE FUNCTION note();",
        );
        assert_eq!(client.error("UPDATE parents SET s = 9 WHERE s = 1"), "23503");
        client.execute(&format!("BEGIN;\nINSERT INTO hyper VALUES (1, 9);\n{COMPRESS};"));
        assert_eq!(client.error("COMMIT"), "23503");

        client.execute(&format!(
            "DELETE FROM parents WHERE s = 0;\n{COMPRESS};\nSELECT drop_chunks('hyper', 0);"
        ));
        assert_eq!(client.rows("SELECT operation, count(*) FROM fired GROUP BY 1"), ["DELETE|30"]);
        assert_eq!(client.rows("SELECT count(*) FROM hyper"), ["60"]);
    });
}

#[test]
fn values_of_all_kinds_survive_compression() {
    with_client(|client| {
        client.execute("CREATE TYPE mood AS ENUM ('low', 'high');\nCREATE TYPE pair AS (a int, b text);");
        on_both(
            client,
            "CREATE TABLE @ AS SELECT date '1999-12-01' + n AS t, n % 2 = 0 AS flag, round(n, n % 3) AS scaled, 1e30 * n AS long, \
             (ARRAY['NaN', '-0', '-Infinity', NULL, '0.1'])[n % 5 + 1]::float4 AS odd, n / 7.0::float8 AS fraction, \
             md5(n::text)::uuid AS id, n::char(4) AS padded, jsonb_build_object('n', n) AS document, ARRAY[n, NULL] AS list, \
             'high'::mood, ROW(n, NULL)::pair, n * interval '1 mon 1 s' AS span, time '1:00' + n * interval '1 s' AS clock, \
             int4range(0, n), 'NaN'::numeric AS nan, NULL::text AS nothing, '' AS blank FROM generate_series(1, 60) n",
        );
        client.execute(
            "SELECT create_hypertable('hyper', 't', migrate_data => true, chunk_time_interval => interval '1 year');
             ALTER TABLE hyper SET (timescaledb.compress, timescaledb.compress_segmentby = 'mood, flag');",
        );
        client.rows(COMPRESS);
        assert_eq!(client.rows(COMPRESSED_ROWS), ["60"]);
        on_both(client, "SELECT * FROM @");
        on_both(
            client,
            "SELECT * FROM @ WHERE NOT flag AND mood = 'high' AND t > timestamptz '2000-01-01 12:00'",
        );
    });
}

#[test]
fn chunks_keep_their_bounds_and_are_dropped_whole() {
    with_client(|client| {
        client.execute(
            "CREATE EXTENSION timescaledb;
             CREATE TABLE hyper (t timestamptz, s int, PRIMARY KEY (s, t));
             SELECT create_hypertable('hyper', by_range('t'));
             INSERT INTO hyper SELECT t, s FROM generate_series(timestamptz '2024-01-01', '2024-01-12', '2 h') t, generate_series(1, 3) s;
             SELECT set_chunk_time_interval('hyper', interval '10 days');
             INSERT INTO hyper VALUES ('2024-01-19', 1), ('2024-02-01', 2), ('infinity', 3);
             ALTER TABLE hyper SET (timescaledb.compress);
             SELECT compress_chunk(show_chunks('hyper', older_than => '2024-01-04'));",
        );
        let chunks =
            "SELECT range_start::date, range_end::date, is_compressed FROM timescaledb_information.chunks";
        let all = [
            "2023-12-28|2024-01-04|t",
            "2024-01-04|2024-01-11|f",
            "2024-01-11|2024-01-18|f",
            "2024-01-18|2024-01-28|f",
            "2024-01-28|2024-02-07|f",
            "infinity|infinity|f",
        ];
        assert_eq!(client.rows(chunks), all);
        assert_eq!(
            client.rows("SELECT num_chunks, compression_enabled FROM timescaledb_information.hypertables"),
            ["6|t"]
        );

        client.execute("BEGIN;\nSELECT drop_chunks('hyper', newer_than => date '2000-01-01');");
        assert_eq!(client.rows("SELECT count(*) FROM hyper"), ["0"]);
        client.execute("ROLLBACK;\nINSERT INTO hyper VALUES ('2023-12-28', 9);");
        assert_eq!(client.rows("SELECT drop_chunks('hyper', timestamptz '2024-01-17')").len(), 2);
        assert_eq!(client.rows(chunks), all[2..]);
        assert_eq!(client.rows("SELECT min(t)::date, count(*) FROM hyper"), ["2024-01-11|42"]);
    });
}

#[test]
fn unsupported_definitions_are_refused() {
    with_client(|client| {
        create_both(client, ", UNIQUE (t, s)", "tag");
        for (statement, state) in [
            ("SELECT create_hypertable('hyper', 't')", "TS110"),
            ("SELECT create_hypertable('twin', 't')", "0A000"),
            ("SELECT create_hypertable('twin', 'tag')", "22023"),
            ("SELECT create_hypertable('twin', 't', 's', 4)", "0A000"),
            ("SELECT create_hypertable('twin', by_range('t', 0))", "22023"),
            ("SELECT create_hypertable('twin', by_range('t', interval '1 day'))", "22023"),
            ("SELECT add_dimension('hyper', by_hash('s', 4))", "0A000"),
            ("SELECT show_chunks('twin')", "TS001"),
            ("SELECT drop_chunks('hyper')", "22023"),
            ("SELECT drop_chunks('hyper', interval '1 day')", "22023"),
            ("SELECT compress_chunk('hyper')", "42P01"),
            ("SELECT compress_chunk(c, false) FROM show_chunks('hyper') c", "42710"),
            ("ALTER TABLE twin SET (timescaledb.compress)", "TS001"),
            ("ALTER TABLE hyper SET (timescaledb.compress_orderby = 't,')", "22023"),
            ("ALTER TABLE hyper SET (timescaledb.compress_orderby = tag)", "22023"),
            ("ALTER TABLE hyper SET (timescaledb.compress_chunk_time_interval = 1)", "0A000"),
            ("ALTER TABLE hyper DROP t", "0A000"),
            ("ALTER TABLE hyper DROP tag", "0A000"),
            ("ALTER TABLE hyper ALTER t TYPE text", "0A000"),
            ("ALTER TABLE hyper INHERIT twin", "0A000"),
            ("ALTER TABLE twin ADD FOREIGN KEY (t, s) REFERENCES hyper (t, s) NOT VALID", "0A000"),
            ("CREATE TABLE child () INHERITS (hyper)", "0A000"),
            ("CREATE UNIQUE INDEX ON hyper (s)", "TS103"),
            ("CREATE UNIQUE INDEX ON hyper (t, v)", "0A000"),
            ("CREATE INDEX ON hyper (lower(tag))", "0A000"),
        ] {
            assert_eq!(client.error(statement), state, "{statement}");
        }
        assert_eq!(
            client.rows("SELECT created FROM create_hypertable('hyper', 't', if_not_exists => true)"),
            ["f"]
        );

        let (mut random, words) =
            (Random(5), ["t", "\"v\"", ",", "desc", "nulls", "last", "(", "\"", "é", "/*"]);
        for _ in 0..200 {
            let order = (0..random.below(5)).map(|_| random.pick(&words)).collect::<Vec<_>>().join(" ");
            let result =
                client.try_rows(&format!("ALTER TABLE hyper SET (timescaledb.compress_orderby = '{order}')"));
            assert!(result.err().is_none_or(|error| ["22023", "42703"].contains(&error.state())), "{order}");
        }
    });
}

#[test]
fn bulk_inserts_are_checked_and_invalidate_aggregates() {
    with_client(|client| {
        create_both(client, "", "s");
        client.rows("CREATE MATERIALIZED VIEW counts WITH (timescaledb.continuous) AS SELECT time_bucket(10, t), count(*) FROM hyper GROUP BY 1");
        let insert = |rows| {
            format!(
                "INSERT INTO @ (s, t) VALUES {}",
                (0..rows).map(|n| format!("({n}, -{})", n % 50)).collect::<Vec<_>>().join(",")
            )
        };
        assert!(on_both(client, &insert(1100)));
        assert!(!on_both(client, &format!("{}, (1, NULL)", insert(100))));
        on_both(client, &format!("WITH new AS ({}) SELECT count(*) FROM @", insert(100)));
        on_both(client, "SELECT * FROM @");

        client.rows("CALL refresh_continuous_aggregate('counts', NULL, NULL)");
        assert_eq!(client.rows("SELECT sum(count) FROM counts"), ["1320"]);
    });
}

#[test]
fn other_functions_of_the_extension_are_refused_by_name() {
    with_client(|client| {
        assert_eq!(client.error("SELECT histogram(1, 0, 9, 3)"), "42883");
        client.rows("CREATE EXTENSION timescaledb");
        for call in ["histogram(1, 0, 9, 3)", "hypertable_size('t')", "* FROM chunks_detailed_size('t')"] {
            assert_eq!(client.error(&format!("SELECT {call}")), "0A000", "{call}");
        }
        client.rows("CREATE FUNCTION histogram(n int) RETURNS int RETURN n");
        assert_eq!(client.rows("SELECT histogram(7)"), ["7"]);
    });
}
