//! Syntax errors, refusals, and extensions of PostgreSQL's syntax.

use crate::{expression, shape, statement};
use trandb_sql_parser::ast::{Expr, Literal};

/// The messages and positions are those of PostgreSQL 15.
#[test]
fn syntax_errors_name_the_offending_token() {
    for (text, near, offset) in [
        ("selec 1", "syntax error at or near \"selec\"", 0),
        ("SELECT a, FROM t", "syntax error at or near \"FROM\"", 10),
        ("SELECT 1 2", "syntax error at or near \"2\"", 9),
        ("DELETE FROM t WHERE", "syntax error at end of input", 19),
        ("SELECT * FROM t ORDER;", "syntax error at or near \";\"", 21),
        ("SELECT * FROM WHERE a", "syntax error at or near \"WHERE\"", 14),
        ("BEGIN COMMIT", "syntax error at or near \"COMMIT\"", 6),
        ("SELECT a IS b", "syntax error at or near \"b\"", 12),
        ("SELECT ('a' 'b')", "syntax error at or near \"'b'\"", 12),
        ("SELECT 'a", "unterminated quoted string at or near \"'a\"", 7),
        ("SELECT (1a)", "trailing junk after numeric literal at or near \"1a\"", 8),
        ("SELECT \"\"", "zero-length delimited identifier at or near \"\"\"\"", 7),
    ] {
        let error = statement(text).expect_err(text);
        assert_eq!((error.state, &*error.message, error.offset), ("42601", near, Some(offset)), "{text}");
    }
}

#[test]
fn valid_statements_that_are_not_implemented_are_refused_by_name() {
    for (text, feature) in [
        ("CREATE TYPE t", "a user-defined base type"),
        ("ALTER TABLE t ENABLE RULE r", "ALTER TABLE … ENABLE RULE"),
        ("CREATE TABLE t (a int) TABLESPACE s", "a tablespace other than pg_default"),
        ("CREATE TABLE t (a int REFERENCES u MATCH PARTIAL)", "MATCH PARTIAL"),
        ("CREATE FUNCTION f() RETURNS int WINDOW AS ''", "a function with WINDOW"),
    ] {
        let error = statement(text).expect_err(text);
        assert_eq!((error.state, error.message), ("0A000", format!("{feature} is not supported")));
    }
}

#[test]
fn a_query_has_one_from_clause() {
    assert_eq!(statement("FROM t SELECT a FROM u").expect_err("would ignore one").state, "42601");
}

#[test]
fn set_names_sets_the_client_encoding() {
    assert_eq!(shape(&statement("SET NAMES 'UTF8'")), shape(&statement("SET client_encoding = 'UTF8'")));
}

#[test]
fn constants_are_decoded() {
    for (text, value) in [
        ("'it''s'\n' long'", "it's long"),
        (r"E'\'\x41\101\u00e9\303\251\q\n'''", "'AAééq\n'"),
        (r"U&'!D83D!DE00!!\' UESCAPE '!'", "😀!\\"),
        ("$a$ $b$'$a$", " $b$'"),
    ] {
        assert!(
            matches!(expression(text), Expr::Literal(Literal::String(found), _) if found == value),
            "{text}"
        );
    }
    for (text, state) in
        [(r"E'\0'", "22021"), (r"E'\xff'", "22021"), (r"U&'\0000'", "42601"), (r"E'\ud83d'", "42601")]
    {
        assert_eq!(statement(&format!("SELECT {text}")).expect_err(text).state, state);
    }
    assert_eq!(expression("0x1F + 1_000").to_string(), "31 + 1000");
}

#[test]
fn gaps_of_the_grammar_are_repaired() {
    for (text, same) in [
        ("SET LOCAL role = a", "SET LOCAL ROLE a"),
        ("SELECT 1 FOR READ ONLY", "SELECT 1"),
        ("ALTER ROLE a SET TIME ZONE 'UTC'", "ALTER ROLE a SET TimeZone = 'UTC'"),
        ("CREATE EXTENSION e CASCADE SCHEMA s", "CREATE EXTENSION e SCHEMA s"),
        (
            "ALTER DEFAULT PRIVILEGES IN SCHEMA s, t /* and */ FOR ROLE a, b GRANT ALL ON TYPES TO c",
            "ALTER DEFAULT PRIVILEGES FOR ROLE a, b IN SCHEMA s, t GRANT ALL ON TYPES TO c",
        ),
    ] {
        assert_eq!(shape(&statement(text).expect(text)), shape(&statement(same).expect(same)));
    }
}

#[test]
fn printed_queries_keep_every_clause() {
    for text in [
        "SELECT (a).*, f(1, VARIADIC b), c::interval day to second(2) FROM ONLY t AS u TABLESAMPLE system (1) REPEATABLE (2)",
        "SELECT sum(a) OVER (ROWS BETWEEN 1 PRECEDING AND CURRENT ROW EXCLUDE TIES) GROUP BY DISTINCT a",
        "SELECT 1 FROM ROWS FROM (f() AS (a int), g()) WITH ORDINALITY JOIN h() AS i (a text) USING (a) AS j",
        "SELECT 1 ORDER BY 1 OFFSET 2 FETCH FIRST (3) ROWS WITH TIES",
        "WITH RECURSIVE r AS (SELECT 1) SEARCH DEPTH FIRST BY a SET s CYCLE a SET m TO 1 DEFAULT 0 USING p SELECT 1",
        "SELECT overlaps(a, b, c, d), normalize(a, NFD)",
    ] {
        assert_eq!(crate::query(text).to_string(), text);
    }
}
