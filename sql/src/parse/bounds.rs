//! Bounds on the text of a statement, checked before its tree is made.
//!
//! The parser limits brackets within brackets. But it reads `1 + 1 + …` in a loop, into a tree as deep as the chain is long. Cloning or dropping
//! that tree recurses, so it must never be made.

use super::rewrite::is_word;
use crate::effort::reserve;
use crate::error::{Result, SqlError, state};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

/// Operators and keywords on the way to the deepest part of a statement. Beyond it: `54001`. Items of a list do not add up.
const CHAIN_MAX: usize = 20_000;

/// See [`check_calls_read_twice`].
const READ_TWICE: &[&str] = &["position"];

/// Such calls within each other. Beyond it: `54001`.
const READ_TWICE_MAX: usize = 12;

/// About the bytes that a token takes in its copies, the tree and the plan.
const TREE_BYTES: usize = 512;

/// The same for a query, beside its tokens.
const QUERY_BYTES: usize = 16 << 10;

/// Asks for the memory of a text's tokens.
pub(super) fn check_text(text: &str) -> Result<()> {
    // Texts and the list of tokens are copied when they grow.
    reserve(2 * (text.len() + tokens_at_most(text.as_bytes()) * size_of::<TokenWithSpan>()))
}

/// Any byte that is no letter or digit may end a token and be one. Quoted bytes are left out for as long as it is plain where quotes end.
fn tokens_at_most(text: &[u8]) -> usize {
    let (mut breaks, mut quote, mut is_plain) = (1, None, true);
    for (at, &byte) in text.iter().enumerate() {
        breaks += usize::from(!(byte.is_ascii_alphanumeric() || is_plain && quote.is_some()));
        match (quote, &text[at..]) {
            (None, [b'\'' | b'"', ..]) => quote = Some(byte),
            (None, [b'$', ..] | [b'-', b'-', ..] | [b'/', b'*', ..]) | (_, [b'\\', b'\'', ..]) => {
                is_plain = false
            }
            (Some(open), _) if open == byte => quote = None,
            _ => {}
        }
    }
    2 * breaks
}

/// Refuses tokens whose tree would be too deep or too large.
pub(super) fn check_tokens(tokens: &[TokenWithSpan]) -> Result<()> {
    let bytes = |token: &TokenWithSpan| match &token.token {
        Token::Whitespace(_) => 2 * size_of::<TokenWithSpan>(),
        Token::Word(word) if matches!(word.keyword, Keyword::SELECT | Keyword::VALUES) => QUERY_BYTES,
        Token::SemiColon => size_of::<sqlparser::ast::Statement>(),
        _ => TREE_BYTES,
    };
    if tokens.len() > CHAIN_MAX && longest_chain(tokens) > CHAIN_MAX {
        let message = format!("the statement chains more than {CHAIN_MAX} operators and keywords");
        return Err(
            SqlError::new(state::STATEMENT_TOO_COMPLEX, message).hint("Use a list, as in IN or VALUES.")
        );
    }
    check_calls_read_twice(tokens)?;
    reserve(tokens.iter().map(bytes).sum())
}

/// The parser reads the arguments of some functions again if their special syntax does not fit. Each such call within another doubles its work.
fn check_calls_read_twice(tokens: &[TokenWithSpan]) -> Result<()> {
    let (mut depth, mut open, mut last) = (0_usize, Vec::new(), &Token::EOF);
    for TokenWithSpan { token, .. } in tokens {
        match token {
            Token::Whitespace(_) => continue,
            Token::LParen => {
                depth += 1;
                open.extend(is_word(last, READ_TWICE).then_some(depth));
            }
            Token::RParen => {
                open.pop_if(|opened| *opened == depth);
                depth = depth.saturating_sub(1);
            }
            _ => {}
        }
        if open.len() > READ_TWICE_MAX {
            let message = format!("calls like {last} are nested more than {READ_TWICE_MAX} deep");
            return Err(SqlError::new(state::STATEMENT_TOO_COMPLEX, message));
        }
        last = token;
    }
    Ok(())
}

/// The chains within one pair of brackets.
#[derive(Default)]
struct Level {
    /// `UNION` and its kin, which chain across commas.
    sets: usize,
    /// Links in the present item of a list.
    links: usize,
    /// The longest chain within brackets in that item.
    inner: usize,
    /// The longest chain of the items before it.
    before: usize,
}

impl Level {
    fn longest(&self) -> usize {
        self.sets + self.before.max(self.links + self.inner)
    }
}

fn longest_chain(tokens: &[TokenWithSpan]) -> usize {
    let (mut level, mut around, mut longest) = (Level::default(), Vec::new(), 0);
    for TokenWithSpan { token, .. } in tokens {
        match token {
            Token::LParen | Token::LBracket | Token::LBrace => {
                level.links += usize::from(*token == Token::LBracket);
                around.push(std::mem::take(&mut level));
            }
            Token::RParen | Token::RBracket | Token::RBrace => {
                let inner = level.longest();
                level = around.pop().unwrap_or_default();
                level.inner = level.inner.max(inner);
            }
            Token::SemiColon if around.is_empty() => level = Level::default(),
            Token::Comma => {
                level = Level { sets: level.sets, before: level.longest() - level.sets, ..Level::default() }
            }
            Token::Whitespace(_)
            | Token::Number(..)
            | Token::SingleQuotedString(_)
            | Token::Placeholder(_)
            | Token::Period => {}
            // The branches of a `CASE` are a list, too.
            Token::Word(word)
                if matches!(word.keyword, Keyword::NoKeyword | Keyword::WHEN | Keyword::THEN) => {}
            _ if is_word(token, &["union", "intersect", "except", "minus"]) => level.sets += 1,
            _ => level.links += 1,
        }
        longest = longest.max(level.longest());
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::tokens_at_most;

    #[test]
    fn a_literal_is_one_token_and_a_stray_quote_hides_none() {
        let list = "1,".repeat(1000);
        assert!(tokens_at_most(format!("SELECT \"a\", '{list}'").as_bytes()) < 20);
        for stray in ["/* ' */", "-- '\n", "$$'$$", r"E'\''", "\"'\""] {
            assert!(tokens_at_most(format!("SELECT {stray} {list}").as_bytes()) > 2000, "{stray}");
        }
    }
}
