//! The regular expressions of cluster version 11, translated for a linear-time engine, or for a backtracking one if they need that.
//!
//! They differ from PostgreSQL's: the first alternative that matches wins, `\b` is a word boundary, and no class follows the collation.
//! Stored values depend on these results, so they must not change.

use super::{COMPILED_BYTES_MAX, KEPT_BYTES_MAX, Match};
use std::str::Chars;
use trandb_sql_types::budget::{STEP, TURN, spend};
use trandb_sql_types::error::{Result, SqlError};

/// How much longer an expression is taken to be if it has a count, as in `a{900}`.
const REPETITIONS: usize = 1024;

/// Backtracking steps of one search. Beyond it: `2201B`.
const BACKTRACKING_MAX: usize = 1_000_000;

pub(super) struct Legacy {
    engine: Engine,
    /// The most work for each byte of a text.
    weight: usize,
}

enum Engine {
    Linear(regex::Regex),
    Backtracking(Box<fancy_regex::Regex>),
}

fn invalid(reason: impl ToString) -> SqlError {
    super::invalid(reason.to_string().lines().last().unwrap_or_default().trim_start_matches("error: "))
}

impl Legacy {
    pub(super) fn compile(pattern: &str, flags: &str) -> Result<Self> {
        let weight = pattern.len() + if pattern.contains('{') { REPETITIONS } else { 0 };
        Ok(Self { engine: Engine::new(&translate(pattern, flags)?)?, weight })
    }

    /// A search cannot be interrupted, so one that may take long is counted beforehand.
    pub(super) fn announce(&self, text: &str) -> Result<()> {
        let worst = text.len().saturating_mul(self.weight);
        if worst > 4 * TURN { spend(worst) } else { Ok(()) }
    }

    pub(super) fn is_match(&self, text: &str) -> Result<bool> {
        self.announce(text)?;
        match &self.engine {
            Engine::Linear(regex) => Ok(regex.is_match(text)),
            Engine::Backtracking(_) => Ok(self.find(text, 0)?.is_some()),
        }
    }

    pub(super) fn find(&self, text: &str, start: usize) -> Result<Option<Match>> {
        spend(STEP)?;
        Ok(match &self.engine {
            Engine::Linear(regex) => regex
                .captures_at(text, start)
                .map(|found| Match::new(found.iter().map(|group| Some(group?.range())))),
            Engine::Backtracking(regex) => {
                spend(BACKTRACKING_MAX / STEP)?;
                regex
                    .captures_from_pos(text, start)
                    .map_err(invalid)?
                    .map(|found| Match::new(found.iter().map(|group| Some(group?.range()))))
            }
        })
    }
}

impl Engine {
    fn new(pattern: &str) -> Result<Self> {
        match regex::RegexBuilder::new(pattern).size_limit(COMPILED_BYTES_MAX).build() {
            Ok(regex) => Ok(Self::Linear(regex)),
            Err(regex::Error::Syntax(reason))
                if reason.ends_with("not supported") && pattern.len() <= KEPT_BYTES_MAX =>
            {
                let regex = fancy_regex::RegexBuilder::new(pattern)
                    .backtrack_limit(BACKTRACKING_MAX)
                    .delegate_size_limit(COMPILED_BYTES_MAX)
                    .build();
                regex.map(|regex| Self::Backtracking(Box::new(regex))).map_err(invalid)
            }
            Err(error) => Err(invalid(error)),
        }
    }
}

#[derive(Default)]
struct Options {
    ignores_case: bool,
    is_literal: bool,
    is_expanded: bool,
    /// `.` and negated brackets do not match a newline.
    stops_at_lines: bool,
    /// `^` and `$` match at each line.
    anchors_at_lines: bool,
}

impl Options {
    fn new(flags: impl Iterator<Item = char>) -> Result<Self> {
        let mut options = Self::default();
        for flag in flags {
            match flag {
                'g' => {}
                'b' | 'e' => {
                    return Err(SqlError::unsupported("a basic or extended POSIX regular expression"));
                }
                'i' | 'c' => options.ignores_case = flag == 'i',
                'x' | 't' => options.is_expanded = flag == 'x',
                'q' => options.is_literal = true,
                'n' | 'm' | 'p' | 'w' | 's' => {
                    options.stops_at_lines = !matches!(flag, 'w' | 's');
                    options.anchors_at_lines = !matches!(flag, 'p' | 's');
                }
                _ => return Err(super::invalid_flag(flag)),
            }
        }
        Ok(options)
    }
}

/// Separates the embedded options from the rest of an expression.
fn embedded_options(pattern: &str) -> (&str, &str) {
    if let Some(literal) = pattern.strip_prefix("***=") {
        return ("q", literal);
    }
    let pattern = pattern.strip_prefix("***:").unwrap_or(pattern);
    let split = pattern.strip_prefix("(?").and_then(|rest| rest.split_once(')'));
    split.filter(|(flags, _)| flags.chars().all(|flag| "cimnpqstwx".contains(flag))).unwrap_or(("", pattern))
}

fn translate(pattern: &str, flags: &str) -> Result<String> {
    let (embedded, pattern) = if flags.contains('q') { ("", pattern) } else { embedded_options(pattern) };
    let options = Options::new(flags.chars().chain(embedded.chars()))?;
    let modes = [
        (options.ignores_case, "(?i)"),
        (!options.stops_at_lines, "(?s)"),
        (options.anchors_at_lines, "(?m)"),
    ];
    let mut out: String = modes.iter().filter(|(is_on, _)| *is_on).map(|(_, mode)| *mode).collect();
    if options.is_literal {
        return Ok(out + &regex::escape(pattern));
    }

    let mut rest = pattern.chars();
    while let Some(character) = rest.next() {
        match character {
            '\\' => escape(&mut rest, &mut out),
            '[' if skip(&mut rest, "[:<:]]") => out += r"\<",
            '[' if skip(&mut rest, "[:>:]]") => out += r"\>",
            '[' => bracket(&mut rest, &options, &mut out),
            '{' if !rest.as_str().starts_with(|next: char| next.is_ascii_digit()) => out += r"\{",
            '(' if skip(&mut rest, "?#") => _ = rest.find(|next| *next == ')'),
            '#' if options.is_expanded => _ = rest.find(|next| *next == '\n'),
            _ if options.is_expanded && character.is_whitespace() => {}
            _ => out.push(character),
        }
    }
    Ok(out)
}

fn skip(rest: &mut Chars<'_>, prefix: &str) -> bool {
    rest.as_str().strip_prefix(prefix).map(|after| *rest = after.chars()).is_some()
}

fn escape(rest: &mut Chars<'_>, out: &mut String) {
    match rest.next() {
        Some('m') => *out += r"\<",
        Some('M') => *out += r"\>",
        Some('y') => *out += r"\b",
        Some('Y') => *out += r"\B",
        Some('Z') => *out += r"\z",
        Some('e') => *out += r"\x1b",
        Some('0') => {
            let digits: Vec<u32> = rest.clone().take(2).map_while(|digit| digit.to_digit(8)).collect();
            *rest = rest.as_str()[digits.len()..].chars();
            *out += &format!(r"\x{:02x}", digits.iter().fold(0, |code, digit| code * 8 + digit));
        }
        Some(letter @ ('p' | 'P' | 'x' | 'u')) if skip(rest, "{") => out.extend(['\\', letter, '{']),
        Some(other) if !other.is_ascii_alphanumeric() => *out += &regex::escape(&other.to_string()),
        other => out.extend(std::iter::once('\\').chain(other)),
    }
}

/// A bracket expression has neither nested brackets nor set operators.
fn bracket(rest: &mut Chars<'_>, options: &Options, out: &mut String) {
    let is_negated = skip(rest, "^");
    *out += if is_negated { "[^" } else { "[" };
    if is_negated && options.stops_at_lines {
        *out += r"[\n]";
    }
    if skip(rest, "]") {
        *out += r"\]";
    }
    while let Some(character) = rest.next() {
        match character {
            ']' => return out.push(']'),
            '\\' => escape(rest, out),
            '[' if rest.as_str().starts_with(':') => {
                *out += &format!("[{}]", rest.take_while(|next| *next != ']').collect::<String>())
            }
            '[' | '&' | '~' => out.extend(['\\', character]),
            '-' if out.ends_with('-') && !out.ends_with(r"\-") => *out += r"\-",
            _ => out.push(character),
        }
    }
}
