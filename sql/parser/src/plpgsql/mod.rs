//! Parses PL/pgSQL by recursive descent. Variables and labels are resolved here; embedded SQL is checked by the SQL grammar.

mod blocks;
mod conditions;
mod control;
mod cursors;
mod parser;
mod statements;
mod tree;

pub use conditions::{is_sqlstate, sqlstates};
pub use parser::{Header, Returns};
pub use tree::*;

/// Parses the body of a function.
///
/// # Errors
/// `42601` for a syntax error, `54001` for a body that is nested too deeply.
pub fn parse(text: &str, header: &Header<'_>) -> crate::Result<Program> {
    parser::Parser::new(text, header).program()
}
