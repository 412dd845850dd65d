//! `to_number`. Each part of the template consumes about one character, and characters that are no part of a number are skipped.

use super::template::{Part, Template};
use std::iter::Peekable;
use std::str::Chars;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::{Decimal, Value};

struct Reader<'a> {
    template: &'a Template,
    rest: Peekable<Chars<'a>>,
    sign: Option<char>,
    digits: String,
}

impl Reader<'_> {
    fn skip_decoration(&mut self) {
        self.rest.next_if(|next| !"0123456789.,+-".contains(*next));
    }

    fn take_sign(&mut self, signs: &str) -> bool {
        let sign = self.rest.next_if(|next| signs.contains(*next));
        self.sign = sign.or(self.sign);
        sign.is_some()
    }

    fn digit_or_point(&mut self) {
        self.rest.next_if_eq(&' ');
        if self.sign.is_none() && self.digits.is_empty() {
            self.take_sign(if self.template.has(Part::Angles) { "+-<" } else { "+-" });
        }
        let scale = self.digits.split_once('.').map(|(_, fraction)| fraction.len());
        match self.rest.next() {
            Some(digit @ '0'..='9') if scale != Some(self.template.digits_after(Part::Point)) => {
                self.digits.push(digit)
            }
            Some('.') if scale.is_none() && self.template.has(Part::Point) => self.digits.push('.'),
            Some(sign @ ('+' | '-'))
                if [Part::Minus, Part::Plus, Part::Either].iter().any(|part| self.template.has(*part)) =>
            {
                self.sign = self.sign.or(Some(sign))
            }
            _ => return,
        }
        if self.sign.is_none() && self.template.has(Part::Sign) {
            self.take_sign("+-");
        }
    }

    fn part(&mut self, part: Part) {
        match part {
            Part::Nine | Part::Zero | Part::Point => self.digit_or_point(),
            Part::Comma => _ = self.rest.next_if_eq(&','),
            Part::Minus if self.take_sign("-") => {}
            Part::Plus if self.take_sign("+") => {}
            Part::Either if self.take_sign("+-") => {}
            Part::Minus | Part::Plus | Part::Either | Part::Currency => self.skip_decoration(),
            Part::Ordinal { .. } => (0..2).for_each(|_| self.skip_decoration()),
            Part::Literal(_) => _ = self.rest.next(),
            _ => {}
        }
    }
}

pub(super) fn to_number(text: &str, template: &str) -> Result<Value> {
    if template.is_empty() {
        return Ok(Value::Null);
    }
    let template = &Template::parse(template)?;
    if template.has(Part::Exponent) || template.is_roman() {
        return Err(SqlError::unsupported("\"EEEE\" or \"RN\" for input"));
    }

    let mut reader = Reader { template, rest: text.chars().peekable(), sign: None, digits: String::new() };
    template.parts.iter().for_each(|part| reader.part(*part));
    let mut number = Decimal::input(&reader.digits)?;
    if let shift @ 1.. = template.digits_after(Part::Shift) as i64 {
        number = number.multiply(&Decimal::from(10).power(&(-shift).into())?);
    }
    Ok(Value::numeric(if matches!(reader.sign, Some('-' | '<')) { number.negate() } else { number }))
}
