//! Finds the stored definitions that a dump could not restore, because PostgreSQL's syntax lacks their form.

use super::{Stored, unrestricted};
use trandb_sql_expr::functions::Environment;
use trandb_sql_parser::{Dialect, expression, script};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::token::significant;

/// Reads a definition as a restore will. `shown` is the text that the dump has for the `stored` one.
///
/// # Errors
/// Those that the restore would get.
pub fn check_restorable(
    (stored, shown): (&str, &str),
    kind: Stored<'_>,
    environment: &Environment,
) -> Result<()> {
    let environment = &unrestricted(environment);
    // A client may pass any text to `pg_get_expr`.
    if kind.record(stored, environment).is_err() {
        return Ok(());
    }
    if let Stored::Query = kind {
        script(shown, &|_| true)?;
    } else {
        expression(Dialect::Postgres, shown)?;
        if significant(shown).any(|token| token.text.eq_ignore_ascii_case("select")) {
            return Err(SqlError::unsupported("a subquery in a check or a default"));
        }
    }
    kind.read(shown, true, environment).map(drop)
}
