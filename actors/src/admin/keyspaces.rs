//! Operator requests to manage keyspaces.

use super::holds::is_abandoned_group;
use super::{KeyspaceAdmin, PlacementAdmin};
use crate::kv::lost_for;
use crate::system::SystemClient;
use futures_util::future::try_join_all;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::alterations::KeyspaceAlteration;
use trandb_cluster::colocation::TableHome;
use trandb_cluster::keyspace::{
    KeyspaceRequest, KeyspaceResponse, KeyspaceSettings, KeyspaceView, NewKeyspace, is_hidden,
};
use trandb_cluster::reshape::is_moved;
use trandb_cluster::system::{SystemApplied, SystemCommand, SystemState};
use trandb_cluster::txn::{Conflict, TxnApplied, TxnStep};
use trandb_cluster::version::Feature;
use trandb_cluster::{Error, KeyspaceId, NodeId, PartitionId};
use trandb_runtime::fault::{Planted, is_planted};

/// The pause after each step of a removal, which leaves the partitions to other requests.
const STEP_PAUSE: Duration = Duration::from_millis(2);

/// The work that remains after one step in the removal of a dropped keyspace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Remaining {
    Nothing,
    /// Keys, or commits to resolve.
    Work,
    /// A partition without a majority, which may not know of the drop.
    LostPartition,
}

impl KeyspaceAdmin<'_> {
    /// Creates, alters, lists and drops keyspaces.
    ///
    /// # Errors
    /// `not_found` if the keyspace does not exist, `invalid` for an invalid definition, `unavailable` while the system group has no leader,
    /// `unknown` if it did not respond.
    pub(crate) async fn keyspaces(
        self,
        request: KeyspaceRequest,
        context: &RequestContext,
    ) -> Result<KeyspaceResponse, Error> {
        match request {
            KeyspaceRequest::List => {
                let system = self.context.system();
                let views = system
                    .keyspaces
                    .iter()
                    .filter(|(name, _)| !is_hidden(name))
                    .map(|(name, &id)| view(&system, name, id));
                Ok(KeyspaceResponse::List(views.collect()))
            }
            KeyspaceRequest::Make(new) => self.make_keyspace(new, None, context).await,
            KeyspaceRequest::Alter { name, settings } => {
                self.can_audit(&settings)?;
                self.kv.keyspace(Some(&name))?;
                let predicate = |system: &SystemState, id| system.settings_of(id) == settings;
                let command = SystemCommand::AlterKeyspace { name: name.clone(), settings: settings.clone() };
                let id = self.change_keyspace(command, predicate, context).await?;
                Ok(KeyspaceResponse::Is(view(&self.context.system(), &name, id)))
            }
            KeyspaceRequest::Drop { name } => {
                self.kv.keyspace(Some(&name))?;
                let is_gone = |system: &SystemState, id| !system.keyspaces.contains_value(id);
                let command = SystemCommand::DropKeyspace { name };
                let id = self.change_keyspace(command, is_gone, context).await?;
                // After this step the keyspace accepts no writes, even from a node with an old partition map.
                self.drop_keys(id, None, context).await.map_err(|error| {
                    Error::unknown(format!("the keyspace is being dropped, but {}", error.message))
                })?;
                Ok(KeyspaceResponse::Dropped)
            }
        }
    }

    /// Changes some settings of a keyspace. The errors are those of [`Self::keyspaces`].
    pub(crate) async fn alter_keyspace(
        self,
        name: String,
        alteration: KeyspaceAlteration,
        context: &RequestContext,
    ) -> Result<KeyspaceView, Error> {
        self.can_audit(&alteration.set)?;
        self.kv.keyspace(Some(&name))?;

        let command = match self.context.system().version().has(Feature::Alterations) {
            true => SystemCommand::MergeKeyspaceSettings(name.clone(), alteration.clone()),
            false => {
                let settings = alteration.apply(self.context.system().settings_by_name(&name));
                SystemCommand::AlterKeyspace { name: name.clone(), settings }
            }
        };
        let is_applied =
            |system: &SystemState, id| alteration.apply(system.settings_of(id)) == system.settings_of(id);
        let id = self.change_keyspace(command, is_applied, context).await?;
        Ok(view(&self.context.system(), &name, id))
    }

    /// Creates a keyspace. The keyspace of an SQL table or index has a `home`.
    pub(crate) async fn make_keyspace(
        self,
        new: NewKeyspace,
        home: Option<TableHome>,
        context: &RequestContext,
    ) -> Result<KeyspaceResponse, Error> {
        self.can_audit(&new.settings)?;
        let name = new.name.clone();
        if home.is_none() {
            Box::pin(self.close_predecessors(&name, context)).await?;
        }
        let command = match home {
            Some(home) => {
                PlacementAdmin::of(self.kv).decide_colocation(context).await?;
                SystemCommand::MakeTableKeyspace {
                    new,
                    nodes: PlacementAdmin::of(self.kv).nodes_for_group(&home.policy),
                    home: Box::new(home),
                }
            }
            None => SystemCommand::MakeKeyspace(new),
        };
        let exists = |system: &SystemState, id| system.keyspaces.contains_value(id);
        let id = self.change_keyspace(command, exists, context).await?;
        self.wait_for_leaders(id, context).await?;
        self.until_readable(id, context).await?;
        Ok(KeyspaceResponse::Is(view(&self.context.system(), &name, id)))
    }

    /// Runs before a name is reused. A node with an old map must not commit a write for the new keyspace in the dropped one.
    async fn close_predecessors(self, name: &str, context: &RequestContext) -> Result<(), Error> {
        let system = self.context.system();
        if system.keyspaces.contains_key(name) || system.dropped_names.used_before(name).is_none() {
            return Ok(());
        }
        // It is not recorded which of them had the name. Holds may retain thousands in the shared partitions.
        for id in Vec::from_iter(system.dropped_keyspaces.iter().copied()) {
            let is_dedicated = || self.partitions_of(id).iter().any(|it| system.is_of_dropped_keyspace(*it));
            if (!system.jobs.journal.retains(id) || is_dedicated())
                && self.drop_keys(id, None, context).await? == Remaining::LostPartition
            {
                return Err(Error::unavailable(format!(
                    "the name {name} cannot be reused while a dropped keyspace has no majority: start or remove its nodes, or use another name"
                )));
            }
        }
        Ok(())
    }

    pub(crate) fn can_audit(self, settings: &KeyspaceSettings) -> Result<(), Error> {
        match settings.audit && self.context.auth.audit.is_none() {
            true => Err(Error::invalid("no audit log is configured here: set audit.file at all nodes first")),
            false => Ok(()),
        }
    }

    /// Changes a keyspace through the system group, and waits until all reachable nodes have seen the change, so that the next request
    /// observes it on any of them.
    async fn change_keyspace(
        self,
        command: SystemCommand,
        predicate: impl Fn(&SystemState, KeyspaceId) -> bool,
        context: &RequestContext,
    ) -> Result<KeyspaceId, Error> {
        let id = match SystemClient::of(self.kv).propose(command, context).await? {
            SystemApplied::KeyspaceIs(id) | SystemApplied::KeyspaceDropped(id) => id,
            SystemApplied::Refused(why) => return Err(Error::invalid(why)),
            _ => return Err(Error::unexpected_response()),
        };
        SystemClient::of(self.kv).wait_until(context, |system| predicate(system, id)).await;
        SystemClient::of(self.kv).wait_for_propagation(self.context.system().epoch, context).await;
        Ok(id)
    }

    /// Waits until the dedicated partitions of a new keyspace have leaders.
    async fn wait_for_leaders(self, id: KeyspaceId, context: &RequestContext) -> Result<(), Error> {
        let own = self.partitions_of(id);
        let mut routes = self.context.routes.subscribe();
        let led = routes.wait_for(|routes| own.iter().all(|partition| routes.leader(*partition).is_some()));
        match tokio::time::timeout_at(context.deadline, led).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(Error::unavailable(
                "the keyspace exists, but not all of its partitions have a leader yet",
            )),
        }
    }

    /// Waits until the versions of a new keyspace's first writes can be read. If its name was dropped just now, that takes up to one
    /// timestamp window.
    async fn until_readable(self, id: KeyspaceId, context: &RequestContext) -> Result<(), Error> {
        let Some(from) = self.context.system().readable_from.get(&id).copied() else { return Ok(()) };
        loop {
            let now = self.kv.timestamp(context).await?;
            if now >= from {
                return Ok(());
            }
            let due = Instant::now() + Duration::from_millis(from.millis() - now.millis() + 1);
            if due > context.deadline {
                return Err(Error::unavailable("the keyspace exists, but is not ready yet"));
            }
            tokio::time::sleep_until(due).await;
        }
    }

    /// The partitions that can have keys of a keyspace.
    fn partitions_of(self, id: KeyspaceId) -> Vec<PartitionId> {
        self.context.routes.borrow().table.map().partitions_of(id).collect()
    }

    /// Executes one step of a dropped keyspace's removal in all partitions.
    ///
    /// Partitions of its own are removed as a whole, once the commits that they decided are resolved. One without a majority is not
    /// waited for, since it accepts no writes. It stays until it is [given up](is_abandoned_group): other partitions may need its decisions.
    async fn drop_keys(
        self,
        id: KeyspaceId,
        removing: Option<NodeId>,
        context: &RequestContext,
    ) -> Result<Remaining, Error> {
        loop {
            match self.drop_keys_once(id, removing, context).await {
                Err(error) if is_moved(&error) => {}
                result => return result,
            }
        }
    }

    async fn drop_keys_once(
        self,
        id: KeyspaceId,
        removing: Option<NodeId>,
        context: &RequestContext,
    ) -> Result<Remaining, Error> {
        let system = self.context.system();
        let keeps_history = system.jobs.journal.retains(id);
        let step = Arc::new(TxnStep::DropKeys { keyspace: id, at_once: true, keeps_history });
        let steps = self.partitions_of(id).into_iter().map(|partition| {
            let is_owned =
                system.partitions.get(&partition).is_some_and(|info| info.territory.owner().is_some());
            // A group with a policy is removed too, once its last member is dropped.
            let is_removed = move || is_owned || self.context.system().is_of_dropped_keyspace(partition);
            let (step, system) = (&step, &*system);
            async move {
                if is_removed() && lost_for(self.context, system, partition).is_some() {
                    let is_abandoned = is_abandoned_group(self.context, system, partition, removing);
                    return Ok(if is_abandoned { Remaining::Nothing } else { Remaining::LostPartition });
                }
                if keeps_history {
                    // A closed keyspace ignores the resolution of earlier commits, which its history must include.
                    self.kv.settle(partition, id, context).await?;
                }
                let has_work = match self.kv.txn_step_once(partition, step, context).await {
                    Ok(TxnApplied::KeysDropped { has_unresolved, has_more, .. }) if is_removed() => {
                        Ok(has_unresolved && !is_planted(Planted::DropIgnoresIntents)
                            || has_more && !is_owned)
                    }
                    Ok(TxnApplied::KeysDropped { has_more, .. }) => Ok(has_more),
                    Ok(TxnApplied::Refused(Conflict::Moved)) => {
                        self.kv.map_without(partition, context).await.and(Err(Error::moved()))
                    }
                    Ok(other) => Err(Error::internal(format!("{partition} answered {other:?}"))),
                    // The controller has already removed the partition.
                    Err(_) if self.context.system().is_dropped(partition) => Ok(false),
                    Err(error) => Err(error),
                };
                Ok::<_, Error>(if has_work? { Remaining::Work } else { Remaining::Nothing })
            }
        });
        Ok(try_join_all(steps).await?.into_iter().max().unwrap_or(Remaining::Nothing))
    }

    /// Removes all keys of a dropped keyspace in small steps, and then its remaining metadata.
    ///
    /// # Errors
    /// Fails if a partition stays unreachable. A retry resumes the removal.
    pub(crate) async fn empty_keyspace(self, id: KeyspaceId, removing: Option<NodeId>) -> Result<(), Error> {
        /// The timeout of one step.
        const WITHIN: Duration = Duration::from_secs(5);
        let context = || RequestContext::until(Instant::now() + WITHIN);
        let system = self.context.system();
        let has_own = system.active_partitions().any(|(_, info)| info.territory.keyspace == Some(id));
        while self.drop_keys(id, removing, &context()).await? != Remaining::Nothing {
            if has_own
                || self.partitions_of(id).iter().any(|it| self.context.system().is_of_dropped_keyspace(*it))
            {
                // The controller tries again, so that a stalled partition costs one entry per attempt.
                return Err(Error::unavailable(
                    "the partitions of a dropped keyspace may have decided commits that are not resolved yet",
                ));
            }
            tokio::time::sleep(STEP_PAUSE).await;
        }
        SystemClient::of(self.kv)
            .propose(SystemCommand::ForgetKeyspace { keyspace: id }, &context())
            .await
            .map(drop)
    }
}

fn view(system: &SystemState, name: &str, id: KeyspaceId) -> KeyspaceView {
    let own = system.active_partitions().filter(|(_, info)| info.territory.keyspace == Some(id));
    KeyspaceView {
        name: name.to_owned(),
        id,
        settings: system.settings_of(id),
        partitions: own.map(|(partition, _)| partition).collect(),
    }
}

#[cfg(test)]
#[path = "keyspaces_tests.rs"]
mod tests;
