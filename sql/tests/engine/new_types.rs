//! The types and the large objects of cluster version 11, across an upgrade.

use crate::harness::shown;
use crate::memory::Memory;
use std::sync::Arc;
use trandb_sql::session::{Session, Shared};

fn check(memory: Memory, steps: &[(&str, &str)]) {
    let shared = Shared::new(Arc::new(memory), Arc::default(), 64 << 20);
    let mut session = Session::new(Arc::new(shared), "trandb", 1);
    for (statement, expected) in steps {
        assert_eq!(shown(&mut session, statement).trim_end(), *expected, "{statement}");
    }
}

#[test]
fn they_are_stored_only_after_the_upgrade() {
    for statement in [
        "CREATE TABLE t (a money)",
        "CREATE TYPE t AS (a pg_lsn[])",
        "CREATE DOMAIN t AS pg_snapshot",
        "CREATE FUNCTION t(txid_snapshot) RETURNS int RETURN 1",
        "CREATE TABLE t (a int CHECK (a::money > '0'))",
        "CREATE TABLE t (a text DEFAULT pg_lsn '0/0')",
        "CREATE VIEW t AS SELECT money(1)::text",
        "CREATE VIEW t AS SELECT 1 FROM json_to_record('{}') AS r (a money)",
        "CREATE VIEW t AS SELECT pg_size_bytes('1 kB')",
        "CREATE EXTENSION hstore",
        "CREATE EXTENSION ltree",
        "DO 'BEGIN PERFORM lo_create(0); END'",
    ] {
        let memory = Memory::default();
        check(memory.at_version_7(), &[(statement, "ERROR:  0A000")]);
        check(memory, &[(statement, "")]);
    }
}

#[test]
fn older_objects_keep_their_names() {
    let memory = Memory::default();
    let uses = ("SELECT 1::money, (ROW(2)::pg_lsn).a, '3'::ltree + 0, nlevel('a'), lo_get(1)", "1|2|3|4|5");
    check(
        memory.at_version_7(),
        &[
            ("CREATE DOMAIN money AS int", ""),
            ("CREATE TABLE pg_lsn (a money)", ""),
            ("CREATE DOMAIN ltree AS int", ""),
            ("CREATE FUNCTION nlevel(text) RETURNS int RETURN 4", ""),
            ("CREATE FUNCTION lo_get(oid) RETURNS int RETURN 5", ""),
            uses,
        ],
    );
    check(
        memory,
        &[
            uses,
            ("SELECT m, pg_typeof(m) FROM (SELECT 1::pg_catalog.money AS m) t", "$1.00|pg_catalog.money"),
        ],
    );
}
