//! Translates the syntax of other dialects that release 7e9e899 accepted and stored. Each form keeps the meaning that it had there.
//!
//! That release printed keywords in upper case. The current printer never produces these forms.

use crate::token::{Kind, Token, significant};
use std::borrow::Cow;

/// A text without any of these needs no translation, unless it has a number with the suffix `L`.
const MARKERS: &[&str] = &[
    "_CAST(",
    "SUBSTR(",
    "(MAX)",
    " CHARACTERS)",
    " OCTETS)",
    "ARRAY<",
    "{",
    " MINUS ",
    " NULLS",
    "AS '",
    "VALUES ROW(",
    "FROM ",
];

struct Translation<'a> {
    tokens: Vec<Token<'a>>,
    /// The new text of each token.
    texts: Vec<Cow<'a, str>>,
}

pub(crate) fn translate(text: &str) -> Cow<'_, str> {
    let has_suffix = text.as_bytes().windows(2).any(|pair| pair[0].is_ascii_digit() && pair[1] == b'L');
    if !has_suffix && !MARKERS.iter().any(|marker| text.contains(marker)) {
        return text.into();
    }
    let tokens: Vec<Token<'_>> = significant(text).collect();
    let mut translation =
        Translation { texts: tokens.iter().map(|token| token.text.into()).collect(), tokens };
    (0..translation.tokens.len()).for_each(|at| translation.translate_at(at));

    let (mut result, mut end) = (String::with_capacity(text.len()), 0);
    for (token, new) in translation.tokens.iter().zip(&translation.texts) {
        result.extend([&text[end..token.start], new]);
        end = token.range().end;
    }
    (result + &text[end..]).into()
}

impl Translation<'_> {
    fn text(&self, at: usize) -> &str {
        self.tokens.get(at).map_or("", |token| token.text)
    }

    fn is(&self, at: usize, kind: Kind) -> bool {
        self.tokens.get(at).is_some_and(|token| token.kind == kind)
    }

    fn remove(&mut self, range: std::ops::Range<usize>) {
        self.texts[range].fill("".into());
    }

    /// Returns the tokens directly inside the bracket at `open`, and last the closing bracket.
    fn inside(&self, open: usize, closing: &str) -> Vec<usize> {
        let (mut inside, mut depth) = (Vec::new(), 0);
        for at in open + 1..self.tokens.len() {
            if depth == 0 {
                inside.push(at);
            }
            match self.text(at) {
                text if text == closing && depth == 0 => return inside,
                text if text == closing => depth -= 1,
                text if text == self.text(open) => depth += 1,
                _ => {}
            }
        }
        Vec::new()
    }

    fn translate_at(&mut self, at: usize) {
        let token = self.tokens[at];
        let [before, next, third] =
            [at.wrapping_sub(1), at + 1, at + 2].map(|at| self.tokens.get(at).map_or("", |token| token.text));
        match (before, token.text, next, third) {
            (_, "TRY_CAST" | "SAFE_CAST", "(", _) => self.texts[at] = "CAST".into(),
            (_, "SUBSTR", "(", _)
                if self.inside(at + 1, ")").iter().any(|&at| matches!(self.text(at), "FROM" | "FOR")) =>
            {
                self.texts[at] = "SUBSTRING".into();
            }
            ("VARCHAR" | "VARYING" | "CHAR" | "CHARACTER", "(", "MAX", ")") => self.remove(at..at + 3),
            (_, "CHARACTERS" | "OCTETS", ")", _) if self.is(at.wrapping_sub(1), Kind::Number) => {
                self.remove(at..at + 1)
            }
            (_, "ARRAY", "<", _) if let Some(&close) = self.inside(at + 1, ">").last() => {
                self.remove(at..at + 2);
                self.texts[close] = "[]".into();
            }
            (_, "{", "d" | "t" | "ts" | "fn", _) if let Some(&close) = self.inside(at, "}").last() => {
                let prefix = match next {
                    "d" => "DATE",
                    "t" => "TIME",
                    "ts" => "TIMESTAMP",
                    _ => "",
                };
                (self.texts[at], self.texts[at + 1], self.texts[close]) =
                    ("".into(), prefix.into(), "".into());
            }
            (_, "MINUS", "SELECT" | "ALL" | "VALUES" | "(", _) => self.texts[at] = "EXCEPT".into(),
            (_, "IGNORE" | "RESPECT", "NULLS", "OVER" | ")") => self.remove(at..at + 2),
            ("AS", ..) if let Some(name) = token.string() => {
                self.texts[at] = format!("\"{}\"", name.replace('"', "\"\"")).into()
            }
            ("VALUES", "ROW", "(", _) => self.remove_row_keywords(at),
            (")" | "AS", _, "(", _) if token.name().is_some() && token.text != token.text.to_uppercase() => {
                self.remove_column_types(at + 1)
            }
            _ if token.kind == Kind::Number && token.text.ends_with('L') => {
                self.texts[at] = token.text.trim_end_matches('L').into()
            }
            (_, "L", ..)
                if self.is(at.wrapping_sub(1), Kind::Number)
                    && self.tokens[at - 1].range().end == token.start =>
            {
                self.remove(at..at + 1);
            }
            _ => {}
        }
    }

    /// `VALUES ROW(1), ROW(2)`
    fn remove_row_keywords(&mut self, mut at: usize) {
        while let (true, Some(&close)) = (self.text(at) == "ROW", self.inside(at + 1, ")").last()) {
            self.remove(at..at + 1);
            if self.text(close + 1) != "," {
                return;
            }
            at = close + 2;
        }
    }

    /// An alias such as `g (x INT, y TEXT)`. The types were ignored.
    fn remove_column_types(&mut self, open: usize) {
        const TYPES: &[&str] = &[
            "INT",
            "INTEGER",
            "BIGINT",
            "SMALLINT",
            "INT2",
            "INT4",
            "INT8",
            "TEXT",
            "VARCHAR",
            "CHAR",
            "CHARACTER",
            "NUMERIC",
            "DECIMAL",
            "REAL",
            "DOUBLE",
            "FLOAT",
            "FLOAT4",
            "FLOAT8",
            "BOOL",
            "BOOLEAN",
            "DATE",
            "TIME",
            "TIMESTAMP",
            "TIMESTAMPTZ",
            "INTERVAL",
            "UUID",
            "JSON",
            "JSONB",
            "BYTEA",
        ];
        let mut start = open + 1;
        for end in self.inside(open, ")") {
            if self.text(end) != "," && self.text(end) != ")" {
                continue;
            }
            // In an expression, a type after one word begins a constant, as in `SELECT DATE '…'`.
            let is_name =
                self.tokens[start].name().is_some() && self.text(start) != self.text(start).to_uppercase();
            if is_name
                && end > start + 1
                && TYPES.contains(&self.text(start + 1))
                && !self.is(start + 2, Kind::String)
            {
                self.remove(start + 1..end);
            }
            start = end + 1;
        }
    }
}
