//! Label matchers. A missing label matches like an empty one, and a regular expression must match the whole value.

use super::messages::LabelMatcher;
use super::series::Labels;
use regex::{Regex, RegexBuilder, escape};
use std::sync::LazyLock;
use trandb_cluster::Error;

/// A longer regular expression is refused, and so is one that is larger once compiled.
const PATTERN_BYTES_MAX: usize = 32 << 10;
const COMPILED_BYTES_MAX: usize = 2 << 20;

/// Tokens that RE2 and the `regex` crate read alike, outside of a character class and within one.
static REPETITION: LazyLock<Regex> = LazyLock::new(|| token(r"\{(0|[1-9][0-9]*)(,(0|[1-9][0-9]*)?)?\}"));
static NAMED_CLASS: LazyLock<Regex> = LazyLock::new(|| token(r"\[:\^?[a-z]+:\]"));
static ESCAPE: LazyLock<Regex> =
    LazyLock::new(|| token(r"\\([xpP]\{[^}]{0,32}\}|x..|[pP].|[0-7]{1,3}|[A-Za-z89]|$)"));

fn token(pattern: &str) -> Regex {
    Regex::new(&format!("^{pattern}")).expect("a constant pattern")
}

pub(super) struct Matcher {
    name: String,
    value: String,
    pattern: Option<Regex>,
    is_negated: bool,
}

impl Matcher {
    /// The dot matches a newline since Prometheus 3.
    pub(super) fn new(
        LabelMatcher { kind, name, value }: LabelMatcher,
        dot_matches_newline: bool,
    ) -> Result<Self, Error> {
        let pattern = match kind {
            0 | 1 => None,
            2 | 3 => Some(compile(&value, dot_matches_newline)?),
            _ => return Err(Error::invalid(format!("unknown matcher type {kind}"))),
        };
        Ok(Self { name, value, pattern, is_negated: kind % 2 == 1 })
    }

    pub(super) fn matches(&self, labels: &Labels) -> bool {
        let value = labels.get(&self.name).map_or("", String::as_str);
        self.pattern.as_ref().map_or(value == self.value, |pattern| pattern.is_match(value))
            != self.is_negated
    }

    /// A label that every matching series has, and that `jsonb` can hold.
    pub(super) fn required_label(&self) -> Option<(String, String)> {
        let is_equality = self.pattern.is_none() && !self.is_negated && !self.value.is_empty();
        (is_equality && !self.name.contains('\0') && !self.value.contains('\0'))
            .then(|| (self.name.clone(), self.value.clone()))
    }
}

fn compile(pattern: &str, dot_matches_newline: bool) -> Result<Regex, Error> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(Error::too_large(format!("a regular expression has over {PATTERN_BYTES_MAX} bytes")));
    }
    RegexBuilder::new(&format!("^(?:{})$", Translator { rest: pattern, out: String::new() }.run()))
        .dot_matches_new_line(dot_matches_newline)
        .octal(true)
        .size_limit(COMPILED_BYTES_MAX)
        .build()
        .map_err(|error| Error::invalid(format!("invalid or unsupported regular expression: {error}")))
}

/// Translates RE2 syntax. There, `\d`, `\s`, `\w` and `\b` are ASCII, `\Q` quotes, a stray `{` is a literal, and classes have no set operations.
struct Translator<'a> {
    rest: &'a str,
    out: String,
}

impl Translator<'_> {
    fn run(mut self) -> String {
        while let Some(next) = self.rest.chars().next() {
            match next {
                '[' => self.class(),
                '{' if self.copy(&REPETITION) => {}
                '\\' if self.replace(r"\Q", "") => {
                    let (quoted, rest) = self.rest.split_once(r"\E").unwrap_or((self.rest, ""));
                    self.out += &escape(quoted);
                    self.rest = rest;
                }
                '\\' if self.perl_class()
                    || self.replace(r"\b", r"(?-u:\b)")
                    || self.replace(r"\B", r"(?-u:\B)") => {}
                '\\' | '{' => self.character(),
                _ => {
                    self.out.push(next);
                    self.rest = &self.rest[next.len_utf8()..];
                }
            }
        }
        self.out
    }

    /// A `]` at its start is a literal.
    fn class(&mut self) {
        self.replace("[", "[");
        self.replace("^", "^");
        loop {
            if !self.copy(&NAMED_CLASS) && !self.perl_class() {
                self.character();
                if !self.rest.starts_with("-]") && self.replace("-", "-") {
                    self.character();
                }
            }
            if self.rest.is_empty() || self.replace("]", "]") {
                return;
            }
        }
    }

    fn perl_class(&mut self) -> bool {
        let classes = [
            (r"\d", "[0-9]"),
            (r"\D", "[^0-9]"),
            (r"\s", r"[\t\n\f\r ]"),
            (r"\S", r"[^\t\n\f\r ]"),
            (r"\w", "[0-9A-Za-z_]"),
            (r"\W", "[^0-9A-Za-z_]"),
        ];
        classes.iter().any(|(from, to)| self.replace(from, to))
    }

    /// An escape sequence or a literal.
    fn character(&mut self) {
        if !self.copy(&ESCAPE) {
            self.replace(r"\", "");
            let (literal, rest) = self.rest.split_at(self.rest.chars().next().map_or(0, char::len_utf8));
            self.out += &escape(literal);
            self.rest = rest;
        }
    }

    fn copy(&mut self, token: &Regex) -> bool {
        token.find(self.rest).is_some_and(|found| self.replace(found.as_str(), found.as_str()))
    }

    fn replace(&mut self, from: &str, to: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(from) else { return false };
        self.out += to;
        self.rest = rest;
        true
    }
}
