//! `format()` and `parse_ident()`. A format specifier is `%[position$][-][width]type`, where the width may be `*` or `*position$`.

use super::text::{quote_name, quote_text, shown};
use super::{ANY, Environment, Function, f, invalid, text_at, variadic};
use trandb_sql_types::data_types::Type::{self, Bool, Int4, Text};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Array, Value, from_text, size};

struct Formatter<'a> {
    rest: &'a str,
    args: &'a [Value],
    /// The position of the last argument that was used.
    last: usize,
}

impl<'a> Formatter<'a> {
    fn skip(&mut self, wanted: char) -> bool {
        self.rest.strip_prefix(wanted).map(|rest| self.rest = rest).is_some()
    }

    fn number(&mut self) -> Result<Option<i32>> {
        let digits;
        (digits, self.rest) = self.rest.split_at(self.rest.bytes().take_while(u8::is_ascii_digit).count());
        if digits.is_empty() {
            return Ok(None);
        }
        digits
            .parse()
            .map(Some)
            .map_err(|_| SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "number is out of range"))
    }

    fn position(&mut self) -> Result<Option<usize>> {
        let before = self.rest;
        match self.number()?.filter(|_| self.skip('$')) {
            Some(0) => Err(invalid("format specifies argument 0, but arguments are numbered from 1")),
            Some(position) => Ok(Some(position as usize)),
            None => {
                self.rest = before;
                Ok(None)
            }
        }
    }

    fn argument(&mut self, position: Option<usize>) -> Result<&'a Value> {
        self.last = position.unwrap_or(self.last + 1);
        self.args.get(self.last).ok_or_else(|| invalid("too few arguments for format()"))
    }

    /// A negative width pads on the right.
    fn width(&mut self) -> Result<i64> {
        let is_left = self.skip('-');
        while self.skip('-') {}
        let width = if self.skip('*') {
            let position = self.position()?;
            match self.argument(position)? {
                Value::Null => 0,
                value => from_text(&shown(value), Int4)?.as_int().unwrap_or(0),
            }
        } else {
            self.number()?.unwrap_or(0).into()
        };
        Ok(if is_left { -width.abs() } else { width })
    }

    fn specifier(&mut self) -> Result<String> {
        if self.skip('%') {
            return Ok("%".to_owned());
        }
        let (position, width) = (self.position()?, self.width()?);
        let kind = self.rest.chars().next().ok_or_else(|| invalid("unterminated format() type specifier"))?;
        if !matches!(kind, 's' | 'I' | 'L') {
            return Err(invalid(format!("unrecognized format() type specifier \"{kind}\"")));
        }
        self.skip(kind);

        let text = match (kind, self.argument(position)?) {
            ('s', Value::Null) => String::new(),
            ('s', value) => shown(value),
            ('I', Value::Null) => {
                return Err(SqlError::new(
                    state::NULL_VALUE_NOT_ALLOWED,
                    "null values cannot be formatted as an SQL identifier",
                ));
            }
            ('I', value) => quote_name(&shown(value)),
            (_, Value::Null) => "NULL".to_owned(),
            (_, value) => quote_text(&shown(value)),
        };
        let missing = (width.unsigned_abs() as usize).saturating_sub(text.chars().count());
        size::announce(text.len() + missing)?;
        Ok(if width < 0 { text + &" ".repeat(missing) } else { " ".repeat(missing) + &text })
    }
}

fn format(args: &[Value], _: &Environment) -> Result<Value> {
    let Some(rest) = args[0].as_text() else { return Ok(Value::Null) };
    let (mut formatter, mut out) = (Formatter { rest, args, last: 0 }, String::new());
    while let Some((before, rest)) = formatter.rest.split_once('%') {
        formatter.rest = rest;
        out.extend([before, &formatter.specifier()?]);
        size::check(out.len())?;
    }
    Ok(Value::text(out + formatter.rest))
}

/// Splits off the identifier at the start of a text.
fn identifier(text: &str) -> Option<(String, &str)> {
    let Some(quoted) = text.strip_prefix('"') else {
        let starts = |first: char| first.is_ascii_alphabetic() || first == '_' || !first.is_ascii();
        let rest = text
            .strip_prefix(starts)?
            .trim_start_matches(|next: char| starts(next) || next.is_ascii_digit() || next == '$');
        return Some((text[..text.len() - rest.len()].to_ascii_lowercase(), rest));
    };
    let mut end = quoted.find('"')?;
    while quoted[end + 1..].starts_with('"') {
        end += 2 + quoted[end + 2..].find('"')?;
    }
    (end > 0).then(|| (quoted[..end].replace("\"\"", "\""), &quoted[end + 1..]))
}

fn parse_ident(args: &[Value], _: &Environment) -> Result<Value> {
    let (text, is_strict) = (text_at(args, 0), args.get(1).is_none_or(Value::is_true));
    let refused = || invalid(format!("string is not a valid identifier: \"{text}\""));
    let mut next = Some(text);
    let names = size::collect(std::iter::from_fn(|| {
        let Some((name, rest)) = identifier(next.take()?.trim_ascii()) else { return Some(Err(refused())) };
        next = rest.trim_ascii_start().strip_prefix('.');
        Some(if is_strict && next.is_none() && !rest.is_empty() { Err(refused()) } else { Ok(name.into()) })
    }))?;
    Ok(Value::Array(Array::of(names).into()))
}

pub(super) const FUNCTIONS: &[Function] = &[
    variadic("format", &[Text, ANY], Text, format),
    f("parse_ident", &[Text], Type::Array(&Text), parse_ident),
    f("parse_ident", &[Text, Bool], Type::Array(&Text), parse_ident),
];
