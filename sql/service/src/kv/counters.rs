//! The counters of sequences and OIDs.

use super::reader::{Reader, read_key};
use super::store::Source;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::time::Duration;
use tokio::time::timeout;
use trandb_cluster::change::{Change, Increment};
use trandb_cluster::command::{Condition, WriteOutcome};
use trandb_sql::Result;
use trandb_sql::budget::check_cancelled;
use trandb_sql::kv::SnapshotReader;
use trandb_sql::kv::{Counters, GuardedAdd, counter_value, repeat_if_unknown};
use trandb_sql::store::{CATALOG, ReadScope};

/// How often a guarded addition is tried while other nodes change the counter.
const ATTEMPTS_MAX: usize = 4;

/// After this time it counts as failed. If it still takes effect, it leaves a gap.
const GUARDED_ADD_MAX: Duration = Duration::from_secs(5);

/// How long the leader of a counter may take to answer. The caller then uses the counter itself.
const LEADER_WAIT_MAX: Duration = Duration::from_secs(1);

/// Precedes a request for a sequence, which travels like a plan fragment. No MessagePack value begins with it.
pub(crate) const SEQUENCE_REQUEST: &[u8] = &[0xc1];

impl Source {
    /// The guard is read between the counter's read and its conditional write. So the addition cannot follow a write to the counter that
    /// follows a change of the guard.
    async fn compare_and_add(&self, add: GuardedAdd) -> Result<Option<i64>> {
        for _ in 0..ATTEMPTS_MAX {
            let Some(found) = read_key(self, CATALOG, &add.key, None).await? else { break };
            let before = counter_value(Some(&found.value[..]))?;
            let Some(sum) = add.sum(before, self.number(add.guard.0.clone()).await?) else { break };

            let (value, condition) = (Some(sum.to_string().into()), Condition::Version(found.version));
            let write = self.single_write(CATALOG, add.key.clone(), value, condition)?;
            if let WriteOutcome::Done { .. } = self.write_autocommit(write).await? {
                return Ok(Some(sum));
            }
        }
        Ok(None)
    }

    /// An attempt fails only if another one has raised the counter, so it soon is high enough.
    async fn compare_and_raise(&self, key: Bytes, to: i64) -> Result<()> {
        loop {
            let condition = match read_key(self, CATALOG, &key, None).await? {
                Some(found) if counter_value(Some(&found.value[..]))? >= to => return Ok(()),
                Some(found) => Condition::Version(found.version),
                None => Condition::Absent,
            };
            let write = self.single_write(CATALOG, key.clone(), Some(to.to_string().into()), condition)?;
            if let WriteOutcome::Done { .. } = self.write_autocommit(write).await? {
                return Ok(());
            }
            check_cancelled()?;
        }
    }
}

#[warn(clippy::missing_trait_methods)]
impl Counters for Source {
    fn counters_id(&self) -> Option<u32> {
        self.backend.keyspace(Some(CATALOG)).ok().map(|keyspace| keyspace.0)
    }

    fn add(&self, key: Bytes, by: i64) -> BoxFuture<'static, Result<i64>> {
        let source = self.clone();
        Box::pin(async move { source.write(key, None, Some(Change::Increment(Increment { by }))).await })
    }

    fn set(&self, key: Bytes, to: i64) -> BoxFuture<'static, Result<()>> {
        let source = self.clone();
        Box::pin(async move { source.write(key, Some(to.to_string().into()), None).await.map(drop) })
    }

    fn raise(&self, key: Bytes, to: i64) -> BoxFuture<'_, Result<()>> {
        Box::pin(repeat_if_unknown(move || self.compare_and_raise(key.clone(), to)))
    }

    fn number(&self, key: Bytes) -> BoxFuture<'static, Result<i64>> {
        let mut store = Reader::new(self.clone(), ReadScope::Key, None);
        Box::pin(async move { counter_value(store.get(CATALOG, &key).await?.as_deref()) })
    }

    fn add_guarded(&self, add: GuardedAdd) -> BoxFuture<'static, Option<i64>> {
        let source = self.clone();
        let task = tokio::spawn(async move { timeout(GUARDED_ADD_MAX, source.compare_and_add(add)).await });
        Box::pin(async move { task.await.ok()?.ok()?.ok()? })
    }

    fn call_counter_leader(
        &self,
        key: &Bytes,
        request: &dyn Fn() -> Bytes,
    ) -> Option<BoxFuture<'static, Option<Bytes>>> {
        let leader =
            self.backend.leader_of_key(CATALOG, key).filter(|leader| *leader != self.backend.node())?;
        let request = [SEQUENCE_REQUEST, &request()[..]].concat().into();
        let answer = self.backend.fragment(leader, request, self.user.context(LEADER_WAIT_MAX));
        Some(Box::pin(async move { answer.await.ok() }))
    }
}
