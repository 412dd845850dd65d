//! Enforces the limits of keyspaces. Only writes that would make a keyspace grow beyond a limit are refused.
//!
//! Usage is known as of the last heartbeats, so concurrent writes can exceed a limit by what arrives in about a second.

use super::KvClient;
use bytes::Bytes;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use trandb_backend::{OpReply, RequestContext};
use trandb_cluster::change::Change;
use trandb_cluster::keyspace::Usage;
use trandb_cluster::txn::{Coordinator, TxnPut};
use trandb_cluster::wire::{KeyOp, KeyResult};
use trandb_cluster::{EncodedKey, Error, KeyspaceId, compression};

/// Existing values that are read at once to compute the growth of a keyspace.
const READ_BATCH_KEYS: usize = 256;

/// The usage of one key.
fn usage_of(key: &EncodedKey, value: Option<&Bytes>) -> Usage {
    value.map_or_else(Usage::default, |value| {
        let stored = compression::stored(key.keyspace(), value.clone());
        Usage { keys: 1, bytes: (key.as_bytes().len() + stored.len()) as u64 }
    })
}

/// The usage that a spilled transaction adds to each keyspace with a limit, and that it removes.
#[derive(Debug, Default)]
pub(crate) struct Growth(BTreeMap<KeyspaceId, (Usage, Usage)>);

impl KvClient {
    /// Counts some writes of a spilled transaction, before they are staged.
    pub(crate) async fn add_growth(
        &self,
        growth: &mut Growth,
        writes: &[TxnPut],
        request: &RequestContext,
    ) -> Result<(), Error> {
        let table = self.context.routing_table();
        if self.principal.is_job() || table.limits().is_empty() {
            return Ok(());
        }
        let by_keyspace: Vec<&[TxnPut]> =
            writes.chunk_by(|one, next| one.key.keyspace() == next.key.keyspace()).collect();
        for writes in by_keyspace {
            let keyspace = writes[0].key.keyspace();
            if !table.limits().contains_key(&keyspace) {
                continue;
            }
            let keys: Vec<&EncodedKey> = writes.iter().map(|write| &write.key).collect();
            let old = self.read_usage(&keys, request).await?;
            let (added, removed) = growth.0.entry(keyspace).or_default();
            *removed += old;
            for TxnPut { key, value, .. } in writes {
                let stored =
                    |value: &Bytes| Usage { keys: 1, bytes: (key.as_bytes().len() + value.len()) as u64 };
                *added += value.as_ref().map_or_else(Usage::default, stored);
            }
        }
        Ok(())
    }

    /// Checks all writes of a spilled transaction together.
    pub(crate) fn check_total_growth(&self, growth: &Growth) -> Result<(), Error> {
        growth
            .0
            .iter()
            .try_for_each(|(&keyspace, &(added, removed))| self.check_growth(keyspace, added, removed))
    }

    /// Whether a keyspace has reached one of its limits.
    fn is_full(&self, keyspace: KeyspaceId) -> bool {
        let routes = self.context.routes.borrow();
        let usage = || routes.usage.get(&keyspace).copied().unwrap_or_default();
        routes.table.limits().get(&keyspace).is_some_and(|limits| limits.over_limit(usage()).is_some())
            && !self.principal.is_job()
    }

    /// Checks that a keyspace may replace `removed` by `added`.
    pub(super) fn check_growth(
        &self,
        keyspace: KeyspaceId,
        added: Usage,
        removed: Usage,
    ) -> Result<(), Error> {
        let routes = self.context.routes.borrow().clone();
        let Some(limits) = routes.table.limits().get(&keyspace) else { return Ok(()) };
        let usage = routes.usage.get(&keyspace).copied().unwrap_or_default();
        for (unit, max, used, growth) in [
            ("keys", limits.keys_max, usage.keys, added.keys.saturating_sub(removed.keys)),
            ("bytes", limits.bytes_max, usage.bytes, added.bytes.saturating_sub(removed.bytes)),
        ] {
            if let Some(max) = max.filter(|&max| growth > 0 && used + growth > max) {
                let name = self.keyspace_name(keyspace);
                return Err(Error::over_limit(format!(
                    "the keyspace {name} would exceed its quota: it has {used} {unit} and would get {growth} more, the limit is {max}"
                )));
            }
        }
        Ok(())
    }

    /// The current usage of some keys.
    async fn read_usage(&self, keys: &[&EncodedKey], request: &RequestContext) -> Result<Usage, Error> {
        let mut usage = Usage::default();
        for keys in keys.chunks(READ_BATCH_KEYS) {
            let gets = keys.iter().map(|&key| KeyOp::Get { key: key.clone(), at: None }).collect();
            for (key, reply) in keys.iter().zip(self.execute_settled(gets, request).await) {
                if let KeyResult::Value(found) = reply.result? {
                    usage += usage_of(key, found.as_ref().map(|found| &found.value));
                }
            }
        }
        Ok(usage)
    }

    /// Checks a put of a value, or a change of the existing one, if its keyspace is full.
    pub(crate) async fn check_put_quota(
        &self,
        key: &EncodedKey,
        (value, change): (Option<&Bytes>, Option<&Change>),
        request: &RequestContext,
    ) -> Result<(), Error> {
        if !self.is_full(key.keyspace()) {
            return Ok(());
        }
        let old = Box::pin(self.read_usage(&[key], request)).await?;
        let new = match change {
            Some(change) => {
                Usage { keys: 1, bytes: old.bytes.max(key.as_bytes().len() as u64) + change.bytes() as u64 }
            }
            None => usage_of(key, value),
        };
        self.check_growth(key.keyspace(), new, old)
    }

    /// Returns a reply for each operation that a full keyspace refuses, and none for the others.
    pub(super) async fn refuse_over_quota(
        &self,
        ops: &[KeyOp],
        request: &RequestContext,
    ) -> Vec<Option<OpReply>> {
        if !ops.iter().any(|op| op.is_write() && self.is_full(op.key().keyspace())) {
            return vec![None; ops.len()];
        }
        let checks = ops.iter().map(|op| async move {
            let KeyOp::Write(write) = op else { return None };
            if !write.is_put() {
                return None;
            }
            let checked =
                self.check_put_quota(&write.key, (write.value.as_ref(), write.change.as_ref()), request);
            checked.await.err().map(|error| OpReply { result: Err(error), forwarded: false })
        });
        join_all(checks).await
    }

    /// Checks all writes of a transaction together, before its commit.
    pub(crate) async fn check_commit_quota(
        &self,
        core: &Coordinator,
        request: &RequestContext,
    ) -> Result<(), Error> {
        let table = self.context.routing_table();
        if table.limits().is_empty() {
            return Ok(());
        }
        let first_key = |keyspace| EncodedKey::from_parts(keyspace, b"");
        let written_from = |start| {
            let [start, end] = [start, KeyspaceId::INTERNAL].map(first_key);
            core.own_in(&start, &end).next().map(|(key, _)| key.keyspace())
        };
        let written =
            std::iter::successors(written_from(KeyspaceId(0)), |last| written_from(KeyspaceId(last.0 + 1)));
        let limited: Vec<KeyspaceId> =
            written.filter(|keyspace| table.limits().contains_key(keyspace)).collect();
        for keyspace in limited {
            let [start, end] = [keyspace, KeyspaceId(keyspace.0 + 1)].map(first_key);
            let (mut keys, mut added) = (Vec::new(), Usage::default());
            for (key, value) in core.own_in(&start, &end) {
                keys.push(key);
                added += usage_of(key, value.as_ref());
            }
            // The existing values are read only if the writes would not fit as new keys.
            if self.check_growth(keyspace, added, Usage::default()).is_err() {
                let removed = Box::pin(self.read_usage(&keys, request)).await?;
                self.check_growth(keyspace, added, removed)?;
            }
        }
        Ok(())
    }
}
