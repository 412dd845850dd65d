//! Identifiers are truncated to 63 bytes, as in PostgreSQL.

use sqlparser::tokenizer::{Token, TokenWithSpan, Word};

/// The bytes of an identifier that count.
const NAME_BYTES_MAX: usize = 63;

/// The part of an identifier that counts.
pub(crate) fn truncated(name: &str) -> &str {
    &name[..name.floor_char_boundary(NAME_BYTES_MAX)]
}

fn is_long(token: &TokenWithSpan) -> bool {
    matches!(&token.token, Token::Word(word) if word.value.len() > NAME_BYTES_MAX)
}

impl super::Tokens<'_> {
    pub(crate) fn has_long_names(&self) -> bool {
        self.tokens.iter().flatten().any(is_long)
    }

    /// Truncates identifiers, except the names of existing objects: release 7e9e899 stored them whole. Returns a notice for each.
    pub(crate) fn truncate_names(&mut self, exists: impl Fn(&str) -> bool) -> Vec<String> {
        let mut notices = Vec::new();
        for token in self.tokens.iter_mut().flatten().filter(|token| is_long(token)) {
            let Token::Word(Word { value, quote_style, .. }) = &mut token.token else { continue };
            let name = if quote_style.is_some() { value.clone() } else { value.to_lowercase() };
            if !exists(&name) {
                *value = truncated(&name).to_owned();
                notices.push(format!("identifier \"{name}\" will be truncated to \"{value}\""));
            }
        }
        notices
    }
}
