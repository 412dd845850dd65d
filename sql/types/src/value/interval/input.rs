//! The input formats of intervals: `1 year 2 days ago`, `1-2 3 4:05:06` and `P1Y2DT3H`.

use super::arithmetic::Interval;
use super::modifier::{fields, out_of_range};
use crate::error::Result;
use crate::value::DAY;
use crate::value::datetime::tokens::{Decoded, Invalid, Token, clock, integer, split_fraction, tokens};
use crate::value::datetime::{HOUR, MINUTE, Unit};
use crate::value::style::{IntervalStyle, OutputStyle};

/// The units that a clock such as `1:02` covers, and that the text may not repeat. Seconds with a fraction cover the last three.
const CLOCK_UNITS: [Unit; 5] = [Unit::Hour, Unit::Minute, Unit::Second, Unit::Millisecond, Unit::Microsecond];

impl Interval {
    /// Parses an interval with all fields. None if the text is invalid.
    pub fn parse(text: &str) -> Option<Self> {
        Self::parse_restricted(text, -1).ok()
    }

    /// Parses an interval of a type whose smallest field is the unit of a bare number.
    pub fn parse_restricted(text: &str, typmod: i32) -> Result<Self> {
        Self::parse_into(Sum::default(), text, typmod)
    }

    /// Parses a constant of a stored definition, which may repeat a unit. Its amounts are added.
    pub fn parse_with_repeats(text: &str) -> Option<Self> {
        Self::parse_into(Sum { allows_repeats: true, ..Sum::default() }, text, -1).ok()
    }

    fn parse_into(mut sum: Sum, text: &str, typmod: i32) -> Result<Self> {
        match text.trim().strip_prefix('P') {
            Some(rest) => sum.iso_8601(rest),
            None => tokens(&text.to_ascii_lowercase()).and_then(|tokens| sum.traditional(&tokens, typmod)),
        }
        .map_err(|invalid| invalid.error("interval", text))?;
        let months =
            i32::try_from(i64::from(sum.years) * 12 + i64::from(sum.months)).map_err(|_| out_of_range())?;
        Self { months, days: sum.days, micros: sum.micros }.restricted(typmod)
    }
}

#[derive(Default)]
struct Sum {
    years: i32,
    months: i32,
    days: i32,
    micros: i64,
    allows_repeats: bool,
}

fn increase<T: Copy + Into<i128> + TryFrom<i128>>(field: &mut T, amount: i128) -> Decoded<()> {
    *field = T::try_from((*field).into() + amount).map_err(|_| Invalid::Field)?;
    Ok(())
}

/// A whole number and a fraction, with the same sign.
type Amount = (i128, f64);

fn amount(sign: i32, number: &str) -> Decoded<Amount> {
    let (whole, fraction) = split_fraction(number)?;
    let whole = if whole.is_empty() && number.len() > 1 { 0 } else { integer::<u64>(whole)? };
    Ok((i128::from(sign) * i128::from(whole), f64::from(sign) * fraction))
}

/// Takes a number with an optional sign and exponent from the start of a text.
fn take_amount(text: &mut &str) -> Decoded<Amount> {
    let is_part = |&(at, byte): &(usize, u8)| match byte {
        b'+' | b'-' => at == 0 || text[..at].ends_with(['e', 'E']),
        _ => byte.is_ascii_digit() || b".eE".contains(&byte),
    };
    let (number, rest) = text.split_at(text.bytes().enumerate().take_while(is_part).count());
    *text = rest;
    let value: f64 = number.parse().map_err(|_| Invalid::Syntax)?;
    Invalid::Field.unless(value.abs() <= 1e15).map(|()| (value as i128, value.fract()))
}

impl Sum {
    /// A fraction spills into the smaller fields, but that of a year only into months.
    fn add(&mut self, (whole, fraction): Amount, unit: Unit) -> Decoded<()> {
        let days = |days: f64| (days as i128, days.fract());
        let part = |scale: i64| (fraction * scale as f64).round_ties_even() as i128;
        match (unit, unit.micros(), unit.months()) {
            (_, Some(scale), _) => increase(&mut self.micros, whole * i128::from(scale) + part(scale)),
            (Unit::Day, ..) => increase(&mut self.days, whole).and(increase(&mut self.micros, part(DAY))),
            (Unit::Week, ..) => {
                increase(&mut self.days, whole * 7).and(self.add(days(fraction * 7.0), Unit::Day))
            }
            (Unit::Month, ..) => {
                increase(&mut self.months, whole).and(self.add(days(fraction * 30.0), Unit::Day))
            }
            (_, _, Some(months @ 12..)) => {
                increase(&mut self.years, whole * i128::from(months / 12))?;
                increase(&mut self.months, part(months.into()))
            }
            _ => Err(Invalid::Syntax),
        }
    }

    /// Reads from the end, because a unit follows its number.
    fn traditional(&mut self, tokens: &[Token<'_>], typmod: i32) -> Decoded<()> {
        let is_signed = |token: &Token<'_>| matches!(token, Token::Signed(..));
        let negates_all = OutputStyle::current().intervals == IntervalStyle::SqlStandard
            && matches!(tokens, [Token::Signed(-1, _), rest @ ..] if !rest.iter().any(is_signed));
        let smallest = fields(typmod).next_back();
        let prefers_minutes = fields(typmod).eq([Unit::Minute, Unit::Second]);

        let (mut unit, mut seen, mut is_past) = (smallest.unwrap_or(Unit::Second), Vec::new(), false);
        for &token in tokens.iter().rev() {
            let (sign, text) = match token {
                Token::Signed(sign, text) => (sign, text),
                Token::Number(text) | Token::Clock(text) | Token::Compound(text) | Token::Word(text) => {
                    (if negates_all { -1 } else { 1 }, text)
                }
            };
            if text == "ago" {
                is_past = true;
            } else if text.starts_with(char::is_alphabetic) {
                unit = Unit::named(text.trim_end_matches('.')).ok_or(Invalid::Syntax)?;
            } else {
                let read = self.field(sign, text, unit, prefers_minutes)?;
                let has_fraction =
                    text.split_once('.').is_some_and(|(_, digits)| digits.contains(|it| it != '0'));
                let covered = match read {
                    _ if text.contains(':') => &CLOCK_UNITS[..],
                    Unit::Second if has_fraction => &CLOCK_UNITS[2..],
                    _ => &[read],
                };
                Invalid::Syntax
                    .unless(self.allows_repeats || !covered.iter().any(|unit| seen.contains(unit)))?;
                seen.extend_from_slice(covered);
                unit = if read == Unit::Hour { Unit::Day } else { read };
            }
        }
        if is_past {
            *self = self.negated().ok_or(Invalid::Field)?;
        }
        Invalid::Syntax.unless(!seen.is_empty())
    }

    /// Adds a clock, years and months, or a number of `unit`. Returns the unit that it has read.
    fn field(&mut self, sign: i32, text: &str, unit: Unit, prefers_minutes: bool) -> Decoded<Unit> {
        if text.contains(':') {
            let [hours, minutes, micros] = clock(text, prefers_minutes)?;
            let micros = i128::from(hours) * i128::from(HOUR) + i128::from(minutes * MINUTE + micros);
            return increase(&mut self.micros, i128::from(sign) * micros).map(|()| Unit::Hour);
        }
        let Some((years, months)) = text.split_once('-') else {
            return self.add(amount(sign, text)?, unit).map(|()| unit);
        };
        let months = i128::from(integer::<u64>(years)?) * 12 + i128::from(integer::<u32>(months)?);
        increase(&mut self.months, i128::from(sign) * months).map(|()| Unit::Month)
    }

    fn negated(&self) -> Option<Self> {
        let [years, months, days] = [self.years, self.months, self.days].map(i32::checked_neg);
        Some(Self {
            years: years?,
            months: months?,
            days: days?,
            micros: self.micros.checked_neg()?,
            ..*self
        })
    }

    fn iso_8601(&mut self, text: &str) -> Decoded<()> {
        let (date, time) = text.split_once('T').unwrap_or((text, ""));
        self.iso_part(
            date,
            &[('Y', Unit::Year), ('M', Unit::Month), ('D', Unit::Day), ('W', Unit::Week)],
            ('-', 8),
        )?;
        self.iso_part(time, &[('H', Unit::Hour), ('M', Unit::Minute), ('S', Unit::Second)], (':', 6))
    }

    /// Reads numbers with designators, three numbers with a separator, or `digits` digits that hold all three.
    fn iso_part(
        &mut self,
        mut text: &str,
        units: &[(char, Unit)],
        (separator, digits): (char, usize),
    ) -> Decoded<()> {
        if text.ends_with(char::is_alphabetic) {
            while !text.is_empty() {
                let amount = take_amount(&mut text)?;
                let (_, unit) =
                    units.iter().find(|(letter, _)| text.starts_with(*letter)).ok_or(Invalid::Syntax)?;
                self.add(amount, *unit)?;
                text = &text[1..];
            }
            return Ok(());
        }

        let is_compact =
            text.trim_start_matches('-').bytes().take_while(u8::is_ascii_digit).count() == digits;
        for (at, &(_, unit)) in units[..3].iter().enumerate() {
            if text.is_empty() {
                break;
            }
            if at > 0 {
                text = text.strip_prefix(separator).ok_or(Invalid::Syntax)?;
            }
            let (whole, fraction) = take_amount(&mut text)?;
            if at == 0 && is_compact && text.is_empty() {
                let amounts = [(whole / 10_000, 0.0), (whole / 100 % 100, 0.0), (whole % 100, fraction)];
                return amounts
                    .into_iter()
                    .zip(units)
                    .try_for_each(|(amount, &(_, unit))| self.add(amount, unit));
            }
            self.add((whole, fraction), unit)?;
        }
        Invalid::Syntax.unless(text.is_empty())
    }
}
