//! Assigns the tokens of a date or a time to its fields.

use super::abbreviations::{ZoneName, abbreviation};
use super::calendar::{HOUR, JULIAN_2000, MINUTE, SECOND, civil_from_days, days_from_civil, days_of_month};
use super::tokens::{
    Decoded, Invalid, Keyword, Token, clock, fraction_micros, integer, keyword, parse_offset, split_fraction,
};
use super::unit::Unit;
use crate::value::zone::{Clock, Zone, present};
use crate::value::{DAY, DateOrder};

/// The fields that a text gives. Each may be given once.
#[derive(Default)]
pub(super) struct Fields {
    year: Option<i64>,
    month: Option<i64>,
    day: Option<i64>,
    day_of_year: Option<i64>,
    hour: Option<i64>,
    minute: Option<i64>,
    micros: Option<i64>,
    meridiem: Option<i64>,
    is_bc: Option<bool>,
    pub(super) zone: Option<ZoneName>,
    has_month_name: bool,
    /// The year has at most two digits.
    is_year_short: bool,
    /// The year was computed, so 0 is 1 BC.
    is_year_exact: bool,
    /// A keyword that applies to the next token.
    pending: Option<Keyword>,
}

fn set<T>(field: &mut Option<T>, value: T) -> Decoded<()> {
    Invalid::Syntax.unless(field.replace(value).is_none())
}

fn number(digits: &str) -> Decoded<i64> {
    integer::<i32>(digits).map(i64::from)
}

/// Any word that begins like a month is one, if it is nothing else.
fn month_named(word: &str) -> Decoded<i64> {
    match word.get(..3).and_then(keyword) {
        Some(Keyword::Month(month)) => Ok(month),
        _ => Err(Invalid::Syntax),
    }
}

impl Fields {
    /// With `is_time_only`, no number is part of a date.
    pub(super) fn decode(tokens: &[Token<'_>], is_time_only: bool) -> Decoded<Self> {
        let mut fields = Self::default();
        for &token in tokens {
            let pending = fields.pending.take();
            let expects_time = is_time_only || pending.is_some();
            match (token, pending) {
                (Token::Number(text) | Token::Compound(text), Some(Keyword::Label(unit))) => {
                    let text = fields.without_offset(text)?;
                    fields.labeled(unit, text)?;
                }
                (_, Some(Keyword::Label(_))) => return Err(Invalid::Syntax),
                (Token::Number(text), _) if expects_time => fields.compact_time(text)?,
                (Token::Number(text), _) => fields.lone_number(text)?,
                (Token::Clock(text), _) => fields.set_clock(clock(text, false)?)?,
                (Token::Signed(sign, text), _) => fields.set_offset(sign * parse_offset(text)?)?,
                (Token::Compound(text), _) if expects_time || fields.month.and(fields.day).is_some() => {
                    fields.time_or_zone(text)?
                }
                (Token::Compound(text), _) => fields.separated_date(text)?,
                (Token::Word(word), _) => fields.word(word)?,
            }
        }
        Ok(fields)
    }

    fn set_offset(&mut self, seconds: i32) -> Decoded<()> {
        set(&mut self.zone, ZoneName::Zone(Zone::Fixed(seconds)))
    }

    fn set_clock(&mut self, [hour, minute, micros]: [i64; 3]) -> Decoded<()> {
        set(&mut self.hour, hour).and(set(&mut self.minute, minute)).and(set(&mut self.micros, micros))
    }

    fn set_time(&mut self, micros: i64) -> Decoded<()> {
        self.set_clock([micros / HOUR, micros / MINUTE % 60, micros % MINUTE])
    }

    fn set_date(&mut self, [year, month, day]: [i64; 3]) -> Decoded<()> {
        set(&mut self.year, year).and(set(&mut self.month, month)).and(set(&mut self.day, day))
    }

    fn set_days(&mut self, days: i64) -> Decoded<()> {
        let (year, month, day) = civil_from_days(days);
        self.is_year_exact = true;
        self.set_date([year, month.into(), day.into()])
    }

    pub(super) fn has_date(&self) -> bool {
        self.year.and(self.month).and(self.day).is_some()
    }

    pub(super) fn has_date_part(&self) -> bool {
        self.year.or(self.month).or(self.day).is_some()
    }

    pub(super) fn has_time(&self) -> bool {
        self.hour.is_some()
    }

    /// Takes the offset from the end of `040506-08`.
    fn without_offset<'a>(&mut self, text: &'a str) -> Decoded<&'a str> {
        let Some((rest, offset)) = text.split_once('-') else { return Ok(text) };
        self.set_offset(-parse_offset(offset)?).map(|()| rest)
    }

    fn time_or_zone(&mut self, text: &str) -> Decoded<()> {
        if text.starts_with(|first: char| first.is_ascii_digit()) {
            let time = self.without_offset(text)?;
            return self.compact_time(time);
        }
        set(&mut self.zone, ZoneName::Zone(Zone::named(text).ok_or_else(|| Invalid::Zone(text.to_owned()))?))
    }

    fn labeled(&mut self, unit: Unit, text: &str) -> Decoded<()> {
        let (whole, fraction) = split_fraction(text)?;
        let value = number(whole)?;
        match unit {
            Unit::Julian if whole == text => self.set_days(value - JULIAN_2000),
            Unit::Julian => {
                self.set_days(value - JULIAN_2000).and(self.set_time((fraction * DAY as f64) as i64))
            }
            Unit::Second => set(&mut self.micros, value * SECOND + fraction_micros(fraction)),
            _ if whole != text => Err(Invalid::Syntax),
            Unit::Year => set(&mut self.year, value),
            Unit::Month if self.month.and(self.hour).is_none() => set(&mut self.month, value),
            Unit::Day => set(&mut self.day, value),
            Unit::Hour => set(&mut self.hour, value),
            _ => set(&mut self.minute, value),
        }
    }

    /// Reads `0405` or `040506.789`.
    fn compact_time(&mut self, text: &str) -> Decoded<()> {
        let (whole, fraction) = split_fraction(text)?;
        Invalid::Syntax.unless(matches!(whole.len(), 4 | 6))?;
        let digits = number(whole)? * if whole.len() == 4 { 100 } else { 1 };
        self.set_clock([
            digits / 10_000,
            digits / 100 % 100,
            digits % 100 * SECOND + fraction_micros(fraction),
        ])
    }

    fn lone_number(&mut self, text: &str) -> Decoded<()> {
        let has_date_part = self.has_date_part();
        match text.contains('.') {
            true if !has_date_part => self.separated_date(text),
            true => self.compact_time(text),
            false if text.len() >= 6 && !has_date_part => {
                let (year, rest) = text.split_at(text.len() - 4);
                self.is_year_short = year.len() == 2;
                self.set_date([number(year)?, number(&rest[..2])?, number(&rest[2..])?])
            }
            false => self.date_part(text),
        }
    }

    /// Reads `1999-01-08`, `8/jan/99` or `1999.008`.
    fn separated_date(&mut self, text: &str) -> Decoded<()> {
        let parts = text.split(['-', '/', '.']).filter(|part| !part.is_empty());
        let is_word = |part: &&str| part.starts_with(char::is_alphabetic);
        for word in parts.clone().filter(is_word) {
            set(&mut self.month, month_named(word)?)?;
            self.has_month_name = true;
        }
        parts.filter(|part| !is_word(part)).try_for_each(|digits| self.date_part(digits))?;
        Invalid::Syntax.unless(self.has_date() && !self.has_time())
    }

    /// Assigns a number to the next field of the date.
    fn date_part(&mut self, digits: &str) -> Decoded<()> {
        let (value, is_long, order) = (number(digits)?, digits.len() > 2, DateOrder::current());
        let (prefers_year, had_year) = (is_long || order == DateOrder::Ymd, self.year.is_some());
        match (self.year, self.month, self.day) {
            (Some(_), None, None) if digits.len() == 3 && (1..=366).contains(&value) => {
                (self.day_of_year, self.month, self.day) = (Some(value), Some(1), Some(1));
            }
            (None, None, None) if prefers_year => self.year = Some(value),
            (None, None, None) if order == DateOrder::Dmy => self.day = Some(value),
            (_, None, _) => self.month = Some(value),
            (None, _, None) if self.has_month_name && prefers_year => self.year = Some(value),
            // In `08-jan-1999`, the first number was not the year after all.
            (Some(first), _, None) if self.has_month_name && is_long && self.is_year_short => {
                (self.day, self.year, self.is_year_short) = (Some(first), Some(value), false);
            }
            (_, _, None) => self.day = Some(value),
            (None, ..) => self.year = Some(value),
            _ => return self.compact_time(digits),
        }
        if !had_year {
            self.is_year_short = !is_long;
        }
        Ok(())
    }

    fn month_name(&mut self, month: i64) -> Decoded<()> {
        if !std::mem::replace(&mut self.has_month_name, true) && self.day.is_none() {
            self.day = self.month.take_if(|day| (1..=31).contains(day));
        }
        set(&mut self.month, month)
    }

    fn word(&mut self, word: &str) -> Decoded<()> {
        let Some(keyword) = keyword(word) else {
            return match abbreviation(word).or_else(|| Zone::named(word).map(ZoneName::Zone)) {
                Some(zone) => set(&mut self.zone, zone),
                None => self.month_name(month_named(word)?),
            };
        };
        let now = || Clock::now().ok_or(Invalid::Syntax);
        match keyword {
            Keyword::Month(month) => self.month_name(month),
            Keyword::Weekday | Keyword::Noise => Ok(()),
            Keyword::Meridiem(hour) => set(&mut self.meridiem, hour),
            Keyword::Era { is_bc } => set(&mut self.is_bc, is_bc),
            Keyword::Label(_) | Keyword::TimeFollows => set(&mut self.pending, keyword),
            Keyword::Today(days) => self.set_days(present().to_local(now()?).div_euclid(DAY) + days),
            Keyword::Now => {
                let local = present().to_local(now()?);
                self.set_days(local.div_euclid(DAY))?;
                self.set_time(local.rem_euclid(DAY))?;
                self.set_offset(present().ahead(now()?))
            }
            Keyword::Midnight => self.set_time(0).and(self.set_offset(0)),
            Keyword::DaylightSaving => match self.zone.take() {
                Some(ZoneName::Zone(Zone::Fixed(seconds))) if seconds < 15 * 3600 => {
                    self.set_offset(seconds + 3600)
                }
                _ => Err(Invalid::Syntax),
            },
        }
    }

    /// Returns the days since 2000-01-01.
    pub(super) fn days(&self) -> Decoded<i64> {
        let is_within = |field: Option<i64>, max| field.is_none_or(|value| (1..=max).contains(&value));
        Invalid::Field.unless(is_within(self.month, 12) && is_within(self.day, 31))?;
        let (Some(year), Some(month), Some(day)) = (self.year, self.month, self.day) else {
            return Err(Invalid::Syntax);
        };
        let year = match (year, self.is_bc == Some(true)) {
            _ if self.is_year_exact => year,
            (0..70, false) if self.is_year_short => year + 2000,
            (_, false) if self.is_year_short => year + 1900,
            (0, _) => return Err(Invalid::Field),
            (_, true) => 1 - year,
            (_, false) => year,
        };
        Invalid::Field.unless(day as u32 <= days_of_month(year, month as u32))?;
        Ok(days_from_civil(year, month as u32, day as u32) + self.day_of_year.map_or(0, |day| day - 1))
    }

    /// Returns the microseconds since midnight.
    pub(super) fn time(&self) -> Decoded<i64> {
        let [hour, minute, micros] = [self.hour, self.minute, self.micros].map(Option::unwrap_or_default);
        let hour_max = if self.meridiem.is_some() { 12 } else { 24 };
        Invalid::Field.unless(hour <= hour_max && minute < 60 && micros <= MINUTE + SECOND)?;
        let time = self.meridiem.map_or(hour, |first| first + hour % 12) * HOUR + minute * MINUTE + micros;
        Invalid::Field.unless(time <= DAY).map(|()| time)
    }
}
