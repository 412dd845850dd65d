//! Exact numbers of any length, with PostgreSQL's rules for how many digits a result has.
//!
//! Nearly all numbers fit into a register with all their digits, and are computed with there. Others are [`Long`].

mod long;
#[cfg(test)]
mod tests;
mod transcendental;

use crate::error::{Result, SqlError, state};
use long::{Long, QUOTIENT_DIGITS_MIN, QUOTIENT_SCALE_MAX, SCALE_MAX};
use num_bigint::BigInt;
use num_traits::ToPrimitive;
use std::cmp::Ordering;
use std::fmt;
use std::hash::Hasher;
use std::sync::Arc;

/// Powers of ten that fit.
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

/// A decimal number. `1.0` and `1.00` are equal, and are written as they were made.
#[derive(Clone, PartialEq, Eq)]
pub struct Decimal(Form);

/// A number is long only if it has to be: equal ones of one scale have one form.
#[derive(Clone, PartialEq, Eq)]
enum Form {
    /// All digits, as if there were no point, and how many of them stand behind it.
    Short(i64, u32),
    Long(Arc<Long>),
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
    fn from(long: Long) -> Self {
        match long.digits.to_i64() {
            Some(digits) => Self(Form::Short(digits, long.scale)),
            None => Self(Form::Long(Arc::new(long))),
        }
    }
}

impl Decimal {
    /// A number of these digits, as many of which as `scale` says stand behind the point.
    pub fn new(digits: i64, scale: u32) -> Self {
        Self(Form::Short(digits, scale))
    }

    /// Its digits, as if there were no point, if they fit.
    pub fn digits(&self) -> Option<i64> {
        if let Form::Short(digits, _) = self.0 { Some(digits) } else { None }
    }

    /// The same in as few bytes as they need, the last ones first.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.long().digits.to_signed_bytes_le()
    }

    /// A number of digits as [`Self::to_bytes`] writes them.
    pub fn from_bytes(digits: &[u8], scale: u32) -> Self {
        Long::new(BigInt::from_signed_bytes_le(digits), scale).into()
    }

    /// The same as [`Self::new`] for more digits.
    pub(crate) fn wide(digits: i128, scale: u32) -> Self {
        match i64::try_from(digits) {
            Ok(digits) => Self::new(digits, scale),
            Err(_) => Long::new(digits.into(), scale).into(),
        }
    }

    fn long(&self) -> Long {
        match &self.0 {
            Form::Short(digits, scale) => Long::new((*digits).into(), *scale),
            Form::Long(long) => (**long).clone(),
        }
    }

    /// About how many bytes it takes beside its own.
    pub fn weight(&self) -> usize {
        if let Form::Long(long) = &self.0 { 64 + long.weight() } else { 0 }
    }

    /// How many digits stand behind the point.
    pub fn scale(&self) -> u32 {
        match &self.0 {
            Form::Short(_, scale) => *scale,
            Form::Long(long) => long.scale,
        }
    }

    /// Whether it is zero.
    pub fn is_zero(&self) -> bool {
        matches!(self.0, Form::Short(0, _))
    }

    /// -1, 0 or 1.
    pub fn signum(&self) -> i64 {
        match &self.0 {
            Form::Short(digits, _) => digits.signum(),
            Form::Long(long) => long.signum(),
        }
    }

    /// Reads a number as PostgreSQL does. None if it is none.
    pub fn parse(text: &str) -> Option<Self> {
        Self::parse_short(text).or_else(|| Long::parse(text).map(Self::from))
    }

    /// Reads up to 18 digits with or without a point, and nothing else.
    fn parse_short(text: &str) -> Option<Self> {
        let number = text.strip_prefix('-').unwrap_or(text);
        let length = number.len() - usize::from(number.contains('.'));
        if !(1..POWERS.len()).contains(&length) {
            return None;
        }
        let (mut digits, mut scale) = (0, None);
        for byte in number.bytes() {
            match byte {
                b'0'..=b'9' => digits = digits * 10 + i64::from(byte - b'0'),
                b'.' if scale.is_none() => scale = Some(0),
                _ => return None,
            }
            if byte != b'.' {
                scale = scale.map(|scale: u32| scale + 1);
            }
        }
        Some(Self::new(if number.len() < text.len() { -digits } else { digits }, scale.unwrap_or(0)))
    }

    /// The same with that many digits behind the point; where they are fewer, rounded.
    #[must_use]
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
        self.long().with_scale(scale).into()
    }

    /// Rounded to that many digits behind the point, or before it where that is negative.
    #[must_use]
    pub fn round(&self, scale: i64) -> Self {
        match u32::try_from(scale) {
            Ok(scale) => self.with_scale(scale.min(SCALE_MAX)),
            Err(_) => self.long().round(scale).into(),
        }
    }

    /// Without the digits that are further behind the point.
    #[must_use]
    pub fn truncate(&self, scale: u32) -> Self {
        self.long().truncate(scale).into()
    }

    /// The largest whole number that is not above it.
    #[must_use]
    pub fn floor(&self) -> Self {
        self.long().floor().into()
    }

    /// The smallest whole number that is not below it.
    #[must_use]
    pub fn ceil(&self) -> Self {
        self.long().ceil().into()
    }

    /// The same on the other side of zero.
    #[must_use]
    pub fn negate(&self) -> Self {
        match self.0 {
            Form::Short(digits, scale) => Self::wide(-i128::from(digits), scale),
            Form::Long(_) => self.long().negate().into(),
        }
    }

    /// Without its sign.
    #[must_use]
    pub fn abs(&self) -> Self {
        if self.signum() < 0 { self.negate() } else { self.clone() }
    }

    /// The digits of both with as many behind the point.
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
    pub fn add(&self, other: &Self) -> Self {
        match self.aligned(other) {
            Some((left, right, scale)) => Self::wide(left + right, scale),
            None => self.long().add(&other.long()).into(),
        }
    }

    /// The difference.
    #[must_use]
    pub fn subtract(&self, other: &Self) -> Self {
        match self.aligned(other) {
            Some((left, right, scale)) => Self::wide(left - right, scale),
            None => self.long().subtract(&other.long()).into(),
        }
    }

    /// The product.
    #[must_use]
    pub fn multiply(&self, other: &Self) -> Self {
        match (&self.0, &other.0) {
            (&Form::Short(left, left_scale), &Form::Short(right, right_scale))
                if left_scale + right_scale <= SCALE_MAX =>
            {
                Self::wide(i128::from(left) * i128::from(right), left_scale + right_scale)
            }
            _ => self.long().multiply(&other.long()).into(),
        }
    }

    /// The quotient, with as many digits as PostgreSQL gives it.
    ///
    /// # Errors
    /// `22012`.
    pub fn divide(&self, other: &Self) -> Result<Self> {
        if other.is_zero() {
            return Err(SqlError::new(state::DIVISION_BY_ZERO, "division by zero"));
        }
        let ((weight, first), (other_weight, other_first)) = (self.first_group(), other.first_group());
        let quotient_weight = weight - other_weight - i64::from(first <= other_first);
        let scale = (QUOTIENT_DIGITS_MIN - quotient_weight * 4)
            .max(i64::from(self.scale()))
            .max(i64::from(other.scale()))
            .clamp(0, QUOTIENT_SCALE_MAX) as u32;
        Ok(self.divide_to(other, scale))
    }

    /// The quotient, rounded to that many digits behind the point. `other` is not zero.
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

    /// Where the number begins, in groups of four digits from the point on, and its first group: PostgreSQL counts so.
    fn first_group(&self) -> (i64, u32) {
        let Form::Short(digits, scale) = self.0 else { return self.long().first_group() };
        let Some(length) = digits.unsigned_abs().checked_ilog10().map(|last| i64::from(last) + 1) else {
            return (0, 0);
        };
        let whole = length - i64::from(scale);
        let weight = (whole - 1).div_euclid(4);
        let in_group = (whole - 1).rem_euclid(4) + 1;
        let digits = i128::from(digits.unsigned_abs());
        let group = match length - in_group {
            behind @ 0.. => digits / 10i128.pow(behind as u32),
            missing => digits * 10i128.pow(missing.unsigned_abs() as u32),
        };
        (weight, group as u32)
    }

    /// What a whole quotient leaves.
    ///
    /// # Errors
    /// `22012`.
    pub fn remainder(&self, other: &Self) -> Result<Self> {
        match self.aligned(other) {
            Some((left, right, scale)) if right != 0 => Ok(Self::wide(left % right, scale)),
            _ => self.long().remainder(&other.long()).map(Self::from),
        }
    }

    /// Its square root, with as many digits as PostgreSQL gives it. None if it is negative.
    pub fn square_root(&self) -> Option<Self> {
        self.square_root_to(transcendental::result_scale(2 * self.first_group().0 + 1, self.scale()))
    }

    /// The same with that many digits behind the point.
    pub(crate) fn square_root_to(&self, scale: u32) -> Option<Self> {
        self.long().square_root(scale).map(Self::from)
    }

    /// The nearest floating-point number.
    pub fn to_f64(&self) -> f64 {
        match self.0 {
            // Both are exact, so the quotient is rounded once.
            Form::Short(digits, scale @ 0..19) if digits.unsigned_abs() <= EXACT_MAX => {
                digits as f64 / POWERS[scale as usize] as f64
            }
            _ => self.to_string().parse().unwrap_or(f64::NAN),
        }
    }

    /// The number that is written with that many digits.
    pub fn from_f64(number: f64, digits: usize) -> Option<Self> {
        Long::from_f64(number, digits).map(Self::from)
    }

    /// Rounded to a whole number that fits.
    pub fn to_i64(&self) -> Option<i64> {
        match self.with_scale(0).0 {
            Form::Short(digits, _) => Some(digits),
            Form::Long(_) => None,
        }
    }

    /// Fits it into a column with that many digits altogether and behind the point.
    ///
    /// # Errors
    /// `22003`.
    pub fn fit(&self, precision: u32, scale: i32) -> Result<Self> {
        if let Ok(scale) = u32::try_from(scale)
            && let Form::Short(digits, _) = self.with_scale(scale).0
            && digits.unsigned_abs().checked_ilog10().is_none_or(|last| last < precision)
        {
            return Ok(Self::new(digits, scale));
        }
        self.long().fit(precision, scale).map(Self::from)
    }

    /// Checks that it is no longer than numbers may be.
    ///
    /// # Errors
    /// `22003`.
    pub fn checked(self) -> Result<Self> {
        match self.0 {
            Form::Short(..) => Ok(self),
            Form::Long(_) => self.long().checked().map(Self::from),
        }
    }

    /// In groups of four digits: where the first one stands, and all of them without zeros at either end.
    pub fn groups(&self) -> (i16, Vec<u16>) {
        let Form::Short(digits, scale) = self.0 else { return self.long().groups() };
        if digits == 0 {
            return (0, Vec::new());
        }
        let padding = (4 - scale % 4) % 4;
        let behind = i64::from((scale + padding) / 4);
        let mut rest = i128::from(digits.unsigned_abs()) * i128::from(POWERS[padding as usize]);
        let mut groups = Vec::with_capacity(6);
        while rest != 0 {
            groups.push((rest % 10_000) as u16);
            rest /= 10_000;
        }
        groups.reverse();
        let weight = groups.len() as i64 - behind - 1;
        while groups.last() == Some(&0) {
            groups.pop();
        }
        (weight as i16, groups)
    }

    /// Puts together what [`Self::groups`] took apart.
    pub fn of_groups(is_negative: bool, weight: i16, scale: u16, groups: &[u16]) -> Self {
        Long::of_groups(is_negative, weight, scale, groups).into()
    }

    /// Equal numbers have the same hash, however many zeros they end with.
    pub fn hash_into(&self, hasher: &mut impl Hasher) {
        let (mut digits, mut scale) = match &self.0 {
            Form::Short(digits, scale) => (*digits, i64::from(*scale)),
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
    fn cmp(&self, other: &Self) -> Ordering {
        match self.aligned(other) {
            Some((left, right, _)) => left.cmp(&right),
            None => self.long().cmp(&other.long()),
        }
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Form::Short(digits, 0) => write!(f, "{digits}"),
            Form::Short(digits, scale @ 1..19) => {
                let (power, sign) =
                    (POWERS[scale as usize].unsigned_abs(), if digits < 0 { "-" } else { "" });
                let digits = digits.unsigned_abs();
                write!(f, "{sign}{}.{:0width$}", digits / power, digits % power, width = scale as usize)
            }
            _ => self.long().fmt(f),
        }
    }
}

impl fmt::Debug for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
