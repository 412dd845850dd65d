//! The syntax of other dialects, which only the bodies of functions from earlier releases may have.

use crate::{shape, statement, with_large_stack};
use trandb_sql_parser::ast::{Expr, QueryBody, SelectItem, Statement};
use trandb_sql_parser::token::significant;
use trandb_sql_parser::{DEPTH_MAX, Dialect, ParseError, script_in};

/// Each form, and its meaning.
const FORMS: [(&str, &str); 17] = [
    ("SELECT INTERVAL '7' DAYS", "SELECT INTERVAL '7 days'"),
    ("SELECT INTERVAL '7' AS days, 1 'a'", "SELECT INTERVAL '7' AS days, 1 AS a"),
    ("SELECT INTERVAL '1 hour' days, 1 month", "SELECT INTERVAL '1 hour' AS days, 1 AS month"),
    ("SELECT try_cast(a AS varchar(max)), b::ARRAY<int>", "SELECT CAST(a AS varchar), b::int[]"),
    ("SELECT {d '2000-01-01'}, {fn f(10L)}", "SELECT DATE '2000-01-01', f(10)"),
    ("SELECT [1, 2]", "SELECT ARRAY[1, 2]"),
    ("SELECT a == b", "SELECT a = b"),
    ("SELECT a = b = c", "SELECT (a = b) = c"),
    ("SELECT a FROM t WHERE a NOT NULL", "SELECT a FROM t WHERE a IS NOT NULL"),
    ("SELECT order FROM t user", r#"SELECT "order" FROM t AS "user""#),
    ("SELECT a FROM t MINUS VALUES ROW(1) FETCH 2", "SELECT a FROM t EXCEPT VALUES (1) LIMIT 2"),
    ("SELECT a FROM t JOIN u", "SELECT a FROM t CROSS JOIN u"),
    ("SELECT * AS x FROM t WITH (NOLOCK)", "SELECT * FROM t"),
    ("INSERT t VALUES (1)", "INSERT INTO t VALUES (1)"),
    ("UPDATE t FROM u SET a = 1", "UPDATE t SET a = 1 FROM u"),
    ("UPDATE t SET (a) = (1)", "UPDATE t SET a = 1"),
    ("DELETE FROM t NULL", r#"DELETE FROM t AS "null""#),
];

fn in_old_body(text: &str) -> Result<Statement, ParseError> {
    Ok(script_in(Dialect::OldBody, text, &|_| false)?.statements.pop().expect("the text has a statement").0)
}

#[test]
fn only_old_bodies_have_the_forms() {
    for (old, standard) in FORMS {
        assert_eq!(shape(&in_old_body(old).expect(old)), shape(&statement(standard).expect(standard)));
        assert!(statement(old).is_err(), "{old}");
    }
}

#[test]
fn the_unit_of_an_interval_is_no_alias() {
    let error = statement("SELECT now() - INTERVAL '7' DAYS").expect_err("is ambiguous");
    assert_eq!(error.message, "write INTERVAL '7 days' for the unit, or AS days for an alias");
    for text in ["SELECT INTERVAL '7' AS days", "SELECT INTERVAL '7 days' days", "SELECT '7' days"] {
        assert!(statement(text).is_ok(), "{text}");
    }
}

#[test]
fn positions_refer_to_the_whole_body() {
    let text = "SELECT 1 day;; /* é */ SELECT {d '2000-01-01'} 'é', missing";
    let statements = script_in(Dialect::OldBody, text, &|_| false).expect("parses").statements;
    let parts: Vec<&str> = statements.iter().map(|(_, range)| &text[range.clone()]).collect();
    assert_eq!(parts, ["SELECT 1 day;", "SELECT {d '2000-01-01'} 'é', missing"]);

    let Statement::Query(query) = &statements[1].0 else { panic!("{statements:?}") };
    let QueryBody::Select(select) = &query.body else { panic!("{query:?}") };
    let SelectItem::Expr { expr: Expr::Column(name), .. } = &select.items[1] else { panic!("{select:?}") };
    assert_eq!(&text[name.span().range()], "missing");
}

#[test]
fn valid_statements_mean_the_same_in_an_old_body() {
    let (mut compared, mut different) = (0, Vec::new());
    for text in crate::fuzz::corpus().iter().filter(|text| significant(text).next().is_some()) {
        let Ok(expected) = statement(text) else { continue };
        let found = in_old_body(text).map(|found| shape(&found));
        // The clauses around a query in parentheses keep their old meaning: they apply to its result.
        if found.as_ref().is_ok_and(|found| found.contains("body: Query {")) {
            continue;
        }
        different.extend((found != Ok(shape(&expected))).then(|| text.to_string()));
        compared += 1;
    }
    assert_eq!(different, [""; 0]);
    assert!(compared > 2000, "{compared}");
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
                in_old_body(&format!("{start}{}{core}{}", open.repeat(depth), close.repeat(depth)))
            };
            assert!(nested(DEPTH_MAX - 10).is_ok(), "{open}{close}");
            for depth in [DEPTH_MAX + 1, 14_000] {
                assert!(nested(depth).is_err(), "{depth} of {open}{close}");
            }
        }
    });
}
