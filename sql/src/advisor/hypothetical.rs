//! The hypothetical indexes of a session, which only `EXPLAIN` sees.

use crate::catalog::{IndexMethod, ObjectId};
use crate::parse::ast::CreateIndex;
use std::sync::Arc;

#[derive(Debug, Clone)]
pub(crate) struct Hypothetical {
    pub(crate) id: ObjectId,
    pub(crate) name: String,
    pub(crate) table: ObjectId,
    pub(crate) method: IndexMethod,
    /// It is resolved again for each use, because the table may change.
    pub(crate) definition: Arc<CreateIndex>,
}

/// A list that is cheap to copy into the environment of every statement.
#[derive(Debug, Default, Clone)]
pub struct Hypotheticals(Option<Arc<Vec<Hypothetical>>>);

impl Hypotheticals {
    pub(crate) fn all(&self) -> &[Hypothetical] {
        self.0.as_deref().map_or(&[], Vec::as_slice)
    }

    pub(crate) fn all_mut(&mut self) -> &mut Vec<Hypothetical> {
        Arc::make_mut(self.0.get_or_insert_default())
    }
}
