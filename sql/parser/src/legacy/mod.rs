//! Reads the syntax of other SQL dialects in definitions that releases up to 0.1.4 stored. No client's statement is read here.
//!
//! ```text
//! statement ──PostgreSQL's reading fails──▶ translate tokens ──▶ parse ──▶ lower
//!                                                                ▲   │ syntax error
//!                                                                └─mask a reserved word
//! ```
//!
//! | file | job |
//! |---|---|
//! | `editor.rs` | the tokens of a statement, their clauses, and their replacements |
//! | `expressions.rs`, `queries.rs` | the translations |
//! | `reserved.rs` | reserved words as names |
//!
//! Each form keeps the meaning that it had in release 7e9e899, and no translation changes a part that is valid in PostgreSQL.
//! The planner's `bind/legacy.rs` handles the forms that parse and fail to bind.

mod editor;
mod expressions;
mod queries;
mod reserved;

use crate::ast::Statement;
use crate::cst::Node;
use crate::error::Result;
use crate::literal::is_interval_unit;
use crate::precedence::{Dialect, is_split_when_stored};
use crate::token::significant;
use crate::{Script, repair};
use editor::{Editor, Translation};
use squawk_parser::SyntaxKind::{CALL_EXPR, COLUMN_DEF_LIST, CONFLICT_ON_INDEX, CUSTOM_OP, INTERVAL_KW};
use std::ops::Range;

/// The bytes that the search for reserved words may parse again in one text. Beyond them, the syntax error stands.
const REPARSED_BYTES_MAX: usize = 16 << 20;

type Lower<'f, T> = &'f dyn Fn(Node<'_>) -> Result<T>;

struct Reader<'f, T> {
    /// The length of a prefix that the client's text does not have.
    origin: usize,
    dialect: Dialect,
    lower: Lower<'f, T>,
    /// Whether a result has no unimplemented part.
    is_supported: fn(&T) -> bool,
    /// The bytes that may still be parsed again.
    budget: usize,
}

impl<T> Reader<'_, T> {
    /// Reads one statement, which begins at the byte `start` of the whole text.
    fn read(&mut self, text: &str, start: usize) -> Result<T> {
        match self.as_postgres(text, start) {
            (result, true) => result,
            (first, false) => self.as_release(text, start, first),
        }
    }

    /// Reads a statement as PostgreSQL does. Also returns whether that is the final result.
    fn as_postgres(&self, text: &str, start: usize) -> (Result<T>, bool) {
        let mut is_misread = false;
        let result = repair::parse(text, self.origin).and_then(|tree| {
            is_misread = may_be_misread(tree.root(), self.dialect);
            (self.lower)(tree.moved(start, &[]).root())
        });
        let is_final = match &result {
            Ok(value) => !is_misread && (self.is_supported)(value),
            Err(error) => error.is_too_complex(),
        };
        (result, is_final)
    }

    /// Reads one statement as release 7e9e899 did. Returns `first`, which is PostgreSQL's reading, if that fails too.
    fn as_release(&mut self, text: &str, start: usize, first: Result<T>) -> Result<T> {
        if is_mistyped_delete(text) {
            return first;
        }
        let mut read = |text: &str, shifts: &[(usize, usize)]| {
            let tree = reserved::parse(text, self.origin, self.dialect, &mut self.budget)?;
            (self.lower)(tree.moved(start, shifts).root()).ok()
        };
        let translated = translate(text, self.dialect).and_then(|new| read(&new.text, &new.shifts));
        let value = match (translated.filter(self.is_supported), first) {
            (Some(value), _) => value,
            (None, Ok(value)) => return Ok(value),
            (None, Err(error)) => read(text, &[]).ok_or(error)?,
        };
        Ok(value)
    }
}

/// Whether a `DELETE` has no `WHERE`, but a part of a condition. The release took that for an alias, and deleted all rows.
fn is_mistyped_delete(statement: &str) -> bool {
    let has_word = |word: &str| significant(statement).any(|token| token.text.eq_ignore_ascii_case(word));
    significant(statement).next().is_some_and(|first| first.text.eq_ignore_ascii_case("delete"))
        && !has_word("where")
        && !has_word("returning")
        && (["and", "or", "not"].into_iter().any(has_word)
            || significant(statement).any(|token| token.string().is_some()))
}

/// Reads one query or expression, whose first `origin` bytes are not the client's.
pub(crate) fn single<T>(text: &str, origin: usize, dialect: Dialect, lower: Lower<'_, T>) -> Result<T> {
    let mut reader = Reader { origin, dialect, lower, is_supported: |_| true, budget: REPARSED_BYTES_MAX };
    reader.read(text, 0)
}

/// Reads the statements of an old function. Only those that PostgreSQL's reading refuses are translated.
pub(crate) fn script(text: &str, lower: Lower<'_, Script>) -> Result<Script> {
    let is_supported = |script: &Script| {
        !script.statements.iter().any(|(statement, _)| matches!(statement, Statement::Unsupported(_)))
    };
    let mut reader =
        Reader { origin: 0, dialect: Dialect::OldBody, lower, is_supported, budget: REPARSED_BYTES_MAX };
    let mut all = Script { statements: Vec::new(), long_names: Vec::new() };
    for range in statement_ranges(text) {
        let script = reader.read(&text[range.clone()], range.start)?;
        all.statements.extend(script.statements.into_iter().map(|(statement, _)| (statement, range.clone())));
        all.long_names.extend(script.long_names);
    }
    Ok(all)
}

/// Returns the bytes of each statement, with its semicolon.
fn statement_ranges(text: &str) -> Vec<Range<usize>> {
    let (mut ranges, mut current) = (Vec::new(), None::<Range<usize>>);
    // A routine's `BEGIN ATOMIC` body has semicolons, and ends like `CASE`.
    let (mut brackets, mut blocks, mut follows_begin) = (0_usize, 0_usize, false);
    for token in significant(text) {
        match token.text {
            "(" => brackets += 1,
            ")" => brackets = brackets.saturating_sub(1),
            ";" if brackets + blocks == 0 => {
                ranges.extend(current.take().map(|range| range.start..token.range().end));
                continue;
            }
            _ if follows_begin && token.is_any(&["atomic"]) || blocks > 0 && token.is_any(&["case"]) => {
                blocks += 1
            }
            _ if token.is_any(&["end"]) => blocks = blocks.saturating_sub(1),
            _ => {}
        }
        follows_begin = token.is_any(&["begin"]);
        current.get_or_insert(token.range()).end = token.range().end;
    }
    ranges.extend(current);
    ranges
}

/// Whether a tree may have one of the few forms that parse with another meaning: an interval's unit as an alias, two operators as one that
/// does not exist, or a stored alias as a column definition list. The grammar also accepts two forms that PostgreSQL's does not:
/// `(VALUE (1))`, and a string as a conflict target.
fn may_be_misread(root: Node<'_>, dialect: Dialect) -> bool {
    let (mut keyword, mut value) = (root, root);
    let is = |token: Node<'_>, word: &str| token.text().eq_ignore_ascii_case(word);
    root.descendants().any(|node| match node.kind() {
        CUSTOM_OP => is_split_when_stored(node.text()),
        CALL_EXPR => node.tokens().next().is_some_and(|name| is(name, "value")),
        CONFLICT_ON_INDEX => {
            node.nodes().take(1).flat_map(Node::nodes).any(|key| key.text().starts_with('\''))
        }
        COLUMN_DEF_LIST => dialect == Dialect::Stored,
        _ if node.is_token() => {
            let is_unit = keyword.kind() == INTERVAL_KW && is_interval_unit(node.text());
            (keyword, value) = (value, node);
            is_unit
        }
        _ => false,
    })
}

/// Returns a statement in PostgreSQL's syntax, or None if there is nothing to translate.
fn translate(text: &str, dialect: Dialect) -> Option<Translation> {
    let mut editor = Editor::new(text, dialect);
    editor.translate_expressions();
    editor.translate_queries();
    editor.finish()
}
