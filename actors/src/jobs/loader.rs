//! Loads data into hidden keyspaces, and then publishes them all at once. A job that does not get that far leaves nothing behind.
//!
//! Writes are not transactional, and are repeated when their outcome is unknown. Each has a deadline that its partition checks, so after
//! [`Loader::settle`] no earlier write can arrive.
//!
//! The attempts of a restore share their keyspaces. Its deadlines therefore count from a timestamp after which the system group has confirmed
//! the attempt, so that the writes of a superseded one end within a lease of the takeover.

use super::run::{PAUSE, RETRY_TIMEOUT, Run, is_transient, request};
use crate::admin::KeyspaceAdmin;
use crate::kv::{Ingestion, may_repeat_ingest};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::time::{Instant, sleep};
use trandb_cluster::access::{Access, is_sql_keyspace};
use trandb_cluster::command::{Condition, Write, WriteOutcome};
use trandb_cluster::history::KeyVersion;
use trandb_cluster::ingest::{BatchBuilder, SortedBatch};
use trandb_cluster::jobs::{Following, JobStep, Publication, staged_prefix};
use trandb_cluster::keyspace::{NewKeyspace, STAGED_TABLE_SUFFIX};
use trandb_cluster::regions::Policy;
use trandb_cluster::settings::Settings;
use trandb_cluster::times::Lifetime;
use trandb_cluster::wire::{KeyOp, KeyResult};
use trandb_cluster::{EncodedKey, Error, ErrorCode, KeyspaceId, Timestamp};

/// Keyspaces that one log entry creates.
const KEYSPACES_PER_ENTRY: usize = 64;

/// Writes that are sent together.
const WRITES_PER_REQUEST: usize = 4096;

/// Sorted batches are sent together until they reach this total size or this count.
const INGEST_REQUEST_MAX: (usize, usize) = (2 << 20, 256);

/// How long after it is sent a write may still be applied.
const WRITE_LEASE_MS: u64 = 5000;

/// How long a confirmation of the attempt is used for new writes.
const CONFIRMED_MS: u64 = 1000;

/// See the module.
pub(super) struct Loader<'a> {
    run: &'a Run,
    /// The staged keyspace for each one of the source.
    pub(super) targets: BTreeMap<KeyspaceId, KeyspaceId>,
    /// The staged and the final names.
    names: Vec<(String, String)>,
    /// The latest deadline of a write whose outcome is unknown.
    unsettled: AtomicU64,
    /// A timestamp after which this attempt was still the current one. None if no other attempt uses the keyspaces.
    confirmed: Option<AtomicU64>,
    /// The cluster settings that are published with the keyspaces.
    pub(super) settings: Option<Settings>,
    /// The placement policies that are published with them.
    policies: BTreeMap<Option<KeyspaceId>, Policy>,
}

impl<'a> Loader<'a> {
    /// Creates hidden keyspaces with these definitions, by their numbers at the source.
    pub(super) async fn stage(
        run: &'a Run,
        keyspaces: BTreeMap<KeyspaceId, NewKeyspace>,
    ) -> Result<Self, Error> {
        Self::stage_as(run, keyspaces, run.attempt.number).await
    }

    /// The same for keyspaces that the attempts from `staged_by` on share.
    pub(super) async fn stage_shared(
        run: &'a Run,
        keyspaces: BTreeMap<KeyspaceId, NewKeyspace>,
        staged_by: u32,
    ) -> Result<Self, Error> {
        let mut loader = Self::stage_as(run, keyspaces, staged_by).await?;
        loader.confirmed = Some(AtomicU64::new(0));
        if staged_by != run.attempt.number {
            loader.unsettled = AtomicU64::new(run.now().await?.plus_millis(WRITE_LEASE_MS).0);
        }
        Ok(loader)
    }

    async fn stage_as(
        run: &'a Run,
        keyspaces: BTreeMap<KeyspaceId, NewKeyspace>,
        attempt: u32,
    ) -> Result<Self, Error> {
        let prefix = format!("{}{attempt}.", staged_prefix(run.attempt.job));
        let mut loader = Self {
            run,
            targets: BTreeMap::new(),
            names: Vec::new(),
            unsettled: AtomicU64::new(0),
            confirmed: None,
            settings: None,
            policies: BTreeMap::new(),
        };
        let keyspaces: Vec<_> = keyspaces.into_iter().collect();
        for chunk in keyspaces.chunks(KEYSPACES_PER_ENTRY) {
            chunk.iter().try_for_each(|(_, new)| KeyspaceAdmin::of(&run.kv).can_audit(&new.settings))?;
            let before = run.context.system();
            let hidden = |(source, new): &(KeyspaceId, NewKeyspace)| {
                let mut name = format!("{prefix}{}", source.0);
                // An attempt from before cluster version 9 has the plain name.
                if new.placement.is_ordered()
                    && is_sql_keyspace(&new.name)
                    && !before.keyspaces.contains_key(&name)
                {
                    name.push_str(STAGED_TABLE_SUFFIX);
                }
                NewKeyspace { name, ..new.clone() }
            };
            let state = run.step(JobStep::Stage(chunk.iter().map(hidden).collect())).await?;
            for entry @ (source, new) in chunk {
                let name = hidden(entry).name;
                let id =
                    state.keyspaces.get(&name).ok_or_else(|| Error::condition_failed("the job has ended"))?;
                loader.targets.insert(*source, *id);
                loader.names.push((name, new.name.clone()));
            }
        }
        run.wait_for_propagation(run.context.system().epoch).await;
        Ok(loader)
    }

    /// Whether a keyspace of the source is loaded.
    pub(super) fn wants(&self, source: &KeyspaceId) -> bool {
        self.targets.contains_key(source)
    }

    /// Takes the source's placement policies for the loaded keyspaces. That of its cluster counts as one of [`Self::settings`].
    pub(super) fn adopt_policies(&mut self, policies: &BTreeMap<Option<KeyspaceId>, Policy>) {
        let adopted = policies.iter().filter_map(|(source, policy)| match source {
            Some(source) => Some((Some(*self.targets.get(source)?), policy.clone())),
            None => self.settings.is_some().then(|| (None, policy.clone())),
        });
        self.policies = adopted.collect();
    }

    /// Writes versions of distinct keys, with new timestamps and their original expiry. Those of other keyspaces are skipped.
    pub(super) async fn write(&self, versions: impl Iterator<Item = KeyVersion>) -> Result<(), Error> {
        let (plain, others): (Vec<_>, Vec<_>) =
            versions.partition(|version| version.value.is_some() && version.expires.is_none());
        self.ingest(plain).await?;

        let mut writes = others.into_iter().filter_map(|KeyVersion { key, value, expires, .. }| {
            let key = EncodedKey::from_parts(*self.targets.get(&key.keyspace())?, key.user_bytes());
            let lifetime = value.as_ref().map(|_| expires.map_or(Lifetime::Unlimited, Lifetime::Until));
            Some(Write { lifetime, ..Write::new(key, value, Condition::Any) })
        });
        loop {
            let batch: Vec<Write> = writes.by_ref().take(WRITES_PER_REQUEST).collect();
            if batch.is_empty() {
                return Ok(());
            }
            self.write_batch(batch).await?;
        }
    }

    /// Writes values without an expiry in sorted batches.
    async fn ingest(&self, mut versions: Vec<KeyVersion>) -> Result<(), Error> {
        versions.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        let mut builder = BatchBuilder::default();
        for KeyVersion { key, value, .. } in versions {
            if let (Some(&target), Some(value)) = (self.targets.get(&key.keyspace()), value) {
                builder.add(target, key.user_bytes(), &value, false)?;
            }
        }

        let (mut together, mut bytes) = (Vec::new(), 0);
        let mut batches = builder.finish()?.into_iter();
        while let Some(batch) = batches.next() {
            bytes += batch.weight();
            together.push(batch);
            if bytes >= INGEST_REQUEST_MAX.0 || together.len() == INGEST_REQUEST_MAX.1 || batches.len() == 0 {
                self.ingest_batches(std::mem::take(&mut together)).await?;
                bytes = 0;
            }
        }
        Ok(())
    }

    async fn ingest_batches(&self, batches: Vec<SortedBatch>) -> Result<(), Error> {
        let (kv, until) = (&self.run.kv, Instant::now() + RETRY_TIMEOUT);
        let mut ingestion = Ingestion::new(batches, self.run.now().await?);
        loop {
            let mut result = kv.route_ingest(&mut ingestion, &request()).await;
            if result.is_ok() {
                let before = self.lease_start(self.run.now().await?).await?.plus_millis(WRITE_LEASE_MS);
                result = kv.send_ingest(&mut ingestion, before, &request()).await;
                if result.as_ref().is_err_and(|error| error.code == ErrorCode::Unknown) {
                    self.unsettled.fetch_max(before.0, Ordering::Relaxed);
                }
            }
            match result {
                Err(error) if may_repeat_ingest(&error) && Instant::now() < until => sleep(PAUSE).await,
                result => return result,
            }
        }
    }

    async fn write_batch(&self, mut pending: Vec<Write>) -> Result<(), Error> {
        let until = Instant::now() + RETRY_TIMEOUT;
        loop {
            let now = self.run.now().await?;
            let before = self.lease_start(now).await?.plus_millis(WRITE_LEASE_MS);
            let ops = pending.iter().map(|write| match write.lifetime {
                Some(Lifetime::Until(expires)) if expires <= now => {
                    Write { before: Some(before), ..Write::new(write.key.clone(), None, Condition::Any) }
                }
                _ => Write { before: Some(before), ..write.clone() },
            });
            let replies = self.run.kv.execute_settled(ops.map(KeyOp::Write).collect(), &request()).await;

            for (write, reply) in std::mem::take(&mut pending).into_iter().zip(replies) {
                match reply.result {
                    Ok(KeyResult::Write(WriteOutcome::Done { .. })) => {}
                    Ok(other) => {
                        return Err(Error::internal(format!(
                            "a write of the load was not applied: {other:?}"
                        )));
                    }
                    Err(error)
                        if (is_transient(&error) || error.code == ErrorCode::ConditionFailed)
                            && Instant::now() < until =>
                    {
                        if error.code == ErrorCode::Unknown {
                            self.unsettled.fetch_max(before.0, Ordering::Relaxed);
                        }
                        pending.push(write);
                    }
                    Err(error) => return Err(error),
                }
            }
            if pending.is_empty() {
                return Ok(());
            }
            sleep(PAUSE).await;
        }
    }

    /// See the module.
    async fn lease_start(&self, now: Timestamp) -> Result<Timestamp, Error> {
        let Some(confirmed) = &self.confirmed else { return Ok(now) };
        let last = Timestamp(confirmed.load(Ordering::Relaxed));
        if now < last.plus_millis(CONFIRMED_MS) {
            return Ok(last);
        }
        // This step changes nothing, and is refused after a takeover.
        self.run.step(JobStep::Stage(Vec::new())).await?;
        confirmed.fetch_max(now.0, Ordering::Relaxed);
        Ok(now)
    }

    /// Waits until no earlier write can be applied any more. Keys can then be written again.
    pub(super) async fn settle(&self) -> Result<(), Error> {
        let deadline = Timestamp(self.unsettled.load(Ordering::Relaxed));
        while deadline > Timestamp::ZERO && self.run.now().await? <= deadline {
            sleep(PAUSE).await;
        }
        self.unsettled.store(0, Ordering::Relaxed);
        Ok(())
    }

    /// Gives the keyspaces their final names. See [`Publication`].
    pub(super) async fn publish(
        self,
        access: Option<Access>,
        following: Option<Following>,
    ) -> Result<(), Error> {
        self.settle().await?;
        let state = self
            .run
            .step(JobStep::Publish(Box::new(Publication {
                names: self.names,
                access,
                following,
                settings: self.settings,
                policies: self.policies,
            })))
            .await?;
        self.run.wait_for_propagation(state.epoch).await;
        Ok(())
    }
}
