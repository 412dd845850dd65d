//! Spans of time: months, days and microseconds apart, since neither a month nor a day is always as long.

use super::DAY;
use std::cmp::Ordering;
use std::fmt;

/// A span of time.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Interval {
    /// Months and years.
    pub months: i32,
    /// Days and weeks.
    pub days: i32,
    /// What is shorter than a day.
    pub micros: i64,
}

impl Interval {
    /// About how long it is, with months of 30 days: what intervals are compared by.
    pub fn length(self) -> i128 {
        (i128::from(self.months) * 30 + i128::from(self.days)) * i128::from(DAY) + i128::from(self.micros)
    }

    /// The sum; none if it is too long.
    pub fn plus(self, other: Self) -> Option<Self> {
        Some(Self {
            months: self.months.checked_add(other.months)?,
            days: self.days.checked_add(other.days)?,
            micros: self.micros.checked_add(other.micros)?,
        })
    }

    /// The same backwards.
    pub fn negate(self) -> Option<Self> {
        Some(Self {
            months: self.months.checked_neg()?,
            days: self.days.checked_neg()?,
            micros: self.micros.checked_neg()?,
        })
    }

    /// So many times as long. What is left of a month goes into days, and what is left of a day into its time.
    pub fn multiply(self, factor: f64) -> Option<Self> {
        self.scaled(|number| number * factor)
    }

    /// The same for a division.
    pub(crate) fn divide(self, divisor: f64) -> Option<Self> {
        self.scaled(|number| number / divisor)
    }

    fn scaled(self, scale: impl Fn(f64) -> f64) -> Option<Self> {
        // Fractions are rounded before they spill into the next field, so that 5.9999999 days count as six.
        let rounded = |number: f64| (number * 1e6).round_ties_even() / 1e6;
        let (months, days) = (scale(self.months.into()), scale(self.days.into()));
        let month_days = rounded(months.fract() * 30.0);
        let seconds = rounded((days.fract() + month_days.fract()) * 86_400.0);
        let days = days.trunc() + month_days.trunc() + (seconds / 86_400.0).trunc();
        let micros = (scale(self.micros as f64) + seconds % 86_400.0 * 1e6).round_ties_even();

        let fits = |number: f64, max: f64| number.is_finite() && number.abs() <= max;
        let all_fit =
            fits(months, f64::from(i32::MAX)) && fits(days, f64::from(i32::MAX)) && fits(micros, 9.2e18);
        all_fit.then_some(Self { months: months as i32, days: days as i32, micros: micros as i64 })
    }

    /// Whole days out of its time.
    pub fn justify_hours(self) -> Option<Self> {
        let days = self.days.checked_add(i32::try_from(self.micros / DAY).ok()?)?;
        Some(Self { days, micros: self.micros % DAY, ..self }.with_one_sign())
    }

    /// Whole months out of its days.
    pub fn justify_days(self) -> Option<Self> {
        let (months, days) = (self.months.checked_add(self.days / 30)?, self.days % 30);
        Some(match (months.signum(), days.signum()) {
            (1, -1) => Self { months: months - 1, days: days + 30, ..self },
            (-1, 1) => Self { months: months + 1, days: days - 30, ..self },
            _ => Self { months, days, ..self },
        })
    }

    /// Whole days out of its time, and whole months out of its days.
    pub fn justify(self) -> Option<Self> {
        let days = self.days.checked_add(i32::try_from(self.micros / DAY).ok()?)?;
        let (months, days, micros) = (self.months.checked_add(days / 30)?, days % 30, self.micros % DAY);
        // The sign of what is less than a month, or of the time alone.
        let rest = if days == 0 { micros.signum() } else { days.signum().into() };
        let (months, days) = match (months.signum(), rest) {
            (1, -1) => (months - 1, days + 30),
            (-1, 1) => (months + 1, days - 30),
            _ => (months, days),
        };
        Some(Self { months, days, micros }.with_one_sign())
    }

    /// Days and time point the same way.
    fn with_one_sign(self) -> Self {
        match (self.days.signum(), self.micros.signum()) {
            (1, -1) => Self { days: self.days - 1, micros: self.micros + DAY, ..self },
            (-1, 1) => Self { days: self.days + 1, micros: self.micros - DAY, ..self },
            _ => self,
        }
    }

    /// Reads `1 year 2 days 03:04:05`, `1 day ago`, `P1Y2DT3H` and the like. None if it is none.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        if let Some(iso) = text.strip_prefix('P') {
            return parse_iso(iso);
        }
        let lower = text.to_lowercase();
        let (body, is_past) = match lower.strip_suffix(" ago") {
            Some(body) => (body, true),
            None => (lower.as_str(), false),
        };
        let mut parts = Parts::default();
        let spaced = space_out(body);
        let mut words = spaced.split_whitespace().peekable();
        let mut is_empty = true;
        while let Some(word) = words.next() {
            is_empty = false;
            if word == "@" {
                continue;
            }
            if word.contains(':') {
                parts.add_clock(word)?;
                continue;
            }
            if let Some((years, months)) = word.trim_start_matches(['-', '+']).split_once('-') {
                let sign = if word.starts_with('-') { -1.0 } else { 1.0 };
                parts.add(sign * years.parse::<f64>().ok()?, "year")?;
                parts.add(sign * months.parse::<f64>().ok()?, "month")?;
                continue;
            }
            let number: f64 = word.parse().ok()?;
            match words.next_if(|next| {
                !next.starts_with(|first: char| first.is_ascii_digit() || first == '-' || first == '+')
            }) {
                Some(unit) => parts.add(number, unit)?,
                None if words.peek().is_some_and(|next| next.contains(':')) => parts.add(number, "day")?,
                None => parts.add(number, "second")?,
            }
        }
        let interval = parts.finish()?;
        if is_empty {
            None
        } else if is_past {
            interval.negate()
        } else {
            Some(interval)
        }
    }
}

/// Puts a blank between a number and a unit that stands at it, as in `5m`.
fn space_out(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 4);
    let mut before = ' ';
    for character in text.chars() {
        if before.is_ascii_digit() && character.is_ascii_alphabetic() {
            out.push(' ');
        }
        out.push(character);
        before = character;
    }
    out
}

#[derive(Default)]
struct Parts {
    months: f64,
    days: f64,
    micros: f64,
}

impl Parts {
    fn add(&mut self, number: f64, unit: &str) -> Option<()> {
        let second = 1e6;
        match unit.trim_end_matches([',', '.']) {
            "microsecond" | "microseconds" | "us" | "usec" | "usecs" => self.micros += number,
            "millisecond" | "milliseconds" | "ms" | "msec" | "msecs" => self.micros += number * 1e3,
            "second" | "seconds" | "s" | "sec" | "secs" => self.micros += number * second,
            "minute" | "minutes" | "m" | "min" | "mins" => self.micros += number * 60.0 * second,
            "hour" | "hours" | "h" | "hr" | "hrs" => self.micros += number * 3600.0 * second,
            "day" | "days" | "d" => self.add_days(number),
            "week" | "weeks" | "w" => self.add_days(number * 7.0),
            "month" | "months" | "mon" | "mons" => self.add_months(number),
            "year" | "years" | "y" | "yr" | "yrs" => self.months += (number * 12.0).round(),
            "decade" | "decades" => self.months += (number * 120.0).round(),
            "century" | "centuries" | "c" => self.months += (number * 1200.0).round(),
            "millennium" | "millennia" | "millenniums" => self.months += (number * 12_000.0).round(),
            _ => return None,
        }
        Some(())
    }

    fn add_days(&mut self, days: f64) {
        self.days += days.trunc();
        self.micros += days.fract() * DAY as f64;
    }

    fn add_months(&mut self, months: f64) {
        self.months += months.trunc();
        self.add_days(months.fract() * 30.0);
    }

    fn add_clock(&mut self, clock: &str) -> Option<()> {
        let (sign, clock) = match clock.strip_prefix('-') {
            Some(clock) => (-1.0, clock),
            None => (1.0, clock.trim_start_matches('+')),
        };
        let mut fields = clock.split(':');
        let hours: f64 = fields.next()?.parse().ok()?;
        let minutes: f64 = fields.next()?.parse().ok()?;
        let seconds: f64 = fields.next().map_or(Some(0.0), |seconds| seconds.parse().ok())?;
        let is_clock = fields.next().is_none() && minutes < 60.0 && seconds < 60.0;
        self.micros += sign * (hours * 3600.0 + minutes * 60.0 + seconds) * 1e6;
        is_clock.then_some(())
    }

    fn finish(self) -> Option<Interval> {
        let fits = self.months.abs() <= f64::from(i32::MAX)
            && self.days.abs() <= f64::from(i32::MAX)
            && self.micros.abs() < 9.2e18;
        fits.then_some(Interval {
            months: self.months as i32,
            days: self.days as i32,
            micros: self.micros.round() as i64,
        })
    }
}

fn parse_iso(text: &str) -> Option<Interval> {
    let mut parts = Parts::default();
    let mut is_time = false;
    let mut number = String::new();
    for character in text.chars() {
        match character {
            'T' if !is_time && number.is_empty() => is_time = true,
            '0'..='9' | '.' | '-' | '+' => number.push(character),
            unit => {
                let unit = match (unit, is_time) {
                    ('Y', false) => "year",
                    ('M', false) => "month",
                    ('W', false) => "week",
                    ('D', false) => "day",
                    ('H', true) => "hour",
                    ('M', true) => "minute",
                    ('S', true) => "second",
                    _ => return None,
                };
                parts.add(number.parse().ok()?, unit)?;
                number.clear();
            }
        }
    }
    if number.is_empty() { parts.finish() } else { None }
}

impl PartialOrd for Interval {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.length().cmp(&other.length()))
    }
}

impl fmt::Display for Interval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut words = Vec::new();
        // After a negative part a positive one says so.
        let mut was_negative = false;
        for (number, one, many) in [
            (self.months / 12, "year", "years"),
            (self.months % 12, "mon", "mons"),
            (self.days, "day", "days"),
        ] {
            if number != 0 {
                let plus = if was_negative && number > 0 { "+" } else { "" };
                words.push(format!("{plus}{number} {}", if number == 1 { one } else { many }));
                was_negative = number < 0;
            }
        }
        if self.micros != 0 || words.is_empty() {
            let sign = match self.micros < 0 {
                true => "-",
                false if was_negative => "+",
                false => "",
            };
            let micros = self.micros.unsigned_abs();
            let (seconds, part) = (micros / 1_000_000, micros % 1_000_000);
            let mut clock =
                format!("{sign}{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60);
            if part != 0 {
                clock += format!(".{part:06}").trim_end_matches('0');
            }
            words.push(clock);
        }
        f.write_str(&words.join(" "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn they_are_read_and_written_as_postgresql_does() {
        for (text, written) in [
            ("1 day", "1 day"),
            ("1 year 2 months 3 days 04:05:06.5", "1 year 2 mons 3 days 04:05:06.5"),
            ("-1 day +02:03", "-1 days +02:03:00"),
            ("90 minutes", "01:30:00"),
            ("1.5 days", "1 day 12:00:00"),
            ("1.5 months", "1 mon 15 days"),
            ("P1Y2M3DT4H5M6S", "1 year 2 mons 3 days 04:05:06"),
            ("2 weeks ago", "-14 days"),
            ("1-2", "1 year 2 mons"),
            ("0", "00:00:00"),
            ("5m", "00:05:00"),
            ("3 4:05", "3 days 04:05:00"),
        ] {
            assert_eq!(
                Interval::parse(text).unwrap_or_else(|| panic!("{text}")).to_string(),
                written,
                "{text}"
            );
        }
        for text in ["", "day", "1 fortnight", "P1", "1:99", "x"] {
            assert_eq!(Interval::parse(text), None, "{text}");
        }
    }
}
