//! Splits the text of a date, a time or an interval into fields, as the appendix "Date/Time Support" of PostgreSQL's manual describes.

use super::calendar::{MONTHS, SECOND, WEEKDAYS};
use super::unit::Unit;
use crate::error::{SqlError, state};

/// More fields than any valid text has.
const TOKENS_MAX: usize = 25;

/// The greatest number of hours in an offset from UTC.
const OFFSET_HOURS_MAX: i32 = 15;

/// The reason why a text is invalid.
#[derive(Debug)]
pub enum Invalid {
    Syntax,
    Field,
    Offset,
    Zone(String),
}

pub(crate) type Decoded<T> = Result<T, Invalid>;

impl Invalid {
    /// Fails with this reason unless the condition holds.
    pub(crate) fn unless(self, condition: bool) -> Decoded<()> {
        if condition { Ok(()) } else { Err(self) }
    }

    pub(crate) fn error(self, type_name: &str, text: &str) -> SqlError {
        let (state, problem) = match self {
            Self::Syntax => {
                (state::INVALID_DATETIME_FORMAT, format!("invalid input syntax for type {type_name}"))
            }
            Self::Field if type_name == "interval" => {
                (state::INTERVAL_FIELD_OVERFLOW, "interval field value out of range".to_owned())
            }
            Self::Field => (state::DATETIME_FIELD_OVERFLOW, "date/time field value out of range".to_owned()),
            Self::Offset => {
                (state::INVALID_TIME_ZONE_DISPLACEMENT, "time zone displacement out of range".to_owned())
            }
            Self::Zone(name) => {
                return SqlError::new(
                    state::INVALID_PARAMETER_VALUE,
                    format!("time zone \"{name}\" not recognized"),
                );
            }
        };
        SqlError::new(state, format!("{problem}: \"{text}\""))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Token<'a> {
    /// Digits, perhaps with a decimal point.
    Number(&'a str),
    /// Digits with colons.
    Clock(&'a str),
    /// Several parts with separators: a date, or the name of a zone.
    Compound(&'a str),
    /// A number or a clock after a sign, which is 1 or -1.
    Signed(i32, &'a str),
    Word(&'a str),
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Keyword {
    Month(i64),
    Weekday,
    /// `AM` or `PM`, with its first hour.
    Meridiem(i64),
    Era {
        is_bc: bool,
    },
    /// The unit of the next number.
    Label(Unit),
    /// `T`.
    TimeFollows,
    /// So many days from today.
    Today(i64),
    Now,
    Midnight,
    DaylightSaving,
    Noise,
}

pub(super) fn keyword(word: &str) -> Option<Keyword> {
    let is_name = |name: &&str| name.eq_ignore_ascii_case(word) || name[..3].eq_ignore_ascii_case(word);
    Some(match word {
        "t" => Keyword::TimeFollows,
        "am" => Keyword::Meridiem(0),
        "pm" => Keyword::Meridiem(12),
        "ad" | "bc" => Keyword::Era { is_bc: word == "bc" },
        "m" => Keyword::Label(Unit::Month),
        "mm" => Keyword::Label(Unit::Minute),
        "y" | "d" | "h" | "s" | "j" | "jd" | "julian" => Keyword::Label(Unit::named(word)?),
        "yesterday" => Keyword::Today(-1),
        "today" => Keyword::Today(0),
        "tomorrow" => Keyword::Today(1),
        "now" => Keyword::Now,
        "allballs" => Keyword::Midnight,
        "dst" => Keyword::DaylightSaving,
        "at" | "on" => Keyword::Noise,
        "sept" => Keyword::Month(9),
        "tues" | "weds" | "thur" | "thurs" => Keyword::Weekday,
        _ if WEEKDAYS.iter().any(is_name) => Keyword::Weekday,
        _ => Keyword::Month(MONTHS.iter().position(is_name)? as i64 + 1),
    })
}

/// Returns the end of the run from `start` of bytes in a class, or among `others`.
fn run(text: &str, start: usize, class: fn(&u8) -> bool, others: &[u8]) -> usize {
    start + text.as_bytes()[start..].iter().take_while(|byte| class(byte) || others.contains(byte)).count()
}

fn numeric(text: &str) -> Token<'_> {
    let digits = |start, others: &[u8]| run(text, start, u8::is_ascii_digit, others);
    let (bytes, first) = (text.as_bytes(), digits(0, b""));
    match bytes.get(first) {
        Some(b':') => Token::Clock(&text[..digits(first, b":.")]),
        Some(&separator @ (b'-' | b'/' | b'.')) => match digits(first + 1, b"") {
            second if second == first + 1 => {
                Token::Compound(&text[..run(text, first, u8::is_ascii_alphanumeric, &[separator])])
            }
            second if separator == b'.' && bytes.get(second) != Some(&b'.') => Token::Number(&text[..second]),
            second => Token::Compound(&text[..digits(second, &[separator])]),
        },
        _ => Token::Number(&text[..first]),
    }
}

fn alphabetic(text: &str) -> Token<'_> {
    let (word, rest) = text.split_at(run(text, 0, u8::is_ascii_alphabetic, b""));
    let continues = match rest.bytes().next() {
        Some(b'-' | b'/' | b'.') => true,
        Some(b'+' | b'0'..=b'9') => keyword(word).is_none(),
        _ => false,
    };
    if continues {
        Token::Compound(&text[..run(text, 0, u8::is_ascii_alphanumeric, b"+-/_.:")])
    } else {
        Token::Word(word)
    }
}

/// Splits a text in lower case.
pub(crate) fn tokens(text: &str) -> Decoded<Vec<Token<'_>>> {
    let (mut all, mut rest) = (Vec::new(), text);
    while let Some(first) = rest.bytes().next() {
        let token = match first {
            b'0'..=b'9' | b'.' => numeric(rest),
            b'a'..=b'z' => alphabetic(rest),
            b'+' | b'-' => {
                rest = rest[1..].trim_start();
                Token::Signed(
                    if first == b'-' { -1 } else { 1 },
                    &rest[..run(rest, 0, u8::is_ascii_digit, b":.-")],
                )
            }
            _ => {
                Invalid::Syntax.unless(first.is_ascii_whitespace() || first.is_ascii_punctuation())?;
                rest = &rest[1..];
                continue;
            }
        };
        let (Token::Number(part)
        | Token::Clock(part)
        | Token::Compound(part)
        | Token::Signed(_, part)
        | Token::Word(part)) = token;
        Invalid::Syntax.unless(!part.is_empty() && all.len() < TOKENS_MAX)?;
        rest = &rest[part.len()..];
        all.push(token);
    }
    Ok(all)
}

/// Parses digits without a sign.
pub(crate) fn integer<T: std::str::FromStr>(digits: &str) -> Decoded<T> {
    Invalid::Syntax.unless(!digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()))?;
    digits.parse().map_err(|_| Invalid::Field)
}

/// Splits a number into the digits before its decimal point, and its fraction.
pub(crate) fn split_fraction(number: &str) -> Decoded<(&str, f64)> {
    match number.split_at(number.find('.').unwrap_or(number.len())) {
        (whole, "" | ".") => Ok((whole, 0.0)),
        (whole, fraction) => Ok((whole, fraction.parse().map_err(|_| Invalid::Syntax)?)),
    }
}

pub(super) fn fraction_micros(fraction: f64) -> i64 {
    (fraction * 1e6).round_ties_even() as i64
}

/// Returns the hours, minutes and microseconds of a clock. Two fields are minutes and seconds if there is a fraction, or on request.
pub(crate) fn clock(text: &str, prefers_minutes: bool) -> Decoded<[i64; 3]> {
    let (whole, fraction) = split_fraction(text)?;
    let mut fields =
        whole.splitn(3, ':').map(|field| if field.is_empty() { Ok(0) } else { integer::<i64>(field) });
    let [hours, minutes, seconds] = match [fields.next(), fields.next(), fields.next()] {
        [Some(hours), Some(minutes), Some(seconds)] => [hours?, minutes?, seconds?],
        [Some(minutes), Some(seconds), None] if prefers_minutes || whole != text => [0, minutes?, seconds?],
        [Some(hours), Some(minutes), None] => [hours?, minutes?, 0],
        _ => return Err(Invalid::Syntax),
    };
    Invalid::Field.unless(minutes < 60 && seconds <= 60)?;
    Ok([hours, minutes, seconds * SECOND + fraction_micros(fraction)])
}

/// Returns the seconds of an offset such as `8`, `0530` or `05:30:15`.
pub fn parse_offset(text: &str) -> Decoded<i32> {
    let mut fields = [0; 3];
    for (field, digits) in fields.iter_mut().zip(text.splitn(3, ':')) {
        *field = if digits.is_empty() && text.len() > 1 { 0 } else { integer(digits)? };
    }
    if text.len() > 2 && !text.contains(':') {
        fields = [fields[0] / 100, fields[0] % 100, 0];
    }
    let [hours, minutes, seconds] = fields;
    Invalid::Offset.unless(hours <= OFFSET_HOURS_MAX && minutes < 60 && seconds < 60)?;
    Ok(hours * 3600 + minutes * 60 + seconds)
}
