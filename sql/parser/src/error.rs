//! The parser's errors.

use std::fmt;

const SYNTAX_ERROR: &str = "42601";
const FEATURE_NOT_SUPPORTED: &str = "0A000";
const STATEMENT_TOO_COMPLEX: &str = "54001";

/// The result of parsing.
pub type Result<T> = std::result::Result<T, ParseError>;

/// The reason why a text was refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParseError {
    /// The SQLSTATE.
    pub state: &'static str,
    /// The message for the client.
    pub message: String,
    /// The byte at which the refused part begins.
    pub offset: Option<usize>,
}

impl ParseError {
    pub(crate) fn new(state: &'static str, message: impl Into<String>, offset: usize) -> Self {
        Self { state, message: message.into(), offset: Some(offset) }
    }

    pub(crate) fn syntax(message: impl Into<String>, offset: usize) -> Self {
        Self::new(SYNTAX_ERROR, message, offset)
    }

    /// A syntax error at a token; an empty one is the end of the text.
    pub(crate) fn near(token: &str, offset: usize) -> Self {
        match token {
            "" => Self::syntax("syntax error at end of input", offset),
            _ => Self::syntax(format!("syntax error at or near \"{}\"", shortened(token)), offset),
        }
    }

    pub(crate) fn unsupported(feature: impl fmt::Display, offset: usize) -> Self {
        Self::new(FEATURE_NOT_SUPPORTED, format!("{feature} is not supported"), offset)
    }

    pub(crate) fn too_complex(message: String) -> Self {
        Self { state: STATEMENT_TOO_COMPLEX, message, offset: None }
    }

    pub(crate) fn is_too_complex(&self) -> bool {
        self.state == STATEMENT_TOO_COMPLEX
    }

    pub(crate) fn is_unsupported(&self) -> bool {
        self.state == FEATURE_NOT_SUPPORTED
    }
}

/// The part of a client's text that a message quotes. It ends before the password of a misplaced connection string.
pub(crate) fn shortened(text: &str) -> &str {
    let text = &text[..text.floor_char_boundary(200)];
    let markers = ["password=", "password =", "postgres://", "postgresql://"];
    let end = markers.into_iter().filter_map(|marker| Some(text.find(marker)? + marker.len())).min();
    &text[..end.unwrap_or(text.len())]
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for ParseError {}
