//! Continuous aggregates against their plain queries.

use super::{Client, Random, with_client};
use std::sync::Arc;

const TENS: &str = "SELECT time_bucket(10, t) AS b, s, sum(v) AS total, count(*) AS n FROM m GROUP BY 1, 2";

fn set_up(client: &mut Client) {
    client.execute(&format!(
        "CREATE TABLE sensors (s int PRIMARY KEY);
        INSERT INTO sensors VALUES (0), (1), (2);
        CREATE TABLE m (s int REFERENCES sensors ON DELETE CASCADE, t int, v int, PRIMARY KEY (s, t));
        SELECT create_hypertable('m', 't', chunk_time_interval => 25);
        INSERT INTO m SELECT t % 3, t, t FROM generate_series(0, 99) AS t;
        CREATE MATERIALIZED VIEW tens WITH (timescaledb.continuous) AS {TENS};"
    ));
}

fn refresh(client: &mut Client, view: &str, window: &str) {
    client.rows(&format!("CALL refresh_continuous_aggregate('{view}', {window})"));
}

fn sorted(client: &mut Client, query: &str, condition: &str) -> Vec<String> {
    client.rows(&format!("SELECT * FROM ({query}) AS q WHERE {condition} ORDER BY 1, 2"))
}

#[track_caller]
fn assert_current(client: &mut Client, condition: &str) {
    assert_eq!(sorted(client, "TABLE tens", condition), sorted(client, TENS, condition));
}

fn random_change(round: usize, random: &mut Random) -> String {
    let (s, t) = (random.below(3), random.below(200) as i64 - 50);
    let upsert = format!(
        "INSERT INTO m SELECT {s}, t, 1 FROM generate_series({t}, {t} + 40, 13) AS t ON CONFLICT (s, t) DO UPDATE SET v = m.v + 1;"
    );
    match round % 16 {
        0 => "TRUNCATE m;".to_owned(),
        1 => format!("DELETE FROM sensors WHERE s = {s};\nINSERT INTO sensors VALUES ({s});"),
        2 => format!("BEGIN;\nSAVEPOINT a;\n{upsert}\nROLLBACK TO a;\n{upsert}\nCOMMIT;"),
        3..=5 => format!("DELETE FROM m WHERE t BETWEEN {t} AND {t} + 12;"),
        6..=8 => format!(
            "UPDATE m SET t = t - 31 WHERE t BETWEEN {t} AND {t} + 9 AND t - 31 NOT IN (SELECT t FROM m);"
        ),
        _ => upsert,
    }
}

#[test]
fn refreshes_follow_random_changes() {
    with_client(|client| {
        set_up(client);
        client.rows("CREATE INDEX ON tens ((total + 1))");
        client.rows("CREATE MATERIALIZED VIEW fifties (b, total) WITH (timescaledb.continuous) AS SELECT time_bucket(50, b), sum(total) FROM tens GROUP BY 1");
        let mut random = Random(51);
        for round in 0..32 {
            client.execute(&random_change(round * 7 + 5, &mut random));
            let start = random.below(150) as i64 - 50;
            let inside = format!("b >= {start} AND b + 10 <= {start} + 45");
            let outside = |client: &mut Client| sorted(client, "TABLE tens", &format!("NOT ({inside})"));
            let before = outside(client);
            refresh(client, "tens", &format!("{start}, {start} + 45"));
            assert_current(client, &inside);
            assert_eq!(outside(client), before);

            if round % 4 == 3 {
                refresh(client, "tens", "NULL, NULL");
                refresh(client, "fifties", "NULL, NULL");
                assert_current(client, "true");
                let plain = "SELECT time_bucket(50, t), sum(v) FROM m GROUP BY 1";
                assert_eq!(sorted(client, "TABLE fifties", "true"), sorted(client, plain, "true"));
            }
        }
    });
}

#[test]
fn large_refresh_runs_in_batches() {
    with_client(|client| {
        *client = Client::new(Arc::new(crate::harness::shared(1 << 20)));
        set_up(client);
        let totals = |client: &mut Client, query| {
            client.rows(&format!("SELECT count(*), sum(b * total) FROM ({query}) AS q"))
        };
        for change in [
            "INSERT INTO m SELECT t % 3, t * 4, t FROM generate_series(100, 3000) AS t",
            "DELETE FROM m WHERE t % 7 = 0",
            "TRUNCATE m",
        ] {
            client.rows(change);
            refresh(client, "tens", "NULL, NULL");
            assert_eq!(totals(client, "TABLE tens"), totals(client, TENS));
        }
    });
}

#[test]
fn retention_keeps_materialized_buckets() {
    with_client(|client| {
        set_up(client);
        let before = sorted(client, "TABLE tens", "b < 30");
        client.rows("SELECT drop_chunks('m', older_than => 25)");
        client.rows("INSERT INTO m VALUES (0, 1, 5), (0, 28, 5), (0, 31, 5)");
        refresh(client, "tens", "NULL, NULL");
        assert_eq!(sorted(client, "TABLE tens", "b < 30"), before);
        assert_current(client, "b >= 30");

        let before = sorted(client, "TABLE tens", "true");
        client.rows("ALTER MATERIALIZED VIEW tens SET (timescaledb.materialized_only = false)");
        client.rows("SELECT drop_chunks('m', older_than => 1000)");
        assert_eq!(sorted(client, "TABLE tens", "true"), before);
        refresh(client, "tens", "NULL, NULL, force => true");
        assert_current(client, "true");
    });
}

#[test]
fn retention_does_not_freeze_unrefreshed_buckets() {
    with_client(|client| {
        set_up(client);
        client.rows("DROP MATERIALIZED VIEW tens");
        client.rows(&format!(
            "CREATE MATERIALIZED VIEW tens WITH (timescaledb.continuous) AS {TENS} WITH NO DATA"
        ));
        refresh(client, "tens", "50, NULL");
        client.rows("SELECT drop_chunks('m', older_than => 25)");
        refresh(client, "tens", "NULL, NULL");
        assert_current(client, "true");
    });
}

#[test]
fn refreshed_open_bucket_shows_new_rows() {
    with_client(|client| {
        set_up(client);
        client.rows("INSERT INTO m VALUES (1, 99, 5), (1, 500, 5)");
        assert_ne!(sorted(client, "TABLE tens", "true"), sorted(client, TENS, "true"));
        client.rows("ALTER MATERIALIZED VIEW tens SET (timescaledb.materialized_only = false)");
        assert_current(client, "true");
    });
}

#[test]
fn definition_follows_renames_and_drops() {
    with_client(|client| {
        set_up(client);
        client.execute(
            "CREATE EXTENSION timescaledb;
            ALTER TABLE m RENAME t TO moment;
            ALTER TABLE m RENAME TO raw;
            ALTER MATERIALIZED VIEW tens RENAME b TO bucket;
            DELETE FROM raw WHERE moment >= 20;",
        );
        refresh(client, "tens", "NULL, NULL");
        assert_eq!(client.rows("SELECT max(bucket) FROM tens"), ["10"]);
        let listed = "SELECT hypertable_name, view_name FROM timescaledb_information.continuous_aggregates";
        assert_eq!(client.rows(listed), ["raw|tens"]);
        assert_eq!(client.error("DROP TABLE raw"), "2BP01");
        client.execute("BEGIN;\nDELETE FROM raw;\nDROP MATERIALIZED VIEW tens;\nINSERT INTO raw VALUES (0, 0, 0);\nCOMMIT;");
        assert!(client.rows(listed).is_empty());
    });
}

#[test]
fn unsupported_uses_are_refused() {
    with_client(|client| {
        set_up(client);
        for query in [
            "time_bucket(10, v) FROM m GROUP BY 1",
            "time_bucket(v, t) FROM m GROUP BY 1",
            "time_bucket(10, s) FROM sensors GROUP BY 1",
            "time_bucket(15, b) FROM tens GROUP BY 1",
            "count(*) FROM m GROUP BY time_bucket(10, t)",
            "time_bucket(10, t) FROM m JOIN sensors USING (s) GROUP BY 1",
            "time_bucket(10, t) FROM m WHERE s IN (TABLE sensors) GROUP BY 1",
            "time_bucket(10, t), max(now()) FROM m GROUP BY 1",
            "time_bucket(10, t), rank() OVER () FROM m GROUP BY 1",
            "time_bucket(10, t) FROM m GROUP BY ROLLUP (1)",
            "time_bucket(10, t) FROM m GROUP BY 1 LIMIT 1",
        ] {
            let create =
                format!("CREATE MATERIALIZED VIEW bad WITH (timescaledb.continuous) AS SELECT {query}");
            assert_eq!(client.error(&create), "0A000", "{query}");
        }
        assert_eq!(client.error("REFRESH MATERIALIZED VIEW tens"), "0A000");
        assert_eq!(client.error("DELETE FROM tens"), "42809");
        assert_eq!(client.error("CALL refresh_continuous_aggregate('tens', 1, 19)"), "22023");
        assert_eq!(client.error("CALL refresh_continuous_aggregate('m', NULL, NULL)"), "22023");
        client.rows("BEGIN");
        assert_eq!(client.error("CALL refresh_continuous_aggregate('tens', NULL, NULL)"), "25001");
    });
}
