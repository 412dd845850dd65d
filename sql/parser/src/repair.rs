//! Parses texts that PostgreSQL accepts and the grammar refuses.
//!
//! A repair masks a few tokens with others of the same length, and parses again. Lowering still reads the original text.

use crate::cst::{Failure, Tree, syntax_error};
use crate::error::{ParseError, Result, shortened};
use crate::graph_syntax::{check_statement, wildcards};
use crate::limits;
use crate::token::{Kind, Token, significant, tokens};
use std::ops::Range;

/// A text with masks.
#[derive(Clone)]
pub(crate) struct Masked<'a> {
    text: &'a str,
    /// The length of a prefix that the client's text does not have.
    origin: usize,
    seen: String,
    ranges: Vec<Range<usize>>,
}

impl<'a> Masked<'a> {
    pub(crate) fn new(text: &'a str, origin: usize) -> Self {
        Self { text, origin, seen: String::new(), ranges: Vec::new() }
    }

    pub(crate) fn has_masks(&self) -> bool {
        !self.ranges.is_empty()
    }

    /// Replaces a range with `start`, and fills the rest of it.
    pub(crate) fn mask(&mut self, range: Range<usize>, start: &str, fill: &str) {
        if !self.has_masks() {
            self.seen = self.text.to_owned();
        }
        self.seen.replace_range(range.clone(), &format!("{start}{}", fill.repeat(range.len() - start.len())));
        self.ranges.push(range);
    }

    /// Masks what the grammar lacks.
    ///
    /// # Errors
    /// `0A000` for a form of graph patterns that is not implemented.
    pub(crate) fn mask_gaps(&mut self) -> Result<()> {
        let words: Vec<Token<'_>> = significant(self.text).collect();
        mask_phrases(&words, self);
        wildcards(&words, self.origin)?.into_iter().for_each(|wildcard| self.mask(wildcard, "", "_"));
        for statement in words.split(|word| word.text == ";") {
            check_statement(statement, self.origin)?;
            mask_clauses(statement, self);
        }
        Ok(())
    }

    pub(crate) fn parse(&self) -> std::result::Result<Tree<'a>, Failure> {
        let seen = if self.has_masks() { &self.seen } else { self.text };
        // The grammar has assertions, which some invalid texts fail.
        std::panic::catch_unwind(|| Tree::parse(self.text, self.origin, seen, &self.ranges))
            .unwrap_or(Err(Failure { offset: self.origin, lexical: None }))
    }
}

/// Parses a text whose first `origin` bytes are not the client's.
pub(crate) fn parse(text: &str, origin: usize) -> Result<Tree<'_>> {
    limits::check(text)?;
    let mut masked = Masked::new(text, origin);
    let mut failure = match masked.parse() {
        Ok(tree) => return Ok(tree),
        Err(failure) => failure,
    };

    masked.mask_gaps()?;
    if masked.has_masks() {
        match masked.parse() {
            Ok(tree) => return Ok(tree),
            Err(later) if later.offset >= failure.offset => failure = later,
            Err(_) => {}
        }
    }
    Err(error(text, origin, &failure))
}

fn mask_phrases(words: &[Token<'_>], masked: &mut Masked<'_>) {
    let stands = |at: usize, phrase: &[&str]| {
        words
            .get(at..at + phrase.len())
            .is_some_and(|found| found.iter().zip(phrase).all(|(token, word)| token.is_any(&[word])))
    };
    let is = |at: usize, any: &[&str]| words.get(at).is_some_and(|token| token.is_any(any));
    let first_between = words.iter().position(|word| word.is_any(&["between"]));
    for (at, word) in words.iter().enumerate() {
        if stands(at, &["for", "read", "only"]) {
            masked.mask(word.start..words[at + 2].range().end, "", " ");
        }
        // The grammar has keywords of later versions, which PostgreSQL 15 allows as an alias or as the name of a function or parameter.
        let is_new_keyword = word.is_any(&["json", "json_exists", "json_query", "json_table", "json_value"]);
        let before = at.wrapping_sub(1);
        let is_parameter = is(before, &["(", ",", "in", "out", "inout"])
            && words.get(at + 1).is_some_and(|ty| ty.kind == Kind::Word && !ty.is_any(&["array", "default"]));
        if is(at, &["ignore", "respect"]) && !is(at + 1, &["nulls"])
            || is_new_keyword
                && is(0, &["create", "alter", "drop"])
                && (is_parameter || is(before, &["function"]))
        {
            masked.mask(word.range(), "", "_");
        }
        // The grammar reads `IS DISTINCT FROM` after `BETWEEN`, but not its negation.
        if stands(at, &["is", "not", "distinct"]) {
            masked.mask(words[at + 1].range(), "", " ");
        }
        // The grammar continues the upper bound of `BETWEEN` past `OR`, and rejects `NOT` there. `IN` ends the bound.
        if is(at, &["or"])
            && first_between.is_some_and(|between| between < at)
            && !is(at + 1, &["replace", "insert", "update", "delete", "truncate"])
        {
            masked.mask(word.range(), "in", " ");
        }
        // The grammar reads these operators after a cast, but not after `COLLATE`.
        if is(at, &["collate"]) {
            let after = if is(at + 2, &["."]) { at + 4 } else { at + 2 };
            if is(after, &["between", "isnull", "notnull"]) || stands(after, &["not", "between"]) {
                masked.mask(word.range(), "::", " ");
            }
        }
    }
}

/// Masks the clauses that the grammar lacks, or accepts only in one order.
fn mask_clauses(statement: &[Token<'_>], masked: &mut Masked<'_>) {
    let find = |phrase: &[&str]| {
        let found = statement
            .windows(phrase.len())
            .find(|found| found.iter().zip(phrase).all(|(token, word)| token.is_any(&[word])))?;
        Some(found.first()?.start..found.last()?.range().end)
    };
    let [first, second, ..] = statement else { return };
    let mask = match [first, second].map(|word| word.text.to_ascii_lowercase()).each_ref().map(String::as_str)
    {
        ["set", "session" | "local"]
            if statement.get(2).is_some_and(|third| third.is_any(&["transaction", "session"])) =>
        {
            find(&["transaction"]).map(|_| (second.range(), "", " "))
        }
        ["set", _] => find(&["role", "="]).and(find(&["role"])).map(|role| (role, "", "_")),
        ["alter", "role" | "user" | "database"] => {
            find(&["set", "time", "zone"]).and(find(&["time", "zone"])).map(|name| (name, "", "_"))
        }
        ["alter", "index"] => find(&["owner", "to"]).map(|_| (second.range(), "table", " ")),
        // The roles continue the list of schemas.
        ["alter", "default"] => find(&["privileges", "in", "schema"])
            .and(find(&["for", "role"]).or(find(&["for", "user"])))
            .map(|roles| (roles, ",", " ")),
        ["create", "extension"] => find(&["cascade"]).map(|word| (word, "", " ")),
        _ => None,
    };
    if let Some((range, start, fill)) = mask {
        masked.mask(range, start, fill);
    }
}

fn error(text: &str, origin: usize, failure: &Failure) -> ParseError {
    let token = tokens(text).find(|token| token.range().end > failure.offset);
    let Some((message, token)) = failure.lexical.as_deref().zip(token) else {
        return syntax_error(text, origin, failure.offset);
    };
    let message = match token.kind {
        Kind::Space => "unterminated /* comment",
        Kind::String if message.starts_with("Unterminated") => "unterminated dollar-quoted string",
        Kind::String if message.starts_with("Missing") => "unterminated quoted string",
        Kind::QuotedName if message.starts_with("Missing") => "unterminated quoted identifier",
        Kind::QuotedName => "zero-length delimited identifier",
        Kind::Number => "trailing junk after numeric literal",
        _ => message,
    };
    let state = if message.starts_with("Unicode escape requires") { "22025" } else { "42601" };
    let message = format!("{message} at or near \"{}\"", shortened(token.text));
    ParseError::new(state, message, token.start.saturating_sub(origin))
}
