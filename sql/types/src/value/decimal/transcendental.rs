//! Exponentials, logarithms and powers, with as many digits as PostgreSQL 15 gives them.
//!
//! Each function first chooses the scale of its result. It then computes in binary fixed point with spare digits, and rounds once.

use super::Decimal;
use super::long::{Long, QUOTIENT_DIGITS_MIN, QUOTIENT_SCALE_MAX, divide_rounding, overflow, power_of_ten};
use crate::budget::spend;
use crate::error::{Result, SqlError, state};
use num_bigint::BigInt;
use num_traits::{One, Pow, Signed, Zero};
use std::f64::consts::{LN_10, LOG10_E};

/// The argument from which `exp` overflows. Below its negative the result is zero.
const EXPONENT_MAX: f64 = 6000.0;

/// Decimal digits that absorb the rounding errors of intermediate results.
const SPARE_DIGITS: i64 = 24;

/// The size in bits up to which a power with an integer exponent is computed exactly.
const EXACT_BITS_MAX: u64 = 600_000;

/// Fixed-point arithmetic: an integer stands for itself divided by two to the power of `bits`.
#[derive(Clone, Copy)]
struct Fixed {
    bits: u64,
}

impl Fixed {
    /// Precise to so many decimal digits after the point.
    fn new(digits: i64) -> Self {
        Self { bits: (digits.max(0) + SPARE_DIGITS).unsigned_abs() * 10 / 3 }
    }

    fn one(self) -> BigInt {
        BigInt::one() << self.bits
    }

    fn multiply(self, left: &BigInt, right: &BigInt) -> Result<BigInt> {
        spend(((left.bits() / 64 + 1) * (right.bits() / 64 + 1)) as usize)?;
        Ok((left * right) >> self.bits)
    }

    fn round(self, number: &BigInt, scale: u32) -> Decimal {
        Long::new(divide_rounding(&(number * power_of_ten(scale)), &self.one()), scale).into()
    }

    /// Halves the argument until the Taylor series converges quickly, and squares the sum as often.
    fn exp(self, number: &BigInt) -> Result<BigInt> {
        let halvings = (number.bits() + 4).saturating_sub(self.bits);
        let small = number.abs() >> halvings;
        let (mut sum, mut term, mut count) = (self.one(), self.one(), 0_u32);
        while !term.is_zero() {
            count += 1;
            term = self.multiply(&term, &small)? / count;
            sum += &term;
        }

        for _ in 0..halvings {
            sum = self.multiply(&sum, &sum)?;
        }
        Ok(if number.is_negative() { (self.one() << self.bits) / sum } else { sum })
    }

    /// `-ln(fraction)` for a fraction from 1/2 to 1, as `2 atanh((1 - fraction) / (1 + fraction))`.
    fn minus_ln(self, fraction: &BigInt) -> Result<BigInt> {
        let mut power = ((self.one() - fraction) << self.bits) / (self.one() + fraction);
        let square = self.multiply(&power, &power)?;
        let (mut sum, mut odd) = (BigInt::zero(), 1_u32);
        while !power.is_zero() {
            sum += &power / odd;
            power = self.multiply(&power, &square)?;
            odd += 2;
        }
        Ok(sum * 2)
    }

    /// The natural logarithm of a positive number.
    fn ln(self, number: &Long) -> Result<BigInt> {
        let ln_two = self.minus_ln(&(self.one() >> 1))?;
        let of_integer = |integer: &BigInt| -> Result<BigInt> {
            let length = integer.bits();
            Ok(&ln_two * length - self.minus_ln(&((integer << self.bits) >> length))?)
        };
        Ok(of_integer(&number.digits)? - of_integer(&power_of_ten(number.scale))?)
    }
}

/// The scale of a result whose first digit has this decimal weight: 16 significant digits, and no less than the scale of an argument.
pub(super) fn result_scale(weight: i64, scale: u32) -> u32 {
    (QUOTIENT_DIGITS_MIN - weight).max(scale.into()).clamp(0, QUOTIENT_SCALE_MAX) as u32
}

fn invalid_power(message: &str) -> SqlError {
    SqlError::new("2201F", message)
}

impl Decimal {
    /// The decimal weight of its first digit.
    pub fn magnitude(&self) -> i64 {
        let (weight, first) = self.first_group();
        weight * 4 + i64::from(first.checked_ilog10().unwrap_or(0))
    }

    /// Estimates the decimal weight of its natural logarithm.
    fn ln_weight(&self) -> Result<i64> {
        if self.signum() <= 0 {
            let what = if self.is_zero() { "zero" } else { "a negative number" };
            return Err(SqlError::new("2201E", format!("cannot take logarithm of {what}")));
        }
        if !self.is_finite() {
            return Ok(0);
        }
        let distance = self.subtract(&1.into()).abs();
        if distance <= Self::new(1, 1) {
            return Ok(distance.magnitude());
        }

        let magnitude = self.magnitude();
        let long = self.long();
        let leading = Self::from(Long::new(long.digits, (i64::from(long.scale) + magnitude) as u32));
        Ok((leading.to_f64().ln() + magnitude as f64 * LN_10).abs().log10() as i64)
    }

    /// `e` to the power of it.
    ///
    /// # Errors
    /// `22003`.
    pub fn exp(&self) -> Result<Self> {
        let estimate = self.to_f64();
        if !self.is_finite() {
            return Ok(Self::of_limit(estimate.exp()));
        }
        let weight = (estimate * LOG10_E).clamp(-EXPONENT_MAX, EXPONENT_MAX) as i64;
        let scale = result_scale(weight, self.scale());
        if estimate.abs() >= EXPONENT_MAX {
            return if estimate > 0.0 { Err(overflow()) } else { Ok(Self::new(0, scale)) };
        }

        let fixed = Fixed::new(i64::from(scale) + weight.max(0));
        let number = (self.long().digits << fixed.bits) / power_of_ten(self.scale());
        Ok(fixed.round(&fixed.exp(&number)?, scale))
    }

    /// Its natural logarithm.
    ///
    /// # Errors
    /// `2201E` unless it is positive.
    pub fn ln(&self) -> Result<Self> {
        let scale = result_scale(self.ln_weight()?, self.scale());
        if !self.is_finite() {
            return Ok(self.clone());
        }
        let fixed = Fixed::new(scale.into());
        Ok(fixed.round(&fixed.ln(&self.long())?, scale))
    }

    /// Its logarithm to a base.
    ///
    /// # Errors
    /// `2201E` unless both are positive, `22012` for the base 1.
    pub fn log(&self, base: &Self) -> Result<Self> {
        if self.is_nan() || base.is_nan() {
            return Ok(Self::NAN);
        }
        let base_weight = base.ln_weight()?;
        let scale = result_scale(self.ln_weight()? - base_weight, self.scale().max(base.scale()));
        if !self.both_finite(base) {
            return Ok(Self::of_limit(self.proxy() / base.proxy()));
        }
        if base.cmp(&1.into()).is_eq() {
            return Err(SqlError::new(state::DIVISION_BY_ZERO, "division by zero"));
        }

        let fixed = Fixed::new(i64::from(scale) - 2 * base_weight.min(0));
        let quotient = (fixed.ln(&self.long())? << fixed.bits) / fixed.ln(&base.long())?;
        Ok(fixed.round(&quotient, scale))
    }

    /// It to the power of another number.
    ///
    /// # Errors
    /// `2201F` where there is no real result, `22003` where it is too large.
    pub fn power(&self, exponent: &Self) -> Result<Self> {
        if self.is_zero() && exponent.signum() < 0 {
            return Err(invalid_power("zero raised to a negative power is undefined"));
        }
        let is_integer = exponent.floor().cmp(exponent).is_eq();
        if self.signum() < 0 && !is_integer {
            return Err(invalid_power(
                "a negative number raised to a non-integer power yields a complex result",
            ));
        }

        if !self.both_finite(exponent) {
            let is_odd = exponent.remainder(&2.into())?.abs().cmp(&1.into()).is_eq();
            let exponent = if exponent.is_finite() {
                exponent.signum() as f64 * if is_odd { 1.0 } else { 2.0 }
            } else {
                exponent.proxy()
            };
            return Ok(Self::of_limit(self.proxy().powf(exponent)));
        }

        let small = exponent.to_i64().and_then(|whole| i32::try_from(whole).ok()).filter(|_| is_integer);
        let scale = small.map(|_| result_scale(0, self.scale()));
        if let Some(exact) = small.zip(scale).and_then(|(whole, scale)| self.exact_power(whole, scale)) {
            return exact.checked();
        }
        if self.is_zero() {
            return Ok(Self::new(0, scale.unwrap_or(result_scale(0, 0))));
        }

        let result = self.abs().positive_power(exponent, scale)?;
        let is_negative = self.signum() < 0 && !exponent.remainder(&2.into())?.is_zero();
        Ok(if is_negative { result.negate() } else { result })
    }

    /// None if that takes too many digits.
    fn exact_power(&self, exponent: i32, scale: u32) -> Option<Self> {
        let (base, times) = (self.long(), exponent.unsigned_abs());
        if u64::from(times) * (base.digits.bits().max(1) + 4 * u64::from(base.scale)) > EXACT_BITS_MAX {
            return None;
        }
        let (above, below) = (Pow::pow(&base.digits, times), power_of_ten(base.scale * times));
        let (above, below) = if exponent < 0 { (below, above) } else { (above, below) };
        Some(Long::new(divide_rounding(&(above * power_of_ten(scale)), &below), scale).into())
    }

    /// `exp(exponent * ln(self))`, with the given scale or with one that suits the result.
    fn positive_power(&self, exponent: &Self, scale: Option<u32>) -> Result<Self> {
        let rough_scale = (QUOTIENT_DIGITS_MIN - self.ln_weight()?.min(0)) as u32;
        let rough = Fixed::new(rough_scale.into());
        let estimate = rough.round(&rough.ln(&self.long())?, rough_scale).multiply(exponent).to_f64();
        if estimate >= EXPONENT_MAX {
            return Err(overflow());
        }
        if estimate <= -EXPONENT_MAX {
            return Ok(Self::new(0, scale.unwrap_or(QUOTIENT_SCALE_MAX as u32)));
        }

        let weight = (estimate * LOG10_E) as i64;
        let scale = scale.unwrap_or(result_scale(weight, self.scale().max(exponent.scale())));
        // The exponent magnifies the error of the logarithm. That of 1 has none, and allows any exponent.
        let magnified = if estimate == 0.0 { 0 } else { exponent.magnitude().max(0) };
        let fixed = Fixed::new(i64::from(scale) + weight.max(0) + magnified);
        let product = fixed.ln(&self.long())? * exponent.long().digits / power_of_ten(exponent.scale());
        Ok(fixed.round(&fixed.exp(&product)?, scale))
    }
}
