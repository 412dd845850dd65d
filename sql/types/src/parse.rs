//! Parses SQL within the memory budget of a statement. The parser is the crate `trandb-sql-parser`.

pub(crate) use trandb_sql_parser::Script;
pub use trandb_sql_parser::{Dialect, ast, plpgsql, token, truncated, type_name};

use crate::budget::reserve;
use crate::error::{Result, SqlError};
use trandb_sql_parser::{ParseError, memory_needed};

impl From<ParseError> for SqlError {
    fn from(error: ParseError) -> Self {
        Self::new(error.state, error.message).at_offset(error.offset)
    }
}

/// Parses a client's statements. Long identifiers are truncated unless `keeps_name` accepts them.
pub fn script(text: &str, keeps_name: &dyn Fn(&str) -> bool) -> Result<Script> {
    script_in(Dialect::Postgres, text, keeps_name)
}

/// Parses statements by the rules of a dialect.
pub fn script_in(dialect: Dialect, text: &str, keeps_name: &dyn Fn(&str) -> bool) -> Result<Script> {
    reserve(memory_needed(text))?;
    trandb_sql_parser::script_in(dialect, text, keeps_name)
        .map_err(|error| SqlError::from(error).located_in(text))
}

/// Parses a query that the catalog stores.
pub fn stored_query(text: &str) -> Result<ast::Query> {
    reserve(memory_needed(text))?;
    trandb_sql_parser::stored_query(text).map_err(|error| SqlError::new(error.state, error.message))
}

/// Parses an expression that the catalog stores.
pub fn stored_expression(text: &str) -> Result<ast::Expr> {
    trandb_sql_parser::stored_expression(text).map_err(|error| SqlError::new(error.state, error.message))
}
