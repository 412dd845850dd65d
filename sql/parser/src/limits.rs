//! Limits that are checked before a text is parsed. The grammar recurses without a bound, and a tree is many times the size of its text.

use crate::error::{ParseError, Result};
use crate::token::{Kind, Token, significant, tokens};

/// The depth of brackets, and of the syntax tree. A chain of `AND` or `OR` is one level.
pub const DEPTH_MAX: usize = 1200;

/// Words and operators on the way to the deepest part of a statement. Items of a list do not add up.
const CHAIN_MAX: usize = 60_000;

/// About the bytes that a token takes in the trees and in the plan.
const TOKEN_BYTES: usize = 512;

/// The same for white space and comments.
const SPACE_BYTES: usize = 16;

/// The same for a query, beside its tokens.
const QUERY_BYTES: usize = 16 << 10;

/// Estimates the bytes that parsing and planning a text allocate.
pub fn memory_needed(text: &str) -> usize {
    if text.len() <= DEPTH_MAX {
        return text.len() * TOKEN_BYTES / 2;
    }
    let bytes = |token: Token<'_>| match token.kind {
        Kind::Space => SPACE_BYTES,
        Kind::Word if token.is_any(&["select", "values"]) => QUERY_BYTES,
        _ => TOKEN_BYTES,
    };
    2 * text.len() + tokens(text).map(bytes).sum::<usize>()
}

/// The chains within one pair of brackets.
#[derive(Default)]
struct Level {
    closed_by: &'static str,
    /// The length of the chain that leads to the opening bracket.
    outer: usize,
    /// Set operators, which chain across commas.
    sets: usize,
    /// The links in the current item of a list.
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

pub(crate) fn too_deep() -> ParseError {
    ParseError::too_complex(format!("the statement is nested more than {DEPTH_MAX} deep"))
}

/// Refuses a text on which the grammar would recurse too deeply.
pub(crate) fn check(text: &str) -> Result<()> {
    if text.len() <= DEPTH_MAX {
        return Ok(());
    }
    if u32::try_from(text.len()).is_err() {
        return Err(ParseError::too_complex("the statement is too long".to_owned()));
    }
    // `BEGIN ATOMIC` and `CASE` nest without brackets, and the first also across semicolons.
    let (mut level, mut around, mut bodies, mut cases) = (Level::default(), Vec::new(), 0, 0_usize);
    for token in significant(text) {
        match token.text {
            "(" | "[" => {
                level.links += 1;
                let closed_by = if token.text == "(" { ")" } else { "]" };
                let outer = level.outer + level.sets + level.links;
                around.push(std::mem::replace(&mut level, Level { closed_by, outer, ..Level::default() }));
            }
            // The grammar would skip such a bracket, and stay as deep as it is.
            ")" | "]" if token.text != level.closed_by => {
                return Err(ParseError::near(token.text, token.start));
            }
            ")" | "]" => {
                let inner = level.longest();
                level = around.pop().unwrap_or_default();
                level.inner = level.inner.max(inner);
            }
            ";" if around.is_empty() => (level, cases) = (Level::default(), 0),
            "," => {
                let before = level.longest() - level.sets;
                (level.before, level.links, level.inner) = (before, 0, 0);
            }
            "." => {}
            _ if matches!(token.kind, Kind::Number | Kind::String | Kind::QuotedName) => {}
            _ if token.is_any(&["when", "then"]) => {}
            _ if token.is_any(&["union", "intersect", "except"]) => level.sets += 1,
            _ if token.is_any(&["atomic"]) => bodies += 1,
            _ if token.is_any(&["case"]) => cases += 1,
            _ if token.is_any(&["end"]) => cases = cases.saturating_sub(1),
            _ => level.links += 1,
        }
        if around.len().max(bodies).max(cases) > DEPTH_MAX {
            return Err(too_deep());
        }
        if level.outer + level.longest() > CHAIN_MAX {
            let message = format!("the statement chains more than {CHAIN_MAX} words and operators");
            return Err(ParseError::too_complex(message));
        }
    }
    Ok(())
}
