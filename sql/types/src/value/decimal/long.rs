//! Arbitrary-precision numbers, used where [`Decimal`](super::Decimal) has no fast path.

use crate::error::{Result, SqlError, state};
use num_bigint::{BigInt, Sign};
use num_traits::{Signed, Zero};
use std::cmp::Ordering;
use std::fmt;

/// The maximum scale. A larger one is rejected.
pub(super) const SCALE_MAX: u32 = 16_383;

/// The maximum number of digits before the decimal point.
const WHOLE_DIGITS_MAX: usize = 131_072;

/// The maximum scale of a quotient.
pub(super) const QUOTIENT_SCALE_MAX: i64 = 1000;

/// The minimum number of significant digits of a quotient.
pub(super) const QUOTIENT_DIGITS_MIN: i64 = 16;

/// A decimal number of any length.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Long {
    /// The unscaled value.
    pub(super) digits: BigInt,
    /// The number of fractional digits.
    pub(super) scale: u32,
}

pub(super) fn power_of_ten(exponent: u32) -> BigInt {
    BigInt::from(10).pow(exponent)
}

/// Divides and rounds, halves away from zero.
pub(super) fn divide_rounding(dividend: &BigInt, divisor: &BigInt) -> BigInt {
    let quotient = dividend / divisor;
    let rest: BigInt = dividend - &quotient * divisor;
    if rest.abs() * 2 < divisor.abs() {
        return quotient;
    }
    if dividend.is_negative() == divisor.is_negative() { quotient + 1 } else { quotient - 1 }
}

pub(super) fn overflow() -> SqlError {
    SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "value overflows numeric format")
}

impl Long {
    /// Creates a number from its unscaled value and its scale.
    pub(super) fn new(digits: BigInt, scale: u32) -> Self {
        Self { digits, scale }
    }

    /// Its approximate size in bytes.
    pub(super) fn weight(&self) -> usize {
        self.digits.bits() as usize / 8
    }

    /// Whether it is zero.
    pub(super) fn is_zero(&self) -> bool {
        self.digits.is_zero()
    }

    /// -1, 0 or 1.
    pub(super) fn signum(&self) -> i64 {
        match self.digits.sign() {
            Sign::Minus => -1,
            Sign::NoSign => 0,
            Sign::Plus => 1,
        }
    }

    /// Parses a number as PostgreSQL does. None if the text is invalid.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let text = text.trim_matches(|character: char| character.is_ascii_whitespace());
        let (number, exponent) = match text.find(['e', 'E']) {
            Some(at) => (&text[..at], text[at + 1..].parse::<i32>().ok()?),
            None => (text, 0),
        };
        let (is_negative, number) = match number.as_bytes().first()? {
            b'-' => (true, &number[1..]),
            b'+' => (false, &number[1..]),
            _ => (false, number),
        };
        let (whole, part) = number.split_once('.').unwrap_or((number, ""));
        let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        if whole.is_empty() && part.is_empty() || !is_digits(whole) || !is_digits(part) {
            return None;
        }
        let scale = i64::try_from(part.len()).ok()? - i64::from(exponent);
        if scale > i64::from(SCALE_MAX) || whole.len() as i64 + i64::from(exponent) > WHOLE_DIGITS_MAX as i64
        {
            return None;
        }
        let mut digits = BigInt::parse_bytes(format!("{whole}{part}").as_bytes(), 10)?;
        if is_negative {
            digits = -digits;
        }
        Some(if scale < 0 {
            Self { digits: digits * power_of_ten(scale.unsigned_abs() as u32), scale: 0 }
        } else {
            Self { digits, scale: scale as u32 }
        })
    }

    /// Changes the scale, rounding if it decreases.
    #[must_use]
    pub(super) fn with_scale(&self, scale: u32) -> Self {
        let digits = match scale.cmp(&self.scale) {
            Ordering::Equal => self.digits.clone(),
            Ordering::Greater => &self.digits * power_of_ten(scale - self.scale),
            // No digit is left, and the divisor could have millions.
            Ordering::Less if u64::from(self.scale - scale) > self.digits.bits() => 0.into(),
            Ordering::Less => divide_rounding(&self.digits, &power_of_ten(self.scale - scale)),
        };
        Self { digits, scale }
    }

    /// Rounds to this many fractional digits. A negative count rounds before the decimal point.
    #[must_use]
    pub(super) fn round(&self, scale: i64) -> Self {
        if scale >= 0 {
            return self.with_scale(scale.min(i64::from(SCALE_MAX)) as u32);
        }
        let zeros = power_of_ten(scale.unsigned_abs().min(self.digits.bits() / 3 + 2) as u32);
        let divisor = &zeros * power_of_ten(self.scale);
        Self { digits: divide_rounding(&self.digits, &divisor) * zeros, scale: 0 }
    }

    /// Truncates to this many fractional digits.
    #[must_use]
    pub(super) fn truncate(&self, scale: u32) -> Self {
        if scale >= self.scale {
            return self.with_scale(scale);
        }
        Self { digits: &self.digits / power_of_ten(self.scale - scale), scale }
    }

    /// The largest integer that is not greater.
    #[must_use]
    pub(super) fn floor(&self) -> Self {
        let whole = self.truncate(0);
        let is_below = self.digits.is_negative() && whole != *self && whole.cmp(self) != Ordering::Equal;
        if is_below { Self { digits: whole.digits - 1, scale: 0 } } else { whole }
    }

    /// The smallest integer that is not less.
    #[must_use]
    pub(super) fn ceil(&self) -> Self {
        self.negate().floor().negate()
    }

    /// The negation.
    #[must_use]
    pub(super) fn negate(&self) -> Self {
        Self { digits: -&self.digits, scale: self.scale }
    }

    fn aligned(&self, other: &Self) -> (BigInt, BigInt, u32) {
        let scale = self.scale.max(other.scale);
        (self.with_scale(scale).digits, other.with_scale(scale).digits, scale)
    }

    /// The sum.
    #[must_use]
    pub(super) fn add(&self, other: &Self) -> Self {
        let (left, right, scale) = self.aligned(other);
        Self { digits: left + right, scale }
    }

    /// The difference.
    #[must_use]
    pub(super) fn subtract(&self, other: &Self) -> Self {
        let (left, right, scale) = self.aligned(other);
        Self { digits: left - right, scale }
    }

    /// The product.
    #[must_use]
    pub(super) fn multiply(&self, other: &Self) -> Self {
        let product = Self { digits: &self.digits * &other.digits, scale: self.scale + other.scale };
        if product.scale > SCALE_MAX { product.with_scale(SCALE_MAX) } else { product }
    }

    /// The weight and the value of the first base-10,000 digit, as PostgreSQL defines them.
    pub(super) fn first_group(&self) -> (i64, u32) {
        let text = self.digits.magnitude().to_string();
        if self.is_zero() {
            return (0, 0);
        }
        let whole = text.len() as i64 - i64::from(self.scale);
        let weight = (whole - 1).div_euclid(4);
        let length = ((whole - 1).rem_euclid(4) + 1) as usize;
        let group: String = text.chars().chain(std::iter::repeat('0')).take(length).collect();
        (weight, group.parse().unwrap_or_default())
    }

    /// The quotient, rounded to this scale. `other` must not be zero.
    pub(super) fn divide_to(&self, other: &Self, scale: u32) -> Self {
        let dividend = &self.digits * power_of_ten(scale + other.scale);
        let divisor = &other.digits * power_of_ten(self.scale);
        Self { digits: divide_rounding(&dividend, &divisor), scale }
    }

    /// The remainder of a truncating division.
    ///
    /// # Errors
    /// `22012`.
    pub(super) fn remainder(&self, other: &Self) -> Result<Self> {
        if other.is_zero() {
            return Err(SqlError::new(state::DIVISION_BY_ZERO, "division by zero"));
        }
        let (left, right, scale) = self.aligned(other);
        Ok(Self { digits: left % right, scale })
    }

    /// Its square root, with this scale.
    pub(super) fn square_root(&self, scale: u32) -> Option<Self> {
        if self.digits.is_negative() {
            return None;
        }
        // One extra digit, for rounding.
        let digits = self.truncate(2 * (scale + 1)).with_scale(2 * (scale + 1)).digits;
        Some(Self { digits: digits.sqrt(), scale: scale + 1 }.with_scale(scale))
    }

    /// Converts a float, keeping this many significant digits.
    pub(super) fn from_f64(number: f64, digits: usize) -> Option<Self> {
        if !number.is_finite() {
            return None;
        }
        let mut parsed = Self::parse(&format!("{number:.*e}", digits.saturating_sub(1)))?;
        while parsed.scale > 0 && (&parsed.digits % 10i32).is_zero() {
            parsed = Self { digits: parsed.digits / 10i32, scale: parsed.scale - 1 };
        }
        Some(parsed)
    }

    /// Applies a column's precision and scale.
    ///
    /// # Errors
    /// `22003`.
    pub(super) fn fit(&self, precision: u32, scale: i32) -> Result<Self> {
        let rounded = self.round(i64::from(scale));
        let whole = i64::from(precision) - i64::from(scale);
        let digits = rounded.digits.magnitude().to_string().len() as i64 - i64::from(rounded.scale);
        if !rounded.is_zero() && digits > whole {
            let limit = if whole == 0 { "1".to_owned() } else { format!("10^{whole}") };
            return Err(SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "numeric field overflow").detail(format!(
                "A field with precision {precision}, scale {scale} must round to an absolute value less than {limit}."
            )));
        }
        Ok(rounded)
    }

    /// Checks the limits on the number of digits.
    ///
    /// # Errors
    /// `22003`.
    pub(super) fn checked(self) -> Result<Self> {
        // A digit takes a little over 3.3 bits.
        let digits_max = WHOLE_DIGITS_MAX as u32 + self.scale;
        let is_near = self.digits.bits() > u64::from(digits_max) * 33 / 10;
        if is_near && self.digits.abs() >= power_of_ten(digits_max) { Err(overflow()) } else { Ok(self) }
    }

    /// The weight of the first base-10,000 digit, and all such digits without leading or trailing zeros.
    pub(super) fn groups(&self) -> (i16, Vec<u16>) {
        if self.is_zero() {
            return (0, Vec::new());
        }
        let padding = (4 - self.scale % 4) % 4;
        let text = (self.digits.abs() * power_of_ten(padding)).to_string();
        let behind = ((self.scale + padding) / 4) as i64;
        let text = format!("{}{text}", "0".repeat((4 - text.len() % 4) % 4));
        let mut groups: Vec<u16> =
            (0..text.len()).step_by(4).map(|at| text[at..at + 4].parse().unwrap_or_default()).collect();
        let weight = groups.len() as i64 - behind - 1;
        while groups.last() == Some(&0) {
            groups.pop();
        }
        (weight as i16, groups)
    }

    /// The inverse of [`Self::groups`].
    pub(super) fn of_groups(is_negative: bool, weight: i16, scale: u16, groups: &[u16]) -> Self {
        let mut digits = BigInt::zero();
        for &group in groups {
            digits = digits * 10_000 + group;
        }
        let behind = groups.len() as i64 - 1 - i64::from(weight);
        let number = if behind >= 0 {
            Self { digits, scale: behind as u32 * 4 }
        } else {
            Self { digits: digits * power_of_ten(behind.unsigned_abs() as u32 * 4), scale: 0 }
        };
        let number = number.with_scale(u32::from(scale));
        if is_negative { number.negate() } else { number }
    }
}

impl From<i64> for Long {
    fn from(number: i64) -> Self {
        Self { digits: number.into(), scale: 0 }
    }
}

impl PartialOrd for Long {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Long {
    fn cmp(&self, other: &Self) -> Ordering {
        if self.scale == other.scale {
            return self.digits.cmp(&other.digits);
        }
        let (left, right, _) = self.aligned(other);
        left.cmp(&right)
    }
}

impl fmt::Display for Long {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scale = self.scale as usize;
        let digits = self.digits.magnitude().to_string();
        if self.digits.is_negative() {
            f.write_str("-")?;
        }
        if scale == 0 {
            return f.write_str(&digits);
        }
        let digits =
            if digits.len() <= scale { format!("{digits:0>width$}", width = scale + 1) } else { digits };
        let (whole, part) = digits.split_at(digits.len() - scale);
        write!(f, "{whole}.{part}")
    }
}
