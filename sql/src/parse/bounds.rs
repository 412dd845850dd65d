//! Bounds on the text of a statement, checked before its tree is made.
//!
//! The parser limits brackets within brackets. But it reads `1 + 1 + …` in a loop, into a tree as deep as the chain is long. Cloning or dropping
//! that tree recurses, so it must never be made.

use super::rewrite::is_word;
use crate::effort::reserve;
use crate::error::{Result, SqlError, state};
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::keywords::Keyword;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Token, TokenWithSpan};
use std::collections::BTreeMap;

/// Operators and keywords on the way to the deepest part of a statement. Beyond it: `54001`. Items of a list do not add up.
const CHAIN_MAX: usize = 20_000;

/// Operators nested in each other, where a chain of `AND` or `OR` counts as one. Beyond it: `54001`.
pub(crate) const OPERATORS_MAX: usize = 1000;

/// Words that end an expression, and with it every chain of operators other than the set operators.
const EXPRESSION_ENDS: &[&str] = &["and", "or", "when", "then", "else", "on", "join", "where", "having"];

/// The precedences of the set operators. Those that the parser gives to all other operators are higher.
const UNION: u8 = 1;
const INTERSECT: u8 = 2;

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
    let chain = if tokens.len() > OPERATORS_MAX { longest_chain(tokens) } else { 0 };
    if chain > CHAIN_MAX {
        let message = format!("the statement chains more than {CHAIN_MAX} operators and keywords");
        return Err(
            SqlError::new(state::STATEMENT_TOO_COMPLEX, message).hint("Use a list, as in IN or VALUES.")
        );
    }
    if chain > OPERATORS_MAX {
        check_operators(tokens)?;
    }
    check_calls_read_twice(tokens)?;
    reserve(tokens.iter().map(bytes).sum())
}

/// Refuses a chain of operators that the binder would refuse, before its tree takes any memory.
///
/// Operators of equal precedence nest in each other unless a weaker one stands between them. So their number is a lower bound of the depth.
fn check_operators(tokens: &[TokenWithSpan]) -> Result<()> {
    let mut parser = Parser::new(&PostgreSqlDialect {}).with_tokens_with_locations(tokens.to_vec());
    // The lengths of the open chains by precedence, within the innermost brackets and around them.
    let (mut chains, mut around) = (BTreeMap::<u8, usize>::new(), Vec::new());
    let mut follows_operator = false;
    loop {
        let precedence = match &parser.peek_token_ref().token {
            Token::EOF => return Ok(()),
            Token::LParen | Token::LBracket => {
                around.push(std::mem::take(&mut chains));
                0
            }
            Token::RParen | Token::RBracket => {
                chains = around.pop().unwrap_or_default();
                0
            }
            Token::SemiColon => {
                chains.clear();
                0
            }
            token if is_word(token, &["union", "except"]) => UNION,
            token if is_word(token, &["intersect"]) => INTERSECT,
            token if *token == Token::Comma || is_word(token, EXPRESSION_ENDS) => {
                chains.retain(|precedence, _| *precedence <= INTERSECT);
                0
            }
            // A sign, or the second word of an operator.
            _ if follows_operator => 0,
            _ => parser.get_next_precedence().unwrap_or(0),
        };
        if precedence > 0 {
            chains.retain(|other, _| *other <= precedence);
            let length = chains.entry(precedence).or_default();
            *length += 1;
            if *length > OPERATORS_MAX {
                let message = format!("the statement has more than {OPERATORS_MAX} nested operators");
                return Err(SqlError::new(state::STATEMENT_TOO_COMPLEX, message));
            }
        }
        follows_operator = precedence > 0;
        parser.advance_token();
    }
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
    use super::*;
    use sqlparser::tokenizer::Tokenizer;

    /// Checks the tokens of a statement that repeats `link`.
    fn check(start: &str, link: &str, count: usize) -> Result<()> {
        let text = format!("{start}{}", link.repeat(count));
        check_tokens(
            &Tokenizer::new(&PostgreSqlDialect {}, &text).tokenize_with_location().expect("has tokens"),
        )
    }

    #[test]
    fn deep_chains_are_refused_before_they_are_parsed() {
        for link in [
            "+n",
            " + value",
            " * -n - (n + n)",
            " || f(n, n)",
            "::int",
            " IS NOT NULL",
            " NOT LIKE n",
            " COLLATE c",
            " UNION ALL SELECT n, n WHERE n AND n",
            " INTERSECT (SELECT n)",
        ] {
            check("SELECT n", link, OPERATORS_MAX - 1).expect(link);
            let error = check("SELECT n", link, OPERATORS_MAX + 1).expect_err(link);
            assert_eq!(error.state(), "54001", "{link}");
        }
    }

    #[test]
    fn long_flat_statements_are_not_taken_for_deep_ones() {
        for (start, link) in [
            ("SELECT n", " OR n + 1 = 2"),
            ("SELECT n", " AND n NOT BETWEEN -1 AND -2"),
            ("SELECT n", ", n + 1"),
            ("SELECT CASE", " WHEN n = 1 THEN n + 1"),
            ("SELECT 1", "; SELECT 1 UNION SELECT 1 + 1"),
        ] {
            check(start, link, 2 * OPERATORS_MAX).expect(link);
        }
    }

    #[test]
    fn a_literal_is_one_token_and_a_stray_quote_hides_none() {
        let list = "1,".repeat(1000);
        assert!(tokens_at_most(format!("SELECT \"a\", '{list}'").as_bytes()) < 20);
        for stray in ["/* ' */", "-- '\n", "$$'$$", r"E'\''", "\"'\""] {
            assert!(tokens_at_most(format!("SELECT {stray} {list}").as_bytes()) > 2000, "{stray}");
        }
    }
}
