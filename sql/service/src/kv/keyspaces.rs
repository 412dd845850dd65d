//! Creates, places and drops the keyspaces of tables and indexes.

use super::store::{REQUEST_MAX, Source};
use futures_util::future::BoxFuture;
use trandb_api::KeyspaceName;
use trandb_cluster::ErrorCode;
use trandb_cluster::colocation::TableHome;
use trandb_cluster::keyspace::{KeyKind, KeyspaceRequest, NewKeyspace, Placement as KeyPlacement};
use trandb_cluster::regions::{Compliance, Policy};
use trandb_sql::kv::translated;
use trandb_sql::kv::{Keyspaces, TableKeyspaces, repeat_if_unknown};
use trandb_sql::store::{CATALOG, KeyspaceHome, Placement, PolicyOptions};
use trandb_sql::{Result, SqlError, state};

fn invalid_policy(why: String) -> SqlError {
    SqlError::new(state::INVALID_PARAMETER_VALUE, format!("invalid placement policy: {why}"))
}

pub(crate) fn parse_policy(options: &PolicyOptions) -> Result<Policy> {
    let PolicyOptions { regions, replicas, leader_region } = options;
    Policy::parse(regions.as_deref(), replicas.as_deref(), leader_region.as_deref()).map_err(invalid_policy)
}

impl Source {
    async fn ensure_keyspace(
        &self,
        name: &str,
        placement: KeyPlacement,
        home: Option<TableHome>,
    ) -> Result<()> {
        let new = NewKeyspace {
            name: name.to_owned(),
            placement,
            keys: KeyKind::Bytes,
            compression: trandb_cluster::compression::Compression::default(),
            bounds: Vec::new(),
            settings: trandb_cluster::keyspace::KeyspaceSettings::default(),
        };
        let create = |context| match &home {
            Some(home) => self.backend.create_table_keyspace(new.clone(), home.clone(), context),
            None => self.backend.keyspaces(KeyspaceRequest::Make(new.clone()), context),
        };
        // Creating the same keyspace twice succeeds.
        repeat_if_unknown(|| async {
            self.with_retries(REQUEST_MAX, create).await.map(drop).map_err(translated)
        })
        .await
    }

    /// Creates the catalog's keyspace if it does not exist.
    pub(super) async fn catalog(&self) -> Result<()> {
        let look = || self.backend.keyspace(Some(CATALOG)).map(drop);
        if look().is_ok() {
            return Ok(());
        }
        match self.with_retries(REQUEST_MAX, |_| std::future::ready(look())).await {
            Err(error) if error.code == ErrorCode::NotFound => {
                self.ensure_keyspace(CATALOG, KeyPlacement::Hash, None).await
            }
            found => found.map_err(translated),
        }
    }
}

#[warn(clippy::missing_trait_methods)]
impl Keyspaces for Source {
    fn keyspace_id(&self, name: &KeyspaceName) -> Option<u32> {
        self.backend.bound_keyspace(name).map(|id| id.0)
    }

    fn create_catalog(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(self.catalog())
    }

    fn create_keyspace(
        &self,
        name: &str,
        placement: Placement,
        home: KeyspaceHome<'_>,
    ) -> BoxFuture<'static, Result<()>> {
        let (source, name) = (self.clone(), name.to_owned());
        let placement = match placement {
            Placement::Column => KeyPlacement::Column,
            Placement::Range => KeyPlacement::Range,
            Placement::Local => KeyPlacement::LOCAL,
        };
        let (database, neighbor) = (home.database, home.neighbor.map(str::to_owned));
        let home = parse_policy(home.policy).map(|policy| TableHome { database, neighbor, policy });
        Box::pin(async move { source.ensure_keyspace(&name, placement, Some(home?)).await })
    }

    fn check_policy(&self, policy: &PolicyOptions) -> Result<()> {
        self.backend.check_policy(&parse_policy(policy)?).map_err(invalid_policy)
    }

    fn writes_by_policy(&self, policy: &PolicyOptions, keyspaces: &[String]) -> Result<bool> {
        match self.backend.write_compliance(&parse_policy(policy)?, keyspaces) {
            Compliance::Met => Ok(true),
            Compliance::Moving => Ok(false),
            Compliance::Unmet(why) => Err(SqlError::new(state::INVALID_PARAMETER_VALUE, why)),
        }
    }

    fn placement(&self, keyspace: &str) -> Result<Placement> {
        Ok(match self.backend.keyspace(Some(keyspace)).map_err(translated)?.placement() {
            KeyPlacement::LOCAL => Placement::Local,
            placement if placement.is_ordered() => Placement::Range,
            _ => Placement::Column,
        })
    }

    fn table_keyspaces(&self) -> BoxFuture<'_, Result<TableKeyspaces>> {
        Box::pin(self.list_table_keyspaces())
    }

    fn drop_keyspace(&self, name: &str) -> BoxFuture<'static, Result<()>> {
        let (source, name) = (self.clone(), name.to_owned());
        Box::pin(async move {
            let drop = KeyspaceRequest::Drop { name };
            match source
                .with_retries(REQUEST_MAX, |context| source.backend.keyspaces(drop.clone(), context))
                .await
            {
                Err(error) if error.code != ErrorCode::NotFound => Err(translated(error)),
                _ => Ok(()),
            }
        })
    }
}
