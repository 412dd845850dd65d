//! Constants, operators, types and calls.

use super::editor::{Clause, Editor};
use crate::literal::{is_interval_unit, is_plain_number};
use crate::precedence::are_two_operators;
use crate::token::Kind;

const INTERVAL_FIELDS: &str = "year|month|day|hour|minute|second";

impl Editor<'_> {
    pub(super) fn translate_expressions(&mut self) {
        self.angle_bracket_arrays();
        for at in 0..self.len() {
            if self.is(at, Kind::String) {
                self.interval(at);
            } else if !self.follows(at, ".") {
                self.expression(at);
            }
        }
    }

    fn expression(&mut self, at: usize) {
        let is_call = self.text(at + 1) == "(";
        match &*self.word(at) {
            "try_cast" | "safe_cast" if is_call && self.find(self.inside(at + 1), "as").is_some() => {
                self.replace(at, "CAST");
            }
            "substr" | "substring" if is_call => self.substring(at),
            "extract" if self.matches(at + 1, "( _ ,") => self.replace(at + 3, "FROM"),
            "count" if self.matches(at + 1, "( all * )") => self.replace(at + 2, ""),
            // The order cannot change a count.
            "count" if self.matches(at + 1, "( * order by") => self.remove(at + 3..self.inside(at + 1).end),
            "json" if is_call => self.replace(at, "\"json\""),
            "make_interval" if is_call => self.named_arguments(at + 1),
            "respect" | "ignore" if self.matches(at + 1, "nulls") => self.null_treatment(at),
            "varchar" | "varying" if self.matches(at + 1, "( max )") => self.remove(at + 1..at + 4),
            // The length was one.
            "char" | "character" if self.is_stored && self.matches(at + 1, "( max )") => {
                self.remove(at + 1..at + 4)
            }
            "characters" | "octets"
                if self.follows(at, "varchar|varying|char|character ( _") && self.matches(at + 1, ")") =>
            {
                self.replace(at, "");
            }
            "collate" if self.matches(at + 1, "default") => self.replace(at + 1, "\"default\""),
            "not"
                if self.matches(at + 1, "null")
                    && self.clause(at) != Clause::Other
                    && self.follows_operand(at) =>
            {
                self.insert_before(at, "IS");
            }
            "{" => self.odbc_escape(at),
            first if are_two_operators(first, self.text(at + 1)) && self.follows_operand(at) => {
                self.replace(at, first);
            }
            _ => {}
        }
    }

    /// `INTERVAL '7' DAYS`, `INTERVAL '7' DAY (2)`, and `'7' DAY PRECEDING` in a window frame.
    fn interval(&mut self, value: usize) {
        let (unit, has_keyword) = (value + 1, self.follows(value, "interval"));
        let is_field = self.matches(unit, INTERVAL_FIELDS);
        if !is_field && !is_interval_unit(self.text(unit))
            || !has_keyword && !self.matches(unit + 1, "preceding|following")
        {
            return;
        }

        let Some(number) = self.tokens[value].string().filter(|text| is_plain_number(text)) else { return };
        if !is_field {
            self.replace(value, format!("'{number} {}'", self.word(unit)));
            self.replace(unit, "");
        }
        if !has_keyword {
            self.insert_before(value, "INTERVAL");
        }
        // The precision of the leading field had no effect.
        if !self.matches(unit, "second") && self.is(unit + 2, Kind::Number) {
            self.skip(unit + 1, "( _ )");
        }
    }

    /// `substr(s FROM 2)`, and a mix of commas and keywords.
    fn substring(&mut self, name: usize) {
        let parts = self.outermost(self.inside(name + 1));
        let keywords: Vec<usize> = parts.iter().copied().filter(|&at| self.matches(at, "from|for")).collect();
        if keywords.is_empty() {
            return;
        }
        if self.matches(name, "substr") {
            self.replace(name, "substring");
        }
        if parts.iter().any(|&at| self.text(at) == ",") {
            keywords.into_iter().for_each(|at| self.replace(at, ","));
        }
    }

    /// `days : 1` and `days VALUE 1`.
    fn named_arguments(&mut self, open: usize) {
        for argument in self.items(self.inside(open)) {
            let sign = argument.start + 1;
            if self.is(argument.start, Kind::Word)
                && self.matches(sign, ":|value")
                && sign + 1 < argument.end
                && !self.matches(sign + 1, ":|=")
            {
                self.replace(sign, "=>");
            }
        }
    }

    /// The release ignored both `RESPECT NULLS` and `IGNORE NULLS`. For the latter, that is right only if the function skips NULL anyway.
    fn null_treatment(&mut self, at: usize) {
        let Some(open) = self.partner(at.wrapping_sub(1)) else { return };
        let is_right = self.matches(at, "respect") || self.follows(open, "count|sum|avg|min|max|string_agg");
        if (is_right || self.is_stored) && !self.matches(at + 2, "first|last") {
            self.remove(at..at + 2);
        }
    }

    /// `{d '2000-01-01'}`, `{t '…'}`, `{ts '…'}` and `{fn f(…)}`.
    fn odbc_escape(&mut self, open: usize) {
        let prefix = match &*self.word(open + 1) {
            "d" => "DATE",
            "t" => "TIME",
            "ts" => "TIMESTAMP",
            "fn" => "",
            _ => return,
        };
        if let Some(close) = self.partner(open).filter(|&close| self.text(close) == "}") {
            self.replace(open, "");
            self.replace(open + 1, prefix);
            self.replace(close, "");
        }
    }

    /// `ARRAY<int>`.
    fn angle_bracket_arrays(&mut self) {
        let mut open = Vec::new();
        for at in 0..self.len() {
            match self.text(at) {
                "<" if self.follows(at, "array") && !self.follows(at, ". array") => open.push(at),
                ">" if let Some(start) = open.pop() => {
                    self.remove(start - 1..start + 1);
                    self.replace(at, "[]");
                }
                "(" | ")" | "[" | "]" | "," | "." => {}
                _ if self.is(at, Kind::Symbol) || self.is(at, Kind::String) => open.clear(),
                _ => {}
            }
        }
    }
}
