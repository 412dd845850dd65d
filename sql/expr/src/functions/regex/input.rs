//! Reads the tokens of an expression: escapes, quantifiers, white space and comments.

use super::classes::{self, Set};
use super::invalid;
use super::options::{Flavor, Options};
use super::syntax::{Anchor, UNBOUNDED};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::collation::Ctype;

/// The greatest bound of a quantifier, as in PostgreSQL.
const COUNT_MAX: usize = 255;

/// The meaning of a backslash and what follows it.
pub(super) enum Escape {
    /// A number that need not be a character.
    Code(u32),
    Class(Set),
    Anchor(Anchor),
    BackReference(usize),
}

/// The unread part of an expression.
pub(super) struct Input<'a> {
    pub(super) rest: &'a str,
    pub(super) options: Options,
    pub(super) ctype: Ctype,
}

pub(super) fn bad_escape() -> SqlError {
    invalid("invalid escape \\ sequence")
}

impl Input<'_> {
    pub(super) fn take(&mut self) -> Option<char> {
        let mut characters = self.rest.chars();
        let first = characters.next();
        self.rest = characters.as_str();
        first
    }

    pub(super) fn skip(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }

    fn skip_through(&mut self, end: char) {
        self.rest = self.rest.split_once(end).map_or("", |(_, rest)| rest);
    }

    /// Skips the white space and comments of the expanded syntax.
    pub(super) fn skip_space(&mut self) {
        while self.options.is_expanded {
            let space = classes::named("space", self.ctype).expect("is listed");
            self.rest = self.rest.trim_start_matches(|next| classes::contains(space, next));
            if !self.skip("#") {
                break;
            }
            self.skip_through('\n');
        }
    }

    /// Also skips comments in parentheses.
    pub(super) fn skip_comments(&mut self) {
        self.skip_space();
        while self.options.flavor == Flavor::Advanced && self.skip("(?#") {
            self.skip_through(')');
            self.skip_space();
        }
    }

    fn digits(&mut self, radix: u32, counts: std::ops::RangeInclusive<usize>) -> Result<u32> {
        let count = self.rest.chars().take(*counts.end()).take_while(|digit| digit.is_digit(radix)).count();
        let (digits, rest) = self.rest.split_at(count);
        self.rest = rest;
        let number = u32::from_str_radix(digits, radix).ok().filter(|number| *number < i32::MAX as u32);
        number.filter(|_| counts.contains(&count)).ok_or_else(bad_escape)
    }

    /// Reads what follows a backslash in an advanced expression, after so many opening parentheses of groups.
    pub(super) fn escape(&mut self, group_count: usize) -> Result<Escape> {
        let start = self.rest;
        Ok(Escape::Code(match self.take().ok_or_else(bad_escape)? {
            'A' => return Ok(Escape::Anchor(Anchor::TextStart)),
            'Z' => return Ok(Escape::Anchor(Anchor::TextEnd)),
            'm' => return Ok(Escape::Anchor(Anchor::WordStart)),
            'M' => return Ok(Escape::Anchor(Anchor::WordEnd)),
            'y' => return Ok(Escape::Anchor(Anchor::WordBoundary)),
            'Y' => return Ok(Escape::Anchor(Anchor::NoWordBoundary)),
            letter @ ('d' | 'D' | 's' | 'S' | 'w' | 'W') => {
                let name = match letter.to_ascii_lowercase() {
                    'd' => "digit",
                    's' => "space",
                    _ => "word",
                };
                let mut set = classes::named(name, self.ctype).expect("is listed").clone();
                if letter.is_ascii_uppercase() {
                    set.negate();
                }
                return Ok(Escape::Class(set));
            }
            first @ '0'..='9' => {
                self.rest = start;
                let number = self.digits(10, 1..=COUNT_MAX).map_or(usize::MAX, |number| number as usize);
                if first != '0' && (number < 10 || number <= group_count) {
                    return Ok(Escape::BackReference(number));
                }
                self.rest = start;
                self.digits(8, 1..=if first < '4' { 3 } else { 2 })?
            }
            'a' => 0x07,
            'b' => 0x08,
            'B' => '\\'.into(),
            'c' => u32::from(self.take().ok_or_else(bad_escape)?) & 0x1f,
            'e' => 0x1b,
            'f' => 0x0c,
            'n' => '\n'.into(),
            'r' => '\r'.into(),
            't' => '\t'.into(),
            'v' => 0x0b,
            'u' => self.digits(16, 4..=4)?,
            'U' => self.digits(16, 8..=8)?,
            'x' => self.digits(16, 1..=COUNT_MAX)?,
            other if other.is_ascii_alphabetic() => return Err(bad_escape()),
            other => other.into(),
        }))
    }

    /// The characters that one of the expression matches.
    pub(super) fn literal(&self, code: u32) -> Set {
        match char::from_u32(code) {
            Some(character) if self.options.ignores_case => classes::either_case(character, self.ctype),
            Some(character) => classes::range(character, character),
            None => Set::empty(),
        }
    }

    /// The characters that `.` or a negated bracket expression matches.
    pub(super) fn all_except(&self, mut set: Set) -> Set {
        if self.options.stops_at_lines {
            set.union(&classes::range('\n', '\n'));
        }
        set.negate();
        set
    }

    /// Skips the brace that opens the bounds of a quantifier. Any other is an ordinary character.
    fn opens_bounds(&mut self) -> bool {
        if self.options.flavor == Flavor::Basic {
            return self.skip("\\{");
        }
        let start = self.rest;
        if self.skip("{") {
            self.skip_space();
            if self.rest.starts_with(|next: char| next.is_ascii_digit()) {
                return true;
            }
        }
        self.rest = start;
        false
    }

    fn count(&mut self) -> Option<usize> {
        let mut count = None;
        loop {
            self.skip_space();
            let Some(digit) = self.rest.chars().next().and_then(|next| next.to_digit(10)) else {
                return count;
            };
            self.take();
            count = Some((count.unwrap_or(0) * 10 + digit as usize).min(COUNT_MAX + 1));
        }
    }

    /// Reads a quantifier, if there is one: its bounds and its preference.
    pub(super) fn quantifier(&mut self) -> Result<Option<(usize, usize, Option<bool>)>> {
        let flavor = self.options.flavor;
        self.skip_comments();
        let (min, max) = match flavor {
            Flavor::Literal => return Ok(None),
            _ if self.skip("*") => (0, Some(UNBOUNDED)),
            _ if flavor != Flavor::Basic && self.skip("+") => (1, Some(UNBOUNDED)),
            _ if flavor != Flavor::Basic && self.skip("?") => (0, Some(1)),
            _ if self.opens_bounds() => {
                let min = self.count().unwrap_or(0);
                let max = self.skip(",").then(|| self.count().unwrap_or(UNBOUNDED));
                if self.rest.is_empty() {
                    return Err(invalid("braces {} not balanced"));
                }
                let is_valid = min <= COUNT_MAX
                    && max.is_none_or(|max| max == UNBOUNDED || (min..=COUNT_MAX).contains(&max));
                if !is_valid || !self.skip(if flavor == Flavor::Basic { "\\}" } else { "}" }) {
                    return Err(invalid("invalid repetition count(s)"));
                }
                (min, max)
            }
            _ => return Ok(None),
        };
        let is_greedy = !(flavor == Flavor::Advanced && self.skip("?"));
        Ok(Some((min, max.unwrap_or(min), max.map(|_| is_greedy))))
    }
}
