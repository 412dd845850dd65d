//! A fast path for a long `INSERT … VALUES`. Rows of simple constants and parameters are read directly, and the grammar gets the text
//! with spaces in their place. Anything unusual, and every error, is left to the grammar.

use crate::Script;
use crate::ast::{DmlKind, Expr, Literal, QueryBody, Span, Statement};
use crate::token::significant;
use std::ops::Range;

/// Shorter texts do not repay the attempt.
const TEXT_BYTES_MIN: usize = 512;

struct Reader<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Reader<'a> {
    fn take_while(&mut self, fits: impl Fn(&u8) -> bool) -> &'a str {
        let start = self.at;
        self.at += self.text[start..].bytes().take_while(fits).count();
        &self.text[start..self.at]
    }

    fn eat(&mut self, byte: u8) -> bool {
        let is_next = self.text.as_bytes().get(self.at) == Some(&byte);
        self.at += usize::from(is_next);
        is_next
    }

    fn symbol(&mut self, byte: u8) -> bool {
        self.take_while(|byte| matches!(byte, b' ' | b'\t' | b'\r' | b'\n'));
        self.eat(byte)
    }

    /// Reads a string after its opening quote.
    fn string(&mut self) -> Option<String> {
        let mut string = String::new();
        loop {
            string.push_str(self.take_while(|byte| !matches!(byte, b'\'' | 0)));
            self.eat(b'\'').then_some(())?;
            if !self.eat(b'\'') {
                return Some(string);
            }
            string.push('\'');
        }
    }

    fn literal(&mut self) -> Option<Expr> {
        let start = self.at;
        let literal = if self.eat(b'\'') {
            Literal::String(self.string()?)
        } else if self.take_while(u8::is_ascii_digit).is_empty() {
            let word = self.take_while(u8::is_ascii_alphabetic);
            let keywords =
                [("null", Literal::Null), ("true", Literal::Bool(true)), ("false", Literal::Bool(false))];
            keywords.into_iter().find(|(keyword, _)| word.eq_ignore_ascii_case(keyword))?.1
        } else if self.eat(b'.') && self.take_while(u8::is_ascii_digit).is_empty() {
            return None;
        } else {
            Literal::Number(self.text[start..self.at].to_owned())
        };
        Some(Expr::Literal(literal, Span { start: start as u32, end: self.at as u32 }))
    }

    fn value(&mut self) -> Option<Expr> {
        if self.symbol(b'-') {
            Some(Expr::Prefix { operator: "-".to_owned(), operand: Box::new(self.literal()?) })
        } else if self.eat(b'$') {
            self.take_while(u8::is_ascii_digit).parse::<u16>().ok().map(|number| Expr::Param(number.into()))
        } else {
            self.literal()
        }
    }

    fn row(&mut self, width: usize) -> Option<Vec<Expr>> {
        let mut row = Vec::with_capacity(width);
        while self.symbol(if row.is_empty() { b'(' } else { b',' }) {
            row.push(self.value()?);
        }
        (!row.is_empty() && self.symbol(b')')).then_some(row)
    }
}

/// The simple rows that follow the `VALUES` of a leading `INSERT`, and the bytes of all but the last one.
fn leading_rows(text: &str) -> Option<(Vec<Vec<Expr>>, Range<usize>)> {
    let (mut tokens, mut depth) = (significant(text), 0);
    tokens.next().filter(|first| first.is_any(&["insert"]))?;
    let keyword = tokens.take_while(|token| !token.is_any(&[";", "select"])).find(|token| {
        depth += i64::from(token.text == "(") - i64::from(token.text == ")");
        depth == 0 && token.is_any(&["values"])
    })?;

    let mut reader = Reader { text, at: keyword.range().end };
    let (mut rows, mut skipped) = (Vec::new(), reader.at..reader.at);
    while rows.is_empty() || reader.symbol(b',') {
        let start = reader.at;
        let Some(row) = reader.row(rows.first().map_or(0, Vec::len)) else { break };
        rows.push(row);
        skipped.end = start;
    }
    (rows.len() > 1).then_some((rows, skipped))
}

/// Returns what `parse` would return for the text, or None.
pub(crate) fn script(text: &str, parse: impl Fn(&str) -> crate::Result<Script>) -> Option<Script> {
    let (rows, skipped) = Some(text).filter(|text| text.len() >= TEXT_BYTES_MIN).and_then(leading_rows)?;
    let mut script =
        parse(&[&text[..skipped.start], &" ".repeat(skipped.len()), &text[skipped.end..]].concat()).ok()?;
    let (Statement::Dml(dml), _) = script.statements.first_mut()? else { return None };
    let DmlKind::Insert(insert) = &mut dml.kind else { return None };
    let QueryBody::Values(parsed) = &mut insert.source.as_mut()?.body else { return None };
    if parsed.first() != rows.last() {
        return None;
    }
    parsed.splice(..1, rows);
    Some(script)
}
