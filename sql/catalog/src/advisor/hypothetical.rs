//! The hypothetical indexes of a session, which only `EXPLAIN` sees.

use crate::definitions::{IndexMethod, ObjectId};
use std::sync::Arc;
use trandb_sql_types::parse::ast::CreateIndex;

#[derive(Debug, Clone)]
pub struct Hypothetical {
    pub id: ObjectId,
    pub name: String,
    pub table: ObjectId,
    pub method: IndexMethod,
    /// It is resolved again for each use, because the table may change.
    pub definition: Arc<CreateIndex>,
}

/// A list that is cheap to copy into the environment of every statement.
#[derive(Debug, Default, Clone)]
pub struct Hypotheticals(Option<Arc<Vec<Hypothetical>>>);

impl Hypotheticals {
    pub fn all(&self) -> &[Hypothetical] {
        self.0.as_deref().map_or(&[], Vec::as_slice)
    }

    pub fn all_mut(&mut self) -> &mut Vec<Hypothetical> {
        Arc::make_mut(self.0.get_or_insert_default())
    }
}
