//! The interval type and its arithmetic.

use crate::value::DAY;
use std::cmp::Ordering;

/// A span of time.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Interval {
    /// Months and years.
    pub months: i32,
    /// Days and weeks.
    pub days: i32,
    /// The time part, in microseconds.
    pub micros: i64,
}

impl Interval {
    /// Its approximate length with months of 30 days, by which intervals are compared.
    pub fn length(self) -> i128 {
        (i128::from(self.months) * 30 + i128::from(self.days)) * i128::from(DAY) + i128::from(self.micros)
    }

    /// The sum, or `None` on overflow.
    pub fn plus(self, other: Self) -> Option<Self> {
        Some(Self {
            months: self.months.checked_add(other.months)?,
            days: self.days.checked_add(other.days)?,
            micros: self.micros.checked_add(other.micros)?,
        })
    }

    /// The negation.
    pub fn negate(self) -> Option<Self> {
        Some(Self {
            months: self.months.checked_neg()?,
            days: self.days.checked_neg()?,
            micros: self.micros.checked_neg()?,
        })
    }

    /// Multiplies it. Fractional months spill into days, and fractional days into the time.
    pub fn multiply(self, factor: f64) -> Option<Self> {
        self.scaled(|number| number * factor)
    }

    /// The same for a division.
    pub fn divide(self, divisor: f64) -> Option<Self> {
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

    /// Converts each 24 hours into a day.
    pub fn justify_hours(self) -> Option<Self> {
        let days = self.days.checked_add(i32::try_from(self.micros / DAY).ok()?)?;
        Some(Self { days, micros: self.micros % DAY, ..self }.with_one_sign())
    }

    /// Converts each 30 days into a month.
    pub fn justify_days(self) -> Option<Self> {
        let (months, days) = (self.months.checked_add(self.days / 30)?, self.days % 30);
        Some(match (months.signum(), days.signum()) {
            (1, -1) => Self { months: months - 1, days: days + 30, ..self },
            (-1, 1) => Self { months: months + 1, days: days - 30, ..self },
            _ => Self { months, days, ..self },
        })
    }

    /// Converts hours into days, and days into months.
    pub fn justify(self) -> Option<Self> {
        let days = i64::from(self.days) + self.micros / DAY;
        let (months, days, micros) =
            (self.months.checked_add((days / 30) as i32)?, (days % 30) as i32, self.micros % DAY);
        // The sign of the days, or of the time if there are none.
        let rest = if days == 0 { micros.signum() } else { days.signum().into() };
        let (months, days) = match (months.signum(), rest) {
            (1, -1) => (months - 1, days + 30),
            (-1, 1) => (months + 1, days - 30),
            _ => (months, days),
        };
        Some(Self { months, days, micros }.with_one_sign())
    }

    /// Gives the days and the time the same sign.
    fn with_one_sign(self) -> Self {
        match (self.days.signum(), self.micros.signum()) {
            (1, -1) => Self { days: self.days - 1, micros: self.micros + DAY, ..self },
            (-1, 1) => Self { days: self.days + 1, micros: self.micros - DAY, ..self },
            _ => self,
        }
    }
}

impl PartialOrd for Interval {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.length().cmp(&other.length()))
    }
}
