//! The sorted loads of a transaction: one for each ingested keyspace with writes that are not durable yet.

use crate::kv::{Database, SortedLoad};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_catalog::store::{KeyspaceName, Mutation};
use trandb_sql_types::error::{Result, SqlError, state};

/// The loads together may hold this much even if the node is short of memory.
const BYTES_MIN: usize = 4 << 20;

pub(super) fn in_same_keyspace(one: &Mutation, other: &Mutation) -> bool {
    one.keyspace == other.keyspace
}

pub(super) fn interrupted() -> SqlError {
    SqlError::new(state::SERIALIZATION_FAILURE, "a bulk load was interrupted by a failure in the cluster")
        .hint("Roll the transaction back and run it again.")
}

/// See the [module](self).
pub(super) struct Loads {
    database: Arc<dyn Database>,
    statement_bytes_max: usize,
    running: BTreeMap<KeyspaceName, SortedLoad>,
    /// Keyspaces whose load has failed or was interrupted. They lack rows, so the transaction must not commit with them.
    incomplete: BTreeSet<KeyspaceName>,
}

/// Does the work of a load that is due.
async fn advance(
    keyspace: &KeyspaceName,
    load: &mut SortedLoad,
    incomplete: &mut BTreeSet<KeyspaceName>,
) -> Result<()> {
    // It stays incomplete if this future is dropped.
    if !incomplete.insert(keyspace.clone()) {
        return Err(interrupted());
    }
    while load.advance().await? {}
    incomplete.remove(keyspace);
    Ok(())
}

impl Loads {
    pub(super) fn new(database: Arc<dyn Database>, statement_bytes_max: usize) -> Self {
        Self { database, statement_bytes_max, running: BTreeMap::new(), incomplete: BTreeSet::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.running.is_empty()
    }

    /// A load that the caller runs.
    pub(super) fn create(&self, keyspace: &KeyspaceName, duplicate: SqlError) -> SortedLoad {
        SortedLoad::new(self.database.clone(), keyspace.clone(), self.statement_bytes_max, duplicate)
    }

    /// Takes puts that have values and cannot be duplicates.
    pub(super) async fn write(&mut self, mutations: Vec<Mutation>) -> Result<()> {
        for same in mutations.chunk_by(in_same_keyspace) {
            let keyspace = &same[0].keyspace;
            if !self.running.contains_key(keyspace) {
                let load = self.create(keyspace, SqlError::internal("an unconditional write was refused"));
                self.running.insert(keyspace.clone(), load);
            }
            let load = self.running.get_mut(keyspace).expect("it exists or was added above");
            same.iter().for_each(|put| load.push(&put.key, put.value.as_deref().unwrap_or_default(), false));
        }
        drop(mutations);

        for (keyspace, load) in &mut self.running {
            advance(keyspace, load, &mut self.incomplete).await?;
        }
        while self.holds_too_much() {
            let largest = self.running.iter_mut().max_by_key(|(_, load)| load.bytes());
            let Some((keyspace, load)) = largest else { break };
            load.shrink();
            advance(keyspace, load, &mut self.incomplete).await?;
        }
        Ok(())
    }

    fn holds_too_much(&self) -> bool {
        let bytes: usize = self.running.values().map(SortedLoad::bytes).sum();
        bytes > BYTES_MIN
            && (bytes > self.statement_bytes_max / 4 || !self.database.has_memory_for(bytes as u64))
    }

    /// Makes the writes of a keyspace durable.
    pub(super) async fn flush(&mut self, keyspace: &str) -> Result<()> {
        let Some((keyspace, mut load)) = self.running.remove_entry(keyspace) else { return Ok(()) };
        load.flush();
        advance(&keyspace, &mut load, &mut self.incomplete).await
    }

    /// Makes all writes durable. Fails if any were lost, also earlier.
    pub(super) async fn flush_all(&mut self) -> Result<()> {
        while let Some(keyspace) = self.running.keys().next().cloned() {
            self.flush(&keyspace).await?;
        }
        if self.incomplete.is_empty() { Ok(()) } else { Err(interrupted()) }
    }

    /// Ends the loads of keyspaces that a rollback drops.
    pub(super) fn discard(&mut self, is_dropped: impl Fn(&KeyspaceName) -> bool) {
        self.running.retain(|keyspace, _| !is_dropped(keyspace));
        self.incomplete.retain(|keyspace| !is_dropped(keyspace));
    }
}
