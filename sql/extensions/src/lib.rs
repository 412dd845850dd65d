//! SQL functions with large dependencies: spatial algorithms, full-text search, JSON path and JSON Schema.
//!
//! No other layer of the engine imports this crate. The binder finds its functions by name, after [`register`].
//!
//! Each module defines tables of functions. `EXTENSIONS` below lists them, so read it first.

mod json_schema;
mod jsonpath;
mod spatial;
#[cfg(test)]
mod tests;
mod text_search;

use trandb_sql_expr::functions::{self, Extensions};

static EXTENSIONS: Extensions = Extensions {
    preferred: &[&[json_schema::FUNCTIONS], text_search::TABLES, &[jsonpath::FUNCTIONS]],
    last: &[spatial::TABLES],
    set_returning: &[jsonpath::ROWS, text_search::ROWS],
};

/// Makes the extensions' functions available. Call it before the first statement or plan fragment; later calls do nothing.
pub fn register() {
    functions::register(&EXTENSIONS);
}
