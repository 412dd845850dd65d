//! Parses PostgreSQL's SQL into a syntax tree ([`ast`]).
//!
//! ```text
//! text ──limits──▶ squawk's grammar ──cst──▶ concrete tree ──lower──▶ ast ──print──▶ stored definition
//!                        ▲    │ syntax error
//!                        └─repair, then legacy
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

use ast::{Expr, Query, Statement};
use lower::Lowering;
use precedence::Dialect;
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
    let parse = |text: &str| script_by_grammar(text, keeps_name);
    bulk_insert::script(text, parse).map_or_else(|| parse(text), Ok)
}

fn script_by_grammar(text: &str, keeps_name: &dyn Fn(&str) -> bool) -> Result<Script> {
    legacy::script(text, &|root| {
        let mut lowering = Lowering::new(Dialect::Postgres, keeps_name);
        let statements = lowering.script(root)?;
        Ok(Script { statements, long_names: lowering.into_long_names() })
    })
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
    lone_expression(text, Dialect::Stored)
}

/// Parses a client's expression.
///
/// # Errors
/// `42601` unless the text is one expression.
pub fn expression(text: &str) -> Result<Expr> {
    lone_expression(text, Dialect::Postgres)
}

/// Parses the name of a type.
///
/// # Errors
/// `42601` unless the text is one type.
pub fn type_name(text: &str) -> Result<ast::TypeName> {
    match expression(&format!("NULL::{text}")).map_err(|error| ParseError { offset: None, ..error })? {
        Expr::Cast { operand, ty, .. } if matches!(*operand, Expr::Literal(..)) => Ok(*ty),
        _ => Err(ParseError::syntax(format!("invalid type name \"{}\"", error::shortened(text)), 0)),
    }
}

fn lone_expression(text: &str, dialect: Dialect) -> Result<Expr> {
    // The grammar starts only at statements.
    const PREFIX: &str = "SELECT WHERE ";
    let text = format!("{PREFIX}{text}");
    legacy::single(&text, PREFIX.len(), dialect, &|root| {
        Lowering::new(dialect, &|_| dialect == Dialect::Stored).condition_of_empty_select(root.single()?)
    })
}
