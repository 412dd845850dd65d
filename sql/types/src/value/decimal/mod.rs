//! Exact numbers of arbitrary precision, with PostgreSQL's rules for the scale of results.
//!
//! Nearly all numbers fit in a machine word, and take a fast path. The others are [`Long`].

mod groups;
mod long;
mod parse;
mod special;
#[cfg(test)]
mod tests;
mod transcendental;

use super::digits::{write_digits, write_integer};
use crate::error::{Result, SqlError, state};
use long::{Long, QUOTIENT_DIGITS_MIN, QUOTIENT_SCALE_MAX, SCALE_MAX};
use num_bigint::BigInt;
use num_traits::ToPrimitive;
use special::Special;
use std::cmp::Ordering;
use std::fmt;
use std::hash::Hasher;
use std::sync::Arc;

/// The powers of ten that fit in the short form.
const POWERS: [i64; 19] = {
    let mut powers = [1; 19];
    let mut at = 1;
    while at < powers.len() {
        powers[at] = powers[at - 1] * 10;
        at += 1;
    }
    powers
};

/// Integers up to here are exact as floating-point numbers, and so are powers of ten up to the 22nd.
const EXACT_MAX: u64 = 1 << 53;

/// A decimal number. `1.0` and `1.00` are equal, but each keeps its scale for output.
#[derive(Clone, PartialEq, Eq)]
pub struct Decimal(Form);

/// The long form is used only if necessary, so equal numbers of one scale have the same form.
#[derive(Clone, PartialEq, Eq)]
enum Form {
    /// The unscaled value and the scale.
    Short(i64, u32),
    Long(Arc<Long>),
    Special(Special),
}

fn power(exponent: u32) -> Option<i128> {
    POWERS.get(exponent as usize).map(|power| i128::from(*power))
}

/// Divides and rounds, halves away from zero.
fn divide_rounding(dividend: i128, divisor: i128) -> i128 {
    let (quotient, rest) = (dividend / divisor, dividend % divisor);
    if rest.unsigned_abs() < divisor.unsigned_abs().div_ceil(2) {
        return quotient;
    }
    if (dividend < 0) == (divisor < 0) { quotient + 1 } else { quotient - 1 }
}

impl From<Long> for Decimal {
    #[inline]
    fn from(long: Long) -> Self {
        match long.digits.to_i64() {
            Some(digits) => Self(Form::Short(digits, long.scale)),
            None => Self(Form::Long(Arc::new(long))),
        }
    }
}

impl Decimal {
    /// Creates a number from its unscaled value and its scale.
    #[inline]
    pub fn new(digits: i64, scale: u32) -> Self {
        Self(Form::Short(digits, scale))
    }

    /// The unscaled value, if it fits.
    #[inline]
    pub fn digits(&self) -> Option<i64> {
        if let Form::Short(digits, _) = self.0 { Some(digits) } else { None }
    }

    /// The unscaled value in the fewest bytes, little-endian.
    #[inline]
    pub fn to_bytes(&self) -> Vec<u8> {
        self.special().map_or_else(|| self.long().digits.to_signed_bytes_le(), Special::to_bytes)
    }

    /// The inverse of [`Self::to_bytes`].
    #[inline]
    pub fn from_bytes(digits: &[u8], scale: u32) -> Self {
        Special::from_bytes(digits)
            .unwrap_or_else(|| Long::new(BigInt::from_signed_bytes_le(digits), scale).into())
    }

    /// The same as [`Self::new`] for more digits.
    #[inline]
    pub fn wide(digits: i128, scale: u32) -> Self {
        match i64::try_from(digits) {
            Ok(digits) => Self::new(digits, scale),
            Err(_) => Long::new(digits.into(), scale).into(),
        }
    }

    fn long(&self) -> Long {
        match &self.0 {
            Form::Short(digits, scale) => Long::new((*digits).into(), *scale),
            Form::Long(long) => (**long).clone(),
            // Callers handle these first.
            Form::Special(_) => 0.into(),
        }
    }

    /// Its approximate heap size in bytes.
    #[inline]
    pub fn weight(&self) -> usize {
        if let Form::Long(long) = &self.0 { 64 + long.weight() } else { 0 }
    }

    /// The number of fractional digits.
    #[inline]
    pub fn scale(&self) -> u32 {
        match &self.0 {
            Form::Short(_, scale) => *scale,
            Form::Long(long) => long.scale,
            Form::Special(_) => 0,
        }
    }

    /// Whether it is zero.
    #[inline]
    pub fn is_zero(&self) -> bool {
        matches!(self.0, Form::Short(0, _))
    }

    /// -1, 0 or 1. NaN sorts last, so it counts as positive.
    #[inline]
    pub fn signum(&self) -> i64 {
        match &self.0 {
            Form::Short(digits, _) => digits.signum(),
            Form::Long(long) => long.signum(),
            Form::Special(Special::NegativeInfinity) => -1,
            Form::Special(_) => 1,
        }
    }

    /// Changes the scale, rounding if it decreases.
    #[must_use]
    #[inline]
    pub fn with_scale(&self, scale: u32) -> Self {
        if let Form::Short(digits, own) = self.0
            && let Some(power) = power(scale.abs_diff(own))
        {
            return match scale.cmp(&own) {
                Ordering::Equal => self.clone(),
                Ordering::Greater => Self::wide(i128::from(digits) * power, scale),
                Ordering::Less => Self::wide(divide_rounding(digits.into(), power), scale),
            };
        }
        self.map_finite(|long| long.with_scale(scale))
    }

    /// Rounds to this many fractional digits. A negative count rounds before the decimal point.
    #[must_use]
    #[inline]
    pub fn round(&self, scale: i64) -> Self {
        match u32::try_from(scale) {
            Ok(scale) => self.with_scale(scale.min(SCALE_MAX)),
            Err(_) => self.map_finite(|long| long.round(scale)),
        }
    }

    /// Truncates to this many fractional digits.
    #[must_use]
    #[inline]
    pub fn truncate(&self, scale: u32) -> Self {
        self.map_finite(|long| long.truncate(scale))
    }

    /// The largest integer that is not greater.
    #[must_use]
    #[inline]
    pub fn floor(&self) -> Self {
        self.map_finite(Long::floor)
    }

    /// The smallest integer that is not less.
    #[must_use]
    #[inline]
    pub fn ceil(&self) -> Self {
        self.map_finite(Long::ceil)
    }

    /// The negation.
    #[must_use]
    #[inline]
    pub fn negate(&self) -> Self {
        match self.0 {
            Form::Short(digits, scale) => Self::wide(-i128::from(digits), scale),
            Form::Long(_) => self.long().negate().into(),
            Form::Special(_) => Self::of_limit(-self.proxy()),
        }
    }

    /// The absolute value.
    #[must_use]
    #[inline]
    pub fn abs(&self) -> Self {
        if self.signum() < 0 { self.negate() } else { self.clone() }
    }

    /// The unscaled values of both numbers at a common scale.
    fn aligned(&self, other: &Self) -> Option<(i128, i128, u32)> {
        let (&Form::Short(left, left_scale), &Form::Short(right, right_scale)) = (&self.0, &other.0) else {
            return None;
        };
        let (left, right) = (i128::from(left), i128::from(right));
        let power = power(left_scale.abs_diff(right_scale))?;
        Some(match left_scale.cmp(&right_scale) {
            Ordering::Equal => (left, right, left_scale),
            Ordering::Less => (left * power, right, right_scale),
            Ordering::Greater => (left, right * power, left_scale),
        })
    }

    /// The sum.
    #[must_use]
    #[inline]
    pub fn add(&self, other: &Self) -> Self {
        match self.aligned(other) {
            Some((left, right, scale)) => Self::wide(left + right, scale),
            None if !self.both_finite(other) => Self::of_limit(self.proxy() + other.proxy()),
            None => self.long().add(&other.long()).into(),
        }
    }

    /// The difference.
    #[must_use]
    #[inline]
    pub fn subtract(&self, other: &Self) -> Self {
        match self.aligned(other) {
            Some((left, right, scale)) => Self::wide(left - right, scale),
            None if !self.both_finite(other) => Self::of_limit(self.proxy() - other.proxy()),
            None => self.long().subtract(&other.long()).into(),
        }
    }

    /// The product.
    #[must_use]
    #[inline]
    pub fn multiply(&self, other: &Self) -> Self {
        match (&self.0, &other.0) {
            (&Form::Short(left, left_scale), &Form::Short(right, right_scale))
                if left_scale + right_scale <= SCALE_MAX =>
            {
                Self::wide(i128::from(left) * i128::from(right), left_scale + right_scale)
            }
            _ if !self.both_finite(other) => Self::of_limit(self.proxy() * other.proxy()),
            _ => self.long().multiply(&other.long()).into(),
        }
    }

    /// The quotient, with as many digits as PostgreSQL gives it.
    ///
    /// # Errors
    /// `22012`.
    pub fn divide(&self, other: &Self) -> Result<Self> {
        if other.is_zero() && !self.is_nan() {
            return Err(SqlError::new(state::DIVISION_BY_ZERO, "division by zero"));
        }
        if !self.both_finite(other) {
            return Ok(Self::of_limit(self.proxy() / other.proxy()));
        }
        let ((weight, first), (other_weight, other_first)) = (self.first_group(), other.first_group());
        let quotient_weight = weight - other_weight - i64::from(first <= other_first);
        let scale = (QUOTIENT_DIGITS_MIN - quotient_weight * 4)
            .max(i64::from(self.scale()))
            .max(i64::from(other.scale()))
            .clamp(0, QUOTIENT_SCALE_MAX) as u32;
        Ok(self.divide_to(other, scale))
    }

    /// The quotient, rounded to this scale. `other` must not be zero.
    fn divide_to(&self, other: &Self, scale: u32) -> Self {
        if let (&Form::Short(digits, own), &Form::Short(divisor, others)) = (&self.0, &other.0)
            && let Some(shift) = (scale + others).checked_sub(own)
            && let Some(power) = 10i128.checked_pow(shift)
            && let Some(dividend) = power.checked_mul(digits.into())
        {
            return Self::wide(divide_rounding(dividend, divisor.into()), scale);
        }
        self.long().divide_to(&other.long(), scale).into()
    }

    /// The remainder of a truncating division.
    ///
    /// # Errors
    /// `22012`.
    #[inline]
    pub fn remainder(&self, other: &Self) -> Result<Self> {
        match self.aligned(other) {
            Some((left, right, scale)) if right != 0 => Ok(Self::wide(left % right, scale)),
            _ if self.is_finite() && other.is_infinite() => Ok(self.clone()),
            _ if !self.both_finite(other) => self.divide(other).map(|_| Self::NAN),
            _ => self.long().remainder(&other.long()).map(Self::from),
        }
    }

    /// Its square root, with as many digits as PostgreSQL gives it. None if it is negative.
    #[inline]
    pub fn square_root(&self) -> Option<Self> {
        self.square_root_to(transcendental::result_scale(2 * self.first_group().0 + 1, self.scale()))
    }

    /// The same with this scale.
    #[inline]
    pub fn square_root_to(&self, scale: u32) -> Option<Self> {
        if !self.is_finite() {
            return (self.signum() > 0).then(|| self.clone());
        }
        self.long().square_root(scale).map(Self::from)
    }

    /// The nearest floating-point number.
    #[inline]
    pub fn to_f64(&self) -> f64 {
        match self.0 {
            // Both are exact, so the quotient is rounded once.
            Form::Short(digits, scale @ 0..19) if digits.unsigned_abs() <= EXACT_MAX => {
                digits as f64 / POWERS[scale as usize] as f64
            }
            _ => self.to_string().parse().unwrap_or(f64::NAN),
        }
    }

    /// Converts a float, keeping this many significant digits.
    #[inline]
    pub fn from_f64(number: f64, digits: usize) -> Option<Self> {
        if !number.is_finite() {
            return Some(Self::of_limit(number));
        }
        Long::from_f64(number, digits).map(Self::from)
    }

    /// Rounds to an integer, if that fits.
    #[inline]
    pub fn to_i64(&self) -> Option<i64> {
        self.with_scale(0).digits()
    }

    /// Applies a column's precision and scale.
    ///
    /// # Errors
    /// `22003`.
    #[inline]
    pub fn fit(&self, precision: u32, scale: i32) -> Result<Self> {
        if let Ok(scale) = u32::try_from(scale)
            && let Form::Short(digits, _) = self.with_scale(scale).0
            && digits.unsigned_abs().checked_ilog10().is_none_or(|last| last < precision)
        {
            return Ok(Self::new(digits, scale));
        }
        if !self.is_finite() {
            return self.fit_special(precision, scale);
        }
        self.long().fit(precision, scale).map(Self::from)
    }

    /// Checks the limits on the number of digits.
    ///
    /// # Errors
    /// `22003`.
    #[inline]
    pub fn checked(self) -> Result<Self> {
        match self.0 {
            Form::Short(..) | Form::Special(_) => Ok(self),
            Form::Long(_) => self.long().checked().map(Self::from),
        }
    }

    /// Equal numbers have the same hash, however many zeros they end with.
    pub fn hash_into(&self, hasher: &mut impl Hasher) {
        let (mut digits, mut scale) = match &self.0 {
            Form::Short(digits, scale) => (*digits, i64::from(*scale)),
            Form::Special(special) => return hasher.write_u8(*special as u8),
            Form::Long(long) => {
                let text = long.digits.to_string();
                let kept = text.trim_end_matches('0');
                let Ok(digits) = kept.parse() else { return hasher.write(kept.as_bytes()) };
                (digits, i64::from(long.scale) - (text.len() - kept.len()) as i64)
            }
        };
        while digits != 0 && digits % 10 == 0 {
            (digits, scale) = (digits / 10, scale - 1);
        }
        hasher.write_i64(digits);
        hasher.write_i64(if digits == 0 { 0 } else { scale });
    }
}

impl From<i64> for Decimal {
    #[inline]
    fn from(number: i64) -> Self {
        Self::new(number, 0)
    }
}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Decimal {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        match self.aligned(other) {
            Some((left, right, _)) => left.cmp(&right),
            None if !self.both_finite(other) => self.rank().cmp(&other.rank()),
            None => self.long().cmp(&other.long()),
        }
    }
}

impl Decimal {
    pub(super) fn write(&self, out: &mut impl fmt::Write) -> fmt::Result {
        match self.0 {
            Form::Short(digits, 0) => write_integer(digits, out),
            Form::Short(digits, scale @ 1..19) => {
                if digits < 0 {
                    out.write_char('-')?;
                }
                let (digits, power) = (digits.unsigned_abs(), POWERS[scale as usize].unsigned_abs());
                write_digits(digits / power, 1, out)?;
                out.write_char('.')?;
                write_digits(digits % power, scale as usize, out)
            }
            Form::Special(special) => out.write_str(special.name()),
            _ => write!(out, "{}", self.long()),
        }
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f)
    }
}

impl fmt::Debug for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
