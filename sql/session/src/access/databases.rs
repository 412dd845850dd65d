//! The database that a session is connected to.

use crate::{Session, Shared};
use futures_util::future::BoxFuture;
use std::sync::{Arc, PoisonError};
use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_types::error::{Result, SqlError, state};

impl Session {
    /// Connects the session to a database other than the built-in one.
    ///
    /// # Errors
    /// `3D000` if the database does not exist.
    pub fn enter<'f>(&'f mut self, database: &'f str) -> BoxFuture<'f, Result<()>> {
        Box::pin(async move {
            for now in [false, true] {
                let catalog = self.shared.catalog(now).await?;
                if let Some((key, _)) = catalog.databases().into_iter().find(|(_, name)| name == database) {
                    self.settings.set_locale(catalog.database_access(key).locale);
                    (self.database, self.database_id) = (Some(database.to_owned()), Some(key));
                    return Ok(());
                }
            }
            let message = format!("database \"{database}\" does not exist");
            Err(SqlError::new(state::INVALID_CATALOG_NAME, message))
        })
    }

    /// Fails if the session's database has lost its name, which takes a drop or a rename while this node was unreachable.
    pub(crate) fn require_own_database(&self, catalog: &Catalog) -> Result<()> {
        if self.database_id.is_none_or(|id| id == catalog.placement_id()) {
            return Ok(());
        }
        let message = format!("database \"{}\" does not exist", catalog.database_name());
        Err(SqlError::new(state::INVALID_CATALOG_NAME, message).detail("It has been dropped or renamed."))
    }
}

impl Shared {
    /// The catalog as one database sees it.
    pub fn of_database(&self, catalog: Arc<Catalog>, database: Option<&String>) -> Arc<Catalog> {
        let Some(name) = database else { return catalog };
        let mut views = self.node.databases.lock().unwrap_or_else(PoisonError::into_inner);
        match views.get(name) {
            Some(view) if view.stamp() == catalog.stamp() => view.clone(),
            _ => {
                // Evict the cached views of dropped databases.
                let known = catalog.databases();
                views.retain(|name, _| known.iter().any(|(_, known)| known == name));
                let view = Arc::new(catalog.of_database(Some(name.clone())));
                views.insert(name.clone(), view.clone());
                view
            }
        }
    }
}
