//! Tests of the key encoding.

use super::*;
use trandb_sql_types::value::{compare, from_text};

/// The bytes of the prefix of change records.
const RESERVED: [u8; 2] = [u8::MAX, 0];

fn key(values: &[Value], parts: &[Part]) -> Bytes {
    let mut builder = KeyBuilder::default();
    values.iter().zip(parts).for_each(|(value, part)| builder.push(value, *part));
    builder.finish()
}

#[test]
fn keys_are_in_the_order_of_their_values() {
    let texts: [(Type, &[&str]); 9] = [
        (
            Type::Int8,
            &[
                "-9223372036854775808",
                "-65537",
                "-257",
                "-256",
                "-255",
                "-1",
                "0",
                "1",
                "46",
                "47",
                "48",
                "255",
                "256",
                "9223372036854775807",
            ],
        ),
        (Type::Text, &["", "\u{1}", "-", ".", "/", "0", "a", "a/b", "aa", "b", "ä"]),
        (Type::Bytea, &["\\x", "\\x00", "\\x0000", "\\x0001", "\\x01", "\\xff"]),
        (
            Type::Numeric,
            &[
                "-100000.5",
                "-1.01",
                "-1",
                "-0.0001",
                "0",
                "0.0001",
                "0.5",
                "1",
                "9999",
                "10000",
                "10000.1",
                "123456789012345678901234567890",
            ],
        ),
        (Type::Float8, &["-Infinity", "-1.5", "0", "1e-300", "2", "Infinity", "NaN"]),
        (Type::Date, &["1999-12-31", "2000-01-01", "2024-02-29"]),
        (Type::Interval, &["-1 day", "0", "1 hour", "1 day", "1 month"]),
        (Type::Bool, &["f", "t"]),
        (Type::Array(&Type::Int4), &["{}", "{1}", "{1,2}", "{2}"]),
    ];
    for (ty, texts) in texts {
        let values: Vec<Value> = texts.iter().map(|text| from_text(text, ty).expect(text)).collect();
        for descending in [false, true] {
            let part = Part { descending, ..Part::bytewise(ty) };
            for pair in values.windows(2) {
                assert!(compare(&pair[0], &pair[1]).is_lt());
                // Both as the first column and after another one.
                let first = |value: &Value| key(std::slice::from_ref(value), &[part]);
                let second = |value: &Value| key(&[Value::Null, value.clone()], &[part, part]);
                assert!(!RESERVED.contains(&first(&pair[0])[0]));
                assert_eq!(first(&pair[0]) < first(&pair[1]), !descending, "{pair:?} {descending}");
                assert_eq!(second(&pair[0]) < second(&pair[1]), !descending, "{pair:?} {descending}");
            }
        }
    }
}

/// A key that began with `0xff`, or a large value whose row's key began with zero, could be taken for a change record and expire.
#[test]
fn no_key_begins_with_a_reserved_byte() {
    let [lowest, highest] = [Value::Int(i64::MIN), Value::Null];
    for (value, ascending) in [(lowest, tag::INT - 8), (highest, tag::NULL)] {
        for (descending, first) in [(false, ascending), (true, !ascending)] {
            let part = Part { descending, ..Part::bytewise(Type::Int8) };
            assert_eq!(key(std::slice::from_ref(&value), &[part])[0], first);
            assert!(!RESERVED.contains(&first));
        }
    }
}

#[test]
fn exact_columns_round_trip() {
    let columns = [
        (Type::Text, "a/./\u{0}b"),
        (Type::Int4, "-300"),
        (Type::Numeric, "-1.5"),
        (Type::Timestamptz, "2024-01-01"),
    ];
    for descending in [false, true] {
        let parts = columns.map(|(ty, _)| Part { descending, ..Part::bytewise(ty) });
        let values =
            columns.map(
                |(ty, text)| {
                    if ty == Type::Text { Value::text(text) } else { from_text(text, ty).expect(text) }
                },
            );
        let mut whole = key(&values, &parts).to_vec();
        whole.extend(b"rest");
        let (decoded, rest) = decode_key(&whole, &parts).expect("is one");
        assert_eq!(rest, b"rest");
        for ((value, decoded), part) in values.iter().zip(&decoded).zip(&parts) {
            assert!(!is_exact(part.ty) || value == decoded, "{value:?} {decoded:?}");
        }
    }
    assert_eq!(decode_key(b"x", &[Part::bytewise(Type::Int4)]).expect_err("is none").state(), "XX001");
}
