//! Sequences. They are not transactional: a value is never returned twice, and an unused one is lost.
//!
//! The state of a sequence is a counter in the catalog's keyspace: the distance of the next value from [`Sequence::origin`]. A node takes single
//! values from it, and blocks of values while the sequence is busy ([`cache`]). So some are skipped when a node crashes. After a pause and before
//! it stops, a node returns its unused values unless another node has allocated later ones.
//!
//! Values rise in real time, which is called strict order: all nodes draw from the cache of the counter's leader ([`remote`]), and a statement
//! with many rows takes its values together ([`reserve`]). With `CACHE` above 1, each node draws from its own cache instead.
//!
//! `setval` raises the sequence's generation and expires the catalog copies of all nodes. A node uses a block only while its copy of the
//! generation is valid, like that of the catalog, and renews both together ([`renewal`]).

mod cache;
mod numbers;
mod remote;
mod renewal;
mod reserve;
mod session_values;

pub use renewal::{CHANGES, Renewal};
pub use session_values::SessionSequences;

use crate::kv::{Database, GuardedAdd};
use crate::row_ids::RowIds;
use bytes::Bytes;
use cache::{BLOCKS_FROM, Block, Cache, Draw, Grant, Step};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Either, select};
use numbers::{length, number_at, value_before, within};
use remote::{Request, Response, request_from_leader};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use trandb_sql_catalog::definitions::{Catalog, Object, ObjectId, Sequence, TEMPORARY};
use trandb_sql_catalog::privileges::Privileges;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

/// How long a session waits for the allocations of others, before it makes its own beside them.
const QUEUE_MICROS_MAX: u64 = 1_000_000;

/// The tables by which a database is judged to be spread.
const SAMPLED_TABLES_MAX: usize = 64;

/// The prefix of all keys of a sequence, and the key of its first counter.
pub fn key_of(id: ObjectId) -> Bytes {
    format!("sequence/{id}/").into()
}

fn counter_key(sequence: &Sequence) -> Bytes {
    match sequence.counter {
        0 => key_of(sequence.id),
        counter => format!("sequence/{}/{counter}", sequence.id).into(),
    }
}

/// Holds the value that the counter has while `is_called` is false.
fn uncalled_key(sequence: &Sequence) -> Bytes {
    format!("sequence/{}/uncalled/{}", sequence.id, sequence.counter).into()
}

/// Grows with each call of `setval`.
pub fn generation_key(sequence: &Sequence) -> Bytes {
    format!("sequence/{}/generation", sequence.id).into()
}

/// As in PostgreSQL, `CACHE` above 1 gives up the order between sessions. A temporary sequence has only one session.
fn is_strict(sequence: &Sequence) -> bool {
    sequence.cache == 1 && sequence.schema != TEMPORARY
}

/// Whether the statements of one session may be forwarded to several nodes.
fn is_spread(catalog: &Catalog, database: &dyn Database) -> bool {
    let tables = catalog.permanent_tables().take(SAMPLED_TABLES_MAX);
    database.are_leaders_spread(&mut tables.map(|table| &*table.rows.keyspace))
}

/// The current position of a sequence.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Position {
    /// No node has returned a later value. Exact unless other nodes hold blocks of their own.
    pub last_value: i64,
    /// False if `last_value` is the next value.
    pub is_called: bool,
    /// The counter, which includes all blocks.
    counter: i64,
}

impl Position {
    /// The origin with which `after` continues past all values allocated from `before`, whose position this is.
    pub fn origin_for(self, before: &Sequence, after: &Sequence) -> i128 {
        let next = i128::from(before.origin()) + i128::from(self.counter);
        let next = if self.is_called {
            i128::from(value_before(before, next)) + i128::from(after.increment)
        } else {
            next
        };
        next - i128::from(self.counter)
    }
}

/// The values that a node holds.
#[derive(Default)]
pub struct Sequences {
    caches: Mutex<BTreeMap<ObjectId, Cache>>,
    /// The [set of counters](crate::kv::Counters::counters_id) that the caches are from. It changes under their lock.
    counters_id: AtomicU32,
    /// The value of [`CHANGES`] in the last renewal.
    changes: Mutex<Option<i64>>,
    pub row_ids: RowIds,
}

impl Sequences {
    fn caches(&self) -> MutexGuard<'_, BTreeMap<ObjectId, Cache>> {
        self.caches.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Discards the values that came from counters which have been replaced since.
    fn follow_counters(&self, database: &dyn Database) {
        let Some(id) = database.counters_id() else { return };
        if id != self.counters_id.load(Ordering::Acquire) {
            let mut caches = self.caches();
            if self.counters_id.swap(id, Ordering::AcqRel) != id {
                caches.clear();
                *self.changes.lock().unwrap_or_else(PoisonError::into_inner) = None;
            }
        }
    }

    /// Works on the cache of this definition of a sequence, if the node has one.
    fn with_cache<T>(&self, sequence: &Sequence, work: impl FnOnce(&mut Cache) -> Option<T>) -> Option<T> {
        self.caches().get_mut(&sequence.id).filter(|cache| cache.version.0 == sequence.changed).and_then(work)
    }

    /// `nextval`. `expected` is the number of rows that still need their defaults, this one included, if that is known.
    pub(crate) async fn draw(
        &self,
        sequence: &Arc<Sequence>,
        expected: usize,
        session_values: &mut SessionSequences,
        catalog: &Catalog,
        database: &dyn Database,
    ) -> Result<i64> {
        if let Some(spare) = session_values.take_spare(sequence.id, catalog.version) {
            return Ok(spare);
        }
        let position = if let Some(position) = session_values.take_reserved(sequence) {
            position
        } else if database.is_forwarded() || is_strict(sequence) && database.is_distributed() {
            session_values.has_used_other_nodes = true;
            let last = session_values.last_of(sequence.id);
            let reserve = session_values.reserve(sequence);
            let (unused, count) = (reserve.unused.take(), reserve.wanted(expected));
            let request = match is_strict(sequence) {
                true => Request::Draw { unused, count },
                false => Request::DrawForSession { unused, count, last },
            };
            // Values from the blocks of several nodes would rise within the session only if those blocks were discarded.
            reserve.is_from_leader = is_strict(sequence) || is_spread(catalog, database);
            let grant = Box::pin(self.grant(sequence, request, reserve.is_from_leader, database)).await?;
            reserve.refill(grant)
        } else {
            if let Some(last) =
                session_values.last_of(sequence.id).filter(|_| session_values.has_used_other_nodes)
            {
                self.skip_past(sequence, last);
            }
            return self.next(sequence, expected, database).await;
        };
        within(sequence, number_at(sequence, position))
    }

    /// Gives back the values that a session's statement has taken and not used. None if there are none.
    pub fn end_statement<'f>(
        &'f self,
        session_values: &mut SessionSequences,
        database: &'f dyn Database,
    ) -> Option<BoxFuture<'f, ()>> {
        let unused = session_values.take_unused();
        if unused.is_empty() {
            return None;
        }
        Some(Box::pin(async move {
            for reserve in unused {
                if let Some(grant) = reserve.unused {
                    // A failure leaves a gap.
                    let request = Request::GiveBack(grant);
                    self.request(&reserve.sequence, request, reserve.is_from_leader, database).await.ok();
                }
            }
        }))
    }

    /// This node's next value, for a statement that expects to need `wanted` values, this one included.
    ///
    /// # Errors
    /// `2200H` at the end of a sequence that does not cycle, and database errors.
    pub async fn next(&self, sequence: &Sequence, wanted: usize, database: &dyn Database) -> Result<i64> {
        let grant = self.take(sequence, Draw { wanted, ..Draw::default() }, database).await?;
        within(sequence, number_at(sequence, grant.block.next))
    }

    /// Takes a value from this node's cache.
    async fn take(&self, sequence: &Sequence, mut draw: Draw, database: &dyn Database) -> Result<Grant> {
        self.follow_counters(database);
        let (epoch, mut generation, mut _turn) = (database.catalog_epoch(), None, None);
        let count = if draw.takes_all { draw.wanted } else { 1 };
        let single = |next: i64| Grant { id: 0, block: Block { next, end: next + sequence.increment } };
        let grant = |cache: &mut Cache, first: i64| match count {
            ..2 => single(first),
            _ => cache.grant(database.random(), first, count),
        };
        loop {
            let step = {
                let mut caches = self.caches();
                let cache = caches.entry(sequence.id).or_insert_with(|| Cache::new(sequence));
                if cache.version.0 != sequence.changed {
                    *cache = Cache::new(sequence);
                }
                if let Some(generation) = generation {
                    cache.verify(generation, epoch);
                }
                match cache.step(sequence, draw, epoch) {
                    Step::Take(position) => {
                        let taken = grant(cache, position);
                        prefetch(cache, sequence, epoch.at_ms, database);
                        return Ok(taken);
                    }
                    step => step,
                }
            };

            match step {
                Step::Take(_) => unreachable!("it has returned above"),
                Step::Verify => generation = Some(database.number(generation_key(sequence)).await?),
                Step::ReadCounter => draw.counter = Some(database.number(counter_key(sequence)).await?),
                Step::Queue(queue) => {
                    if let Either::Left((turn, _)) =
                        select(queue.lock_owned(), database.sleep(QUEUE_MICROS_MAX)).await
                    {
                        _turn = Some(turn);
                    }
                    draw.has_queued = true;
                }
                Step::Wait(prefetch) => {
                    self.finish_prefetch(sequence, prefetch).await;
                    draw.waits += 1;
                }
                Step::Allocate(allocation) => {
                    let width = sequence.increment * allocation.count;
                    let end = database.allocate(counter_key(sequence), width).await?;
                    let block = Block { next: end - width, end };
                    let taken = self.with_cache(sequence, |cache| {
                        let first = cache.allocated(allocation, block);
                        Some(if allocation.count > 1 { grant(cache, first) } else { single(first) })
                    });
                    return Ok(taken.unwrap_or_else(|| single(block.next)));
                }
            }
        }
    }

    /// Discards this node's values up to one that a session has drawn on another node, so that the session does not see the sequence go back.
    fn skip_past(&self, sequence: &Sequence, number: i64) {
        let position = i64::try_from(i128::from(number) - i128::from(sequence.origin())).ok();
        if let Some(position) = position.filter(|_| !sequence.cycles) {
            self.with_cache(sequence, |cache| {
                cache.skip_past(position);
                Some(())
            });
        }
    }

    async fn finish_prefetch(&self, sequence: &Sequence, prefetch: cache::Prefetch) {
        let block = prefetch.clone().await;
        if let Some(cache) = self.caches().get_mut(&sequence.id) {
            cache.prefetched(&prefetch, block);
        }
    }

    /// Waits until this node's prefetch has moved the counter.
    async fn settle(&self, sequence: &Sequence) {
        if let Some(prefetch) = self.with_cache(sequence, |cache| cache.prefetch.clone()) {
            self.finish_prefetch(sequence, prefetch).await;
        }
    }

    /// Returns the unused values of idle sequences, and forgets those that have none.
    ///
    /// # Errors
    /// Database errors.
    pub async fn release_idle(&self, catalog: &Catalog, database: &dyn Database) -> Result<()> {
        let (now_ms, mut idle) = (database.catalog_epoch().at_ms, Vec::new());
        self.caches().retain(|id, cache| {
            let is_idle = cache.is_idle(now_ms);
            if is_idle && cache.has_values() && !cache.is_overtaken {
                idle.extend(catalog.sequence(*id));
            }
            !is_idle || cache.has_values()
        });
        for sequence in idle {
            self.release_locally(sequence, database).await?;
        }
        Ok(())
    }

    /// Returns the unused values of all sequences.
    ///
    /// # Errors
    /// Database errors.
    pub async fn release_all(&self, catalog: &Catalog, database: &dyn Database) -> Result<()> {
        let cached: Vec<ObjectId> = self.caches().keys().copied().collect();
        for id in cached {
            if let Some(sequence) = catalog.sequence(id) {
                self.release_locally(sequence, database).await?;
            }
        }
        Ok(())
    }

    /// Returns the unused values of this node and of the counter's leader.
    ///
    /// # Errors
    /// Database errors.
    pub async fn release(&self, sequence: &Sequence, database: &dyn Database) -> Result<()> {
        if is_strict(sequence) {
            request_from_leader(sequence, Request::Release, database).await;
        }
        self.release_locally(sequence, database).await
    }

    /// Moves the counter back to this node's first unused value, unless another node has allocated later ones.
    async fn release_locally(&self, sequence: &Sequence, database: &dyn Database) -> Result<()> {
        self.follow_counters(database);
        self.settle(sequence).await;
        if self.with_cache(sequence, |cache| cache.tail()).is_none() {
            return Ok(());
        }

        let counter = database.number(counter_key(sequence)).await?;
        let unused = self.with_cache(sequence, |cache| {
            cache.is_overtaken = true;
            Some((cache.version.1?, cache.take_tail(counter)?))
        });
        if let Some((generation, Block { next, end })) = unused {
            // If this fails, the values are lost.
            let guard = (generation_key(sequence), generation);
            database
                .add_guarded(GuardedAdd {
                    key: counter_key(sequence),
                    by: next - end,
                    from: Some(end),
                    guard,
                })
                .await;
        }
        Ok(())
    }

    /// Makes a sequence continue after a value, or with it, on all nodes.
    ///
    /// # Errors
    /// `22003` for a value outside its range, and database errors.
    pub async fn set(
        &self,
        sequence: &Sequence,
        number: i64,
        is_called: bool,
        database: &dyn Database,
    ) -> Result<()> {
        if !(sequence.min..=sequence.max).contains(&number) {
            let message = format!(
                "setval: value {number} is out of bounds for sequence \"{}\" ({}..{})",
                sequence.name, sequence.min, sequence.max
            );
            return Err(SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, message));
        }
        let next = i128::from(number) + if is_called { i128::from(sequence.increment) } else { 0 };
        let counter = i64::try_from(next - i128::from(sequence.origin())).map_err(|_| {
            let message =
                format!("setval: value {number} is too far from the start of sequence \"{}\"", sequence.name);
            SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, message)
        })?;

        // A prefetch or a release that is in flight must not move the new counter.
        if length(sequence) >= BLOCKS_FROM {
            database.allocate(generation_key(sequence), 1).await?;
        }

        // In this order, a node that reads the new generation also allocates from the new counter.
        database.set(counter_key(sequence), counter).await?;
        database.set(uncalled_key(sequence), if is_called { i64::MIN } else { counter }).await?;
        database.allocate(generation_key(sequence), 1).await?;
        database.allocate(CHANGES.into(), 1).await?;
        self.caches().remove(&sequence.id);
        database.wait_for_nodes().await;
        Ok(())
    }

    /// Reads the position of a sequence.
    ///
    /// # Errors
    /// Database errors.
    pub async fn position(&self, sequence: &Sequence, database: &dyn Database) -> Result<Position> {
        if is_strict(sequence)
            && self.with_cache(sequence, |cache| cache.has_values().then_some(())).is_none()
            && let Some(Response::Position(position)) =
                request_from_leader(sequence, Request::Position, database).await
        {
            return Ok(position);
        }
        self.local_position(sequence, database).await
    }

    async fn local_position(&self, sequence: &Sequence, database: &dyn Database) -> Result<Position> {
        self.follow_counters(database);
        self.settle(sequence).await;
        let counter = database.number(counter_key(sequence)).await?;
        let next = i128::from(sequence.origin()) + i128::from(counter);
        if counter == database.number(uncalled_key(sequence)).await?
            && (i128::from(sequence.min)..=i128::from(sequence.max)).contains(&next)
        {
            return Ok(Position { last_value: next as i64, is_called: false, counter });
        }

        let held = self.with_cache(sequence, |cache| {
            Some((cache.version.1?, cache.tail().filter(|block| block.end == counter)?))
        });
        let last_value = match held {
            Some((generation, block)) if generation == database.number(generation_key(sequence)).await? => {
                value_before(sequence, number_at(sequence, block.next))
            }
            _ => value_before(sequence, next),
        };
        Ok(Position { last_value, is_called: true, counter })
    }

    /// Sets the last column of the rows of `pg_sequences`, for the sequences that the user may read.
    pub(crate) async fn fill_last_values(
        &self,
        rows: &mut [Vec<Value>],
        environment: &Environment,
        database: &dyn Database,
    ) -> Result<()> {
        let catalog = &environment.catalog;
        for row in rows {
            let [Value::Text(schema), Value::Text(name), .., last_value] = &mut row[..] else { continue };
            let found = catalog.schema(schema).and_then(|schema| catalog.named(schema, name));
            if let Some(Object::Sequence(sequence)) = found
                && environment
                    .authority
                    .require(sequence.id, Privileges::SELECT | Privileges::USAGE, catalog)
                    .is_ok()
            {
                let position = self.position(sequence, database).await?;
                *last_value = if position.is_called { Value::Int(position.last_value) } else { Value::Null };
            }
        }
        Ok(())
    }
}

/// Starts to allocate the next block in the background, if it is time for that.
fn prefetch(cache: &mut Cache, sequence: &Sequence, now_ms: u64, database: &dyn Database) {
    let Some(generation) = cache.version.1 else { return };
    let Some(count) = cache.begin_prefetch(sequence, now_ms) else { return };
    let (by, guard) = (sequence.increment * count, (generation_key(sequence), generation));
    let added = database.add_guarded(GuardedAdd { key: counter_key(sequence), by, from: None, guard });
    cache.prefetch =
        Some(added.map(move |end| end.map(|end| Block { next: end - by, end })).boxed().shared());
}
