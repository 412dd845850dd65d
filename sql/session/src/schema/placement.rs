//! Lists the keyspaces of all databases by their placement policy, and lets a commit wait until a new policy applies to writes.

use crate::{Open, Session, Shared};
use futures_util::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};
use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_catalog::store::PolicyOptions;
use trandb_sql_types::error::{Result, SqlError, state};

/// The pause between two checks of a waiting commit.
const POLL_MICROS: u64 = 50_000;

/// How long a policy may be unmet before the wait ends, as in `trandb cluster policy set`.
const UNMET_POLICY_MICROS_MAX: i64 = 15_000_000;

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

pub(crate) fn all_scopes(catalog: &Catalog) -> Vec<PolicyScope> {
    let names = catalog.databases().into_iter().map(|(_, name)| Some(name));
    std::iter::once(None).chain(names).flat_map(|name| scopes_of(&catalog.of_database(name))).collect()
}

/// The regions and the number of replicas of each keyspace that has either.
fn placements(catalog: &Catalog) -> BTreeMap<String, PolicyOptions> {
    let mut all = BTreeMap::new();
    for scope in all_scopes(catalog) {
        let policy = scope.policy.without_leader();
        if !policy.is_empty() {
            all.extend(scope.keyspaces.into_iter().map(|keyspace| (keyspace, policy.clone())));
        }
    }
    all
}

impl Open {
    /// The keyspaces whose regions or number of replicas the transaction sets, changes or resets.
    pub(crate) fn keyspaces_to_place(&self) -> BTreeSet<String> {
        if !self.catalog.changes_placement(&self.written_by, &self.changed) {
            return BTreeSet::new();
        }
        let (old, new) = (placements(&self.written_by), placements(&self.catalog));
        old.keys().chain(new.keys()).filter(|name| old.get(*name) != new.get(*name)).cloned().collect()
    }
}

/// After a commit: waits until new writes to these keyspaces follow their policies. The commit has succeeded, so an early end is a warning.
pub(crate) async fn wait_for_placement(session: &mut Session, keyspaces: &BTreeSet<String>) {
    let timeout = session.settings.known().statement_timeout;
    let timeout_micros = timeout.map_or(i64::MAX, |limit| limit.as_micros() as i64);
    let began = session.shared.database.now();
    let mut moved_at = began;
    let error = loop {
        let (placed, now) = (session.shared.is_placed(keyspaces).await, session.shared.database.now());
        match placed {
            Ok(true) => return,
            Ok(false) => moved_at = now,
            Err(error) if now - moved_at >= UNMET_POLICY_MICROS_MAX => break error,
            Err(_) => {}
        }
        // A commit at the end of a batch runs outside of any statement, so nothing else enforces the timeout.
        if session.check_cancelled().is_err() || now - began >= timeout_micros {
            break SqlError::new(state::QUERY_CANCELED, "the wait was canceled or has timed out");
        }
        session.shared.database.sleep(POLL_MICROS).await;
    };
    let warning = format!(
        "the transaction is committed, but new writes may not follow its placement policy yet: {}",
        error.fields().message
    );
    session.notices.push(("WARNING", warning));
}

impl Shared {
    /// Whether new writes to these keyspaces follow the current policies, which another transaction may have changed.
    async fn is_placed(&self, keyspaces: &BTreeSet<String>) -> Result<bool> {
        let mut outcome = Ok(true);
        for mut scope in self.policy_scopes().await? {
            scope.keyspaces.retain(|name| keyspaces.contains(name));
            if scope.keyspaces.is_empty() {
                continue;
            }
            match self.database.writes_by_policy(&scope.policy, &scope.keyspaces) {
                Ok(true) => {}
                Ok(false) => return Ok(false),
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }

    /// The scopes of all databases.
    ///
    /// # Errors
    /// The catalog cannot be read.
    pub fn policy_scopes(&self) -> BoxFuture<'_, Result<Vec<PolicyScope>>> {
        Box::pin(async move {
            let catalog = self.catalog(false).await?;
            Ok(all_scopes(&catalog))
        })
    }
}
