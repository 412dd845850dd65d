//! PostgreSQL's regular expressions.
//!
//! ```text
//! text ──parser──▶ syntax ──program──▶ NFA, and a tree of subexpressions ──search──▶ match and captures
//! ```
//!
//! A search takes the match that begins first, and of those the longest, or the shortest if the expression is non-greedy. It then divides
//! the match among the subexpressions by the same rule. No library has these rules, so one serves only to skip text (`prefilter`).
//!
//! The [`legacy`] engine serves the databases that await their migration, and stored patterns that only it accepts.
//!
//! **Caveat:** as in PostgreSQL, a search can take quadratic time, and exponential time with back references. It can be cancelled.

mod brackets;
mod classes;
mod dfa;
mod input;
mod legacy;
mod options;
mod parser;
mod prefilter;
mod program;
mod search;
mod syntax;
mod translation;

pub use translation::{Translation, Translator, mentions};

use legacy::Legacy;
use search::{Engine, Subject};
use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use trandb_sql_types::budget::reserve;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::collation::Ctype;

/// Bytes that an automaton may take.
const COMPILED_BYTES_MAX: usize = 1 << 20;

/// About the bytes that compiling takes for each byte of an expression.
const COMPILING_BYTES: usize = 512;

/// The compiled expressions that a thread caches, since most rows use the same ones.
const KEPT_MAX: usize = 8;

/// A longer expression is not kept.
const KEPT_BYTES_MAX: usize = 4096;

thread_local! {
    /// The newest first.
    static COMPILED: RefCell<Vec<Rc<Regex>>> = const { RefCell::new(Vec::new()) };
}

/// A compiled expression.
pub struct Regex {
    pattern: String,
    flags: String,
    ctype: Option<Ctype>,
    matcher: Matcher,
}

enum Matcher {
    Standard(Box<Engine>),
    Legacy(Legacy),
}

/// Byte ranges in the searched text.
pub(super) struct Match {
    pub(super) whole: Range<usize>,
    pub(super) groups: Vec<Option<Range<usize>>>,
}

impl Match {
    fn new(mut ranges: impl Iterator<Item = Option<Range<usize>>>) -> Self {
        Self { whole: ranges.next().flatten().unwrap_or_default(), groups: ranges.collect() }
    }

    /// Group 0 is the whole match.
    pub(super) fn group(&self, number: usize) -> Option<Range<usize>> {
        if number == 0 { Some(self.whole.clone()) } else { self.groups.get(number - 1)?.clone() }
    }
}

fn invalid(reason: &str) -> SqlError {
    SqlError::new(state::INVALID_REGULAR_EXPRESSION, format!("invalid regular expression: {reason}"))
}

fn invalid_flag(flag: char) -> SqlError {
    SqlError::new(state::INVALID_PARAMETER_VALUE, format!("invalid regular expression option: \"{flag}\""))
}

fn too_complex() -> SqlError {
    invalid("regular expression is too complex")
}

/// The position after the character at a position. None at the end of the text.
fn after(text: &str, at: usize) -> Option<usize> {
    text[at..].chars().next().map(|character| at + character.len_utf8())
}

impl Matcher {
    fn new(pattern: &str, flags: &str, ctype: Option<Ctype>) -> Result<Self> {
        match ctype {
            Some(ctype) => Ok(Self::Standard(Box::new(Engine::new(parser::parse(pattern, flags, ctype)?)?))),
            None => Legacy::compile(pattern, flags).map(Self::Legacy),
        }
    }
}

impl Regex {
    /// Without a `ctype`, the expression has the meaning of cluster version 11.
    pub fn compile(pattern: &str, flags: &str, ctype: Option<Ctype>) -> Result<Rc<Self>> {
        COMPILED.with_borrow_mut(|kept| {
            let is_same =
                |regex: &&Rc<Self>| regex.pattern == pattern && regex.flags == flags && regex.ctype == ctype;
            if let Some(regex) = kept.iter().find(is_same) {
                return Ok(regex.clone());
            }
            reserve(pattern.len() * COMPILING_BYTES)?;
            let matcher = Matcher::new(pattern, flags, ctype)?;
            let regex =
                Rc::new(Self { pattern: pattern.to_owned(), flags: flags.to_owned(), ctype, matcher });
            if pattern.len() + flags.len() <= KEPT_BYTES_MAX {
                kept.truncate(KEPT_MAX - 1);
                kept.insert(0, regex.clone());
            }
            Ok(regex)
        })
    }

    pub fn is_match(&self, text: &str) -> Result<bool> {
        match &self.matcher {
            Matcher::Standard(engine) => engine.is_match(&mut Subject::new(text)),
            Matcher::Legacy(legacy) => legacy.is_match(text),
        }
    }

    /// The matches after a number of characters. An empty one may directly follow another match.
    pub(super) fn matches(
        self: Rc<Self>,
        text: &str,
        skipped: usize,
    ) -> Result<impl Iterator<Item = Result<Match>>> {
        if let Matcher::Legacy(legacy) = &self.matcher {
            legacy.announce(text)?;
        }
        let mut subject = Subject::new(text);
        let mut next = text.char_indices().map(|(at, _)| at).chain([text.len()]).nth(skipped);
        Ok(std::iter::from_fn(move || {
            let found = match &self.matcher {
                Matcher::Standard(engine) => engine.find(&mut subject, next.take()?),
                Matcher::Legacy(legacy) => legacy.find(text, next.take()?),
            };
            if let Ok(Some(Match { whole, .. })) = &found {
                next = if whole.is_empty() { after(text, whole.end) } else { Some(whole.end) };
            }
            found.transpose()
        }))
    }
}
