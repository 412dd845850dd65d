//! Sorts rows in memory by a fixed-width prefix of their keys first, so that most comparisons follow no pointer.

use std::mem::discriminant;
use trandb_sql_expr::eval::order;
use trandb_sql_expr::plan::SortKey;
use trandb_sql_types::value::{Row, Value, without_blanks};

/// Fewer rows do not repay their prefixes.
const ROWS_MIN: usize = 24;

const PREFIX_BYTES: usize = size_of::<u128>();

/// Sorts rows by the keys in front of them. Equal ones keep their order.
pub(super) fn sort_keyed(keys: &[SortKey], rows: &mut [(Row, Row)]) {
    let count =
        (0..keys.len()).take_while(|column| rows.len() >= ROWS_MIN && is_encodable(rows, *column)).count();
    if count == 0 {
        return rows.sort_by(|(left, _), (right, _)| order(keys, left, right));
    }

    let mut is_whole = count == keys.len();
    let mut sorted: Vec<(u128, usize)> = Vec::with_capacity(rows.len());
    for (position, (values, _)) in rows.iter().enumerate() {
        let (prefix, has_all) = prefix_of(&keys[..count], values);
        is_whole &= has_all;
        sorted.push((prefix, position));
    }
    sorted.sort_by(|left, right| match left.0.cmp(&right.0) {
        by_prefix if is_whole || by_prefix.is_ne() => by_prefix,
        _ => order(keys, &rows[left.1].0, &rows[right.1].0),
    });

    // Each cycle of the permutation is followed once.
    for start in 0..sorted.len() {
        let mut at = start;
        loop {
            let from = std::mem::replace(&mut sorted[at].1, at);
            if from == start || from == at {
                break;
            }
            rows.swap(at, from);
            at = from;
        }
    }
}

/// Whether all values of a key are NULL or of one kind that [`prefix_of`] knows.
fn is_encodable(rows: &[(Row, Row)], column: usize) -> bool {
    let mut values = rows.iter().map(|(values, _)| &values[column]).filter(|value| !value.is_null());
    values.next().is_some_and(|first| {
        matches!(
            first,
            Value::Int(_)
                | Value::Timestamp(_)
                | Value::Date(_)
                | Value::Text(_)
                | Value::Character(_)
                | Value::Collated(_)
        ) && values.all(|value| discriminant(value) == discriminant(first))
    })
}

/// A number that is less for a row only if the row sorts first, and whether it stands for all of these keys.
fn prefix_of(keys: &[SortKey], values: &[Value]) -> (u128, bool) {
    let (mut bytes, mut end, mut has_all) = ([0_u8; PREFIX_BYTES], 0_usize, true);
    for (key, value) in keys.iter().zip(values) {
        if end == PREFIX_BYTES {
            has_all = false;
            break;
        }
        bytes[end] = if value.is_null() { 2 * u8::from(!key.nulls_first) } else { 1 };
        let rest = &mut bytes[end + 1..];
        let ordered = |number: i64| (number ^ i64::MIN).to_be_bytes();
        let (number, is_text) = match value {
            Value::Int(number) | Value::Timestamp(number) => (ordered(*number), false),
            Value::Date(days) => (ordered((*days).into()), false),
            Value::Text(_) | Value::Character(_) | Value::Collated(_) => ([0; 8], true),
            _ => {
                end += 1;
                continue;
            }
        };

        // A text takes the rest, because it has no terminator.
        let source = match value {
            Value::Collated(collated) => &collated.key[..],
            Value::Character(text) => without_blanks(text).as_bytes(),
            _ => value.as_text().map_or(&number[..], str::as_bytes),
        };
        let (copied, width) =
            (source.len().min(rest.len()), if is_text { rest.len() } else { rest.len().min(8) });
        rest[..copied].copy_from_slice(&source[..copied]);
        if key.descending {
            rest[..width].iter_mut().for_each(|byte| *byte = !*byte);
        }
        has_all &= !is_text && copied == number.len();
        end += 1 + width;
    }
    (u128::from_be_bytes(bytes), has_all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_sql_expr::plan::Expr;
    use trandb_sql_types::data_types::Type;

    #[test]
    fn agrees_with_a_plain_stable_sort() {
        let value = |kind: usize, number: i64| match kind {
            _ if number % 5 == 0 => Value::Null,
            0 => Value::Int((number % 7 - 3) << (number % 3 * 28)),
            1 => Value::text("abababababababababc".get(..(number % 20) as usize).unwrap_or_default()),
            _ => Value::Float((number % 3) as f64),
        };
        for kinds in [&[0][..], &[1, 0], &[0, 1], &[0, 0, 0], &[0, 2, 1]] {
            for flags in 0..16_usize {
                let key = |column: usize| SortKey {
                    expr: Expr::value(Value::Null, Type::Int4),
                    descending: (flags >> (column % 2)) & 1 == 1,
                    nulls_first: (flags >> (2 + column % 2)) & 1 == 1,
                };
                let keys: Vec<SortKey> = (0..kinds.len()).map(key).collect();
                let row = |number: i64| -> (Row, Row) {
                    let values = kinds
                        .iter()
                        .zip([101, 103, 107])
                        .map(|(kind, prime)| value(*kind, number * 37 % prime));
                    (values.collect(), vec![Value::Int(number)])
                };
                let mut rows: Vec<(Row, Row)> = (0..400).map(row).collect();
                let mut expected = rows.clone();
                expected.sort_by(|(left, _), (right, _)| order(&keys, left, right));
                sort_keyed(&keys, &mut rows);
                assert_eq!(rows, expected, "{kinds:?} {flags}");
            }
        }
    }
}
