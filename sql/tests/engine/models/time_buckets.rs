//! `time_bucket`, `first`, `last` and gap filling. `tests/postgres/models/aggregates.py` compares them with PostgreSQL on random data.

use super::with_client;

const POINTS: &str = "(VALUES (10, 1), (40, 8), (50, NULL)) AS points (t, v)";

#[test]
fn arguments_select_the_buckets() {
    with_client(|client| {
        for (args, expected) in [
            ("10, -1", "-10"),
            ("10, 11::bigint, \"offset\" => 3", "3"),
            ("'1 week', date '2024-05-05'", "2024-04-29"),
            ("'1 week', date '2024-05-05', origin => '2024-01-07'", "2024-05-05"),
            ("ts => timestamp '1999-05-05', bucket_width => '3 months'", "1999-04-01 00:00:00"),
            ("'1 year', date '2024-03-05', interval '3 months'", "2023-04-01"),
            (
                "'1 day', timestamptz '2024-03-31 12:00Z', 'Europe/Berlin', \"offset\" => '6h'",
                "2024-03-31 04:00:00+00",
            ),
            (
                "'1 hour', timestamptz '2024-10-27 00:30Z', timezone => 'Europe/Berlin'",
                "2024-10-27 00:00:00+00",
            ),
            ("'1 day', date '-infinity'", "-infinity"),
            ("'1 day', now(), NULL, NULL", "NULL"),
        ] {
            assert_eq!(client.rows(&format!("SELECT time_bucket({args})")), [expected], "{args}");
        }
    });
}

#[test]
fn invalid_calls_are_refused() {
    with_client(|client| {
        for (query, code) in [
            ("time_bucket(0, t) FROM @", "22023"),
            ("time_bucket('1 hour', current_date)", "22023"),
            ("time_bucket('1 day', now(), 'Nowhere')", "22023"),
            ("time_bucket('1 month 1 day', now())", "0A000"),
            ("time_bucket(10, (-2147483648)::int)", "22008"),
            ("time_bucket('100000000 years', date '1990-01-01')", "22008"),
            ("time_bucket(10, t, origin => 1) FROM @", "42883"),
            ("time_bucket_gapfill(10, t) FROM @ WHERE t > 0 GROUP BY 1", "22023"),
            ("time_bucket_gapfill(10, t, 0, 9) + 1 FROM @ GROUP BY 1", "0A000"),
            ("time_bucket_gapfill(10, t, 0, t) FROM @ GROUP BY 1", "0A000"),
            ("time_bucket_gapfill(10, t, 0, 9), sum(locf(v)) FROM @ GROUP BY 1", "0A000"),
            ("locf(v) FROM @", "0A000"),
        ] {
            assert_eq!(client.error(&format!("SELECT {}", query.replace('@', POINTS))), code, "{query}");
        }
    });
}

#[test]
fn gaps_are_filled() {
    with_client(|client| {
        for (value, expected) in [
            ("coalesce(min(v), 0)", "0 1 0 0 8 0 0"),
            ("locf(min(v))", "NULL 1 1 1 8 NULL NULL"),
            ("locf(min(v), (SELECT 7), treat_null_as_missing => true)", "7 1 1 1 8 8 8"),
            ("interpolate(min(v))", "NULL 1 3 6 8 NULL NULL"),
            ("interpolate(count(*), (SELECT (-10, 5)), next => (70, 9))", "3 1 1 1 1 1 5"),
            ("sum(locf(min(v))) OVER ()", "11 11 11 11 11 11 11"),
        ] {
            let query = format!(
                "SELECT {value} FROM {POINTS} WHERE t > -1 AND 60 >= t GROUP BY time_bucket_gapfill(10, t)"
            );
            assert_eq!(client.rows(&query).join(" "), expected, "{value}");
        }
        let filled = format!("SELECT time_bucket_gapfill(10, t, 0, 30) AS b, locf(min(v)) FROM {POINTS}");
        assert_eq!(
            client.rows(&format!("{filled} WHERE false GROUP BY b")),
            ["0|NULL", "10|NULL", "20|NULL"]
        );
        assert_eq!(client.rows(&format!("SELECT * FROM ({filled} GROUP BY b) AS f WHERE b = 20")), ["20|1"]);
    });
}

#[test]
fn first_and_last_skip_only_null_times() {
    with_client(|client| {
        assert_eq!(
            client.rows(&format!("SELECT first(v, t), last(v, t), last(t, v) FROM {POINTS}")),
            ["1|NULL|40"]
        );
    });
}

#[test]
fn functions_of_users_keep_their_names() {
    with_client(|client| {
        for name in ["time_bucket", "time_bucket_gapfill", "first", "locf"] {
            client.rows(&format!("CREATE FUNCTION {name}(int, int) RETURNS int LANGUAGE sql AS 'SELECT 42'"));
            assert_eq!(client.rows(&format!("SELECT {name}(1, 2)")), ["42"]);
        }
    });
}
