//! Sequences. They stand outside of transactions: a value is never returned twice, and one that is not used is lost.
//!
//! The state of a sequence is a counter in the catalog's keyspace: the distance of the next value from [`Sequence::origin`]. A node takes single
//! values from it, and blocks of values while the sequence is busy. So values from different nodes are not in the order of time, and some are
//! skipped when a node stops.
//!
//! `setval` raises the sequence's generation and expires the catalog copies of all nodes. A node checks the generation of its block once in each
//! `CatalogInvalidation::catalog_epoch`.

use crate::kv::Database;
use crate::row_ids::RowIds;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use trandb_sql_catalog::catalog::{Catalog, Object, ObjectId, Sequence};
use trandb_sql_catalog::privileges::Privileges;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

/// Values that a node takes at once from a busy sequence.
const BLOCK: i64 = 32;

/// A sequence is busy after so many allocations without a pause.
const BUSY_AFTER: u32 = 8;

/// The pause after which it is no longer busy, in microseconds.
const PAUSE_MICROS: i64 = 10_000_000;

/// A sequence with fewer values than this never hands out blocks.
const BLOCKS_FROM: u64 = 1000;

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

/// Counts the calls of `setval`.
pub fn generation_key(sequence: &Sequence) -> Bytes {
    format!("sequence/{}/generation", sequence.id).into()
}

/// A node's latest allocation from a sequence.
#[derive(Debug, Clone, Copy)]
struct Block {
    /// The [`Sequence::changed`] and the generation that it belongs to.
    version: (ObjectId, i64),
    /// The epoch in which that generation was read.
    verified: u64,
    /// The next value, before [`within`] maps it to the sequence's range.
    next: i128,
    left: i64,
    /// The counter after the allocation.
    end: i64,
    /// When it was allocated, and how many allocations without a pause came before it.
    allocated_at: i64,
    streak: u32,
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

/// The blocks of a node.
#[derive(Debug, Default)]
pub struct Sequences {
    blocks: Mutex<BTreeMap<ObjectId, Block>>,
    pub row_ids: RowIds,
}

impl Sequences {
    fn blocks(&self) -> MutexGuard<'_, BTreeMap<ObjectId, Block>> {
        self.blocks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The next value.
    ///
    /// # Errors
    /// `2200H` at the end of a sequence that does not cycle, and those of the database.
    pub async fn next(&self, sequence: &Sequence, database: &dyn Database) -> Result<i64> {
        let epoch = database.catalog_epoch();
        let known = self.blocks().get(&sequence.id).copied();
        let generation = match known {
            Some(block) if block.verified == epoch => block.version.1,
            _ => database.number(generation_key(sequence)).await?,
        };

        let version = (sequence.changed, generation);
        if let Some(block) = self.blocks().get_mut(&sequence.id)
            && block.left > 0
            && block.version == version
        {
            let number = within(sequence, block.next)?;
            (block.next, block.left) = (block.next + i128::from(sequence.increment), block.left - 1);
            block.verified = epoch;
            return Ok(number);
        }

        let now = database.now();
        let recent =
            known.filter(|block| block.version == version && now - block.allocated_at < PAUSE_MICROS);
        let streak = recent.map_or(0, |block| block.streak.saturating_add(1));
        let is_long = sequence.max.abs_diff(sequence.min) / sequence.increment.unsigned_abs() >= BLOCKS_FROM;
        let count = if streak >= BUSY_AFTER && is_long { BLOCK } else { 1 };

        let width = sequence.increment.saturating_mul(count);
        let end = database.allocate(counter_key(sequence), width).await?;
        let first = i128::from(sequence.origin()) + i128::from(end) - i128::from(width);
        let number = within(sequence, first)?;

        let (next, left) = (first + i128::from(sequence.increment), count - 1);
        let block = Block { version, verified: epoch, next, left, end, allocated_at: now, streak };

        // Of concurrent allocations the later one stays, so that no session sees the sequence go back.
        let mut blocks = self.blocks();
        let is_later =
            |other: &Block| other.version == version && (other.end > end) == (sequence.increment > 0);
        if !blocks.get(&sequence.id).is_some_and(is_later) {
            blocks.insert(sequence.id, block);
        }
        Ok(number)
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

        // In this order, a node that reads the new generation also allocates from the new counter.
        database.set(counter_key(sequence), counter).await?;
        database.set(uncalled_key(sequence), if is_called { i64::MIN } else { counter }).await?;
        database.allocate(generation_key(sequence), 1).await?;
        self.blocks().remove(&sequence.id);
        database.wait_for_nodes().await;
        Ok(())
    }

    /// Reads where a sequence stands.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn position(&self, sequence: &Sequence, database: &dyn Database) -> Result<Position> {
        let counter = database.number(counter_key(sequence)).await?;
        let next = i128::from(sequence.origin()) + i128::from(counter);
        if counter == database.number(uncalled_key(sequence)).await?
            && (i128::from(sequence.min)..=i128::from(sequence.max)).contains(&next)
        {
            return Ok(Position { last_value: next as i64, is_called: false, counter });
        }

        let block =
            self.blocks().get(&sequence.id).copied().filter(|block| block.left > 0 && block.end == counter);
        let last_value = match block {
            Some(block)
                if block.version == (sequence.changed, database.number(generation_key(sequence)).await?) =>
            {
                value_before(sequence, block.next)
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

/// The last value that was allocated, given the next one as the counter has it. Failed calls push the counter past the end.
fn value_before(sequence: &Sequence, next: i128) -> i64 {
    let increment = i128::from(sequence.increment);
    within(sequence, next - increment).unwrap_or_else(|_| {
        let (min, max) = (i128::from(sequence.min), i128::from(sequence.max));
        let last = if increment > 0 {
            max - (max - next).rem_euclid(increment)
        } else {
            min + (next - min).rem_euclid(increment)
        };
        last.clamp(min, max) as i64
    })
}

/// The value for a number that may lie beyond the end. A sequence that cycles starts each lap at its bound.
fn within(sequence: &Sequence, number: i128) -> Result<i64> {
    let (min, max) = (i128::from(sequence.min), i128::from(sequence.max));
    if (min..=max).contains(&number) {
        return Ok(number as i64);
    }
    if !sequence.cycles {
        let (end, bound) =
            if sequence.increment > 0 { ("maximum", sequence.max) } else { ("minimum", sequence.min) };
        let message = format!("nextval: reached {end} value of sequence \"{}\" ({bound})", sequence.name);
        return Err(SqlError::new(state::SEQUENCE_GENERATOR_LIMIT_EXCEEDED, message));
    }

    let increment = i128::from(sequence.increment);
    let (first, beyond) = if increment > 0 { (min, number - max - 1) } else { (max, min - number - 1) };
    let lap = (max - min) / increment.abs() + 1;
    Ok((first + beyond.div_euclid(increment.abs()).rem_euclid(lap) * increment) as i64)
}

/// The numbers that one session was given last.
#[derive(Debug, Default)]
pub struct Given {
    by_sequence: BTreeMap<ObjectId, i64>,
    last: Option<ObjectId>,
}

impl Given {
    /// A sequence gave a number.
    pub fn gave(&mut self, id: ObjectId, number: i64) {
        self.by_sequence.insert(id, number);
        self.last = Some(id);
    }

    /// The last number of a sequence.
    ///
    /// # Errors
    /// `55000` before there is one.
    pub fn current(&self, sequence: &Sequence) -> Result<i64> {
        self.by_sequence.get(&sequence.id).copied().ok_or_else(|| {
            let message =
                format!("currval of sequence \"{}\" is not yet defined in this session", sequence.name);
            SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        })
    }

    /// The sequence of `lastval`.
    ///
    /// # Errors
    /// `55000` if there is none, or it was dropped.
    pub fn last_sequence(&self, catalog: &Catalog) -> Result<ObjectId> {
        let undefined = || {
            SqlError::new(
                state::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "lastval is not yet defined in this session",
            )
        };
        self.last.filter(|id| catalog.sequence(*id).is_some()).ok_or_else(undefined)
    }
}
