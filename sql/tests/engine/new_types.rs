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
fn older_objects_keep_their_names() {
    let memory = Memory::default();
    let uses = ("SELECT 1::money, (ROW(2)::pg_lsn).a, '3'::ltree + 0, nlevel('a'), lo_get(1)", "1|2|3|4|5");
    check(
        memory.clone(),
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
