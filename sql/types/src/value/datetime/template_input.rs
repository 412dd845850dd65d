//! Parses a text by a template: `to_date`, `to_timestamp`, and the `datetime` method of JSON paths.

use super::calendar::{
    HOUR, JULIAN_2000, MINUTE, MONTHS, SECOND, WEEKDAYS, days_from_civil, days_of_month, rounded_micros,
    weekday,
};
use super::template::{Item, Pattern, ROMAN, Template, is_separator};
use super::tokens::Invalid;
use crate::error::{Result, SqlError, state};

/// The date and time in a text.
#[derive(Debug, Clone, Copy)]
pub struct Parsed {
    /// Since 2000-01-01. The caller checks the range.
    pub days: i64,
    pub micros: i64,
    /// Seconds east of Greenwich.
    pub offset: Option<i32>,
    pub has_date: bool,
    pub has_time: bool,
    pub has_zone: bool,
}

/// The fields of the date, of the time, and of the zone, in this order.
#[derive(Debug, Clone, Copy)]
enum Field {
    Bc,
    Century,
    Year,
    Quarter,
    Month,
    Week,
    WeekOfMonth,
    DayOfYear,
    Day,
    Weekday,
    Julian,
    Pm,
    Hour,
    Minute,
    Second,
    SecondOfDay,
    Millis,
    Micros,
    ZoneHour,
    ZoneMinute,
}

#[derive(Default)]
struct Reader<'a> {
    text: &'a str,
    rest: &'a str,
    values: [Option<i64>; Field::ZoneMinute as usize + 1],
    /// The text must match the template exactly, as the SQL standard demands.
    is_standard: bool,
    /// `FX`: no white space is skipped.
    is_fixed: bool,
    /// Characters that were skipped beyond those of the template.
    surplus: isize,
    is_iso_week_date: Option<bool>,
    is_twelve_hour: bool,
    is_west: bool,
    is_year_short: bool,
    precision: Option<u32>,
}

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(state::INVALID_DATETIME_FORMAT, message)
}

/// With `is_standard`, separators must match, and neither the text nor the template may have a rest.
pub fn parse_template(text: &str, template: &str, is_standard: bool) -> Result<Parsed> {
    let mut reader = Reader { text, rest: text, is_standard, is_fixed: is_standard, ..Reader::default() };
    let mut items = Template::new(template).peekable();
    if !matches!(items.peek(), Some(Item::Pattern(Pattern { name: "FX", .. }))) {
        reader.skip_space();
    }
    while let Some(item) = items.next_if(|_| !reader.rest.is_empty()) {
        let digit_follows = items.peek().is_some_and(|next| match *next {
            Item::Pattern(pattern) => pattern.is_number(),
            Item::Separator(character) | Item::Other(character) | Item::Quoted(character) => {
                character.is_ascii_digit()
            }
        });
        reader.item(item, digit_follows)?;
    }
    if is_standard && items.next().is_some() {
        return Err(invalid("input string is too short for datetime format"));
    }
    if is_standard && !reader.rest.trim().is_empty() {
        return Err(invalid("trailing characters remain in input string after datetime format"));
    }

    let has =
        |first: Field, last: Field| reader.values[first as usize..=last as usize].iter().any(Option::is_some);
    let has_zone = has(Field::ZoneHour, Field::ZoneMinute);
    Ok(Parsed {
        micros: reader.time()?,
        days: reader.days()?,
        offset: has_zone.then(|| reader.offset()).transpose()?,
        has_date: has(Field::Bc, Field::Julian),
        has_time: has(Field::Pm, Field::Micros),
        has_zone,
    })
}

impl Reader<'_> {
    fn skip_space(&mut self) {
        while !self.is_fixed && self.skip_if(char::is_whitespace) {
            self.surplus += 1;
        }
    }

    fn skip_if(&mut self, test: impl FnMut(char) -> bool) -> bool {
        self.rest.strip_prefix(test).map(|rest| self.rest = rest).is_some()
    }

    fn item(&mut self, item: Item, digit_follows: bool) -> Result<()> {
        match item {
            Item::Pattern(Pattern { name: "FX", .. }) => self.is_fixed = true,
            Item::Pattern(pattern) => {
                self.skip_space();
                self.pattern(pattern, digit_follows && !pattern.is_trimmed && pattern.ordinal.is_none())?;
                self.surplus = 0;
                self.skip_space();
            }
            Item::Separator(other) | Item::Other(other)
                if self.is_standard && !"-./,':; ".contains(other) =>
            {
                return Err(invalid(format!("invalid datetime format separator: \"{other}\"")));
            }
            Item::Separator(expected) | Item::Quoted(expected) if self.is_standard => {
                if !self.skip_if(|found| found == expected) {
                    return Err(invalid(format!("unmatched format character \"{expected}\"")));
                }
            }
            Item::Separator(_) if !self.is_fixed => self.surplus -= isize::from(!self.skip_if(is_separator)),
            _ if !self.is_fixed && self.surplus > 0 => self.surplus -= 1,
            _ => _ = self.skip_if(|_| true),
        }
        Ok(())
    }

    fn pattern(&mut self, pattern: Pattern, has_fixed_width: bool) -> Result<()> {
        let name = pattern.name;
        self.check_convention(name)?;
        self.is_twelve_hour |= matches!(name, "HH" | "HH12" | "AM" | "PM" | "A.M." | "P.M.");
        let (field, value) = match name {
            "AM" | "PM" => (Field::Pm, self.word(name, ["AM", "PM"])?),
            "A.M." | "P.M." => (Field::Pm, self.word(name, ["A.M.", "P.M."])?),
            "AD" | "BC" => (Field::Bc, self.word(name, ["AD", "BC"])?),
            "A.D." | "B.C." => (Field::Bc, self.word(name, ["A.D.", "B.C."])?),
            "MONTH" | "Month" => (Field::Month, self.word(name, MONTHS)? + 1),
            "MON" | "Mon" => (Field::Month, self.word(name, MONTHS.map(|month| &month[..3]))? + 1),
            "RM" => (Field::Month, self.word(name, ROMAN)? + 1),
            "DAY" | "Day" => (Field::Weekday, self.word(name, WEEKDAYS)? + 1),
            "DY" | "Dy" => (Field::Weekday, self.word(name, WEEKDAYS.map(|day| &day[..3]))? + 1),
            "TZ" | "OF" => {
                return Err(SqlError::unsupported(format!(
                    "the formatting field \"{name}\" outside of to_char"
                )));
            }
            "Y,YYY" => {
                let thousands = self.number(name, None)?.0;
                self.word(name, [","])?;
                (Field::Year, thousands * 1000 + self.number(name, Some(3))?.0)
            }
            _ => self.numeric_field(name, has_fixed_width)?,
        };
        if pattern.ordinal.is_some() && pattern.is_number() {
            self.rest = self.rest.get(2..).unwrap_or_default();
        }
        match self.values[field as usize].replace(value) {
            Some(earlier) if earlier != 0 && earlier != value => {
                Err(invalid(format!("conflicting values for \"{name}\" field in formatting string")))
            }
            _ => Ok(()),
        }
    }

    fn check_convention(&mut self, name: &str) -> Result<()> {
        let is_iso = name.starts_with('I');
        let is_gregorian = name.starts_with(['Y', 'W'])
            || matches!(name, "MM" | "MON" | "Mon" | "MONTH" | "Month" | "RM" | "D" | "DD" | "DDD");
        if (is_iso || is_gregorian) && self.is_iso_week_date.replace(is_iso) == Some(!is_iso) {
            return Err(invalid("invalid combination of date conventions"));
        }
        Ok(())
    }

    fn numeric_field(&mut self, name: &str, has_fixed_width: bool) -> Result<(Field, i64)> {
        let (field, width) = match name {
            "HH" | "HH12" | "HH24" => (Field::Hour, 2),
            "MI" => (Field::Minute, 2),
            "SS" => (Field::Second, 2),
            "SSSS" | "SSSSS" => (Field::SecondOfDay, name.len()),
            "MS" => (Field::Millis, 3),
            "US" => (Field::Micros, 6),
            "MM" => (Field::Month, 2),
            "DD" => (Field::Day, 2),
            "DDD" | "IDDD" => (Field::DayOfYear, 3),
            "D" | "ID" => (Field::Weekday, 1),
            "WW" | "IW" => (Field::Week, 2),
            "W" => (Field::WeekOfMonth, 1),
            "Q" => (Field::Quarter, 1),
            "CC" => (Field::Century, 2),
            "J" => (Field::Julian, 1),
            "TZM" => (Field::ZoneMinute, 2),
            "TZH" => {
                // A separator of the template may have consumed the sign.
                let follows_minus =
                    self.surplus > 0 && self.text[..self.text.len() - self.rest.len()].ends_with('-');
                self.is_west =
                    self.skip_if(|sign| sign == '-') || !self.skip_if(|sign| sign == '+') && follows_minus;
                (Field::ZoneHour, 2)
            }
            _ => match name.strip_prefix("FF").and_then(|digits| digits.parse::<u32>().ok()) {
                Some(digits) => (Field::Micros, *self.precision.insert(digits) as usize),
                None => (Field::Year, name.len()),
            },
        };
        let (value, digits) = self.number(name, has_fixed_width.then_some(width))?;
        self.is_year_short |= matches!(field, Field::Year) && width <= 2;
        let value = match field {
            Field::Millis => value * 10_i64.pow(3_u32.saturating_sub(digits)),
            Field::Micros => value * 10_i64.pow(6_u32.saturating_sub(digits)),
            Field::Weekday if name == "ID" => value % 7 + 1,
            // A partial year is the one nearest to 2020.
            Field::Year if width < 4 && digits < 4 => match value {
                70..100 => value + 1900,
                520.. => value + 1000,
                _ => value + 2000,
            },
            _ => value,
        };
        Ok((field, value))
    }

    fn invalid_value(&self, name: &str) -> SqlError {
        invalid(format!(
            "invalid value \"{}\" for \"{name}\"",
            self.rest.split(' ').next().unwrap_or_default()
        ))
    }

    /// Reads the longest of some words, and returns its position among them.
    fn word<const N: usize>(&mut self, name: &str, words: [&str; N]) -> Result<i64> {
        let stands =
            |word: &str| self.rest.get(..word.len()).is_some_and(|found| found.eq_ignore_ascii_case(word));
        let found =
            words.into_iter().zip(0..).filter(|(word, _)| stands(word)).max_by_key(|(word, _)| word.len());
        let (word, position) = found.ok_or_else(|| self.invalid_value(name))?;
        self.rest = &self.rest[word.len()..];
        Ok(position)
    }

    /// Reads a number, and returns it with its length.
    fn number(&mut self, name: &str, width: Option<usize>) -> Result<(i64, u32)> {
        let text = self.rest.trim_start();
        let sign = usize::from(text.starts_with(['+', '-']));
        let available = sign
            + text
                .bytes()
                .skip(sign)
                .take(width.unwrap_or(usize::MAX))
                .take_while(u8::is_ascii_digit)
                .count();
        let length = width.unwrap_or(available);
        if length <= sign || length > available {
            return Err(self.invalid_value(name));
        }
        let value: i32 = text[..length].parse().map_err(|_| self.out_of_range())?;
        self.rest = &text[length..];
        Ok((value.into(), length as u32))
    }

    fn out_of_range(&self) -> SqlError {
        Invalid::Field.error("timestamp", self.text)
    }

    /// A field that is zero counts as absent.
    fn get(&self, field: Field) -> Option<i64> {
        self.values[field as usize].filter(|value| *value != 0)
    }

    fn time(&self) -> Result<i64> {
        let [seconds, millis, micros, pm] = [Field::SecondOfDay, Field::Millis, Field::Micros, Field::Pm]
            .map(|field| self.get(field).unwrap_or(0));
        let mut hour = self.get(Field::Hour).unwrap_or(seconds / 3600);
        if self.is_twelve_hour {
            if !(1..=12).contains(&hour) {
                return Err(invalid(format!("hour \"{hour}\" is invalid for the 12-hour clock")));
            }
            hour = hour % 12 + pm * 12;
        }
        let minute = self.get(Field::Minute).unwrap_or(seconds / 60 % 60);
        let (second, fraction) = (self.get(Field::Second).unwrap_or(seconds % 60), millis * 1000 + micros);
        let fits = [(hour, 24), (minute, 60), (second, 60), (fraction, SECOND)]
            .iter()
            .all(|&(value, end)| (0..end).contains(&value));
        let time = fits.then(|| hour * HOUR + minute * MINUTE + second * SECOND + fraction);
        time.and_then(|time| rounded_micros(time, self.precision.unwrap_or(6)))
            .ok_or_else(|| self.out_of_range())
    }

    /// Returns the year; 0 is 1 BC.
    fn year(&self) -> Option<i64> {
        let year = match (self.get(Field::Century), self.get(Field::Year)) {
            (Some(century), year) if self.is_year_short || year.is_none() => {
                let within = year
                    .map_or(if century < 0 || self.get(Field::Bc).is_some() { 100 } else { 1 }, |year| {
                        (year + 99) % 100 + 1
                    });
                century.signum() * ((century.abs() - 1) * 100 + within)
            }
            (_, year) => year?,
        };
        let year = if self.get(Field::Bc).is_some() { -year } else { year };
        Some(year + i64::from(year < 0))
    }

    fn days(&self) -> Result<i64> {
        if let Some(julian) = self.get(Field::Julian) {
            return Ok(julian - JULIAN_2000);
        }
        let first_day = |week: Field| self.get(week).map(|week| week * 7 - 6);
        let (month, day) = (
            self.get(Field::Month).unwrap_or(1),
            first_day(Field::WeekOfMonth).or(self.get(Field::Day)).unwrap_or(1),
        );
        let day_of_year =
            first_day(Field::Week).or(self.get(Field::DayOfYear)).filter(|_| month == 1 && day == 1);
        let Some(day_of_year) = day_of_year else {
            let year = self.year().unwrap_or(0);
            let exists =
                (1..=12).contains(&month) && (1..=days_of_month(year, month as u32).into()).contains(&day);
            return exists
                .then(|| days_from_civil(year, month as u32, day as u32))
                .ok_or_else(|| self.out_of_range());
        };

        let year =
            self.year().ok_or_else(|| invalid("cannot calculate day of year without year information"))?;
        let new_year = days_from_civil(year, 1, 1);
        if self.is_iso_week_date == Some(true) {
            let first_monday = new_year + 3 - weekday(new_year + 2);
            let in_week = self.get(Field::Week).and(self.get(Field::Weekday)).map_or(0, |day| (day + 5) % 7);
            return Ok(first_monday + day_of_year - 1 + in_week);
        }
        let days = new_year + day_of_year - 1;
        (new_year..days_from_civil(year + 1, 1, 1))
            .contains(&days)
            .then_some(days)
            .ok_or_else(|| self.out_of_range())
    }

    fn offset(&self) -> Result<i32> {
        match [Field::ZoneHour, Field::ZoneMinute].map(|field| self.get(field).unwrap_or(0)) {
            [hours @ 0..16, minutes @ 0..60] => {
                Ok((hours * 3600 + minutes * 60) as i32 * if self.is_west { -1 } else { 1 })
            }
            _ => Err(Invalid::Offset.error("timestamp", self.text)),
        }
    }
}
