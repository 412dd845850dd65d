//! The tokens of one statement, the clause that each belongs to, and their replacements.
//!
//! Tokens are addressed by index. An index outside of the statement, such as `at.wrapping_sub(1)` for the first token, matches nothing.
//! Patterns always see the original tokens.

use crate::precedence::Dialect;
use crate::token::{Kind, Token, significant};
use std::collections::BTreeMap;
use std::ops::Range;

/// Keywords that an operand or a name follows.
const BEFORE_OPERAND: &str = "all|and|any|as|asymmetric|between|both|by|case|distinct|else|escape|from|having|ilike|in|into|is|join|lateral|\
    leading|like|limit|not|offset|on|only|or|placing|returning|select|set|symmetric|then|to|trailing|update|using|variadic|when|where|zone";

/// The part of a statement that a token belongs to, within its brackets.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Clause {
    /// A select list or `RETURNING`.
    Outputs,
    /// `FROM`, or the target of `UPDATE` or `MERGE`.
    Tables,
    JoinCondition,
    /// The `SET` of `UPDATE`.
    Assignments,
    /// Any other clause of a query, and the brackets within an expression.
    Expression,
    /// Outside of queries.
    Other,
}

/// A statement in PostgreSQL's syntax.
pub(super) struct Translation {
    pub(super) text: String,
    /// Pairs of a byte in `text` and the same place in the original, in ascending order.
    pub(super) shifts: Vec<(usize, usize)>,
}

pub(super) struct Editor<'a> {
    original: &'a str,
    pub(super) is_stored: bool,
    /// Without the final semicolon.
    pub(super) tokens: Vec<Token<'a>>,
    clauses: Vec<Clause>,
    /// For each bracket, the index of the other one of its pair.
    partners: Vec<Option<usize>>,
    replacements: BTreeMap<usize, String>,
}

/// Returns the length of the number at the start of a numeric token, which includes the letters that follow it.
fn number_length(text: &str) -> usize {
    let digits =
        |from: usize| from + text[from..].bytes().take_while(|c| b"0123456789_.".contains(c)).count();
    let mantissa = digits(0);
    match text.as_bytes()[mantissa..] {
        [b'x' | b'X' | b'o' | b'O' | b'b' | b'B', b'0'..=b'9' | b'a'..=b'f' | b'A'..=b'F' | b'_', ..]
            if &text[..mantissa] == "0" =>
        {
            text.len()
        }
        [b'e' | b'E', b'0'..=b'9', ..] => digits(mantissa + 1),
        [b'e' | b'E', b'+' | b'-', b'0'..=b'9', ..] => digits(mantissa + 2),
        _ => mantissa,
    }
}

impl<'a> Editor<'a> {
    pub(super) fn new(original: &'a str, dialect: Dialect) -> Self {
        let (mut tokens, mut replacements) = (Vec::new(), BTreeMap::new());
        for token in significant(original) {
            let length =
                if token.kind == Kind::Number { number_length(token.text) } else { token.text.len() };
            let (text, word) = token.text.split_at(length);
            tokens.push(Token { text, ..token });
            // `10L` is 10, and `1AND` is two tokens.
            if !word.is_empty() {
                replacements.insert(tokens.len(), if word == "L" { "" } else { word }.to_owned());
                let kind = if word == "L" { Kind::Number } else { Kind::Word };
                tokens.push(Token { kind, text: word, start: token.start + length });
            }
        }
        tokens.pop_if(|last| last.text == ";");

        let (is_stored, partners) = (dialect == Dialect::Stored, vec![None; tokens.len()]);
        let mut editor = Self { original, is_stored, tokens, clauses: Vec::new(), partners, replacements };
        editor.find_clauses();
        editor
    }

    fn find_clauses(&mut self) {
        let (mut clause, mut around) = (Clause::Other, Vec::new());
        for at in 0..self.len() {
            self.clauses.push(clause);
            clause = match (self.tokens[at].text, clause) {
                ("(" | "[" | "{", _) => {
                    around.push(at);
                    match clause {
                        Clause::Tables if self.begins_table(at) => Clause::Tables,
                        Clause::Other if !self.follows(at, "check") => Clause::Other,
                        _ => Clause::Expression,
                    }
                }
                (")" | "]" | "}", _) if let Some(open) = around.pop() => {
                    (self.partners[open], self.partners[at]) = (Some(at), Some(open));
                    self.clauses[open]
                }
                (",", Clause::JoinCondition) => Clause::Tables,
                (";", _) => Clause::Other,
                _ if self.is(at, Kind::Word) => self.clause_after(at, clause),
                _ => clause,
            };
        }
    }

    fn clause_after(&self, at: usize, clause: Clause) -> Clause {
        use Clause::*;
        if self.follows(at, ".") || matches!(clause, Outputs | Tables) && self.follows(at, "as") {
            return clause;
        }
        match (&*self.word(at), clause) {
            ("select" | "returning", _) => Outputs,
            ("from", Outputs | Assignments) if !self.follows(at, "distinct") => Tables,
            ("from", _) if self.follows(at, "delete") => Tables,
            ("update", _) if self.follows(at, "do|then") => Tables,
            ("update", Other) if !self.matches(0, "create|alter|grant|revoke") => Tables,
            ("merge", Other) if at == 0 || self.matches(at + 1, "into") => Tables,
            ("set", Tables) => Assignments,
            ("join", JoinCondition) => Tables,
            ("on", Tables | JoinCondition) if self.matches(at + 1, "conflict") => Expression,
            ("on", Tables) => JoinCondition,
            ("when", JoinCondition)
                if self.matches(at + 1, "matched") || self.matches(at + 1, "not matched") =>
            {
                Expression
            }
            // An exclusion constraint ends with its predicate.
            ("where", Other) if self.follows(at, ")") && self.matches(at + 1, "(") => Other,
            ("where", _) => Expression,
            ("values", _) if self.matches(at + 1, "(|row") => Expression,
            (_, Other) => Other,
            ("union" | "intersect" | "except", _) => Expression,
            ("group" | "order", _) if self.matches(at + 1, "by") => Expression,
            ("having" | "limit" | "offset" | "fetch" | "window" | "for", _)
                if !self.matches(at + 1, ",|from") =>
            {
                Expression
            }
            _ => clause,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.tokens.len()
    }

    pub(super) fn text(&self, at: usize) -> &'a str {
        self.tokens.get(at).map_or("", |token| token.text)
    }

    /// Returns a word or a symbol in lower case, and nothing for other tokens.
    pub(super) fn word(&self, at: usize) -> String {
        let is_plain = self.is(at, Kind::Word) || self.is(at, Kind::Symbol);
        if is_plain { self.text(at).to_ascii_lowercase() } else { String::new() }
    }

    pub(super) fn clause(&self, at: usize) -> Clause {
        self.clauses.get(at).copied().unwrap_or(Clause::Other)
    }

    pub(super) fn partner(&self, bracket: usize) -> Option<usize> {
        self.partners.get(bracket).copied().flatten()
    }

    pub(super) fn is(&self, at: usize, kind: Kind) -> bool {
        self.tokens.get(at).is_some_and(|token| token.kind == kind)
    }

    /// Whether a token can be a name. In the release, a string could be one.
    pub(super) fn is_name(&self, at: usize) -> bool {
        self.is(at, Kind::Word) || self.is(at, Kind::QuotedName) || self.text(at).starts_with('\'')
    }

    /// Whether the tokens from `at` on match a pattern: one part per token, separated by blanks. A part is `_` for any token, or
    /// alternatives separated by `|`.
    pub(super) fn matches(&self, at: usize, pattern: &str) -> bool {
        pattern.split(' ').enumerate().all(|(offset, part)| {
            let token = at.checked_add(offset).and_then(|at| self.tokens.get(at));
            token.is_some_and(|token| part == "_" || part.split('|').any(|word| token.is_any(&[word])))
        })
    }

    /// Whether the tokens that end before `at` match a pattern.
    pub(super) fn follows(&self, at: usize, pattern: &str) -> bool {
        at.checked_sub(pattern.split(' ').count()).is_some_and(|start| self.matches(start, pattern))
    }

    /// Whether the token before `at` can be the end of an expression or of a table reference.
    pub(super) fn follows_operand(&self, at: usize) -> bool {
        let before = at.wrapping_sub(1);
        match self.tokens.get(before).map(|token| token.kind) {
            None => false,
            Some(Kind::Word) => !self.matches(before, BEFORE_OPERAND) || self.follows(before, "."),
            Some(Kind::Symbol) => match self.text(before) {
                ")" => self.partner(before).is_some_and(|open| {
                    !self.follows(open, "distinct on") && !self.follows(open, "operator")
                }),
                text => matches!(text, "]" | "}") || text.starts_with('$'),
            },
            Some(_) => true,
        }
    }

    /// Whether a table reference can begin at a token of [`Clause::Tables`].
    pub(super) fn begins_table(&self, at: usize) -> bool {
        self.follows(at, "from|join|using|lateral|only|update|into|,|(")
    }

    /// Returns the index after a token, or after its closing bracket.
    pub(super) fn after(&self, at: usize) -> usize {
        self.partner(at).map_or(at, |other| other.max(at)) + 1
    }

    /// Returns the index after a name that may be qualified.
    pub(super) fn after_name(&self, mut at: usize) -> usize {
        while self.matches(at + 1, ".") {
            at += 2;
        }
        at + 1
    }

    /// Returns the tokens of a range, without those within brackets.
    pub(super) fn outermost(&self, range: Range<usize>) -> Vec<usize> {
        let all = std::iter::successors(Some(range.start), |&at| Some(self.after(at)));
        all.take_while(|at| *at < range.end).collect()
    }

    /// Returns the first token of a range that matches a pattern outside of brackets.
    pub(super) fn find(&self, range: Range<usize>, pattern: &str) -> Option<usize> {
        self.outermost(range).into_iter().find(|&at| self.matches(at, pattern))
    }

    /// Returns the tokens between an opening bracket and its partner.
    pub(super) fn inside(&self, open: usize) -> Range<usize> {
        open + 1..self.partner(open).unwrap_or(open).max(open + 1)
    }

    /// Splits a range at its commas.
    pub(super) fn items(&self, range: Range<usize>) -> Vec<Range<usize>> {
        let commas = self.outermost(range.clone()).into_iter().filter(|&at| self.text(at) == ",");
        let mut start = range.start;
        commas.chain([range.end]).map(|end| std::mem::replace(&mut start, end + 1)..end).collect()
    }

    /// Returns the text between a token and the one before it.
    pub(super) fn space_before(&self, at: usize) -> &'a str {
        match (self.tokens.get(at.wrapping_sub(1)), self.tokens.get(at)) {
            (Some(before), Some(token)) => &self.original[before.range().end..token.start],
            _ => "",
        }
    }

    fn current(&self, at: usize) -> &str {
        self.replacements.get(&at).map_or(self.text(at), String::as_str)
    }

    pub(super) fn replace(&mut self, at: usize, text: impl Into<String>) {
        if at < self.len() {
            self.replacements.insert(at, text.into());
        }
    }

    pub(super) fn insert_before(&mut self, at: usize, text: &str) {
        self.replace(at, format!("{text} {}", self.current(at)));
    }

    pub(super) fn insert_after(&mut self, at: usize, text: &str) {
        self.replace(at, format!("{} {text}", self.current(at)));
    }

    pub(super) fn remove(&mut self, range: Range<usize>) {
        range.for_each(|at| self.replace(at, ""));
    }

    /// Removes the tokens at `at` if they match a pattern. Returns the index of the next token.
    pub(super) fn skip(&mut self, at: usize, pattern: &str) -> usize {
        let end = if self.matches(at, pattern) { at + pattern.split(' ').count() } else { at };
        self.remove(at..end);
        end
    }

    /// Removes tokens, and returns their translated text.
    pub(super) fn cut(&mut self, range: Range<usize>) -> String {
        let part = |at: usize| match self.replacements.get(&at) {
            Some(new) => format!("{} {new} ", self.space_before(at)),
            None => format!("{}{}", self.space_before(at), self.text(at)),
        };
        let text = range.clone().map(part).collect();
        self.remove(range);
        text
    }

    /// Turns a string constant into the identifier with the same text.
    pub(super) fn string_to_name(&mut self, at: usize) {
        if let Some(name) =
            self.tokens.get(at).filter(|token| token.text.starts_with('\'')).and_then(Token::string)
        {
            self.replace(at, format!("\"{}\"", name.replace('"', "\"\"")));
        }
    }

    /// Returns None if nothing was replaced.
    pub(super) fn finish(self) -> Option<Translation> {
        self.replacements.first_key_value()?;
        let (mut text, mut shifts, mut end) = (String::new(), Vec::new(), 0);
        for (&at, new) in &self.replacements {
            let token = self.tokens[at];
            // The blanks keep a replacement from merging with its neighbors.
            text.extend([&self.original[end..token.start], " "]);
            shifts.push((text.len(), token.start));
            text.extend([new, " "]);
            end = token.range().end;
            shifts.push((text.len(), end));
        }
        Some(Translation { text: text + &self.original[end..], shifts })
    }
}
