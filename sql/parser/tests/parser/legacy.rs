//! The syntax of release 7e9e899. `sql/tests/released/` has that release's answers.

use crate::{shape, statement, with_large_stack};
use trandb_sql_parser::ast::{Expr, QueryBody, SelectItem, Statement};
use trandb_sql_parser::{DEPTH_MAX, script};

#[test]
fn forms_mean_their_standard_form() {
    for (legacy, standard) in [
        ("SELECT INTERVAL '7' DAYS, 1 month", "SELECT INTERVAL '7 days', 1 AS month"),
        ("SELECT INTERVAL '7' AS days, 1 'a'", "SELECT INTERVAL '7' AS days, 1 AS a"),
        ("SELECT INTERVAL '1 hour' days, 1 'a'", "SELECT INTERVAL '1 hour' AS days, 1 AS a"),
        ("SELECT 2^-1 * 3", "SELECT 2 ^ (-1) * 3"),
        ("CREATE ROLE IF NOT EXISTS 'a' PASSWORD \"b\"", "CREATE ROLE a PASSWORD 'b'"),
        ("ALTER USER 'a' PASSWORD \"b\"", "ALTER USER a PASSWORD 'b'"),
        ("GRANT SELECT ON t TO ROLE a, USER b, 'c'", "GRANT SELECT ON t TO a, b, c"),
        ("REVOKE SELECT ON t FROM ROLE a", "REVOKE SELECT ON t FROM a"),
        ("DESCRIBE SELECT 1", "EXPLAIN SELECT 1"),
        ("DESC ANALYZE FORMAT TEXT SELECT 1", "EXPLAIN ANALYZE SELECT 1"),
        ("EXPLAIN QUERY PLAN SELECT 1", "EXPLAIN SELECT 1"),
        ("VACUUM t ANALYZE", "VACUUM ANALYZE t"),
        ("COPY t ('a') TO STDOUT", "COPY t (a) TO STDOUT"),
    ] {
        assert_eq!(shape(&statement(legacy).expect(legacy)), shape(&statement(standard).expect(standard)));
    }
}

/// The release ignored these clauses, so its results were wrong.
#[test]
fn ignored_clauses_that_matter_stay_errors() {
    for text in [
        "SELECT lag(a) IGNORE NULLS OVER () FROM t",
        "SELECT count(DISTINCT *) FROM t",
        "SELECT a::char(max)",
        "SELECT a FROM t WITH (UPDLOCK)",
        "SELECT a FROM t LIMIT 1 FETCH FIRST 2 ROWS ONLY",
        "TRUNCATE t PARTITION (a = 1)",
        "CREATE TABLE t (a int) PARTITIONED BY (b int)",
        "CREATE TABLE t (a int) STORED AS PARQUET LOCATION 'x'",
        "CREATE TABLE t (a bigint) AS SELECT 1",
        "CREATE VOLATILE TABLE t (a int)",
        "CREATE TEMP MATERIALIZED VIEW v AS SELECT 1",
        "CREATE DATABASE d COLLATE utf8_general_ci",
        "SET GLOBAL work_mem = 1",
    ] {
        assert!(statement(text).is_err(), "{text}");
    }
}

#[test]
fn a_failed_translation_reports_the_error_of_postgresql() {
    for (text, near, offset) in [
        ("SELECT try_cast(1 AS int) +", "AS", 18),
        ("SELECT 1 month, FROM t", "month", 9),
        ("SELECT 1 month; SELECT 1 2; SELECT 3", "2", 25),
        ("SELECT 1; SELECT {d '1'} 2", "{", 17),
    ] {
        let error = statement(text).expect_err(text);
        assert_eq!(
            (error.message, error.offset),
            (format!("syntax error at or near \"{near}\""), Some(offset))
        );
    }
    assert!(statement("SELECT 1 month; /* open").is_err());
}

#[test]
fn positions_refer_to_the_text_of_the_client() {
    let body =
        "CREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT CASE WHEN true THEN 1 END; SELECT 1 day; END;";
    let text = format!("BEGIN TRAN;; {body} /* é */ SELECT {{d '2000-01-01'}} 'é', missing");
    let statements = script(&text, &|_| false).expect("parses").statements;
    let parts: Vec<&str> = statements.iter().map(|(_, range)| &text[range.clone()]).collect();
    assert_eq!(parts, ["BEGIN TRAN;", body, "SELECT {d '2000-01-01'} 'é', missing"]);

    let Statement::Query(query) = &statements[2].0 else { panic!("{statements:?}") };
    let QueryBody::Select(select) = &query.body else { panic!("{query:?}") };
    let SelectItem::Expr { expr: Expr::Column(name), .. } = &select.items[1] else { panic!("{select:?}") };
    assert_eq!(&text[name.span().range()], "missing");
}

/// One form of the release has the whole statement translated.
#[test]
fn translation_does_not_change_valid_syntax() {
    let forms = [
        ("", "EXPLAIN ", "DESCRIBE "),
        ("CREATE TABLE ", "CREATE TABLE ", "CREATE TRANSIENT TABLE "),
        ("CREATE VIEW ", "CREATE VIEW ", "CREATE OR ALTER VIEW "),
        ("CREATE INDEX ", "CREATE INDEX ", "CREATE OR ALTER INDEX "),
        ("CREATE FUNCTION ", "CREATE FUNCTION ", "CREATE OR ALTER FUNCTION "),
        ("CREATE TRIGGER ", "CREATE TRIGGER ", "CREATE OR ALTER TRIGGER "),
        ("CREATE POLICY ", "CREATE POLICY ", "CREATE OR ALTER POLICY "),
    ];
    let (mut compared, mut changed) = (0, Vec::new());
    for text in crate::fuzz::corpus("scripts") {
        for (start, standard, legacy) in forms {
            let Some(rest) = text.strip_prefix(start) else { continue };
            let Ok(expected) = statement(&format!("{standard}{rest}")) else { continue };
            compared += 1;
            if statement(&format!("{legacy}{rest}")).map(|found| shape(&found)) != Ok(shape(&expected)) {
                changed.push(text.clone());
            }
        }
    }
    assert!(compared > 2000 && changed.is_empty(), "of {compared}:\n{}", changed.join("\n"));
}

#[test]
fn translations_keep_to_the_limits() {
    with_large_stack(|| {
        for (start, open, core, close) in [
            ("SELECT ", "try_cast(", "1", " AS int)"),
            ("SELECT ", "{fn f(", "1", ")}"),
            ("", "SELECT a, 1 MINUS ", "SELECT 1", ""),
            ("SELECT ", "", "a", " NOT NULL"),
        ] {
            let nested = |depth: usize| {
                statement(&format!("{start}{}{core}{}", open.repeat(depth), close.repeat(depth)))
            };
            assert!(nested(DEPTH_MAX - 10).is_ok(), "{open}{close}");
            for depth in [DEPTH_MAX + 1, 14_000] {
                assert!(nested(depth).is_err(), "{depth} of {open}{close}");
            }
        }
    });
}

/// Translation takes linear time, and the search for reserved words has a budget.
#[test]
fn long_invalid_texts_are_refused() {
    with_large_stack(|| {
        for (start, part) in [
            ("SELECT ", "{fn , "),
            ("SELECT ", "ARRAY<, "),
            ("SELECT ", "substr(a FROM 1), "),
            ("SELECT FROM ", "t 'a' ('b' int), "),
            ("VALUES ", "ROW(1), "),
            ("CREATE TABLE t (", "a int NULL NOT NULL, "),
            ("", "SELECT 1 month; "),
            ("SELECT ", "1 month, "),
        ] {
            assert!(statement(&format!("{start}{}?", part.repeat(4_000))).is_err(), "{part}");
        }
    });
}
