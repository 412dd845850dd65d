//! Digits in base 10,000, as keys and the binary wire format have them.

use super::{Decimal, Form, Long, POWERS, Special};

impl Decimal {
    /// The weight and the value of the first base-10,000 digit, as PostgreSQL defines them.
    pub(super) fn first_group(&self) -> (i64, u32) {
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

    /// The weight of the first base-10,000 digit, and all such digits without leading or trailing zeros.
    pub fn groups(&self) -> (i16, Vec<u16>) {
        let Form::Short(digits, scale) = self.0 else {
            return self.special().map_or_else(|| self.long().groups(), Special::groups);
        };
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

    /// The inverse of [`Self::groups`].
    pub fn of_groups(is_negative: bool, weight: i16, scale: u16, groups: &[u16]) -> Self {
        Long::of_groups(is_negative, weight, scale, groups).into()
    }
}
