//! The corrected results of cluster version 12, across an upgrade.

use crate::harness::{now, shown};
use crate::memory::Memory;
use std::sync::Arc;
use trandb_sql::catalog::{AccessData, Object};
use trandb_sql::jobs::{JobRun, Schedule};
use trandb_sql::session::{Session, Shared};

/// One result of each correction.
const PROBE: &str = r"SELECT substring('10.50', '\d+|\d+\.\d+'), 'infinity'::timestamp::time IS NULL, to_tsvector('english', 'added')";
const OLD: (&str, &str) = (PROBE, "10|f|'add':1");
const NEW: (&str, &str) = (PROBE, "10.50|t|'ad':1");
const OLD_STEMS: (&str, &str) = (PROBE, "10.50|t|'add':1");
const PENDING: &str = "SELECT correction, object_name FROM trandb_pending_corrections";

const PROBLEMS: &str =
    "SELECT object_name, problem FROM trandb_pending_corrections WHERE problem IS NOT NULL ORDER BY 1, 2";

/// `10` by the old meaning for `10.50`, and `10.50` by the new one.
const PART: &str = r"substring(a, '\d+|\d+\.\d+')";

fn node(memory: &Memory) -> Arc<Shared> {
    Arc::new(Shared::new(Arc::new(memory.clone()), Arc::default(), 64 << 20))
}

fn session(memory: &Memory) -> Session {
    Session::new(node(memory), "trandb", 1)
}

/// Runs the migration, which must be due. Returns its SQLSTATE if it fails.
fn migrate(memory: &Memory) -> Option<String> {
    let node = node(memory);
    let jobs = now(Schedule::default().poll(&node, "trandb")).expect("polls");
    let job = jobs.iter().find(|job| job.kind() == "corrections").expect("is due");
    match now(trandb_sql::jobs::run_due_job(Session::new(node.clone(), "trandb", 2), job)).expect("runs") {
        JobRun::Succeeded => None,
        JobRun::Failed(error) => Some(format!("{}: {error}", error.state())),
        JobRun::Skipped => panic!("the job was skipped"),
    }
}

/// A session on a cluster that has had these statements before its upgrade and its migration.
#[track_caller]
fn migrated(statements: &[&str]) -> Session {
    let memory = upgraded(statements);
    assert_eq!(migrate(&memory), None);
    let mut session = session(&memory);
    check(&mut session, &[OLD_STEMS]);
    session
}

#[track_caller]
fn check(session: &mut Session, steps: &[(&str, &str)]) {
    for (statement, expected) in steps {
        assert_eq!(shown(session, statement).trim_end(), *expected, "{statement}");
    }
}

/// Removes what cluster version 11 did not write from the catalog's records.
fn age(memory: &Memory) {
    memory.age_records(|mut object| {
        match &mut object {
            Object::Function(routine) => Arc::make_mut(routine).has_standard_names = false,
            Object::Access(record) => {
                if let AccessData::Database(database) = &mut Arc::make_mut(record).data {
                    database.corrections.clear();
                }
            }
            _ => {}
        }
        object
    });
}

/// Returns a cluster whose built-in database has had these statements before the upgrade.
fn upgraded(statements: &[&str]) -> Memory {
    // An old table that depends on every correction keeps the old results in force while they run.
    let memory = Memory::default();
    let dependent = "CREATE TABLE dependent (a text CHECK (a ~ 'a'), b timestamp CHECK (b::time IS NULL))";
    check(&mut session(&memory), &[(dependent, "")]);
    age(&memory);

    let mut old = session(&memory);
    statements.iter().for_each(|statement| check(&mut old, &[(statement, "")]));
    check(&mut old, &[OLD, ("DROP TABLE dependent", "")]);
    age(&memory);
    memory
}

#[test]
fn a_new_cluster_keeps_all_corrections() {
    let memory = Memory::default();
    let table = r"CREATE TABLE t (a text CHECK (substring(a, '\d+|\d+\.\d+') = a), b timestamp CHECK (b::time IS NULL))";
    let insert = ("INSERT INTO t VALUES ('10.50', 'infinity')", "");
    check(&mut session(&memory), &[NEW, ("BEGIN", ""), (table, ""), insert, NEW, ("COMMIT", ""), NEW]);
    check(&mut session(&memory), &[NEW, insert, (PENDING, ""), ("DROP TABLE t", ""), NEW]);
    // A restore needs a cluster without records.
    assert_eq!(memory.catalog_entries().len(), 0);
}

#[test]
fn only_new_databases_get_the_new_stemmers() {
    let memory = upgraded(&["CREATE TABLE t (a text)", "CREATE DATABASE old"]);
    check(&mut session(&memory), &[OLD_STEMS, (PENDING, "stemmers|NULL"), ("CREATE DATABASE new", "")]);
    for (database, results) in [("old", OLD_STEMS), ("new", NEW)] {
        let mut session = session(&memory);
        now(session.enter(database)).expect("exists");
        check(&mut session, &[results, ("CREATE TABLE t (a text CHECK (a ~ 'a'))", ""), results]);
    }
}

#[test]
fn an_index_on_the_text_of_a_float_keeps_its_digits() {
    let (table, row) = ("CREATE TABLE t (r real)", "INSERT INTO t VALUES (225735.625)");
    let memory = upgraded(&[table, "CREATE INDEX i ON t ((r::text))", row]);
    let query = "SELECT r, r::text FROM t WHERE r::text LIKE '225735.6_'";
    check(&mut session(&memory), &[(query, "225735.62|225735.63"), ("DROP INDEX i", "")]);
    check(&mut session(&memory), &[(query, "225735.62|225735.62")]);
}

#[test]
fn stored_expressions_keep_their_meaning() {
    let function = r"CREATE FUNCTION inner_part(a text) RETURNS text IMMUTABLE LANGUAGE sql AS $$ SELECT substring(a, '\d+|\d+\.\d+') $$";
    let caller = "CREATE FUNCTION part(a text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN inner_part(a); END'";
    let cases = [
        (r"substring(a, '\d+|\d+\.\d+')", "'10'"),
        ("part(a)", "'10'"),
        (r"(a || '٣') SIMILAR TO '%\d'", "true"),
        (r#"('"' || a || '"')::jsonb @? '$ ? (@ like_regex "0\\b")'"#, "true"),
        ("b::time", "'04:00:54.775807'"),
        ("to_tsvector('english', c)::text", "'''add'':1'"),
    ];
    for (expression, old_value) in cases {
        let condition = format!("({expression}) = {old_value}");
        let definitions = [
            format!("CREATE INDEX ON t (({expression}))"),
            format!("CREATE INDEX ON t (id) WHERE {condition}"),
            format!("ALTER TABLE t ADD CHECK (({condition}) IS TRUE)"),
            format!(
                "ALTER TABLE t ADD d bool NOT NULL GENERATED ALWAYS AS (nullif({condition}, false)) STORED"
            ),
        ];
        for definition in definitions {
            let table = "CREATE TABLE t (id int PRIMARY KEY, a text DEFAULT '10.50', b timestamp DEFAULT 'infinity', c text DEFAULT 'added')";
            let memory = upgraded(&[function, caller, table, "INSERT INTO t VALUES (1), (2)", &definition]);
            let query = format!("SELECT id FROM t WHERE {condition} ORDER BY id");
            check(
                &mut session(&memory),
                &[
                    ("INSERT INTO t VALUES (3)", ""),
                    ("DELETE FROM t WHERE id = 1", ""),
                    ("SET enable_seqscan = off", ""),
                    (&query, "2\n3"),
                    ("SET trandb.disabled_rules = 'all'", ""),
                    (&query, "2\n3"),
                ],
            );
        }
    }
}

#[test]
fn a_correction_arrives_once_nothing_depends_on_the_old_results() {
    let index = r"CREATE UNIQUE INDEX part ON t (substring(a, '\d+|\d+\.\d+'))";
    let domain = "CREATE DOMAIN code AS text CHECK (VALUE ~ '^a')";
    let memory = upgraded(&["CREATE TABLE t (a text)", index, domain, "INSERT INTO t VALUES ('10.50')"]);
    let (old_regex, insert) = ((PROBE, "10|t|'add':1"), "INSERT INTO t VALUES ('10.75')");
    check(
        &mut session(&memory),
        &[
            (PENDING, "regular expressions|code\nregular expressions|t\nstemmers|NULL"),
            ("DROP DOMAIN code", ""),
            ("BEGIN", ""),
            ("DROP INDEX part", ""),
            (index, ""),
            ("COMMIT", ""),
            old_regex,
            (insert, "ERROR:  23505"),
            ("DROP INDEX part", ""),
            OLD_STEMS,
            (index, ""),
            (insert, ""),
        ],
    );
    check(&mut session(&memory), &[OLD_STEMS, (PENDING, "stemmers|NULL"), (insert, "ERROR:  23505")]);
}

#[test]
fn a_schema_change_fails_if_the_meaning_changes_before_its_commit() {
    let memory = upgraded(&[
        "CREATE TABLE t (a text CHECK (a ~ 'a'))",
        "CREATE TABLE u (a text)",
        "INSERT INTO u VALUES ('10.50')",
    ]);
    let mut first = session(&memory);
    let column = r"ALTER TABLE u ADD b text GENERATED ALWAYS AS (substring(a, '\d+|\d+\.\d+')) STORED";
    check(&mut first, &[("BEGIN", ""), (column, "")]);
    check(&mut session(&memory), &[("DROP TABLE t", "")]);
    check(&mut first, &[("COMMIT", "ERROR:  40001"), (column, ""), ("SELECT b FROM u", "10.50")]);
}

#[test]
fn plan_fragments_have_the_meaning_of_their_database() {
    let rows = "CREATE TABLE t AS SELECT '10.50' AS a FROM generate_series(1, 2100)";
    let query = r"SELECT count(*) FROM t WHERE substring(a, '\d+|\d+\.\d+') = a";
    let domain = "CREATE DOMAIN code AS text CHECK (VALUE ~ '^a')";
    for (memory, count) in [(upgraded(&[rows, domain]), "0"), (upgraded(&[rows]), "2100")] {
        let sent = || memory.fragments.load(std::sync::atomic::Ordering::Relaxed);
        let before = sent();
        check(&mut session(&memory), &[(query, count)]);
        assert!(sent() > before);
    }
}

#[test]
fn definitions_keep_their_column_names() {
    let query = "SELECT to_json(q) FROM (SELECT true, 1::int::text) q";
    let (old, new) = (r#"{"bool":true,"int4":"1"}"#, r#"{"?column?":true,"text":"1"}"#);
    let function = format!("CREATE OR REPLACE FUNCTION f() RETURNS json LANGUAGE sql AS '{query}'");
    let dynamic = format!(
        "CREATE FUNCTION g(OUT r json) LANGUAGE plpgsql AS $$ BEGIN EXECUTE '{query}' INTO r; END $$"
    );
    let memory = upgraded(&[&function, &dynamic]);
    let steps =
        [(query, new), ("SELECT f()", old), ("SELECT g()", old), (&function, ""), ("SELECT f()", new)];
    check(&mut session(&memory), &steps);
}

#[test]
fn a_temporary_index_is_not_used_after_its_meaning_has_changed() {
    let memory = upgraded(&["CREATE DOMAIN code AS text CHECK (VALUE ~ '^a')"]);
    let table = r"CREATE TEMPORARY TABLE t (a text); CREATE INDEX ON t (substring(a, '\d+|\d+\.\d+'))";
    let mut user = session(&memory);
    table.split("; ").for_each(|statement| check(&mut user, &[(statement, "")]));
    check(
        &mut user,
        &[
            ("INSERT INTO t VALUES ('10.50')", ""),
            ("DROP DOMAIN code", ""),
            (r"SELECT a FROM t WHERE substring(a, '\d+|\d+\.\d+') = '10.50'", "ERROR:  55000"),
            ("DISCARD TEMP", ""),
            (r"SELECT substring('10.50', '\d+|\d+\.\d+')", "10.50"),
        ],
    );
}

#[test]
fn the_migration_recomputes_columns_and_indexes() {
    let function =
        format!("CREATE FUNCTION part(a text) RETURNS text IMMUTABLE LANGUAGE sql AS $$ SELECT {PART} $$");
    let table = format!(
        "CREATE TABLE t (id int PRIMARY KEY, a text, b timestamp, c text GENERATED ALWAYS AS ({PART}) STORED,
            d time GENERATED ALWAYS AS (b::time) STORED)"
    );
    let mut session = migrated(&[
        &function,
        &table,
        "CREATE INDEX ON t (part(a))",
        "CREATE INDEX ON t (id) WHERE part(a) = a",
        "INSERT INTO t SELECT n, n || '.50', 'infinity' FROM generate_series(1, 5000) n",
    ]);
    check(
        &mut session,
        &[
            ("SELECT count(*), count(d) FROM t WHERE c = a", "5000|0"),
            ("SET enable_seqscan = off", ""),
            ("SELECT id FROM t WHERE part(a) = '4999.50'", "4999"),
            ("SELECT id FROM t WHERE part(a) = '4999'", ""),
            ("DELETE FROM t WHERE id > 1", ""),
            ("SELECT count(*) FROM t WHERE part(a) = a", "1"),
            (PENDING, "stemmers|NULL"),
        ],
    );
}

#[test]
fn violated_indexes_and_checks_are_reported_and_refuse_new_violations() {
    // The old meaning tells the rows apart by `.50` and `.75`.
    let rest = r"regexp_replace(a, '\d+|\d+\.\d+', '')";
    let mut session = migrated(&[
        &format!(
            "CREATE DOMAIN code AS text CONSTRAINT short CHECK (length({}) < 3)",
            PART.replace("(a,", "(VALUE,")
        ),
        &format!(
            "CREATE TABLE t (id int PRIMARY KEY, a text, b code, CONSTRAINT ten CHECK ({PART} NOT LIKE '%.%'), CHECK (a ~ '1'))"
        ),
        &format!("CREATE UNIQUE INDEX rest ON t ({rest})"),
        &format!("CREATE UNIQUE INDEX whole ON t (({PART} || id))"),
        &format!("ALTER TABLE t ADD CONSTRAINT apart EXCLUDE ({rest} WITH =)"),
        "INSERT INTO t VALUES (1, '10.50', '10.50'), (2, '10.75', NULL)",
    ]);
    let problems =
        ["code|constraint \"short\"", "t|constraint \"ten\"", "t|index \"apart\"", "t|index \"rest\""];
    let problems = problems.map(|problem| format!("{problem} is violated by some row")).join("\n");
    let invalid =
        "SELECT indexrelid::regclass::text, indisunique FROM pg_index WHERE NOT indisvalid ORDER BY 1";
    check(
        &mut session,
        &[
            (PROBLEMS, &problems),
            (invalid, "apart|f\nrest|t"),
            ("SELECT conname FROM pg_constraint WHERE NOT convalidated ORDER BY 1", "short\nten"),
            ("SET enable_seqscan = off", ""),
            (&format!("SELECT id FROM t WHERE {rest} = '' ORDER BY 1"), "1\n2"),
            ("INSERT INTO t VALUES (3, '11.5x')", "ERROR:  23514"),
            ("INSERT INTO t VALUES (3, '11x', '11.5')", "ERROR:  23514"),
            ("REINDEX TABLE t", "ERROR:  23505"),
            ("DELETE FROM t WHERE id = 1", ""),
            ("ALTER TABLE t DROP CONSTRAINT apart", ""),
            ("INSERT INTO t VALUES (3, '11')", "ERROR:  23505"),
            ("UPDATE t SET a = '10'", ""),
            ("REINDEX TABLE t", ""),
            ("ALTER TABLE t VALIDATE CONSTRAINT ten", ""),
            ("ALTER DOMAIN code VALIDATE CONSTRAINT short", ""),
            (invalid, ""),
            (PROBLEMS, ""),
            ("INSERT INTO t VALUES (3, '11')", "ERROR:  23505"),
        ],
    );
}

#[test]
fn a_foreign_key_on_a_recomputed_column_is_validated() {
    let child = format!(
        "CREATE TABLE c (a text, b text GENERATED ALWAYS AS ({PART}) STORED CONSTRAINT known REFERENCES p)"
    );
    let mut session = migrated(&[
        "CREATE TABLE p (b text PRIMARY KEY)",
        &child,
        "INSERT INTO p VALUES ('10')",
        "INSERT INTO c VALUES ('10.50')",
    ]);
    let problem = "c|constraint \"known\" is violated by some row";
    check(&mut session, &[(PROBLEMS, problem), ("INSERT INTO c VALUES ('10.5')", "ERROR:  23503")]);
}

#[test]
fn the_migration_moves_rows_to_their_partitions() {
    let rows = "INSERT INTO t SELECT n, n || '.50' FROM generate_series(1, 3000) n";
    let by_list = [
        &format!("CREATE TABLE t (id int, a text) PARTITION BY LIST (({PART} = a))"),
        "CREATE TABLE one PARTITION OF t FOR VALUES IN (false)",
        "CREATE TABLE two (a text, id int PRIMARY KEY)",
        "ALTER TABLE t ATTACH PARTITION two FOR VALUES IN (true)",
    ];
    let by_hash = [
        &format!("CREATE TABLE t (id int, a text) PARTITION BY HASH (({PART}))"),
        "CREATE TABLE one PARTITION OF t FOR VALUES WITH (MODULUS 2, REMAINDER 0)",
        "CREATE TABLE two PARTITION OF t FOR VALUES WITH (MODULUS 2, REMAINDER 1)",
        "CREATE INDEX ON t (id)",
    ];
    let trigger = [
        "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'fired'; END $$",
        "CREATE TRIGGER refuse BEFORE INSERT OR UPDATE OR DELETE ON t FOR EACH ROW EXECUTE FUNCTION refuse()",
    ];
    for tables in [by_list, by_hash] {
        let mut session = migrated(&[&tables[..], &[rows], &trigger[..]].concat());
        check(
            &mut session,
            &[
                ("SELECT count(*), count(DISTINCT id) FROM t WHERE a = id || '.50'", "3000|3000"),
                ("DROP TRIGGER refuse ON t", ""),
                // Each partition refuses a row that does not belong to it.
                ("UPDATE one SET a = a", ""),
                ("UPDATE two SET a = a", ""),
                ("SET enable_seqscan = off", ""),
                ("SELECT a FROM t WHERE id = 2999", "2999.50"),
            ],
        );
    }
}

#[test]
fn a_migration_that_would_lose_a_row_changes_nothing() {
    let key = r"CREATE TABLE t (a text, b text PRIMARY KEY GENERATED ALWAYS AS (regexp_replace(a, '\d+|\d+\.\d+', '')) STORED)";
    let partitioned = format!("CREATE TABLE t (a text) PARTITION BY LIST (({PART}))");
    let cases = [
        (vec![key], "23505"),
        (vec![&partitioned, "CREATE TABLE ten PARTITION OF t FOR VALUES IN ('10')"], "23514"),
    ];
    for (tables, state) in cases {
        let others = ["INSERT INTO t VALUES ('10.50'), ('10.75')", r"CREATE VIEW v AS SELECT 'a b' ~ '\bb'"];
        let memory = upgraded(&[&tables[..], &others[..]].concat());
        assert_eq!(migrate(&memory).as_deref().map(|error| &error[..5]), Some(state));
        let steps =
            [(PROBE, "10|t|'add':1"), ("SELECT a FROM t ORDER BY 1", "10.50\n10.75"), ("TABLE v", "t")];
        check(&mut session(&memory), &steps);
    }
}

#[test]
fn aggregates_are_recomputed_where_their_rows_remain() {
    let daily = format!(
        "CREATE MATERIALIZED VIEW daily WITH (timescaledb.continuous) AS
            SELECT time_bucket('1 day', at) AS day, max({PART}) AS part FROM m GROUP BY 1"
    );
    let mut session = migrated(&[
        "CREATE EXTENSION timescaledb",
        "CREATE TABLE m (at timestamp NOT NULL, a text)",
        "DO $$ BEGIN PERFORM create_hypertable('m', 'at', chunk_time_interval => interval '1 day'); END $$",
        "INSERT INTO m SELECT '2020-01-01'::timestamp + n * interval '1 day', n || '.50' FROM generate_series(1, 4) n",
        &daily,
        "CREATE MATERIALIZED VIEW yearly WITH (timescaledb.continuous) AS
            SELECT time_bucket('1 year', day), max(part) AS part FROM daily GROUP BY 1",
        "DO $$ BEGIN PERFORM drop_chunks('m', older_than => '2020-01-03'::timestamp); END $$",
        "DELETE FROM m WHERE a = '3.50'",
    ]);
    check(
        &mut session,
        &[("SELECT part FROM daily ORDER BY day", "1\n2.50\n3\n4.50"), ("SELECT part FROM yearly", "4.50")],
    );
}

#[test]
fn stored_patterns_keep_their_meaning() {
    let cases = [
        (r"'a cat' ~ '\bcat\b'", "t"),
        (r"'a cat' !~* E'\\BAT\\z'", "f"),
        (r"'a cat' OPERATOR(pg_catalog.~) ('\b' || 'cat' || '\b')", "t"),
        (r"'a cat' ~ ANY (ARRAY['dog', '\bcat'])", "t"),
        (r"'a\b' ~ '\\b'", "t"),
        (r"'a\b' LIKE '%\\b'", "t"),
        (r"regexp_like('a\b', '\b', 'q')", "t"),
        (r"regexp_replace('cat scat', '\bcat', '<\0\b>', 'g')", r"<cat\b> scat"),
        (r"substring('scat cat1' FROM '\b(?P<word>cat.)')", "cat1"),
        (r"'a cat' SIMILAR TO '%\bcat'", "t"),
        (r"'a cat' SIMILAR TO '%#bcat' ESCAPE '#'", "t"),
        (r"'Ab€' ~ '^\x41b\x{20ac}'", "t"),
        (r#"'"a cat"'::jsonb @? '$ ? (@ like_regex "\\bcat")'"#, "t"),
    ];
    for (expression, value) in cases {
        let query = format!("SELECT {expression} AS it");
        let view = format!("CREATE VIEW v AS {query}");
        let function = format!(
            "CREATE FUNCTION f() RETURNS text LANGUAGE plpgsql AS $f$
                DECLARE a text; b text;
                BEGIN SELECT {expression} INTO a; EXECUTE $q${query}$q$ INTO b; RETURN a = b AND a = (SELECT it::text FROM v); END $f$"
        );
        let memory = upgraded(&["CREATE TABLE t (a text CHECK (a ~ 'a'))", &view, &function]);
        check(&mut session(&memory), &[("TABLE v", value), ("SELECT f()::bool", "t")]);
        assert_eq!(migrate(&memory), None);
        check(
            &mut session(&memory),
            &[OLD_STEMS, ("TABLE v", value), ("SELECT f()::bool", "t"), (PROBLEMS, "")],
        );
    }
}

#[test]
fn a_default_alone_starts_the_migration() {
    let mut session = migrated(&[r"CREATE TABLE t (a bool DEFAULT 'a b' ~ '\bb')"]);
    check(&mut session, &[("INSERT INTO t DEFAULT VALUES RETURNING a", "t")]);
}

#[test]
fn a_constant_that_reaches_a_composed_pattern_is_reported() {
    let mut session = migrated(&[
        "CREATE TABLE t ()",
        r"CREATE FUNCTION has(a text) RETURNS bool LANGUAGE plpgsql AS $$
        DECLARE word text := '\bsecret\b'; BEGIN RETURN a ~ ('(?i)' || word); END $$",
    ]);
    check(
        &mut session,
        &[(
            "SELECT problem FROM trandb_pending_corrections WHERE problem > ''",
            "a pattern has no translation",
        )],
    );
}

#[test]
fn a_policy_keeps_its_meaning_or_denies() {
    let function = "CREATE FUNCTION has(a text, p text) RETURNS bool LANGUAGE sql AS 'SELECT a ~ p'";
    let denies = "t|policy \"hides\" denies, because a pattern has no translation";
    let cases = [(r"a !~ '\bsecret\b'", "public", ""), (r"NOT has(a, '\bsecret\b')", "", denies)];
    for (condition, visible, problems) in cases {
        let mut session = migrated(&[
            function,
            "CREATE TABLE t (a text)",
            "INSERT INTO t VALUES ('public'), ('top secret')",
            "ALTER TABLE t ENABLE ROW LEVEL SECURITY",
            &format!("CREATE POLICY hides ON t USING ({condition} AND a ~ '.')"),
            "CREATE ROLE ada",
            "GRANT SELECT ON t TO ada",
        ]);
        check(&mut session, &[(PROBLEMS, problems), ("SET ROLE ada", ""), ("TABLE t", visible)]);
    }
}

#[test]
fn a_policy_denies_if_its_function_has_no_translation() {
    let mut session = migrated(&[
        r"CREATE FUNCTION has(a text) RETURNS bool LANGUAGE plpgsql AS $$
            DECLARE word text := '\bsecret\b'; BEGIN RETURN a ~ word; END $$",
        "CREATE FUNCTION is_hidden(a text) RETURNS bool LANGUAGE sql AS 'SELECT has(a)'",
        "CREATE TABLE t (a text)",
        "INSERT INTO t VALUES ('public'), ('top secret')",
        "ALTER TABLE t ENABLE ROW LEVEL SECURITY",
        "CREATE POLICY hides ON t USING (NOT is_hidden(a))",
        "CREATE ROLE ada",
        "GRANT SELECT ON t TO ada",
    ]);
    let problem = "SELECT problem FROM trandb_pending_corrections WHERE object_name = 't'";
    let denies = "policy \"hides\" denies, because a pattern has no translation";
    check(&mut session, &[(problem, denies), ("SET ROLE ada", ""), ("TABLE t", "")]);
}

#[test]
fn a_word_boundary_from_a_function_or_a_view_is_reported() {
    let sources = [
        r"CREATE FUNCTION word() RETURNS text LANGUAGE sql AS $$ SELECT '\bsecret\b' $$",
        "CREATE FUNCTION wrapped() RETURNS text LANGUAGE sql AS 'SELECT word()'",
        r"CREATE VIEW words AS SELECT '\bsecret\b' AS w",
        r"CREATE FUNCTION folder() RETURNS text LANGUAGE sql AS $$ SELECT 'C:\bin' $$",
        "CREATE TABLE t (a text)",
        "INSERT INTO t VALUES ('public'), ('top secret')",
        "ALTER TABLE t ENABLE ROW LEVEL SECURITY",
        "CREATE ROLE ada",
        "GRANT SELECT ON t, words TO ada",
    ];
    let denies = "t|policy \"hides\" denies, because a pattern has no translation";
    let cases = [
        ("a !~ word()", "", denies),
        ("a !~ ('(?i)' || wrapped())", "", denies),
        ("NOT EXISTS (SELECT FROM words WHERE a ~ w)", "", denies),
        ("a <> folder() AND a !~ 'secret'", "public", ""),
    ];
    for (condition, visible, problems) in cases {
        let policy = format!("CREATE POLICY hides ON t USING ({condition})");
        let mut session = migrated(&[&sources[..], &[&*policy]].concat());
        check(&mut session, &[(PROBLEMS, problems), ("SET ROLE ada", ""), ("TABLE t", visible)]);
    }

    let default =
        r"CREATE FUNCTION has(a text, p text DEFAULT '\bx') RETURNS bool LANGUAGE sql AS 'SELECT a ~ p'";
    check(&mut migrated(&["CREATE TABLE t ()", default]), &[(PROBLEMS, "has|a pattern has no translation")]);
}

#[test]
fn a_new_database_reads_escapes_as_postgres_does() {
    let memory = Memory::default();
    let view = r"CREATE VIEW v AS SELECT 'a b' ~ '\bb', E'\b' ~ '\b' AS backspace";
    check(&mut session(&memory), &[(view, ""), ("CREATE TABLE t (a text)", "")]);
    check(&mut session(&memory), &[NEW, ("TABLE v", "f|t"), (PENDING, "")]);
}

#[test]
fn a_writer_that_began_before_the_migration_stores_no_old_value() {
    let memory = upgraded(&[&format!("CREATE TABLE t (a text, b text GENERATED ALWAYS AS ({PART}) STORED)")]);
    let mut writer = session(&memory);
    check(&mut writer, &[("BEGIN ISOLATION LEVEL REPEATABLE READ", ""), (PROBE, "10|t|'add':1")]);
    assert_eq!(migrate(&memory), None);
    check(&mut writer, &[("INSERT INTO t VALUES ('10.50')", ""), ("COMMIT", "")]);
    check(&mut session(&memory), &[("SELECT b FROM t", "10.50")]);
}
