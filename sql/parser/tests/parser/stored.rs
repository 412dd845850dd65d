//! Definitions as released versions stored them.

use crate::query;
use trandb_sql_parser::{stored_expression, stored_query};

#[test]
fn stored_expressions_keep_their_meaning() {
    for (stored, meaning) in [
        ("-2 ^ 2", "-(2 ^ 2)"),
        ("~ a + b", "(~ a) + b"),
        ("a ~ b || c", "a ~ (b || c)"),
        ("order > 0 AND desc <> default", r#""order" > 0 AND "desc" <> "default""#),
        ("NOW() + INTERVAL '1' WEEK", "now() + INTERVAL '1 week'"),
        ("nextval(16384::REGCLASS)", "nextval(16384::regclass)"),
        ("CAST(a AS TIMESTAMP(3) WITH TIME ZONE)", "CAST(a AS timestamp(3) with time zone)"),
        (r"E'it\'s' || X'1F'", "'it''s' || '1F'"),
    ] {
        assert_eq!(stored_expression(stored).map(|expr| expr.to_string()).as_deref(), Ok(meaning));
    }
}

#[test]
fn stored_queries_keep_their_meaning() {
    for (stored, meaning) in [
        ("SELECT a FROM t FOR SHARE FOR SHARE NOWAIT", "SELECT a FROM t FOR KEY SHARE NOWAIT"),
        (
            "SELECT a FROM t, u FOR UPDATE OF t FOR UPDATE OF u",
            "SELECT a FROM t, u FOR UPDATE OF t FOR UPDATE OF u",
        ),
        ("SELECT SUBSTR(a, 1) FROM t", r#"SELECT substr(a, 1) AS "substring" FROM t"#),
        ("SELECT INTERVAL '2' DAYS", "SELECT INTERVAL '2 days'"),
        (
            "SELECT order.end, to FROM public.order JOIN u ORDER BY to",
            r#"SELECT "order".end, "to" FROM public.order CROSS JOIN u ORDER BY "to""#,
        ),
    ] {
        assert_eq!(stored_query(stored).map(|query| query.to_string()).as_deref(), Ok(meaning));
    }
}

#[test]
fn a_stored_text_is_one_expression_or_query() {
    for text in ["", "1; SELECT 2", "1 ORDER BY 1", "1, 2", "1 UNION SELECT 2"] {
        assert!(stored_expression(text).is_err(), "{text}");
    }
    assert!(stored_query("SELECT 1; SELECT 2").is_err() && stored_query("DROP TABLE t").is_err());
}

#[test]
fn cross_joins_and_natural_joins_associate_to_the_left() {
    for (text, meaning) in [
        ("a CROSS JOIN b LEFT JOIN c ON x", "a CROSS JOIN b LEFT JOIN c ON x"),
        ("a NATURAL JOIN b FULL JOIN c USING (x)", "a NATURAL JOIN b FULL JOIN c USING (x)"),
        ("a LEFT JOIN b JOIN c ON x ON y", "a LEFT JOIN (b JOIN c ON x) ON y"),
        ("a JOIN b CROSS JOIN c ON x JOIN d ON y", "a JOIN (b CROSS JOIN c) ON x JOIN d ON y"),
    ] {
        assert_eq!(query(&format!("SELECT FROM {text}")).to_string(), format!("SELECT FROM {meaning}"));
    }
}

#[test]
fn stored_syntax_of_other_dialects_is_translated() {
    for (stored, meaning) in [
        ("SELECT SUBSTR(s FROM 2 FOR 1) AS x", "SELECT substring(s FROM 2 FOR 1) AS x"),
        ("SELECT a + 10L AS x, '10L {d' AS y", "SELECT a + 10 AS x, '10L {d' AS y"),
        (
            "SELECT s::VARCHAR(MAX) AS x, s::VARCHAR(1 CHARACTERS) AS y",
            "SELECT s::varchar AS x, s::varchar(1) AS y",
        ),
        ("SELECT r::ARRAY<INT> AS x, r::ARRAY<ARRAY<TEXT>> AS y", "SELECT r::int[] AS x, r::text[][] AS y"),
        (
            "SELECT TRY_CAST(a AS TEXT) AS x, SAFE_CAST(a AS TEXT) AS y",
            "SELECT CAST(a AS text) AS x, CAST(a AS text) AS y",
        ),
        (
            "SELECT {d '2020-01-01'} AS x, {fn lower({fn upper(s)})} AS y",
            "SELECT DATE '2020-01-01' AS x, lower(upper(s)) AS y",
        ),
        ("SELECT 1 AS 'Foo' MINUS SELECT 2 AS x", r#"SELECT 1 AS "Foo" EXCEPT SELECT 2 AS x"#),
        ("SELECT lag(a) IGNORE NULLS OVER () AS x", "SELECT lag(a) OVER () AS x"),
        ("SELECT x FROM generate_series(1, 2) g (x INT)", "SELECT x FROM generate_series(1, 2) g (x)"),
        (
            "SELECT x FROM (VALUES ROW(1, 2), ROW(3, 4)) AS g (x NUMERIC(5,2), y)",
            "SELECT x FROM (VALUES (1, 2), (3, 4)) AS g (x, y)",
        ),
        ("SELECT t.* AS q FROM t", "SELECT t.* FROM t"),
    ] {
        let printed = |text| stored_query(text).unwrap_or_else(|error| panic!("{text}: {error}")).to_string();
        assert_eq!(printed(stored), printed(meaning));
    }
}
