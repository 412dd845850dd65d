//! Names that may begin with a database.

use super::{Catalog, Name};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::QualifiedName;

impl Catalog {
    /// The name of an object of this database.
    ///
    /// # Errors
    /// `0A000` if it names another database, `42601` for more than three parts.
    pub fn object_name(&self, written: &QualifiedName) -> Result<Name> {
        let qualifiers: Vec<&str> = written.qualifiers.iter().map(|part| &*part.name).collect();
        self.name_of_parts(&qualifiers, written.name())
    }

    /// The same for a name that was not parsed as part of a statement.
    pub fn name_of_parts(&self, qualifiers: &[&str], name: &str) -> Result<Name> {
        let refuse = |state, problem: &str| {
            Err(SqlError::new(state, format!("{problem}: \"{}.{name}\"", qualifiers.join("."))))
        };
        match qualifiers {
            [database, _]
                if self.find_database(database).ok() != self.find_database(self.database_name()).ok() =>
            {
                refuse(state::FEATURE_NOT_SUPPORTED, "cross-database references are not implemented")
            }
            [_, _, _, ..] => refuse(state::SYNTAX_ERROR, "improper qualified name (too many dotted names)"),
            _ => Ok(Name {
                schema: qualifiers.last().map(|schema| (*schema).to_owned()),
                name: name.to_owned(),
            }),
        }
    }
}
