//! The catalog as `pg_dump` reads it.

use crate::harness::{run, shared};
use std::sync::Arc;
use trandb_sql::session::{Session, StatementResult};

#[test]
fn names_and_dependencies_are_those_of_postgresql() {
    crate::harness::check(
        "dumps",
        include_str!("../scripts/dumps.sql"),
        include_str!("../scripts/dumps.out"),
        "",
    );
}

#[test]
fn copies_have_the_names_of_objects() {
    let mut session = Session::new(Arc::new(shared(1 << 20)), "trandb", 1);
    let copy = "COPY (SELECT 'pg_class'::regclass, 'pg_class'::regclass::oid, E'ä\\tb\\\\') TO STDOUT";
    let StatementResult::CopyOut { messages, .. } = run(&mut session, copy).expect("is done") else {
        panic!("rows were due")
    };
    assert_eq!(messages.concat(), "pg_class\t1259\tä\\tb\\\\\n".as_bytes());
}
