//! Sequences. They stand outside of transactions: a value is never returned twice, and one that is not used is lost.
//!
//! The state of a sequence is a counter in the catalog's keyspace: the distance of the next value from [`Sequence::origin`]. A node takes single
//! values from it, and blocks of values while the sequence is busy ([`cache`]). So values from different nodes are not in the order of time, and
//! some are skipped when a node crashes. After a pause and before it stops, a node returns its unused values unless another node has
//! allocated later ones.
//!
//! `setval` raises the sequence's generation and expires the catalog copies of all nodes. A node uses a block only while its copy of the
//! generation is valid, like that of the catalog, and renews both together.

mod cache;
mod given;
mod numbers;

pub use given::Given;

use crate::kv::{CatalogEpoch, Database, GuardedAdd};
use crate::row_ids::RowIds;
use bytes::Bytes;
use cache::{BLOCKS_FROM, Block, Cache, Step};
use futures_util::FutureExt;
use numbers::{length, number_at, value_before, within};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use trandb_sql_catalog::catalog::{Catalog, Object, ObjectId, Sequence};
use trandb_sql_catalog::privileges::Privileges;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

/// How many prefetched blocks a session waits for, if others use them up, before it allocates its own.
const WAITS_MAX: usize = 2;

/// The generations that are renewed in the background: those of the most recently used sequences. Sessions read the others.
const RENEWED_MAX: usize = 128;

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

/// Where a sequence stands.
#[derive(Debug, Clone, Copy)]
pub struct Position {
    /// No node has returned a later value. Exact unless another node holds a block.
    pub last_value: i64,
    /// False if `last_value` is the next value.
    pub is_called: bool,
    /// The counter, which includes all blocks.
    counter: i64,
}

impl Position {
    /// The origin with which `after` continues behind all values that were allocated from `before`, which stands here.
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
            }
        }
    }

    /// Works on the cache of this definition of a sequence, if the node has one.
    fn with_cache<T>(&self, sequence: &Sequence, work: impl FnOnce(&mut Cache) -> Option<T>) -> Option<T> {
        self.caches().get_mut(&sequence.id).filter(|cache| cache.version.0 == sequence.changed).and_then(work)
    }

    /// The next value, for a statement that expects to need `wanted` values, this one included.
    ///
    /// # Errors
    /// `2200H` at the end of a sequence that does not cycle, and those of the database.
    pub async fn next(&self, sequence: &Sequence, wanted: usize, database: &dyn Database) -> Result<i64> {
        self.follow_counters(database);
        let (epoch, mut generation, mut waits) = (database.catalog_epoch(), None, 0);
        let position = loop {
            let step = {
                let mut caches = self.caches();
                let cache = caches.entry(sequence.id).or_insert_with(|| Cache::new(sequence));
                if cache.version.0 != sequence.changed {
                    *cache = Cache::new(sequence);
                }
                if let Some(generation) = generation {
                    cache.verify(generation, epoch);
                }
                let step = cache.step(sequence, wanted, epoch, waits < WAITS_MAX);
                if let Step::Take(_) = step {
                    prefetch(cache, sequence, epoch.at_ms, database);
                }
                step
            };

            match step {
                Step::Take(position) => break position,
                Step::Verify => generation = Some(database.number(generation_key(sequence)).await?),
                Step::Wait(prefetch) => {
                    self.finish_prefetch(sequence, prefetch).await;
                    waits += 1;
                }
                Step::Allocate(allocation) => {
                    let width = sequence.increment * allocation.count;
                    let end = database.allocate(counter_key(sequence), width).await?;
                    let block = Block { next: end - width, end };
                    let position =
                        self.with_cache(sequence, |cache| Some(cache.allocated(allocation, block)));
                    break position.unwrap_or(block.next);
                }
            }
        };
        within(sequence, number_at(sequence, position))
    }

    /// Discards this node's values up to one that a session has drawn on another node. Returns whether there were any.
    pub(crate) fn skip_past(&self, sequence: &Sequence, number: i64) -> bool {
        let position = i64::try_from(i128::from(number) - i128::from(sequence.origin())).ok();
        let skip = |position| self.with_cache(sequence, |cache| Some(cache.skip_past(position)));
        position.filter(|_| !sequence.cycles).and_then(skip).unwrap_or(false)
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

    /// The sequences whose generations are worth renewing, and the keys of those.
    pub fn generations_to_renew(&self, catalog: &Catalog) -> (Vec<ObjectId>, Vec<Bytes>) {
        let mut used: Vec<_> =
            self.caches().iter().map(|(id, cache)| (Reverse(cache.used_at_ms), *id)).collect();
        used.sort_unstable();
        let sequences = used.into_iter().filter_map(|(_, id)| catalog.sequence(id));
        sequences.take(RENEWED_MAX).map(|sequence| (sequence.id, generation_key(sequence))).unzip()
    }

    /// Records generations that were read in an epoch.
    pub fn renew(&self, generations: impl Iterator<Item = (ObjectId, i64)>, epoch: CatalogEpoch) {
        let mut caches = self.caches();
        for (id, generation) in generations {
            if let Some(cache) = caches.get_mut(&id) {
                cache.verify(generation, epoch);
            }
        }
    }

    /// Returns the unused values of idle sequences, and forgets those that have none.
    ///
    /// # Errors
    /// Those of the database.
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
            self.release(sequence, database).await?;
        }
        Ok(())
    }

    /// Returns the unused values of all sequences.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn release_all(&self, catalog: &Catalog, database: &dyn Database) -> Result<()> {
        let cached: Vec<ObjectId> = self.caches().keys().copied().collect();
        for id in cached {
            if let Some(sequence) = catalog.sequence(id) {
                self.release(sequence, database).await?;
            }
        }
        Ok(())
    }

    /// Moves the counter back to this node's first unused value, unless another node has allocated later ones.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn release(&self, sequence: &Sequence, database: &dyn Database) -> Result<()> {
        self.follow_counters(database);
        self.settle(sequence).await;
        if !database.can_add_guarded() || self.with_cache(sequence, |cache| cache.tail()).is_none() {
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
    /// `22003` for a value outside its range, and those of the database.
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
        self.caches().remove(&sequence.id);
        database.wait_for_nodes().await;
        Ok(())
    }

    /// Reads where a sequence stands.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn position(&self, sequence: &Sequence, database: &dyn Database) -> Result<Position> {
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
    let Some(generation) = cache.version.1.filter(|_| database.can_add_guarded()) else { return };
    let Some(count) = cache.begin_prefetch(sequence, now_ms) else { return };
    let (by, guard) = (sequence.increment * count, (generation_key(sequence), generation));
    let added = database.add_guarded(GuardedAdd { key: counter_key(sequence), by, from: None, guard });
    cache.prefetch =
        Some(added.map(move |end| end.map(|end| Block { next: end - by, end })).boxed().shared());
}
