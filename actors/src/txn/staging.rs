//! The parts of a spilled transaction's commit: opens their partitions, reads them from its files, and waits until they are installed.
//! [`Commit::staged`] has the protocol.

use super::Staging;
use super::locks::Locks;
use super::spill::read_spilled;
use crate::kv::{Growth, no_map};
use futures_util::future::join_all;
use futures_util::stream;
use futures_util::stream::{BoxStream, StreamExt};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_backend::{RequestContext, wait_for_memory};
use trandb_cluster::limits::TXN_STAGED_LEASE_MS;
use trandb_cluster::table::RoutingTable;
use trandb_cluster::txn::commit::RETRY_MAX;
use trandb_cluster::txn::{
    Commit, Conflict, Coordinator, Effects, KeyLock, KeyLockRequest, LockMode, SPILL_PAGE_BYTES, TxnApplied,
    TxnStep, WhenBusy,
};
use trandb_cluster::{EncodedKey, Error, ErrorCode, PartitionId, Timestamp, TxnId};
use trandb_memory::RESERVE_BYTES;

/// The keys and bytes that are read and sent to the partitions at a time.
const ROUND_KEYS_MAX: usize = 16_384;
const ROUND_BYTES_MAX: usize = 4 * SPILL_PAGE_BYTES;

/// How long opening may take. Nothing renews the anchor's lease meanwhile.
const OPEN_MAX: Duration = Duration::from_millis(TXN_STAGED_LEASE_MS * 2 / 3);

/// The pause between two attempts to open a partition that is being split or merged, and between two checks for installed parts.
const POLL: Duration = Duration::from_millis(100);

/// How long eviction may take to free memory for the values of pinned keyspaces.
const EVICTION_MAX: Duration = Duration::from_secs(3);

/// One step of the wait for another spilled commit.
const TURN_WAIT_MS: u64 = 1_000;

/// The parts of one round.
pub(super) type Parts = BTreeMap<PartitionId, Vec<Effects>>;

/// All rounds. An error ends them.
pub(super) type Rounds<'a> = BoxStream<'a, Result<Parts, Error>>;

fn request() -> RequestContext {
    RequestContext::until(Instant::now() + RETRY_MAX)
}

/// The partitions that stage a transaction's parts.
pub(super) struct Opened {
    pub(super) anchor: PartitionId,
    pub(super) partitions: BTreeSet<PartitionId>,
    /// The table that assigns the keys to them.
    table: Arc<RoutingTable>,
    /// Why not all could be opened. It is the first round, so the commit aborts and releases them.
    pub(super) failure: Option<Error>,
}

/// The position of [`Staging::staged_rounds`].
struct Cursor {
    start: Option<EncodedKey>,
    is_done: bool,
    growth: Growth,
    /// The memory that its puts to pinned keyspaces will take.
    pinned_bytes: u64,
}

impl<'a> Staging<'a> {
    /// Lets the spilled commits of a keyspace take turns, because their spans would block each other. The turn is the lock of the empty
    /// key. It only avoids a conflict, so the commit goes on after an error.
    async fn await_staging_turn(self, core: &Coordinator) {
        let mut written = core.spilled_extents();
        written.retain(|_, (_, has_writes)| *has_writes);
        for keyspace in written.into_keys() {
            let key = EncodedKey::from_parts(keyspace, b"");
            let lock = KeyLock::new(key, LockMode::Exclusive, None);
            while self.context.routes.borrow().table.has_keyspace(keyspace) {
                let when_busy = WhenBusy::Wait { ms: TURN_WAIT_MS, is_resumed: false };
                let (txn, floor, keys) = (core.txn(), core.checks_at(), vec![lock.clone()]);
                let wanted = KeyLockRequest { txn, floor, keys, when_busy, condition: None };
                if !Locks::of(self.kv)
                    .lock_keys(wanted, &request())
                    .await
                    .is_ok_and(|reply| reply.has_timed_out)
                {
                    break;
                }
            }
        }
    }

    /// Opens the anchor, and then all partitions that may hold a spilled key.
    ///
    /// # Errors
    /// Only if no partition was asked. A later error is [`Opened::failure`].
    pub(super) async fn open_staging(self, core: &Coordinator) -> Result<Opened, Error> {
        self.await_staging_turn(core).await;
        let (txn, extents) = (core.txn(), core.spilled_extents());
        let request = RequestContext::until(Instant::now() + OPEN_MAX);
        let (mut anchor, mut partitions) = (None, BTreeSet::new());
        loop {
            let table = self.context.routing_table();
            let map = table.map();
            let spans = extents.iter().filter(|(keyspace, _)| table.has_keyspace(**keyspace));
            let needed: BTreeSet<PartitionId> = spans
                .flat_map(|(_, (span, _))| map.partitions_in(&span.first, &span.last.successor()))
                .collect();
            let (decider, missing) = match anchor {
                Some(anchor) if needed.is_subset(&partitions) => {
                    return Ok(Opened { anchor, partitions, table, failure: None });
                }
                Some(anchor) => (anchor, needed.difference(&partitions).copied().collect()),
                None => {
                    // A keyspace's own partitions are removed with it, but the other keyspaces would still need the decision.
                    let first = needed.iter().copied().chain(map.shared()).find(|&partition| {
                        !map.is_owned(partition) && map.removable_group_of(partition).is_none()
                    });
                    let first = first.ok_or_else(no_map)?;
                    (first, vec![first])
                }
            };

            let step = Arc::new(Commit::opening(txn, decider));
            let responses = join_all(
                missing.iter().map(|&partition| self.kv.txn_step(partition, step.clone(), &request)),
            )
            .await;
            let (mut has_moved, mut failure) = (false, None);
            for (partition, response) in missing.into_iter().zip(responses) {
                let error = match response {
                    Ok(TxnApplied::Refused(Conflict::Moved)) if Instant::now() + POLL < request.deadline => {
                        has_moved = true;
                        continue;
                    }
                    Ok(TxnApplied::Prepared) => None,
                    Ok(TxnApplied::Refused(conflict)) => Some(Error::from(&conflict)),
                    Ok(TxnApplied::Aborted(why)) => Some(Error::decoded(ErrorCode::Conflict, why)),
                    Ok(_) => Some(Error::unexpected_response()),
                    Err(error) => Some(error),
                };
                // A partition that has not answered may be open too.
                partitions.insert(partition);
                (anchor, failure) = (Some(decider), failure.or(error));
            }
            if failure.is_some() {
                return Ok(Opened { anchor: decider, partitions, table, failure });
            }
            if has_moved {
                sleep(POLL).await;
            }
        }
    }

    /// Reads a transaction's spilled keys in order. A round uses at most `spill_bytes` of memory, and waits for capacity at its partitions.
    pub(super) fn staged_rounds(
        self,
        core: &'a Coordinator,
        opened: &'a Opened,
        spill_bytes: usize,
    ) -> Rounds<'a> {
        if let Some(error) = &opened.failure {
            return stream::iter([Err(error.clone())]).boxed();
        }
        let bytes_max = ROUND_BYTES_MAX.min(spill_bytes / 8);
        let cursor = Cursor { start: None, is_done: false, growth: Growth::default(), pinned_bytes: 0 };
        let next = move |mut cursor: Cursor| async move {
            if cursor.is_done {
                return self.kv.check_total_growth(&cursor.growth).map(|()| None);
            }
            let read = core.commit_read(cursor.start.take(), ROUND_KEYS_MAX, bytes_max);
            let page = read_spilled(&self.context.disk, read).await?;
            (cursor.start, cursor.is_done) =
                (page.cut.as_ref().map(EncodedKey::successor), page.cut.is_none());

            let Opened { table, partitions, .. } = opened;
            let mut known = None;
            let parts = core.staged_parts(page, |key| {
                let keyspace = key.home().keyspace();
                let exists = known.replace(keyspace) == Some(keyspace) || table.has_keyspace(keyspace);
                table.map().partition_of(key).filter(|partition| exists && partitions.contains(partition))
            });
            let parts = parts.ok_or_else(|| Error::from(&Conflict::Dropped))?;
            for of_partition in parts.values() {
                for part in of_partition {
                    self.admit_part(part, &mut cursor.growth).await?;
                    self.admit_pinned(part, table, &mut cursor.pinned_bytes).await?;
                }
            }
            Ok(Some((parts, cursor)))
        };
        stream::try_unfold(cursor, next).boxed()
    }

    async fn admit_part(self, part: &Effects, growth: &mut Growth) -> Result<(), Error> {
        self.kv.add_growth(growth, &part.writes, &request()).await?;
        match part.writes.iter().find(|write| write.adds_data()) {
            Some(put) => self.kv.admit(&put.key, part.weight(), true, &request()).await,
            None => Ok(()),
        }
    }

    /// Staged parts leave memory, but installed values of pinned keyspaces do not. So all of those must fit before the decision.
    async fn admit_pinned(self, part: &Effects, table: &RoutingTable, total: &mut u64) -> Result<(), Error> {
        let context = self.context;
        let settings = context.live.get().clone();
        let config = &settings.memory;
        if config.pinned_keyspaces.is_empty() {
            return Ok(());
        }
        let puts = part.writes.iter().filter(|write| write.value.is_some());
        let mut bytes = 0;
        for puts in Vec::from_iter(puts).chunk_by(|one, next| one.key.keyspace() == next.key.keyspace()) {
            if table.keyspace_name(puts[0].key.keyspace()).is_some_and(|name| config.pins(name)) {
                bytes += puts.iter().map(|put| put.weight() as u64).sum::<u64>();
            }
        }
        if bytes == 0 {
            return Ok(());
        }

        *total += bytes;
        let needed = *total + RESERVE_BYTES;
        wait_for_memory(Instant::now() + EVICTION_MAX, || {
            context.budgets.headroom.take(needed, context.time.now())
        })
        .await
    }

    /// Waits until a commit's parts are installed, so that its client's next statement need not. Their leaders finish without this.
    pub(super) async fn await_installation(self, txn: TxnId, at: Timestamp, opened: &Opened) {
        let step = Arc::new(TxnStep::Resolve { txn, committed: Some(at) });
        for &partition in &opened.partitions {
            while self.kv.txn_step(partition, step.clone(), &request()).await == Ok(TxnApplied::ResolvedPart)
            {
                sleep(POLL).await;
            }
        }
    }
}
