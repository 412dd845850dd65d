//! Names that begin with a database, in a database other than the built-in one.

use super::harness::{run, shared, shown, statements};
use std::sync::Arc;
use trandb_sql::session::Session;

/// Each statement has one name that begins with `DB`. PostgreSQL runs it for the current database, and refuses it with 0A000 for another.
const SCRIPT: &str = include_str!("qualified_names.sql");

fn session_in_shop() -> Session {
    let mut session = Session::new(Arc::new(shared(64 << 20)), "trandb", 1);
    run(&mut session, "CREATE DATABASE shop").expect("is created");
    super::harness::now(session.enter("shop")).expect("exists");
    session
}

#[test]
fn only_the_current_database_can_be_named() {
    let check = || {
        let (mut session, mut wrong) = (session_in_shop(), String::new());
        for statement in statements(SCRIPT) {
            for database in ["trandb", "postgres", "shop"] {
                let statement = statement.replace("DB.", &format!("{database}."));
                let state = run(&mut session, &statement).err().map(|error| error.state());
                if state != (database != "shop").then_some("0A000") {
                    wrong += &format!("{state:?}: {statement}");
                }
            }
        }
        assert!(wrong.is_empty(), "{wrong}");
    };
    let thread = std::thread::Builder::new().stack_size(trandb_sql::STACK_BYTES);
    std::thread::scope(|scope| thread.spawn_scoped(scope, check).expect("starts").join()).expect("passes");
}

#[test]
fn qualifiers_must_match_the_table() {
    let mut session = session_in_shop();
    for statement in
        ["CREATE SCHEMA other", "CREATE TABLE t AS SELECT 1 AS n", "CREATE TABLE other.t AS SELECT 2 AS n"]
    {
        run(&mut session, statement).expect("is valid");
    }
    for (statement, answer) in [
        ("SELECT shop.other.t.n, other.t.* FROM other.t", "2|2\n"),
        ("SELECT other.t.n FROM t", "ERROR:  42P01\n"),
        ("SELECT shop.other.t.* FROM t", "ERROR:  42P01\n"),
        ("SELECT trandb.public.none.n FROM t", "ERROR:  0A000\n"),
        ("SELECT * FROM a.shop.public.t", "ERROR:  42601\n"),
        ("SELECT 'a.shop.public.t'::regclass", "ERROR:  42601\n"),
        ("DROP SCHEMA shop.other CASCADE", "ERROR:  42601\n"),
        ("CREATE SCHEMA shop.new", "ERROR:  42601\n"),
        // PostgreSQL allows no qualifier in these names.
        ("SELECT 'shop.other'::regnamespace", "ERROR:  42602\n"),
        ("CREATE INDEX public.i ON t (n)", "ERROR:  42601\n"),
        ("CREATE INDEX i ON t (n)", ""),
        ("ALTER INDEX i RENAME TO public.j", "ERROR:  42601\n"),
        ("ALTER TABLE t RENAME TO shop.public.u", "ERROR:  42601\n"),
    ] {
        assert_eq!(shown(&mut session, statement), answer, "{statement}");
    }
}
