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
        match qualifiers {
            [] | [_] => {}
            [database, schema] => self.check_database(database, &format!("{schema}.{name}"))?,
            _ => {
                let message = format!(
                    "improper qualified name (too many dotted names): {}.{name}",
                    qualifiers.join(".")
                );
                return Err(SqlError::new(state::SYNTAX_ERROR, message));
            }
        }
        Ok(Name { schema: qualifiers.last().map(|schema| (*schema).to_owned()), name: name.to_owned() })
    }

    /// Refuses an object of another database.
    pub fn check_database(&self, database: &str, object: &str) -> Result<()> {
        if self.find_database(database).ok() == self.find_database(self.database_name()).ok() {
            return Ok(());
        }
        let message = format!("cross-database references are not implemented: \"{database}.{object}\"");
        Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message))
    }
}
