//! The index advisor in one session. `tests/postgres/models/auto_index.py` tests it on a cluster.

use super::{Client, Random, with_client};
use crate::harness::now;

const TABLE: &str = "
    CREATE TABLE t (id int PRIMARY KEY, a int, b int, s text);
    INSERT INTO t SELECT n, n % 100, n * 7 % 500, 's' || n % 200 FROM generate_series(1, 500) n;
    ANALYZE;";

const DEFINITIONS: &str = "SELECT definition FROM trandb_auto_indexes";

fn repeat(client: &mut Client, statement: &str, times: usize) {
    (0..times).for_each(|_| drop(client.rows(statement)));
}

fn step(client: &mut Client) {
    now(trandb_sql::jobs::advisor_step(&mut client.session)).expect("steps");
}

fn plan(client: &mut Client, statement: &str) -> String {
    client.rows(&format!("EXPLAIN {statement}")).join("\n")
}

fn build_for(client: &mut Client, query: &str) {
    client.rows("ALTER DATABASE trandb SET trandb.auto_index = on");
    repeat(client, query, 10);
    // This database has short pages and a fast clock, so the build takes many slices.
    (0..100).for_each(|_| step(client));
    assert!(plan(client, query).contains("_auto"), "{:?}", client.rows("TABLE trandb_auto_indexes"));
}

#[test]
fn filters_joins_and_orderings_get_recommendations() {
    with_client(|client| {
        client.execute(TABLE);
        client.rows("PREPARE find AS SELECT * FROM t WHERE b = $1");
        client.rows("CREATE FUNCTION f(x int) RETURNS void LANGUAGE plpgsql AS 'BEGIN DELETE FROM t WHERE b = x; END'");
        for (statement, key) in [
            ("SELECT * FROM t WHERE s = 'secret'", "s"),
            ("SELECT * FROM t WHERE id = 5 OR b BETWEEN 7 AND 9", "b"),
            ("SELECT * FROM t x JOIN t y ON y.b = x.a WHERE x.id = 5", "b"),
            ("SELECT (SELECT count(*) FROM t y WHERE y.a = x.b) FROM t x WHERE id < 3", "a"),
            ("SELECT * FROM t ORDER BY b DESC LIMIT 3", "b"),
            ("SELECT max(b) FROM t", "b"),
            ("UPDATE t SET s = 'secret' WHERE a = 3", "a"),
            ("EXECUTE find(4)", "b"),
            ("SELECT f(4)", "b"),
        ] {
            client.rows("SELECT pg_stat_statements_reset()");
            repeat(client, statement, 3);
            assert_eq!(
                client.rows(DEFINITIONS),
                [format!("CREATE INDEX ON public.t ({key})")],
                "{statement}"
            );
            assert!(!client.rows("TABLE trandb_auto_indexes")[0].contains("secret"));
        }
        client.rows("CREATE INDEX ON t (b, a)");
        assert_eq!(client.rows(DEFINITIONS), [""; 0]);
    });
}

#[test]
fn the_view_and_the_settings_respect_privileges() {
    with_client(|client| {
        client.execute(TABLE);
        client.rows("CREATE ROLE guest");
        repeat(client, "SELECT * FROM t WHERE a = 1", 3);
        for (change, expected) in [
            ("GRANT SELECT (b) ON t TO guest", &[][..]),
            ("GRANT SELECT (a) ON t TO guest", &["<insufficient privilege>"]),
            ("ALTER TABLE t ENABLE ROW LEVEL SECURITY", &[]),
        ] {
            client.execute(&format!("RESET ROLE;\n{change};\nSET ROLE guest;"));
            assert_eq!(client.rows("SELECT queries[1] FROM trandb_auto_indexes"), expected, "{change}");
        }
        assert_eq!(client.error("ALTER DATABASE trandb SET trandb.auto_index = on"), "42501");
        client.rows("RESET ROLE");
        assert_eq!(client.error("SET trandb.auto_index = on"), "55P02");
        assert_eq!(client.error("ALTER ROLE guest SET trandb.auto_index = on"), "55P02");
        assert_eq!(client.error("ALTER DATABASE trandb SET trandb.auto_index = always"), "22023");
        client.rows("ALTER DATABASE trandb SET trandb.auto_index = off");
        assert_eq!(client.rows(DEFINITIONS), [""; 0]);
    });
}

#[test]
fn an_automatic_index_is_hidden_and_gives_way_to_schema_changes() {
    with_client(|client| {
        client.execute(TABLE);
        let objects = "SELECT relname FROM pg_class UNION ALL SELECT indexdef FROM pg_indexes UNION ALL SELECT objid::text FROM pg_depend";
        let before = client.rows(objects);
        build_for(client, "SELECT id FROM t WHERE a = 1");
        assert_eq!(client.rows(objects), before);
        assert_eq!(client.error("DROP INDEX t_a_auto"), "42704");

        for (change, remaining) in [
            ("CREATE INDEX t_a_auto ON t (b)", 1),
            ("CREATE TABLE t_a_auto (LIKE t INCLUDING ALL)", 1),
            ("ALTER TABLE t ADD CONSTRAINT t_a_auto UNIQUE (b)", 1),
            ("ALTER TABLE t RENAME a TO z", 1),
            ("ALTER TABLE t DROP b", 1),
            ("TRUNCATE t", 1),
            ("ALTER TABLE t DROP a", 0),
            ("ALTER TABLE t ALTER a TYPE json USING to_json(a)", 0),
            ("ALTER TABLE t DROP CONSTRAINT t_pkey, ADD UNIQUE (b)", 0),
            ("ALTER TABLE t DROP id", 0),
        ] {
            client.execute(&format!("BEGIN;\n{change};\nINSERT INTO t VALUES (0);"));
            assert_eq!(
                client.rows(&format!("{DEFINITIONS} WHERE index_name IS NOT NULL")).len(),
                remaining,
                "{change}"
            );
            client.rows("ROLLBACK");
        }
        assert!(plan(client, "ANALYZE SELECT id FROM t WHERE a = 1").contains("t_a_auto"));
    });
}

#[test]
fn oversized_entries_lose_no_rows_and_drop_the_index() {
    with_client(|client| {
        client.execute(TABLE);
        let queries = [
            "SELECT id FROM t WHERE s LIKE 's77%' ORDER BY id",
            "SELECT max(s) FROM t",
            "SELECT y.id FROM t x JOIN t y USING (s) WHERE x.id = 1 ORDER BY 1",
        ];
        build_for(client, "SELECT id FROM t WHERE s = 's7'");
        queries.iter().for_each(|query| assert!(plan(client, query).contains("t_s_auto"), "{query}"));

        let mut random = Random(1);
        for _ in 0..30 {
            let (prefix, length, id) =
                (random.pick(&["s77", "z"]), random.pick(&[0, 1, 1010, 1016, 3000]), 1 + random.below(2));
            client.rows(&format!("UPDATE t SET s = '{prefix}' || repeat('x', {length}) WHERE id = {id}"));
            let found = queries.map(|query| client.rows(query));
            client.rows("SET trandb.disabled_rules = 'access_paths, min_max, join_order, index_order'");
            assert_eq!(found, queries.map(|query| client.rows(query)));
            client.rows("RESET trandb.disabled_rules");
        }
        client.rows("INSERT INTO t VALUES (0, 0, 0, repeat('x', 3000))");
        step(client);
        assert_eq!(client.rows("SELECT state, reason ~ 'key size' FROM trandb_auto_indexes"), ["dropped|t"]);
    });
}

#[test]
fn transactions_with_validated_reads_do_not_read_automatic_indexes() {
    with_client(|client| {
        let query = "SELECT id FROM t WHERE a = 1";
        client.execute(TABLE);
        build_for(client, query);
        for (begin, is_read) in [
            ("REPEATABLE READ", true),
            ("SERIALIZABLE READ ONLY", true),
            ("SERIALIZABLE;\nSET TRANSACTION READ ONLY", true),
            ("SERIALIZABLE", false),
            ("READ COMMITTED;\nSET TRANSACTION ISOLATION LEVEL SERIALIZABLE", false),
            ("SERIALIZABLE;\nINSERT INTO t VALUES (0);\nSET TRANSACTION READ ONLY", false),
            ("SERIALIZABLE;\nSAVEPOINT s;\nSET TRANSACTION READ ONLY", false),
        ] {
            client.execute(&format!("BEGIN ISOLATION LEVEL {begin};"));
            for option in ["", "ANALYZE"] {
                assert_eq!(
                    plan(client, &format!("{option} {query}")).contains("_auto"),
                    is_read,
                    "{begin} {option}"
                );
            }
            client.rows("ROLLBACK");
        }
    });
}

#[test]
fn each_partition_gets_a_recommendation() {
    with_client(|client| {
        client.rows("CREATE TABLE p (id int PRIMARY KEY, a int) PARTITION BY RANGE (id)");
        for (name, from, to) in [("p1", 0, 500), ("p2", 500, 1000), ("p3", 1000, 1800)] {
            client.rows(&format!("CREATE TABLE {name} PARTITION OF p FOR VALUES FROM ({from}) TO ({to})"));
        }
        client.execute("INSERT INTO p SELECT n, n % 300 FROM generate_series(0, 1799) n;\nANALYZE;");
        client.rows("SELECT pg_stat_statements_reset()");
        repeat(client, "SELECT * FROM p WHERE a = 7", 5);
        let expected = [1, 2, 3].map(|number| format!("CREATE INDEX ON public.p{number} (a)"));
        assert_eq!(client.rows(&format!("{DEFINITIONS} ORDER BY 1")), expected);
    });
}

#[test]
fn only_explain_sees_hypothetical_indexes() {
    with_client(|client| {
        client.execute(TABLE);
        client.execute("CREATE EXTENSION hypopg;\nPREPARE find AS SELECT id FROM t WHERE b = 7;");
        let created = client.rows("SELECT * FROM hypopg_create_index('CREATE INDEX ON t (b); CREATE INDEX ON t (upper(s)) WHERE a > 0')");
        assert_eq!(created, ["16000|<16000>btree_t_b", "16001|<16001>btree_t_upper"]);
        assert!(plan(client, "EXECUTE find").contains("btree_t_b"));
        assert!(plan(client, "SELECT id FROM t WHERE upper(s) = 'S1' AND a > 0").contains("btree_t_upper"));
        assert!(plan(client, "ANALYZE EXECUTE find").contains("Seq Scan"));
        assert_eq!(client.rows("EXECUTE find"), ["1"]);
        assert!(
            plan(&mut Client::new(client.shared.clone()), "SELECT id FROM t WHERE b = 7")
                .contains("Seq Scan")
        );

        assert_eq!(client.error("SELECT hypopg_create_index('CREATE INDEX ON t (missing)')"), "42703");
        assert_eq!(client.rows("SELECT * FROM hypopg_create_index('DROP TABLE t')"), [""; 0]);
        assert_eq!(client.rows("SELECT hypopg_drop_index(16000), hypopg_drop_index(16000)"), ["t|f"]);
        assert_eq!(client.rows("TABLE hypopg_list_indexes"), ["16001|<16001>btree_t_upper|public|t|btree"]);
        client.rows("DROP TABLE t");
        assert!(!plan(client, "SELECT 1").is_empty());
        client.rows("SELECT hypopg_reset()");
        assert_eq!(client.rows("TABLE hypopg_list_indexes"), [""; 0]);
    });
}
