//! Definitions from before cluster version 8, which name their functions by schema.

use crate::harness::{run, shown};
use crate::memory::Memory;
use std::sync::Arc;
use trandb_sql::session::{Session, Shared};

const DEFINITIONS: &[&str] = &[
    "CREATE FUNCTION kind(bigint) RETURNS text IMMUTABLE RETURN 'big'",
    "CREATE DOMAIN checked AS int CHECK (kind(VALUE) = 'big')",
    "CREATE TABLE t (a checked CHECK (kind(a) = 'big'), d text DEFAULT kind(1), g text GENERATED ALWAYS AS (kind(a)) STORED)",
    "CREATE UNIQUE INDEX ON t ((kind(a) || a))",
    "CREATE POLICY own ON t USING (kind(a) = 'big')",
    "CREATE VIEW v AS SELECT kind, public.similarity('a', 'a') FROM (SELECT kind(a) FROM t) s",
    "CREATE FUNCTION body(a int) RETURNS text RETURN kind(a) || lower('A'::varchar)",
    "INSERT INTO t VALUES (1)",
];

fn session(memory: Memory) -> Session {
    Session::new(Arc::new(Shared::new(Arc::new(memory), Arc::default(), 64 << 20)), "trandb", 1)
}

fn with_old_definitions() -> Memory {
    let memory = Memory::default();
    let mut old = session(memory.clone());
    DEFINITIONS.iter().for_each(|text| drop(run(&mut old, text).expect(text)));
    let qualifier = format!("pg_function_{}.", shown(&mut old, "SELECT 'kind'::regproc::oid").trim());
    memory.age_records(|mut object| {
        for (_, text) in object.definitions_mut() {
            *text = text.replace(&qualifier, "public.");
        }
        object
    });
    assert_eq!((memory.records_with("pg_function_"), memory.records_with("public.kind(")), (0, 4));
    memory
}

#[track_caller]
fn assert_meanings_are_kept(session: &mut Session, change: &str) {
    for (text, expected) in [
        ("INSERT INTO t VALUES (2) RETURNING *", "2|big|big\n"),
        ("INSERT INTO t VALUES (1)", "ERROR:  23505\n"),
        ("SELECT DISTINCT *, body(1) FROM v", "big|1|biga\n"),
    ] {
        assert_eq!(shown(session, text), expected, "{change}; {text}");
    }
}

#[test]
fn old_definitions_keep_their_functions_after_the_upgrade() {
    let overload = "CREATE FUNCTION kind(int) RETURNS text IMMUTABLE RETURN 'int'";
    for changes in [
        &[overload][..],
        &["CREATE FUNCTION kind(bigint, int DEFAULT 0) RETURNS text RETURN 'default'"],
        &["CREATE AGGREGATE kind(int) (SFUNC = int4pl, STYPE = int)"],
        &["CREATE FUNCTION other(int) RETURNS text RETURN 'int'", "ALTER FUNCTION other RENAME TO kind"],
        &[
            "CREATE SCHEMA s",
            "CREATE FUNCTION s.kind(int) RETURNS text RETURN 'int'",
            "ALTER FUNCTION s.kind SET SCHEMA public",
        ],
        &["ALTER FUNCTION kind RENAME TO sort", overload],
        &["BEGIN", overload, "ROLLBACK", overload],
        &["CREATE FUNCTION similarity(text, text) RETURNS real RETURN 0"],
        &["CREATE FUNCTION lower(varchar) RETURNS text RETURN 'user'"],
        &[
            "CREATE ROLE clerk",
            "GRANT CREATE ON SCHEMA public TO clerk",
            "SET ROLE clerk",
            overload,
            "RESET ROLE",
        ],
    ] {
        let memory = with_old_definitions();
        let mut new = session(memory.clone());
        changes.iter().for_each(|text| drop(run(&mut new, text).expect(text)));
        assert_meanings_are_kept(&mut session(memory), &changes.join("; "));
    }
}

#[test]
fn a_definition_that_is_shown_as_written_names_no_other_overload() {
    let mut session = session(Memory::default());
    let body = "SELECT pg_get_function_sqlbody('merged'::regproc)";
    for text in [
        "CREATE FUNCTION kind(bigint) RETURNS text RETURN 'big'",
        "CREATE TABLE t (a int)",
        "CREATE FUNCTION merged() RETURNS void BEGIN ATOMIC MERGE INTO t USING t s ON kind(s.a) = '' WHEN MATCHED THEN DELETE; END",
    ] {
        run(&mut session, text).expect(text);
    }
    assert!(shown(&mut session, body).contains(" ON kind(s.a) = '' "));
    run(&mut session, "CREATE FUNCTION kind(int) RETURNS text RETURN 'int'").expect("is created");
    assert!(shown(&mut session, body).contains(" ON pg_function_"));
}
