//! NaN and the infinities. Arithmetic on them follows IEEE 754, except that NaN equals itself and sorts last.

use super::{Decimal, Form, Long};
use crate::error::{Result, SqlError, state};

/// The discriminants are stored.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Special {
    NegativeInfinity = 1,
    Infinity = 2,
    NaN = 3,
}

impl Special {
    const ALL: [Self; 3] = [Self::NegativeInfinity, Self::Infinity, Self::NaN];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::NegativeInfinity => "-Infinity",
            Self::Infinity => "Infinity",
            Self::NaN => "NaN",
        }
    }

    /// A padded integer, which the minimal encoding of finite digits never is.
    pub(super) fn to_bytes(self) -> Vec<u8> {
        vec![self as u8, 0, 0, 0, 0, 0, 0, 0, 0]
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Decimal> {
        let [tag, 0, 0, 0, 0, 0, 0, 0, 0] = *bytes else { return None };
        Self::ALL.into_iter().find(|special| *special as u8 == tag).map(Form::Special).map(Decimal)
    }

    /// A magnitude above that of every finite number, for index keys.
    pub(super) fn groups(self) -> (i16, Vec<u16>) {
        (i16::MAX, vec![10_000 + self as u16])
    }

    fn sign_word(self) -> u16 {
        match self {
            Self::NegativeInfinity => 0xF000,
            Self::Infinity => 0xD000,
            Self::NaN => 0xC000,
        }
    }
}

impl Decimal {
    /// Not a number.
    pub const NAN: Self = Self(Form::Special(Special::NaN));
    /// Positive infinity.
    pub const INFINITY: Self = Self(Form::Special(Special::Infinity));
    /// Negative infinity.
    pub const NEG_INFINITY: Self = Self(Form::Special(Special::NegativeInfinity));

    pub(super) fn special(&self) -> Option<Special> {
        if let Form::Special(special) = self.0 { Some(special) } else { None }
    }

    /// Whether it is neither NaN nor infinite.
    pub fn is_finite(&self) -> bool {
        self.special().is_none()
    }

    /// Whether it is NaN.
    pub fn is_nan(&self) -> bool {
        self.special() == Some(Special::NaN)
    }

    /// Whether it is one of the two infinities.
    pub fn is_infinite(&self) -> bool {
        !self.is_finite() && !self.is_nan()
    }

    /// The sign word of the binary wire format, unless the number is finite.
    pub fn special_sign(&self) -> Option<u16> {
        self.special().map(Special::sign_word)
    }

    /// The inverse of [`Self::special_sign`].
    pub fn of_special_sign(sign: u16) -> Option<Self> {
        Special::ALL.into_iter().find(|special| special.sign_word() == sign).map(Form::Special).map(Self)
    }

    pub fn both_finite(&self, other: &Self) -> bool {
        self.is_finite() && other.is_finite()
    }

    /// A float that behaves like it in an operation with a non-finite operand.
    pub(super) fn proxy(&self) -> f64 {
        if !self.is_finite() {
            return self.to_f64();
        }
        self.signum() as f64 * 2_f64.powi(self.abs().cmp(&1.into()) as i32)
    }

    /// The result of such an operation: non-finite, zero or one.
    pub(super) fn of_limit(result: f64) -> Self {
        match result {
            f64::INFINITY => Self::INFINITY,
            f64::NEG_INFINITY => Self::NEG_INFINITY,
            _ if result.is_nan() => Self::NAN,
            _ => (result as i64).into(),
        }
    }

    /// Orders the non-finite numbers around the finite ones.
    pub(super) fn rank(&self) -> i64 {
        self.special().map_or(0, |special| special as i64 * self.signum())
    }

    pub(super) fn map_finite(&self, map: impl FnOnce(&Long) -> Long) -> Self {
        if self.is_finite() { map(&self.long()).into() } else { self.clone() }
    }

    pub(super) fn fit_special(&self, precision: u32, scale: i32) -> Result<Self> {
        if self.is_nan() {
            return Ok(Self::NAN);
        }
        let detail =
            format!("A field with precision {precision}, scale {scale} cannot hold an infinite value.");
        Err(SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "numeric field overflow").detail(detail))
    }
}
