//! The tokens of a text, for callers that need no tree.

use crate::literal;
use squawk_lexer::{LiteralKind, TokenKind};
use std::ops::Range;

/// The class of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A keyword or an identifier without quotes.
    Word,
    /// An identifier in double quotes.
    QuotedName,
    /// A string constant of any form.
    String,
    /// A numeric constant.
    Number,
    /// White space or a comment.
    Space,
    /// A parameter, punctuation, or one character of an operator.
    Symbol,
}

/// A token, and its position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Token<'a> {
    /// The class.
    pub kind: Kind,
    /// The text as written.
    pub text: &'a str,
    /// The byte at which it begins.
    pub start: usize,
}

impl Token<'_> {
    /// Returns its bytes in the text.
    pub fn range(&self) -> Range<usize> {
        self.start..self.start + self.text.len()
    }

    /// Returns the name that a word or a quoted identifier stands for.
    pub fn name(&self) -> Option<String> {
        match self.kind {
            Kind::Word | Kind::QuotedName => literal::name(self.text, None).ok(),
            _ => None,
        }
    }

    /// Returns the value of a string constant.
    pub fn string(&self) -> Option<String> {
        (self.kind == Kind::String).then(|| literal::string(&[self.text], None).ok())?
    }

    pub(crate) fn is_any(&self, words: &[&str]) -> bool {
        words.iter().any(|word| self.text.eq_ignore_ascii_case(word))
    }
}

/// Splits a text into tokens. Their concatenation is the text, even if it is invalid.
pub fn tokens(text: &str) -> impl Iterator<Item = Token<'_>> {
    let mut end = 0;
    squawk_lexer::tokenize(text).map(move |token| {
        let kind = match token.kind {
            TokenKind::Ident => Kind::Word,
            TokenKind::QuotedIdent { .. } => Kind::QuotedName,
            TokenKind::Literal { kind: LiteralKind::Int { .. } | LiteralKind::Numeric { .. } } => {
                Kind::Number
            }
            TokenKind::Literal { .. } => Kind::String,
            TokenKind::Whitespace | TokenKind::LineComment | TokenKind::BlockComment { .. } => Kind::Space,
            _ => Kind::Symbol,
        };
        let start = end;
        end += token.len as usize;
        Token { kind, text: &text[start..end], start }
    })
}

/// Returns the tokens other than white space and comments.
pub fn significant(text: &str) -> impl Iterator<Item = Token<'_>> {
    tokens(text).filter(|token| token.kind != Kind::Space)
}

/// Returns a statement with `?` for each constant, and without comments.
pub fn without_constants(text: &str) -> String {
    let mut short = String::with_capacity(text.len().min(1024));
    for token in tokens(text) {
        match token.kind {
            Kind::Space if short.is_empty() || short.ends_with(' ') => {}
            Kind::Space => short.push(' '),
            Kind::Number | Kind::String => short.push('?'),
            _ if token.text == ";" => {}
            _ => short.push_str(token.text),
        }
    }
    short.truncate(short.trim_end().len());
    short
}
