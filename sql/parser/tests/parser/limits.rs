//! Texts that would exhaust the stack.

use crate::{statement, with_large_stack};
use trandb_sql_parser::DEPTH_MAX;

/// Statements that nest when the middle part is repeated, and the part that closes each repetition.
const NESTING: &[(&str, &str, &str, &str)] = &[
    ("SELECT ", "(", "1", ")"),
    ("SELECT ", "f(", "1", ")"),
    ("SELECT ", "- ", "1", ""),
    ("SELECT ", "NOT ", "a", ""),
    ("SELECT ", "a + ", "1", ""),
    ("SELECT ", "a || ", "1", ""),
    ("SELECT ", "", "a", "::int"),
    ("SELECT ", "", "a", " IS NULL"),
    ("SELECT ", "CASE WHEN a THEN ", "1", " END"),
    ("SELECT ARRAY", "[", "1", "]"),
    ("", "SELECT a, b UNION ", "SELECT 1", ""),
    ("SELECT FROM ", "a JOIN ", "b", " ON c"),
    ("SELECT GROUP BY ", "GROUPING SETS (", "a", ")"),
    ("", "WITH a AS (", "SELECT 1", ") SELECT 1"),
];

#[test]
fn deep_statements_parse_up_to_the_limit() {
    with_large_stack(|| {
        for (start, open, core, close) in NESTING {
            let nested = |depth: usize| {
                statement(&format!("{start}{}{core}{}", open.repeat(depth), close.repeat(depth)))
            };
            assert!(nested(DEPTH_MAX - 10).is_ok(), "{open}{close}");
            for depth in [DEPTH_MAX + 1, 14_000, 59_000, 70_000] {
                assert_eq!(
                    nested(depth).map(drop).map_err(|error| error.state),
                    Err("54001"),
                    "{depth} of {open}{close}"
                );
            }
        }
    });
}

#[test]
fn invalid_repetitions_are_refused() {
    with_large_stack(|| {
        for part in [
            "( ]",
            "CASE ",
            "CASE END CASE ",
            "- , ",
            "EXPLAIN ",
            "PREPARE p AS ",
            "CREATE SCHEMA s ",
            "a BETWEEN ",
            "a . ",
        ] {
            for start in ["", "SELECT "] {
                assert!(statement(&format!("{start}{}", part.repeat(14_000))).is_err(), "{part}");
            }
        }
        assert!(statement(&"CREATE FUNCTION f() BEGIN ATOMIC SELECT 1; ".repeat(14_000)).is_err());
    });
}

#[test]
fn long_flat_statements_parse() {
    for (start, link, end) in [
        ("SELECT n", " OR t.n + 1 = 2", ""),
        ("SELECT n", " AND n NOT BETWEEN -1 AND -2", ""),
        ("SELECT n", ", n + 1", ""),
        ("SELECT CASE", " WHEN n = 1 THEN n + 1", " END"),
        ("SELECT 1", "; SELECT 1 UNION SELECT 1 + 1", ""),
    ] {
        assert!(statement(&format!("{start}{}{end}", link.repeat(5 * DEPTH_MAX))).is_ok(), "{link}");
    }
}
