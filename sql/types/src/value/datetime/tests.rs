//! The formats are compared with PostgreSQL's in `tests/scripts/datetime_formats.sql`.

use super::*;
use crate::value::zone::Zone;
use crate::value::{Interval, Scalar};

#[test]
fn day_numbers_round_trip() {
    assert_eq!(days_from_civil(2000, 1, 1), 0);
    assert_eq!(days_from_civil(1970, 1, 1), -DAYS_TO_2000);
    for days in (-2_400_000..200_000).step_by(997) {
        let (year, month, day) = civil_from_days(days);
        assert_eq!(days_from_civil(year, month, day), days);
    }
    assert_eq!((days_of_month(2000, 2), days_of_month(1900, 2), days_of_month(2024, 12)), (29, 28, 31));
}

#[test]
fn texts_are_read() {
    let local = Some(&Zone::Fixed(0));
    for (text, written) in [
        ("2024-02-29", "2024-02-29 00:00:00+00"),
        ("2024-02-29 12:30:15.123456+02", "2024-02-29 10:30:15.123456+00"),
        ("2024-02-29T12:30Z", "2024-02-29 12:30:00+00"),
        ("20240229", "2024-02-29 00:00:00+00"),
        ("Jan 8, 1999", "1999-01-08 00:00:00+00"),
        ("8 Jan 1999 04:05", "1999-01-08 04:05:00+00"),
        ("1/8/1999", "1999-01-08 00:00:00+00"),
        ("0044-03-15 BC", "0044-03-15 00:00:00+00 BC"),
        ("2024-12-31 23:59:60", "2025-01-01 00:00:00+00"),
        ("2024-01-01 00:00:00 -03:30", "2024-01-01 03:30:00+00"),
    ] {
        let timestamp = parse_timestamp(text, local).unwrap_or_else(|error| panic!("{text}: {error}"));
        assert_eq!(timestamp_text(timestamp, local), written, "{text}");
    }
    for (text, state) in
        [("2023-02-29", "22008"), ("yesterday's", "22007"), ("2024-13-01", "22008"), ("", "22007")]
    {
        assert_eq!(parse_date(text).expect_err(text).state(), state, "{text}");
    }
}

#[test]
fn months_are_added_to_the_last_day() {
    let day = DateParts { year: 2024, month: 1, day: 31, micros: 5 };
    assert_eq!(day.add_months(1), DateParts { month: 2, day: 29, ..day });
    assert_eq!(day.add_months(-2), DateParts { year: 2023, month: 11, day: 30, ..day });
}

#[test]
fn random_texts_fail_cleanly_or_round_trip() {
    let texts = "0|1|12|31|60|99|2024|040506|2147483647|9223372036854775807|294276|-|-|+|:|:|.|/| | | |T|J|P|Y|M|jan|pm|bc|msk|dst|day|ago|e|é|2024-02-29";
    let templates =
        "YYYY|YY|Y,YYY|IYYY|IW|ID|CC|MM|Mon|DD|DDD|W|J|HH|MI|SSSS|MS|FF2|TZH|RM|BC|FM|FX|th|-| |\"|é";
    let mut seed = 46_u64;
    let mut draw = |pieces: &str| -> String {
        let pieces: Vec<&str> = pieces.split('|').collect();
        let mut below = |bound: usize| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (seed >> 33) as usize % bound
        };
        (0..=below(7)).map(|_| pieces[below(pieces.len())]).collect()
    };
    let zone = Zone::named("Europe/Berlin");
    for _ in 0..20_000 {
        let (text, template) = (draw(texts), draw(templates));
        if let Ok(at) = parse_timestamp(&text, zone.as_ref()) {
            assert_eq!(
                parse_timestamp(&timestamp_text(at, zone.as_ref()), zone.as_ref()).ok(),
                Some(at),
                "{text}"
            );
            format_timestamp(at, zone.as_ref(), &template).expect("every template formats a timestamp");
        }
        if let Some(interval) = Interval::parse(&text) {
            assert_eq!(Interval::parse(&interval.to_string()), Some(interval), "{text}");
        }
        let _ = (TimeTz::parse(&text), parse_date(&text), parse_template(&text, &template, false));
    }
}
