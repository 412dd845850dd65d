//! The types of parameters. Unless noted, the expected values are those of PostgreSQL 15 through psycopg 3.

use super::sql::{Session, execute, session, value};
use super::{Channel, refusal, run};
use crate::backups::single_node;
use trandb_proto::value::Kind::{self, *};
use trandb_proto::{Row, Value};

/// 2024-03-10.
const DAY: i32 = 19_792;
const HOUR: i64 = 3_600_000_000;
const MIDNIGHT: i64 = DAY as i64 * 24 * HOUR;

const SCHEMA: [&str; 6] = [
    "CREATE EXTENSION postgis",
    "CREATE TABLE t (id int PRIMARY KEY, qty int, small smallint, big bigint, d date, flag bool, doc jsonb, u uuid)",
    "INSERT INTO t VALUES (1, 7, 300, 5, '2024-03-10', true, '[4, 5]')",
    "CREATE FUNCTION f(int) RETURNS text RETURN 'integer'",
    "CREATE FUNCTION f(float8) RETURNS text RETURN 'float'",
    "CREATE TYPE mood AS ENUM ('ok', 'a,\"b')",
];

/// A statement, its parameters, and its first value or SQLSTATE.
type Case = (&'static str, Vec<Value>, Result<Value, &'static str>);

fn int(number: i64) -> Value {
    value(IntValue(number))
}

fn float(number: f64) -> Value {
    value(FloatValue(number))
}

fn decimal(digits: &str) -> Value {
    value(DecimalValue(digits.into()))
}

fn text(text: &str) -> Value {
    value(TextValue(text.into()))
}

fn bytes(bytes: &'static [u8]) -> Value {
    value(BytesValue(bytes.into()))
}

fn list<const N: usize>(values: [Value; N]) -> Value {
    value(ArrayValue(Row { values: values.into() }))
}

/// A time on [`DAY`], at an offset from UTC.
fn zoned(hour: i64, offset_hours: i32) -> Value {
    let instant = value(TimestampValue(MIDNIGHT + (hour - i64::from(offset_hours)) * HOUR));
    Value { utc_offset: Some(offset_hours * 3600), ..instant }
}

impl Session {
    async fn first(&mut self, sql: &str, parameters: Vec<Value>) -> Result<Value, String> {
        let rows = self.rows(execute(sql, parameters)).await?;
        Ok(rows.first().map_or_else(|| text("no row"), |row| row.values[0].clone()))
    }

    async fn create_schema(&mut self) {
        for sql in SCHEMA {
            assert_eq!(self.text(sql).await, "", "{sql}");
        }
    }
}

/// Runs each case until it is cached, and then in a transaction block.
fn check(cases: Vec<Case>) {
    let cluster = single_node();
    run(async {
        let mut session = session(&Channel::to(&cluster.nodes[0]).await).await;
        session.create_schema().await;
        let mut wrong = Vec::new();
        for (sql, parameters, expected) in cases {
            let expected = expected.map_err(str::to_owned);
            let mut results = Vec::new();
            session.text("BEGIN").await;
            results.push(session.first(sql, parameters.clone()).await);
            assert_eq!(
                session.text("SELECT 'open'").await,
                if results[0].is_ok() { "open" } else { "25P02" }
            );
            session.text("ROLLBACK").await;
            for _ in 0..2 {
                results.push(session.first(sql, parameters.clone()).await);
            }
            if results.iter().any(|result| *result != expected) {
                wrong.push(format!("{sql} with {parameters:?}\n  gives {results:?}\n  not {expected:?}"));
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    });
}

#[test]
#[ignore = "ci"]
fn values_keep_their_type() {
    let noon = |kind: fn(i64) -> Kind| value(kind(MIDNIGHT + 12 * HOUR));
    let hour = Value { type_oid: Some(1186), ..text("3600 seconds") };
    check(vec![
        ("SELECT qty / $1 FROM t", vec![float(2.0)], Ok(float(3.5))),
        ("SELECT qty / $1 FROM t", vec![int(2)], Ok(int(3))),
        ("SELECT qty / $1 FROM t", vec![text("2")], Ok(int(3))),
        ("SELECT count(*) / $1 FROM t", vec![decimal("4")], Ok(decimal("0.25000000000000000000"))),
        ("SELECT floor($1)", vec![decimal("12345678901234567891.5")], Ok(decimal("12345678901234567891"))),
        ("SELECT qty * $1 FROM t", vec![float(1.5)], Ok(float(10.5))),
        ("SELECT id FROM t WHERE qty > $1", vec![float(6.5)], Ok(int(1))),
        ("SELECT qty / $1 FROM t WHERE id < $1", vec![float(2.0)], Ok(float(3.5))),
        ("SELECT id FROM t WHERE small < $1", vec![float(1e6)], Ok(int(1))),
        ("SELECT coalesce($1, 0)", vec![decimal("0.5")], Ok(decimal("0.5"))),
        ("SELECT $1::int", vec![decimal("1.5")], Ok(int(2))),
        ("UPDATE t SET qty = $1 RETURNING qty", vec![float(6.7)], Ok(int(7))),
        ("SELECT id FROM t WHERE d < $1", vec![noon(LocalTimestampValue)], Ok(int(1))),
        ("SELECT id FROM t WHERE d < $1", vec![noon(TimestampValue)], Ok(int(1))),
        ("SELECT $1 - interval '12 hours'", vec![noon(TimestampValue)], Ok(value(TimestampValue(MIDNIGHT)))),
        ("SELECT $1 + 1", vec![value(DateValue(DAY))], Ok(value(DateValue(DAY + 1)))),
        ("SELECT d - $1 FROM t", vec![hour], Ok(value(LocalTimestampValue(MIDNIGHT - HOUR)))),
        ("SELECT unnest($1)", vec![list([int(1), int(2)])], Ok(int(1))),
        ("SELECT $1", vec![list([int(1), float(2.5)])], Ok(list([float(1.0), float(2.5)]))),
        ("SELECT $1", vec![list([int(1), int(1 << 40)])], Ok(list([int(1), int(1 << 40)]))),
        ("SELECT id FROM t WHERE qty = ANY($1)", vec![list([float(6.5), float(7.0)])], Ok(int(1))),
    ]);
}

#[test]
#[ignore = "ci"]
fn integers_are_typed_like_literals() {
    let million = || vec![int(1_000_000)];
    check(vec![
        ("SELECT d + $1 FROM t", vec![int(1)], Ok(value(DateValue(DAY + 1)))),
        ("SELECT doc ->> $1 FROM t", vec![int(1)], Ok(text("5"))),
        ("SELECT pg_typeof($1)", million(), Ok(text("integer"))),
        ("SELECT f($1)", million(), Ok(text("integer"))),
        ("SELECT small * $1 FROM t", vec![int(300)], Ok(int(90_000))),
        ("SELECT sum(qty * $1) FROM t", million(), Ok(int(7_000_000))),
        ("SELECT id FROM t WHERE qty < $1", vec![int(1 << 40)], Ok(int(1))),
        ("SELECT abs($1) / 2", vec![int(7)], Ok(int(3))),
        ("SELECT qty * $1 FROM t", vec![int(1 << 30)], Err("22003")),
        // A literal would overflow.
        ("SELECT abs($1) * 1000000", million(), Ok(int(1_000_000_000_000))),
        ("SELECT $1::bigint + $1 * 1000000", million(), Ok(int(1_000_001_000_000))),
        ("SELECT $1 * $1", million(), Ok(int(1_000_000_000_000))),
        ("SELECT $1::float8 * 0 + $1 * $1", vec![int(1 << 40)], Ok(float(2f64.powi(80)))),
        ("SELECT abs($1)", vec![int(i64::MIN)], Ok(decimal("9223372036854775808"))),
        ("SELECT greatest($1, $2)", vec![int(1), text("5000000000")], Ok(int(5_000_000_000))),
    ]);
}

/// PostgreSQL refuses most of these.
#[test]
#[ignore = "ci"]
fn types_are_inferred_where_values_do_not_bind() {
    let uuid = "30313233-3435-3637-3839-616263646566";
    let midnights = list([zoned(0, 1), zoned(0, 2)]);
    check(vec![
        ("SELECT id FROM t WHERE flag = $1", vec![int(1)], Ok(int(1))),
        ("SELECT id FROM t WHERE qty::varchar = $1", vec![int(7)], Ok(int(1))),
        ("SELECT id FROM t WHERE qty::text = $1", vec![int(7)], Ok(int(1))),
        ("SELECT qty / $2 FROM t WHERE qty::text = $1", vec![int(7), float(2.0)], Ok(float(3.5))),
        ("SELECT id FROM t WHERE qty::text = $1", vec![list([int(7)])], Err("42883")),
        ("SELECT substr('abc', $1)", vec![float(2.0)], Ok(text("bc"))),
        ("SELECT substr('abc', $1) || qty / $2 FROM t", vec![float(2.0), float(2.0)], Ok(text("bc3.5"))),
        ("SELECT $1::jsonb", vec![float(1.5)], Ok(text("1.5"))),
        ("SELECT $1::jsonb", vec![bytes(b"{\"a\":\"\\n\"}")], Ok(text("{\"a\": \"\\n\"}"))),
        ("SELECT $1::uuid[]", vec![list([bytes(b"0123456789abcdef")])], Ok(list([text(uuid)]))),
        ("SELECT $1::uuid", vec![bytes(b"short")], Err("22P02")),
        ("SELECT 'ok'::mood = ANY($1)", vec![list([text("ok")])], Ok(value(BoolValue(true)))),
        (
            "SELECT id FROM t WHERE d = ANY($1)",
            vec![list([value(DateValue(DAY)), text("infinity")])],
            Ok(int(1)),
        ),
        ("SELECT id FROM t WHERE id = ANY($1)", vec![list([])], Ok(text("no row"))),
        ("SELECT unnest($1)", vec![list([text("a")])], Ok(text("a"))),
        ("SELECT $1", vec![list([text("a")])], Ok(list([text("a")]))),
        ("SELECT coalesce($1, qty) FROM t", vec![Value::default()], Ok(int(7))),
        ("SELECT qty / $1 FROM t", vec![float(2.0), int(1)], Err("08P01")),
        ("SELECT d + $1 FROM t", vec![int(1), int(1)], Err("08P01")),
        ("SELECT qty / $1 + $2 FROM t", vec![float(2.0)], Err("08P01")),
        ("SELECT missing + $1 FROM t", vec![int(1)], Err("42703")),
        // An instant with an offset stands for its own date.
        ("SELECT id FROM t WHERE d = $1", vec![zoned(0, 1)], Ok(int(1))),
        ("SELECT id FROM t WHERE d = ANY($1)", vec![midnights], Ok(int(1))),
        ("SELECT id FROM t WHERE d < $1", vec![zoned(12, 1)], Ok(int(1))),
        ("SELECT $1::date", vec![zoned(23, -5)], Ok(value(DateValue(DAY)))),
        ("UPDATE t SET d = $1 RETURNING d", vec![zoned(1, 9)], Ok(value(DateValue(DAY)))),
        ("SELECT $1", vec![zoned(0, 1)], Ok(value(TimestampValue(MIDNIGHT - HOUR)))),
    ]);
}

#[test]
#[ignore = "ci"]
fn arrays_of_every_type_are_lists() {
    let null = Value::default;
    check(vec![
        ("SELECT ARRAY['ok', NULL, 'a,\"b']::mood[]", vec![], Ok(list([text("ok"), null(), text("a,\"b")]))),
        ("SELECT ARRAY[doc, 'null'] FROM t", vec![], Ok(list([text("[4, 5]"), text("null")]))),
        ("SELECT '{{10:00},{NULL}}'::time[]", vec![], Ok(list([list([text("10:00:00")]), list([null()])]))),
        (
            "SELECT cardinality($1::geometry[])",
            vec![list([text("POINT(1 2)"), text("POINT(1 3)")])],
            Ok(int(2)),
        ),
        ("SELECT '{}'::uuid[]", vec![], Ok(list([]))),
        ("SELECT ARRAY[interval '1 day']", vec![], Ok(list([text("1 day")]))),
        ("SELECT ARRAY['t'::regclass]", vec![], Ok(list([text("t")]))),
        ("SELECT ARRAY[int4range(1, 3)]", vec![], Ok(list([text("[1,3)")]))),
        ("SELECT ARRAY[ROW(1, 'a b')]", vec![], Ok(list([text("(1,\"a b\")")]))),
    ]);
}

#[test]
#[ignore = "ci"]
fn typed_values_use_indexes_follow_schema_changes_and_load() {
    let cluster = single_node();
    run(async {
        let mut session = session(&Channel::to(&cluster.nodes[0]).await).await;
        session.create_schema().await;
        for (condition, key) in
            [("id = $1", float(1.0)), ("id = $1", decimal("1")), ("id = ANY($1)", list([float(1.0)]))]
        {
            let explain = format!("EXPLAIN (COSTS OFF) SELECT qty FROM t WHERE {condition}");
            let plan = format!("{:?}", session.first(&explain, vec![key]).await);
            assert!(plan.contains("using t_pkey"), "{condition}: {plan}");
        }

        let query = "SELECT id FROM t WHERE qty = $1";
        for _ in 0..3 {
            assert_eq!(session.first(query, vec![float(7.0)]).await, Ok(int(1)));
        }
        session.text("ALTER TABLE t ALTER qty TYPE jsonb USING to_jsonb(qty)").await;
        assert_eq!(session.first(query, vec![float(7.0)]).await, Ok(int(1)));

        session.text("CREATE TABLE loaded (d date, at timestamp, u uuid, raw bytea, doc jsonb)").await;
        let id = || bytes(b"0123456789abcdef");
        let row = Row { values: vec![zoned(0, 1), zoned(0, 1), id(), id(), bytes(b"[1]")] };
        session.load("loaded", vec![row.clone()], true).await.unwrap();
        session.load("", vec![row.clone()], false).await.unwrap();
        session.first("INSERT INTO loaded VALUES ($1, $2, $3, $4, $5)", row.values).await.unwrap();
        assert_eq!(
            session.text("SELECT concat_ws(' ', count(*), d, at, u, length(raw), doc) FROM loaded GROUP BY d, at, u, raw, doc").await,
            "3 2024-03-10 2024-03-09 23:00:00 30313233-3435-3637-3839-616263646566 16 [1]"
        );

        let unknown = Value { type_oid: Some(7), ..text("") };
        assert_eq!(refusal(session.ask(execute("SELECT $1", vec![unknown])).await), "invalid");
    });
}
