//! Parses texts that the grammar refuses and TranDB accepts: a gap of the grammar, and extensions of PostgreSQL's syntax that programs and
//! stored definitions rely on.
//!
//! A repair masks a few tokens with others of the same length, and parses again. Lowering still reads the original text.

use crate::cst::{Failure, Tree, syntax_error};
use crate::error::{ParseError, Result, shortened};
use crate::graph_syntax::{check_statement, wildcards};
use crate::limits;
use crate::precedence::Dialect;
use crate::token::{Kind, Token, significant, tokens};
use std::ops::Range;

/// The bytes that repairs of one text may parse again.
const REPARSED_BYTES_MAX: usize = 16 << 20;

/// Phrases whose second half is blanked.
const OPTIONAL_WORDS: [(&[&str], &[&str]); 7] = [
    (&[], &["for", "read", "only"]),
    (&["create", "database"], &["if", "not", "exists"]),
    (&["create", "view"], &["if", "not", "exists"]),
    (&["temp", "view"], &["if", "not", "exists"]),
    (&["time", "zone"], &["to"]),
    (&["time", "zone"], &["="]),
    (&["analyze"], &["table"]),
];

/// Units after an interval constant that PostgreSQL does not have.
const INTERVAL_UNITS: &[&str] = &[
    "years",
    "months",
    "week",
    "weeks",
    "days",
    "hours",
    "minutes",
    "seconds",
    "millisecond",
    "milliseconds",
    "microsecond",
    "microseconds",
    "decade",
    "century",
    "millennium",
];

/// Keywords after which a reserved word may be a name. It is never an alias without `AS`: `DELETE FROM t WHERE` must stay an error.
const BEFORE_NAMES: &[&str] = &[
    "add",
    "alter",
    "and",
    "as",
    "between",
    "by",
    "case",
    "column",
    "constraint",
    "distinct",
    "drop",
    "else",
    "exists",
    "from",
    "having",
    "index",
    "into",
    "join",
    "like",
    "not",
    "on",
    "or",
    "references",
    "rename",
    "returning",
    "select",
    "set",
    "table",
    "then",
    "to",
    "truncate",
    "update",
    "view",
    "when",
    "where",
];

/// Reserved words that begin a clause. Taking them for names would turn common typing errors into other errors.
const CLAUSE_WORDS: &[&str] =
    &["from", "where", "select", "having", "on", "union", "and", "or", "not", "as", "null"];

/// A text with masks.
#[derive(Clone)]
struct Masked {
    seen: String,
    ranges: Vec<Range<usize>>,
}

impl Masked {
    /// Replaces a range with `start`, and fills the rest of it.
    fn mask(&mut self, range: Range<usize>, start: &str, fill: &str) {
        self.seen.replace_range(range.clone(), &format!("{start}{}", fill.repeat(range.len() - start.len())));
        self.ranges.push(range);
    }
}

/// Parses a text whose first `origin` bytes are not the client's.
pub(crate) fn parse(text: &str, origin: usize, dialect: Dialect) -> Result<Tree<'_>> {
    limits::check(text)?;
    // The grammar has assertions, which some invalid texts fail.
    let parse = |seen: &str, ranges: &[Range<usize>]| {
        std::panic::catch_unwind(|| Tree::parse(text, origin, seen, ranges))
            .unwrap_or(Err(Failure { offset: origin, lexical: None }))
    };
    let original = match parse(text, &[]) {
        // In a select list, an unknown unit parses as an alias.
        Ok(tree) if dialect == Dialect::Postgres || !text.contains("INTERVAL '") => return Ok(tree),
        Ok(_) => None,
        Err(failure) => Some(failure),
    };

    let words: Vec<Token<'_>> = significant(text).collect();
    let mut masked = Masked { seen: text.to_owned(), ranges: Vec::new() };
    mask_phrases(&words, &mut masked);
    wildcards(&words, origin)?.into_iter().for_each(|wildcard| masked.mask(wildcard, "", "_"));
    for statement in words.split(|word| word.text == ";") {
        check_statement(statement, origin)?;
        mask_clauses(statement, &mut masked);
    }
    let mut failure = match parse(&masked.seen, &masked.ranges) {
        Ok(tree) => return Ok(tree),
        Err(failure) => failure,
    };
    let reported = error(
        text,
        origin,
        original.as_ref().filter(|first| first.offset > failure.offset).unwrap_or(&failure),
    );

    let mut parses = REPARSED_BYTES_MAX / text.len().max(1);
    'repair: loop {
        for word in names_near(&words, failure.offset, dialect) {
            parses = parses.checked_sub(1).ok_or_else(|| reported.clone())?;
            let mut next = masked.clone();
            next.mask(word.range(), "", "_");
            match parse(&next.seen, &next.ranges) {
                Ok(tree) => return Ok(tree),
                Err(later) if later.offset > failure.offset.max(word.range().end) => {
                    (masked, failure) = (next, later);
                    continue 'repair;
                }
                Err(_) => {}
            }
        }
        return Err(reported);
    }
}

fn mask_phrases(words: &[Token<'_>], masked: &mut Masked) {
    let stands = |at: usize, phrase: &[&str]| {
        words
            .get(at..at + phrase.len())
            .is_some_and(|found| found.iter().zip(phrase).all(|(token, word)| token.is_any(&[word])))
    };
    let is = |at: usize, any: &[&str]| words.get(at).is_some_and(|token| token.is_any(any));
    let first_between = words.iter().position(|word| word.is_any(&["between"]));
    for (at, word) in words.iter().enumerate() {
        for (before, optional) in OPTIONAL_WORDS {
            let first = at + before.len();
            let is_comparison =
                before.first() == Some(&"time") && !(at > 0 && is(at - 1, &["set", "local", "session"]));
            if stands(at, before) && stands(first, optional) && !is_comparison {
                masked.mask(words[first].start..words[first + optional.len() - 1].range().end, "", " ");
            }
        }
        if is(at, &["interval"]) && is(at + 2, INTERVAL_UNITS) && words[at + 1].kind == Kind::String {
            masked.mask(words[at + 2].range(), "", " ");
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
fn mask_clauses(statement: &[Token<'_>], masked: &mut Masked) {
    let find = |phrase: &[&str]| {
        let found = statement
            .windows(phrase.len())
            .find(|found| found.iter().zip(phrase).all(|(token, word)| token.is_any(&[word])))?;
        Some(found.first()?.start..found.last()?.range().end)
    };
    let [first, second, ..] = statement else { return };
    let mask = match [first, second].map(|word| word.text.to_ascii_lowercase()).each_ref().map(String::as_str)
    {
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

/// Returns the words around an error that may be reserved words used as names, the nearest first.
fn names_near<'a>(words: &[Token<'a>], offset: usize, dialect: Dialect) -> Vec<Token<'a>> {
    let at = words.partition_point(|word| word.range().end <= offset);
    let is_definition = |at: usize| {
        let first = words[..at].iter().rposition(|word| word.text == ";").map_or(0, |end| end + 1);
        words[first].is_any(&["create", "alter"])
    };
    let may_be_name = |&at: &usize| {
        let (Some(before), Some(word)) =
            (at.checked_sub(1).and_then(|before| words.get(before)), words.get(at))
        else {
            return false;
        };
        let follows_operator =
            before.kind == Kind::Symbol && !before.is_any(&[")", "]", ";"]) && !before.text.starts_with('$');
        let is_operand =
            words.get(at + 1).is_some_and(|next| next.kind == Kind::Symbol && !next.is_any(&["(", ";"]));
        word.kind == Kind::Word
            && (follows_operator || before.is_any(BEFORE_NAMES))
            && (dialect == Dialect::Stored
                || !word.is_any(CLAUSE_WORDS)
                || is_operand
                || before.is_any(&["(", ","]) && is_definition(at))
    };
    let nearest = [Some(at), at.checked_sub(1), at.checked_sub(2), Some(at + 1)];
    nearest.into_iter().flatten().filter(may_be_name).map(|at| words[at]).collect()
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
