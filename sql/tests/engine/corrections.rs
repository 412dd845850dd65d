//! The corrected results of cluster version 12, across an upgrade.

use crate::harness::{now, shown};
use crate::memory::Memory;
use std::sync::Arc;
use trandb_sql::catalog::{AccessData, Object};
use trandb_sql::session::{Session, Shared};

/// One result of each correction.
const PROBE: &str = r"SELECT substring('10.50', '\d+|\d+\.\d+'), 'infinity'::timestamp::time IS NULL, to_tsvector('english', 'added')";
const OLD: (&str, &str) = (PROBE, "10|f|'add':1");
const NEW: (&str, &str) = (PROBE, "10.50|t|'ad':1");
const OLD_STEMS: (&str, &str) = (PROBE, "10.50|t|'add':1");
const PENDING: &str = "SELECT correction, object_name FROM trandb_pending_corrections";

fn session(memory: &Memory) -> Session {
    Session::new(Arc::new(Shared::new(Arc::new(memory.clone()), Arc::default(), 64 << 20)), "trandb", 1)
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
