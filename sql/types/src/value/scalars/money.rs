//! `money`, in the format of the locales `C` and `en_US`.

use crate::data_types::Type;
use crate::error::{Result, SqlError, state};
use crate::value::{Scalar, binary, text};

/// An amount in cents.
#[derive(Debug, Clone, Copy)]
pub struct Money(pub i64);

fn skip_symbol(text: &str) -> &str {
    let text = text.trim_ascii_start();
    text.strip_prefix('$').unwrap_or(text).trim_ascii_start()
}

/// Splits off an unsigned amount, rounded to cents. One that is too large saturates.
fn unsigned_amount(text: &str) -> (i128, &str) {
    let (mut cents, mut decimals, mut rest) = (0_i128, None, text);
    loop {
        match (rest.bytes().next(), decimals) {
            (Some(digit @ b'0'..=b'9'), None | Some(0..2)) => {
                cents = cents.saturating_mul(10).saturating_add(i128::from(digit - b'0'));
                decimals = decimals.map(|count: u32| count + 1);
            }
            (Some(b'.'), None) => decimals = Some(0),
            (Some(b','), _) => {}
            _ => break,
        }
        rest = &rest[1..];
    }

    let rounded = cents.saturating_add(i128::from(matches!(rest.bytes().next(), Some(b'5'..=b'9'))));
    let scaled = rounded.saturating_mul(10_i128.pow(2 - decimals.unwrap_or(0)));
    (scaled, rest.trim_start_matches(|digit: char| digit.is_ascii_digit()))
}

impl Scalar for Money {
    const TYPE: Type = Type::Money;

    fn parse(text: &str) -> Result<Self> {
        let signed = skip_symbol(text);
        let (cents, suffix) =
            unsigned_amount(skip_symbol(signed.strip_prefix(['-', '+', '(']).unwrap_or(signed)));
        if !suffix.bytes().all(|byte| byte.is_ascii_whitespace() || b")+-$".contains(&byte)) {
            return Err(text::invalid(text, Self::TYPE));
        }

        let is_negative = signed.starts_with(['-', '(']) || suffix.contains('-');
        i64::try_from(if is_negative { -cents } else { cents }).map(Self).map_err(|_| {
            let message = format!("value \"{text}\" is out of range for type money");
            SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, message)
        })
    }

    fn text(&self) -> String {
        let cents = self.0.unsigned_abs();
        let mut dollars = (cents / 100).to_string();
        for at in (1..dollars.len().saturating_sub(2)).rev().step_by(3) {
            dollars.insert(at, ',');
        }
        format!("{}${dollars}.{:02}", if self.0 < 0 { "-" } else { "" }, cents % 100)
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        Ok(Self(i64::from_be_bytes(bytes.try_into().map_err(|_| binary::invalid(Self::TYPE))?)))
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        out.extend(self.0.to_be_bytes());
    }

    fn write_key(&self, out: &mut Vec<u8>) {
        out.extend((self.0 ^ i64::MIN).to_be_bytes());
    }
}
