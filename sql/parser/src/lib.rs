//! Parses PostgreSQL's SQL into a syntax tree ([`ast`]).
//!
//! ```text
//! text ──limits──▶ squawk's grammar ──cst──▶ concrete tree ──lower──▶ ast ──print──▶ stored definition
//!                        ▲    │ syntax error
//!                        └─repair; for a stored text, then legacy
//! ```
//!
//! The grammar reads all of PostgreSQL. Lowering consumes or refuses every node of the concrete tree, so no clause is ignored, and applies
//! PostgreSQL's operator precedence, which the grammar does not.
//!
//! Parsing recurses. The deepest accepted text needs a stack of [`STACK_BYTES`].

pub mod ast;
mod bulk_insert;
mod cst;
mod error;
mod graph_syntax;
mod legacy;
mod limits;
mod literal;
mod lower;
pub mod plpgsql;
mod precedence;
mod print;
mod repair;
pub mod token;

pub use error::{ParseError, Result};
pub use limits::{DEPTH_MAX, memory_needed};
pub use precedence::Dialect;

use ast::{Expr, Query, Statement};
use cst::Node;
use lower::Lowering;
use std::ops::Range;

/// The stack that parsing the deepest accepted text needs, in an unoptimized build.
pub const STACK_BYTES: usize = 128 << 20;

/// The bytes of an identifier that count, as in PostgreSQL.
const NAME_BYTES_MAX: usize = 63;

/// Returns the part of an identifier that counts.
pub fn truncated(name: &str) -> &str {
    &name[..name.floor_char_boundary(NAME_BYTES_MAX)]
}

/// The statements of a text.
#[derive(Debug)]
pub struct Script {
    /// Each statement, and its bytes in the text.
    pub statements: Vec<(Statement, Range<usize>)>,
    /// The identifiers that were truncated, at their full length.
    pub long_names: Vec<String>,
}

/// Parses a client's statements. Long identifiers are truncated unless `keeps_name` accepts them.
///
/// A valid statement that TranDB does not implement becomes [`Statement::Unsupported`], so that the statements before it still run.
///
/// # Errors
/// `42601` for a syntax error, `54001` for a text that is nested too deeply.
pub fn script(text: &str, keeps_name: &dyn Fn(&str) -> bool) -> Result<Script> {
    script_in(Dialect::Postgres, text, keeps_name)
}

/// Parses statements by the rules of a dialect.
///
/// # Errors
/// See [`script`].
pub fn script_in(dialect: Dialect, text: &str, keeps_name: &dyn Fn(&str) -> bool) -> Result<Script> {
    let lower = |root: Node<'_>| {
        let mut lowering = Lowering::new(dialect, keeps_name);
        let statements = lowering.script(root)?;
        Ok(Script { statements, long_names: lowering.into_long_names() })
    };
    if dialect != Dialect::Postgres {
        return legacy::script(text, &lower);
    }
    let parse = |text: &str| lower(repair::parse(text, 0)?.root());
    bulk_insert::script(text, parse).map_or_else(|| parse(text), Ok)
}

/// Parses a query that the catalog stores.
///
/// # Errors
/// `42601` unless the text is one query.
pub fn stored_query(text: &str) -> Result<Query> {
    legacy::single(text, 0, Dialect::Stored, &|root| {
        Lowering::new(Dialect::Stored, &|_| true).whole_query(root.single()?)
    })
}

/// Parses an expression that the catalog stores.
///
/// # Errors
/// `42601` unless the text is one expression.
pub fn stored_expression(text: &str) -> Result<Expr> {
    expression(Dialect::Stored, text)
}

/// Parses the name of a type.
///
/// # Errors
/// `42601` unless the text is one type.
pub fn type_name(text: &str) -> Result<ast::TypeName> {
    type_name_in(Dialect::Postgres, text)
}

fn type_name_in(dialect: Dialect, text: &str) -> Result<ast::TypeName> {
    let cast = expression(dialect, &format!("NULL::{text}"));
    match cast.map_err(|error| ParseError { offset: None, ..error })? {
        Expr::Cast { operand, ty, .. } if matches!(*operand, Expr::Literal(..)) => Ok(*ty),
        _ => Err(ParseError::syntax(format!("invalid type name \"{}\"", error::shortened(text)), 0)),
    }
}

/// Parses an expression by the rules of a dialect.
///
/// # Errors
/// `42601` unless the text is one expression.
pub fn expression(dialect: Dialect, text: &str) -> Result<Expr> {
    // The grammar starts only at statements.
    const PREFIX: &str = "SELECT WHERE ";
    let text = format!("{PREFIX}{text}");
    let lower = |root: Node<'_>| {
        Lowering::new(dialect, &|_| dialect == Dialect::Stored).condition_of_empty_select(root.single()?)
    };
    match dialect {
        Dialect::Postgres => lower(repair::parse(&text, PREFIX.len())?.root()),
        _ => legacy::single(&text, PREFIX.len(), dialect, &lower),
    }
}
