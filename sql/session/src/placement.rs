//! Lists the keyspaces of all databases by their placement policy.

use super::Shared;
use futures_util::future::BoxFuture;
use trandb_sql_catalog::catalog::Catalog;
use trandb_sql_catalog::store::PolicyOptions;
use trandb_sql_types::error::Result;

/// A table whose policy differs from its database's, or the rest of a database.
#[derive(Debug)]
pub struct PolicyScope {
    /// `database` or `table`, and its name.
    pub name: String,
    /// The OID of the database.
    pub database: u32,
    /// With what it inherits within the database.
    pub policy: PolicyOptions,
    /// The keyspaces of the tables and their indexes.
    pub keyspaces: Vec<String>,
}

fn scopes_of(catalog: &Catalog) -> Vec<PolicyScope> {
    let (name, database) = (catalog.database_name(), catalog.placement_id());
    let large_objects = catalog.large_objects().into_iter().flat_map(|store| store.keyspaces());
    let keyspaces = large_objects.map(str::to_owned).collect();
    let mut scopes = vec![PolicyScope {
        name: format!("database {name}"),
        database,
        policy: catalog.database_policy(),
        keyspaces,
    }];
    for table in catalog.permanent_tables() {
        let (policy, keyspaces) = (catalog.table_policy(table), table.keyspaces().map(str::to_owned));
        if policy == scopes[0].policy {
            scopes[0].keyspaces.extend(keyspaces);
        } else {
            let name = format!("table {name}.{}.{}", catalog.schema_name(table.schema), table.name);
            scopes.push(PolicyScope { name, database, policy, keyspaces: keyspaces.collect() });
        }
    }
    scopes
}

impl Shared {
    /// The scopes of all databases.
    ///
    /// # Errors
    /// The catalog cannot be read.
    pub fn policy_scopes(&self) -> BoxFuture<'_, Result<Vec<PolicyScope>>> {
        Box::pin(async move {
            let catalog = self.catalog(false).await?;
            let names = catalog.databases().into_iter().map(|(_, name)| Some(name));
            Ok(std::iter::once(None)
                .chain(names)
                .flat_map(|name| scopes_of(&catalog.of_database(name)))
                .collect())
        })
    }
}
