//! A fast path for timestamps of the form `2024-01-31 12:00:00[.ffffff][Z|±hh[:mm]]`, which bulk loads use.

use super::calendar::{HOUR, MINUTE, SECOND, days_from_civil, days_of_month};
use crate::value::DAY;
use crate::value::zone::Zone;

fn number(digits: &[u8], max: i64) -> Option<i64> {
    let add = |number: i64, digit: &u8| digit.is_ascii_digit().then(|| 10 * number + i64::from(digit - b'0'));
    digits.iter().try_fold(0, add).filter(|number| *number <= max)
}

/// See `parse_timestamp`. None for any other text, valid or not.
pub(super) fn timestamp(text: &str, local: Option<&Zone>) -> Option<i64> {
    let (head, mut rest) = text.as_bytes().split_first_chunk::<19>()?;
    let [b'-', b'-', b' ' | b'T', b':', b':'] = [4, 7, 10, 13, 16].map(|at| head[at]) else { return None };
    let positive = |digits, max| number(digits, max).filter(|number| *number > 0);
    let (year, month) = (positive(&head[..4], 9999)?, positive(&head[5..7], 12)? as u32);
    let days =
        days_from_civil(year, month, positive(&head[8..10], days_of_month(year, month).into())? as u32);
    let time = number(&head[11..13], 23)? * HOUR
        + number(&head[14..16], 59)? * MINUTE
        + number(&head[17..], 59)? * SECOND;
    let mut written = days * DAY + time;

    if let [b'.', fraction @ ..] = rest {
        let count @ 1..=6 = fraction.iter().take_while(|byte| byte.is_ascii_digit()).count() else {
            return None;
        };
        written += number(&fraction[..count], SECOND)? * 10_i64.pow(6 - count as u32);
        rest = &fraction[count..];
    }
    let offset = match rest {
        [] => return Some(local.map_or(written, |zone| zone.to_utc(written))),
        [b'Z'] => 0,
        [b'+' | b'-', _, _] | [b'+' | b'-', _, _, b':', _, _] => {
            number(&rest[1..3], 15)? * HOUR + number(rest.get(4..).unwrap_or_default(), 59)? * MINUTE
        }
        _ => return None,
    };
    Some(local.map_or(written, |_| if rest[0] == b'-' { written + offset } else { written - offset }))
}

#[cfg(test)]
mod tests {
    use super::super::input::parse_timestamp;
    use super::{Zone, timestamp};

    /// A leading space makes the general parser read a text.
    #[test]
    fn agrees_with_the_general_parser() {
        for valid in [
            "2024-02-29 23:59:59.123456-15:30",
            "0001-10-31T20:00:00.5Z",
            "1999-12-01 00:00:50+01",
            "2100-02-28 12:00:00",
        ] {
            assert!(timestamp(valid, None).is_some(), "{valid}");
            for (at, other) in
                (0..valid.len()).flat_map(|at| "0123456789+-:. TZé".chars().map(move |other| (at, other)))
            {
                let text = format!("{}{other}{}", &valid[..at], &valid[at + 1..]);
                for local in [None, Some(&Zone::default())] {
                    let general = parse_timestamp(&format!(" {text}"), local).ok();
                    assert_eq!(timestamp(&text, local).or(general), general, "{text}");
                }
            }
        }
    }
}
