//! The OIDs and roles in a database that is restored under a new name.

use super::scopes::connect_to;
use super::{cli, listed, single_node};
use crate::harness::Cluster;
use crate::sql::row_locks::{ask, run};

const OBJECTS: &str = "
    CREATE SEQUENCE invoice_no START 500;
    CREATE SCHEMA app;
    CREATE TYPE mood AS ENUM ('ok');
    CREATE FUNCTION one() RETURNS int RETURN 1;
    CREATE FUNCTION number(regclass) RETURNS bigint IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1::oid::bigint; END';
    CREATE DOMAIN relation AS regclass;
    CREATE TYPE pair AS (plain oid, class relation, types regtype[]);
    CREATE TABLE a (n int PRIMARY KEY);
    CREATE TABLE b ();
    CREATE TABLE gone ();

    CREATE TABLE kinds (
        class regclass PRIMARY KEY, type regtype, proc regproc, procedure regprocedure, schemas regnamespace[], role regrole,
        nested pair[], plain oid, derived bigint GENERATED ALWAYS AS (number(class)) STORED);
    INSERT INTO kinds VALUES ('invoice_no', 'mood[]', 'one', 'number(regclass)', '{app,public,pg_catalog}', 'shopkeeper',
        ARRAY[ROW(7, 'a_pkey', '{a,integer}')::pair], 'a'::regclass::oid);
    ALTER TABLE kinds ADD added regclass DEFAULT 'b'::regclass;
    CREATE TABLE dangling AS SELECT 'gone'::regclass AS class;
    DROP TABLE gone;

    CREATE TABLE many (class regclass, n int, PRIMARY KEY (class, n));
    CREATE UNIQUE INDEX ON many ((number(class) * 10000 + n));
    CREATE INDEX ON many (n) WHERE class = 'b'::regclass;
    INSERT INTO many SELECT class, generate_series(1, 600) FROM unnest('{a,b}'::regclass[]) AS class;
    CREATE TABLE child (class regclass, n int, FOREIGN KEY (class, n) REFERENCES many);
    ANALYZE many;

    CREATE TABLE listed (class regclass) PARTITION BY LIST (class);
    CREATE TABLE listed_a PARTITION OF listed FOR VALUES IN ('a');
    CREATE TABLE listed_rest PARTITION OF listed DEFAULT;
    CREATE TABLE hashed (class regclass) PARTITION BY HASH (number(class));
    CREATE TABLE hashed_0 PARTITION OF hashed FOR VALUES WITH (MODULUS 2, REMAINDER 0);
    CREATE TABLE hashed_1 PARTITION OF hashed FOR VALUES WITH (MODULUS 2, REMAINDER 1);
    INSERT INTO listed VALUES ('a'), ('b');
    INSERT INTO hashed SELECT unnest('{a,b,many,child,kinds,listed,hashed,invoice_no}'::regclass[]);

    CREATE TABLE events (time int NOT NULL, class regclass);
    SELECT create_hypertable('events', 'time', chunk_time_interval => 1000);
    ALTER TABLE events SET (timescaledb.compress, timescaledb.compress_segmentby = 'class');
    INSERT INTO events SELECT n, class FROM many;
    SELECT compress_chunk(chunk) FROM show_chunks('events') AS chunk;
    INSERT INTO events VALUES (5000, 'a');

    CREATE MATERIALIZED VIEW stored AS SELECT DISTINCT class FROM many;
    CREATE VIEW constants AS SELECT 'a'::regclass AS cast, CAST('b' AS regclass) AS long, 'a'::relation AS domain,
        '{a}'::regclass[] AS array, 'mood'::regtype AS type, 'one'::regproc AS proc, pg_relation_size('a') >= 0 AS argument";

fn check(sql: &mut postgres::Client, expected: &[(&str, &str)]) {
    for (query, expected) in expected {
        assert_eq!(ask(sql, query), *expected, "{query}");
    }
}

#[test]
#[ignore = "ci"]
fn stored_oids_name_the_restored_objects() {
    let (cluster, folder) =
        (Cluster::start_with(3, &["--partitions", "2"], Vec::new()), tempfile::tempdir().expect("a folder"));
    let mut administrator = connect_to(&cluster, "user=trandb dbname=trandb");
    run(&mut administrator, "CREATE ROLE shopkeeper");
    run(&mut administrator, "CREATE DATABASE shop OWNER shopkeeper");
    let mut original = connect_to(&cluster, "user=trandb dbname=shop");
    run(&mut original, &format!("SET ROLE shopkeeper; {OBJECTS}"));
    cli(&cluster, &format!("backup create {}", folder.path().display()));
    run(&mut original, "DELETE FROM many WHERE n = 600");
    cli(&cluster, &format!("backup create {}", folder.path().display()));
    let keyspaces = || listed(&cluster, "keyspace list").len();
    let before = keyspaces();
    cli(&cluster, &format!("restore {} --database shop --as copy", folder.path().display()));
    assert!(keyspaces() < 2 * before, "the temporary keyspaces are dropped");

    let mut copy = connect_to(&cluster, "user=trandb dbname=copy");
    run(&mut copy, "SET ROLE shopkeeper");
    for query in [
        "SELECT ROW(class, type, proc, procedure, schemas, role, nested, plain, added)::text FROM kinds",
        "SELECT class::oid FROM dangling",
        "SELECT constants::text FROM constants",
        "SELECT pg_get_viewdef('constants')",
        "SELECT class FROM stored ORDER BY class",
        "SELECT pg_get_expr(relpartbound, oid) FROM pg_class WHERE relname = 'listed_a'",
    ] {
        let expected = ask(&mut original, query);
        assert!(
            expected.contains(|first: char| !first.is_ascii_digit()) || query.contains("dangling"),
            "{query}: {expected}"
        );
        check(&mut copy, &[(query, &expected)]);
    }
    check(
        &mut copy,
        &[
            ("SELECT derived = number('invoice_no') FROM kinds WHERE class = 'invoice_no'::regclass", "t"),
            ("SELECT setval(class, 1) FROM kinds", "1"),
            ("SELECT count(*) FROM many WHERE class = 'a'::regclass", "599"),
            ("SELECT count(*) FROM many WHERE class = 'b'::regclass AND n = 7", "1"),
            ("SELECT n FROM many WHERE number(class) * 10000 + n = number('b') * 10000 + 9", "9"),
            ("INSERT INTO many VALUES ('b', 599)", "23505"),
            ("INSERT INTO child VALUES ('b', 599) RETURNING n", "599"),
            ("SELECT class FROM listed_a", "a"),
            ("INSERT INTO listed VALUES ('a') RETURNING tableoid::regclass", "listed_a"),
            (
                "INSERT INTO hashed SELECT * FROM hashed; SELECT count(DISTINCT (class, tableoid)) FROM hashed",
                "8",
            ),
            ("SELECT count(*) FROM events WHERE class = 'a'::regclass", "601"),
            ("SELECT number_compressed_chunks FROM hypertable_compression_stats('events')", "1"),
            (
                "SELECT count(*) FROM pg_stats, unnest(most_common_vals::text::regclass[]) AS class \
              WHERE tablename = 'many' AND attname = 'class' AND class::text NOT IN ('a', 'b')",
                "0",
            ),
        ],
    );
    check(&mut original, &[("SELECT nextval('invoice_no')", "500")]);

    // With the empty search path of `pg_dump`.
    let shown = ask(&mut copy, "SET search_path = ''; SELECT pg_get_viewdef('public.constants')");
    assert!(shown.contains("'public.a'::regclass") && shown.contains("'public.mood'::regtype"), "{shown}");
}

#[test]
#[ignore = "ci"]
fn the_oids_of_another_database_name_nothing() {
    let cluster = single_node();
    let mut first = connect_to(&cluster, "user=trandb dbname=trandb");
    run(&mut first, "CREATE DATABASE other");
    run(
        &mut first,
        "CREATE SEQUENCE s; CREATE TABLE t (time int NOT NULL); CREATE VIEW v AS SELECT 1; CREATE TYPE e AS ENUM ();
         CREATE FUNCTION f() RETURNS int RETURN 1; COMMENT ON TABLE t IS 'secret'; CREATE TABLE p (n int) PARTITION BY LIST (n);
         SELECT create_hypertable('t', 'time', chunk_time_interval => 10); INSERT INTO t VALUES (1)",
    );
    let mut other = connect_to(&cluster, "user=trandb dbname=other");
    for (object, call) in [
        ("'s'::regclass", "nextval(?)"),
        ("'s'::regclass", "setval(?, 7)"),
        ("'s'::regclass", "currval(?)"),
        ("'t'::regclass", "?::regclass::text = ?::text"),
        ("'t'::regclass", "pg_total_relation_size(?)"),
        ("'t'::regclass", "obj_description(?, 'pg_class')"),
        ("'t'::regclass", "has_table_privilege(?, 'SELECT')"),
        ("'t'::regclass", "pg_describe_object(1259, ?, 0)"),
        ("'t'::regclass", "drop_chunks(?, older_than => 100)"),
        ("'v'::regclass", "pg_get_viewdef(?)"),
        ("'p'::regclass", "pg_get_partkeydef(?)"),
        ("'e'::regtype", "format_type(?, NULL)"),
        ("'f'::regproc", "pg_get_functiondef(?)"),
    ] {
        let foreign = ask(&mut first, &format!("SELECT {object}::oid"));
        let [foreign, unused] = [&*foreign, "99999"]
            .map(|oid| ask(&mut other, &format!("SELECT {}", call.replace('?', &format!("{oid}::oid")))));
        assert_eq!(foreign, unused, "{call}");
    }
    check(&mut first, &[("SELECT nextval('s') + count(*) FROM t", "2")]);
}

#[test]
#[ignore = "ci"]
fn privileges_of_missing_roles_are_not_inherited() {
    let (source, target, folder) = (single_node(), single_node(), tempfile::tempdir().expect("a folder"));
    let mut sql = connect_to(&source, "user=trandb dbname=trandb");
    run(
        &mut sql,
        "CREATE ROLE intern; CREATE ROLE guest; CREATE ROLE staff;
         CREATE TABLE secret (n int); CREATE TABLE survey (role regrole); INSERT INTO survey VALUES ('staff'), ('guest');
         CREATE FUNCTION peek() RETURNS bigint SECURITY DEFINER LANGUAGE sql AS 'SELECT count(*) FROM secret';
         ALTER FUNCTION peek OWNER TO intern; ALTER TABLE survey OWNER TO intern;
         GRANT SELECT ON survey TO guest WITH GRANT OPTION; GRANT UPDATE (n) ON secret TO guest;
         SET ROLE guest; GRANT SELECT ON survey TO staff; RESET ROLE;
         CREATE POLICY alone ON secret TO guest USING (true); CREATE POLICY shared ON secret TO guest, staff USING (true);
         ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO guest, staff;
         ALTER DEFAULT PRIVILEGES FOR ROLE intern GRANT SELECT ON TABLES TO staff;
         ALTER ROLE guest IN DATABASE trandb SET work_mem = '1MB'",
    );
    cli(&source, &format!("backup create {}", folder.path().display()));
    for statement in ["DROP OWNED BY intern, guest", "DROP ROLE intern, guest", "CREATE ROLE stranger"] {
        run(&mut sql, statement);
    }
    // These get the OIDs that the roles of the source have.
    run(
        &mut connect_to(&target, "user=trandb dbname=trandb"),
        "CREATE ROLE stranger; CREATE ROLE staff; CREATE ROLE third; CREATE TABLE t (); GRANT SELECT ON t TO staff, third, stranger",
    );

    for cluster in [&source, &target] {
        cli(cluster, &format!("restore {} --database trandb --as copy", folder.path().display()));
        check(
            &mut connect_to(cluster, "user=trandb dbname=copy"),
            &[
                (
                    "SELECT rolname ~ '^missing_intern_' AND NOT (rolsuper OR rolcanlogin) FROM pg_class JOIN pg_roles r ON r.oid = relowner WHERE relname = 'survey'",
                    "t",
                ),
                ("SELECT peek()", "42501"),
                (
                    "SELECT string_agg(grantee::regrole::text, ' ') FROM pg_class, aclexplode(relacl) WHERE relname = 'survey' AND grantor = relowner AND grantee <> relowner",
                    "staff",
                ),
                (
                    "SELECT count(*) FROM pg_attribute WHERE attrelid = 'secret'::regclass AND attacl IS NOT NULL",
                    "0",
                ),
                ("SELECT policyname || roles::text FROM pg_policies", "shared{staff}"),
                (
                    "SELECT grantee::regrole FROM pg_default_acl, aclexplode(defaclacl) WHERE grantee <> defaclrole",
                    "staff",
                ),
                ("SELECT rolname FROM survey JOIN pg_roles r ON r.oid = role", "staff"),
                ("SELECT has_table_privilege('stranger', 'survey', 'SELECT')", "f"),
                ("SET ROLE staff; SELECT count(*) FROM survey", "2"),
            ],
        );
    }
}

#[test]
#[ignore = "ci"]
fn generated_values_that_use_no_oids_are_kept() {
    let (cluster, folder) = (single_node(), tempfile::tempdir().expect("a folder"));
    let mut original = connect_to(&cluster, "user=trandb dbname=trandb");
    for statement in [
        "CREATE SCHEMA app",
        "CREATE FUNCTION app.helper(int) RETURNS int IMMUTABLE RETURN $1",
        "SET search_path = public, app",
        "CREATE FUNCTION indexed(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN helper($1); END'",
        "CREATE FUNCTION price(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1'",
        "CREATE TABLE t (class regclass, n int, price int GENERATED ALWAYS AS (price(n)) STORED,
            number bigint GENERATED ALWAYS AS (class::oid::bigint) STORED)",
        "CREATE INDEX ON t (indexed(n))",
        "CREATE UNIQUE INDEX ON t ((number + 1))",
        "INSERT INTO t VALUES ('t', 1)",
        "CREATE OR REPLACE FUNCTION price(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 * 100'",
    ] {
        run(&mut original, statement);
    }
    cli(&cluster, &format!("backup create {}", folder.path().display()));
    cli(&cluster, &format!("restore {} --database trandb --as copy", folder.path().display()));

    let mut copy = connect_to(&cluster, "user=trandb dbname=copy");
    run(&mut copy, "SET search_path = public, app");
    check(
        &mut copy,
        &[
            ("SELECT price FROM t WHERE indexed(n) = 1", "1"),
            ("SELECT number = 't'::regclass::oid::bigint FROM t", "t"),
            ("INSERT INTO t VALUES ('t', 2)", "23505"),
        ],
    );
}
