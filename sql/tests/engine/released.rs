//! SQL of release 7e9e899.
//!
//! The answers in `tests/released` were recorded from that release's `sql` crate, over its in-memory test store, in the format of
//! `scripts.rs`. A `-- differs:` line marks a result that has been corrected since, or a form that is refused.

use crate::harness::{now, run, shared, shown};
use std::path::Path;
use std::sync::Arc;
use trandb_sql::session::{Session, StatementResult};
use trandb_sql::value::Value;

fn check(name: &str) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    let read =
        |ending: &str| std::fs::read_to_string(folder.join(format!("{name}.{ending}"))).expect("is there");
    let check = || crate::harness::check(name, &read("sql"), &read("out"), "");
    let thread = std::thread::Builder::new().stack_size(trandb_sql::STACK_BYTES);
    std::thread::scope(|scope| thread.spawn_scoped(scope, check).expect("starts").join())
        .expect("the answers are right");
}

#[test]
fn syntax_has_the_recorded_answers() {
    check("syntax");
}

#[test]
fn operators_and_functions_have_the_recorded_answers() {
    check("binding");
}

fn session_after(statements: &[&str]) -> Session {
    let mut session = Session::new(Arc::new(shared(64 << 20)), "trandb", 1);
    for text in statements {
        run(&mut session, text).expect(text);
    }
    session
}

#[test]
fn aliases_name_their_columns() {
    let mut session = session_after(&[]);
    let text = "SELECT 1 month, 2 AS 'One', count(*) 'n', INTERVAL '7' DAYS, INTERVAL '7' AS days, a 'Z' FROM (SELECT 1 a) t GROUP BY a";
    let Ok(StatementResult::Rows { fields, .. }) = run(&mut session, text) else { panic!("{text}") };
    let names: Vec<&str> = fields.iter().map(|field| &*field.name).collect();
    assert_eq!(names, ["month", "One", "n", "interval", "days", "Z"]);
}

#[test]
fn parameters_get_the_types_of_the_reading_that_succeeds() {
    let mut session = session_after(&[]);
    let text =
        "SELECT try_cast($1 AS int) month WHERE current_time - $2::time < $3 AND current_time * 2 IS NULL";
    let prepared = now(session.prepare(text, Vec::new())).expect("is prepared");
    let types: Vec<String> = prepared.params.iter().map(ToString::to_string).collect();
    assert_eq!(types, ["integer", "time without time zone", "interval"]);

    let prepared =
        now(session.prepare("SELECT 1 day WHERE 'ab' ~ $1 || 'b'", Vec::new())).expect("is prepared");
    let answer = now(session.execute(&prepared, &[Value::text("^a")], true, None));
    assert!(
        matches!(&answer, Ok(StatementResult::Rows { rows, .. }) if rows == &[[Value::Int(1)]]),
        "{answer:?}"
    );
}

#[test]
fn function_bodies_accept_the_forms() {
    let mut session = session_after(&[
        "CREATE FUNCTION quoted(s text) RETURNS text LANGUAGE sql AS $$ SELECT 1 month; SELECT substr(s FROM 2) 'x' WHERE s ~ 'a' || 'b' $$",
        "CREATE FUNCTION unit() RETURNS interval LANGUAGE sql AS $$ SELECT INTERVAL '7' DAYS $$",
        "CREATE FUNCTION returned(s text) RETURNS int RETURN try_cast(s AS int)",
        "CREATE FUNCTION atomic() RETURNS interval BEGIN ATOMIC SELECT 1 month; SELECT INTERVAL '2' WEEKS; END",
        "CREATE FUNCTION procedural(s text) RETURNS text LANGUAGE plpgsql AS $$
         DECLARE span interval := INTERVAL '3' HOURS; big bigint; n int;
         BEGIN
             SELECT lcm(100000, 99999) year INTO big;
             EXECUTE 'SELECT safe_cast($1 AS int) day' INTO n USING s;
             IF current_time - time '00:00' < INTERVAL '25' HOURS THEN
                 RETURN concat_ws(' ', span, big, n, {d '2000-01-01'});
             END IF;
         END $$",
    ]);
    assert_eq!(
        shown(&mut session, "SELECT quoted('abc'), unit(), returned('4'), atomic(), procedural('5')"),
        "bc|7 days|4|14 days|03:00:00 9999900000 5 2000-01-01\n"
    );
}

#[test]
fn a_view_keeps_its_meaning_in_any_statement() {
    let mut session = session_after(&[
        "CREATE VIEW zoned AS SELECT pg_typeof(current_time)::text AS ty",
        "CREATE VIEW elapsed AS SELECT current_time - time '00:00' < interval '25 hours' AS is_today",
    ]);
    assert_eq!(
        shown(&mut session, "SELECT pg_typeof(current_time), is_today FROM elapsed"),
        "time with time zone|t\n"
    );
    assert_eq!(
        shown(
            &mut session,
            "SELECT pg_typeof(current_time), ty FROM zoned WHERE current_time < interval '25 hours'"
        ),
        "time without time zone|time with time zone\n"
    );
}

#[test]
fn a_failed_second_reading_reports_the_first_error() {
    let mut session = session_after(&[]);
    let error = run(&mut session, "SELECT current_time * 2, missing").expect_err("has no such column");
    assert_eq!(error.fields().message, "operator does not exist: time with time zone * integer");
}

#[test]
fn a_mistyped_condition_is_a_syntax_error() {
    let mut session = session_after(&["CREATE TABLE t (id int)"]);
    for text in [
        "DELETE FROM t WITH (id = 1)",
        "UPDATE t WITH (id > 1) SET id = 0",
        "DELETE FROM t 'id = 1'",
        "DELETE FROM t AND",
    ] {
        let error = now(session.prepare(text, Vec::new())).err();
        assert_eq!(error.map(|error| error.state().to_owned()).as_deref(), Some("42601"), "{text}");
    }
}

#[test]
fn commands_have_their_old_effects() {
    let mut session = session_after(&[
        "PREPARE make AS CREATE TABLE t (a int PRIMARY KEY, b int)",
        "EXECUTE make",
        "INSERT INTO t VALUES (1, 1)",
        "INSERT INTO t VALUES (1, 2) ON CONFLICT ('a') DO UPDATE SET b = 2",
        "UPDATE t SET public.t.b = b + 1",
        "COMMENT ON COLLATION t.t_pkey IS 'key'",
        "ALTER VIEW t RENAME TO u",
        "CREATE SEQUENCE s",
        "ALTER SEQUENCE s",
        "CREATE DATABASE u",
        "CREATE DATABASE v CHARSET = utf8",
        "DROP DATABASE u, v",
        "SET application_name = my-app",
    ]);
    for (text, expected) in [
        ("SELECT * FROM u", "1|3\n"),
        ("SELECT obj_description(oid, 'pg_constraint') FROM pg_constraint WHERE conname = 't_pkey'", "key\n"),
        ("SELECT seqcycle FROM pg_sequence", "f\n"),
        ("SELECT count(*) FROM pg_database WHERE datname IN ('u', 'v')", "0\n"),
        ("SHOW application_name", "my - app\n"),
        ("SELECT global.a FROM u GLOBAL JOIN u AS w ON true", "1\n"),
        ("ALTER SEQUENCE missing", "ERROR:  42P01\n"),
        ("PREPARE again AS EXECUTE again", "ERROR:  42601\n"),
    ] {
        assert_eq!(shown(&mut session, text), expected, "{text}");
    }
}
