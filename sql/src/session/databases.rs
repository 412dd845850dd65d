//! The database that a session is connected to.

use super::{Session, Shared};
use crate::catalog::Catalog;
use crate::error::{Result, SqlError, state};
use std::sync::{Arc, PoisonError};

impl Session {
    /// Goes to another database than the one that is always there.
    ///
    /// # Errors
    /// `3D000` where there is none of that name.
    pub async fn enter(&mut self, database: &str) -> Result<()> {
        for now in [false, true] {
            if self.shared.catalog(now).await?.databases().iter().any(|(_, name)| name == database) {
                self.database = Some(database.to_owned());
                return Ok(());
            }
        }
        let message = format!("database \"{database}\" does not exist");
        Err(SqlError::new(state::INVALID_CATALOG_NAME, message))
    }
}

impl Shared {
    /// The catalog as a database has it.
    pub(super) fn of_database(&self, catalog: Arc<Catalog>, database: Option<&String>) -> Arc<Catalog> {
        let Some(name) = database else { return catalog };
        let mut views = self.of_node.databases.lock().unwrap_or_else(PoisonError::into_inner);
        match views.get(name) {
            Some(view) if view.version == catalog.version => view.clone(),
            _ => {
                // Those that were dropped need no copy any more.
                let known = catalog.databases();
                views.retain(|name, _| known.iter().any(|(_, known)| known == name));
                let view = Arc::new(catalog.of_database(Some(name.clone())));
                views.insert(name.clone(), view.clone());
                view
            }
        }
    }
}
