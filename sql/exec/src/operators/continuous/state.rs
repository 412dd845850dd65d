//! The log keyspace of an aggregate: the writers' records, and one state record whose lock serializes refreshes and retention.

use super::ranges::{ALL_TIME, Ranges, Times};
use crate::kv::SqlTransaction;
use crate::operators::Exec;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use trandb_sql_catalog::definitions::Table;
use trandb_sql_catalog::definitions::continuous::Continuous;
use trandb_sql_catalog::store::{KeyspaceName, Lock, LockMode, Range, ReadMode};
use trandb_sql_expr::functions::time::bucket::value_at;
use trandb_sql_expr::functions::time::bucket_grid::Buckets;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::Value;

/// The first byte of each value. MessagePack follows.
const FORMAT: u8 = 1;

/// Sorts after the keys of all log records.
static STATE_KEY: Bytes = Bytes::from_static(b"state");
const RECORD_PREFIX: &[u8] = b"log/";

/// The ranges in each set of the state. Beyond that, the smallest gaps are closed.
const STATE_RANGES_MAX: usize = 1024;

/// The log records that one transaction merges.
const RECORDS_PER_MERGE: usize = 4096;

/// The queries that a refresh starts with. With more invalid ranges, it also recomputes the smallest gaps.
const QUERIES_MAX: usize = 32;

/// What the refreshes of an aggregate have done. Dumps contain it, so its fields must keep their names.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct State {
    /// The keyspace of the source's rows, which `TRUNCATE` replaces. None before the first refresh.
    source: Option<KeyspaceName>,
    /// The buckets that the next refresh recomputes.
    invalid: Ranges,
    /// The buckets that were ever refreshed.
    refreshed: Ranges,
    /// The buckets that retention has removed rows from. They keep their values.
    frozen: Ranges,
    /// No later bucket has rows. None if there are no rows.
    newest: Option<i64>,
    /// The start of the first bucket that was still open at the last refresh.
    open: Option<i64>,
}

fn encode(value: &impl Serialize) -> Result<Bytes> {
    let mut bytes = vec![FORMAT];
    rmp_serde::encode::write_named(&mut bytes, value)
        .map_err(|error| SqlError::internal(error.to_string()))?;
    Ok(bytes.into())
}

fn decode<T: DeserializeOwned>(bytes: Bytes) -> Result<T> {
    let value = bytes.strip_prefix(&[FORMAT]).and_then(|rest| rmp_serde::from_slice(rest).ok());
    value.ok_or_else(|| SqlError::internal("the log of a continuous aggregate has an unknown format"))
}

fn records(log: &KeyspaceName, start: Bytes, limit: usize) -> Range {
    Range { keyspace: log.clone(), start, end: Some(STATE_KEY.clone()), limit, read_mode: ReadMode::Snapshot }
}

/// Adds a record under a random key. So writers share no key, and cannot keep a scan of the log from ending.
pub(super) async fn append(log: &KeyspaceName, ranges: &Ranges, exec: &mut Exec<'_>) -> Result<()> {
    let key = [RECORD_PREFIX, &exec.database.random().to_be_bytes(), &exec.environment.row_id()].concat();
    exec.store.write(log, key.into(), Some(encode(ranges)?)).await
}

/// Whether a log may have records to merge.
pub fn has_records<'f>(log: &'f KeyspaceName, store: &'f mut SqlTransaction) -> BoxFuture<'f, Result<bool>> {
    Box::pin(async move {
        let page = store.scan(records(log, Bytes::new(), 1)).await?;
        Ok(!page.entries.is_empty() || page.next.is_some())
    })
}

/// The first time that a real-time aggregate computes from its source.
pub(crate) async fn watermark(log: &KeyspaceName, ty: Type, exec: &mut Exec<'_>) -> Result<Value> {
    let stored = exec.store.get(log, &STATE_KEY, ReadMode::Snapshot).await?;
    let state: State = stored.map(decode).transpose()?.unwrap_or_default();
    let retained = state.frozen.iter().next_back().map(|range| range.end().saturating_add(1));
    Ok(value_at(state.open.max(retained).unwrap_or(i64::MIN), ty))
}

/// Protects the materialized buckets of a table's aggregates, before retention removes the rows of these times.
pub(crate) async fn freeze(source: &Table, dropped: Times, exec: &mut Exec<'_>) -> Result<()> {
    let environment = exec.environment;
    for aggregate in Vec::from_iter(environment.catalog.aggregates_of(source.id)) {
        let mut locked = LockedState::lock(aggregate, &mut exec.store).await?;
        let LockedState { state, buckets, .. } = &mut locked;
        if let Some(newest) = state.newest {
            let affected = buckets.first(*dropped.start())..=buckets.last(newest.min(*dropped.end()));
            let materialized = state.refreshed.within(&affected);
            state.frozen =
                Ranges::of(state.frozen.iter().chain(materialized.iter())).coarsened(STATE_RANGES_MAX);
        }
        locked.save(&mut exec.store).await?;
    }
    Ok(())
}

/// The state of an aggregate in the statement's snapshot, with all changes in its log. None before the first refresh.
pub fn dumped_state<'f>(
    aggregate: &'f Continuous,
    source: &'f Table,
    store: &'f mut SqlTransaction,
) -> BoxFuture<'f, Result<Option<State>>> {
    Box::pin(async move {
        let stored = store.get(&aggregate.log, &STATE_KEY, ReadMode::Snapshot).await?;
        let mut copy = LockedState::of(aggregate, stored)?;
        if copy.is_new() {
            return Ok(None);
        }
        copy.follow_source(source);

        let mut next = Some(Bytes::new());
        while let Some(start) = next {
            let page = store.scan(records(&aggregate.log, start, RECORDS_PER_MERGE)).await?;
            let changes = page.entries.into_iter().map(|(_, value)| decode::<Ranges>(value));
            copy.invalidate(changes.collect::<Result<Vec<_>>>()?.iter().flat_map(Ranges::iter));
            next = page.next;
        }
        Ok(Some(State { source: None, ..copy.state }))
    })
}

/// The state of an aggregate, in a transaction that holds its lock.
pub struct LockedState {
    pub buckets: Buckets,
    log: KeyspaceName,
    state: State,
    stored: State,
}

impl LockedState {
    pub fn lock<'f>(aggregate: &'f Continuous, store: &'f mut SqlTransaction) -> BoxFuture<'f, Result<Self>> {
        Box::pin(async move {
            let mut values = store
                .lock(&aggregate.log, std::slice::from_ref(&STATE_KEY), Lock::Any(LockMode::Exclusive))
                .await?;
            Self::of(aggregate, values.pop().flatten())
        })
    }

    fn of(aggregate: &Continuous, stored: Option<Bytes>) -> Result<Self> {
        let state: State = stored.map(decode).transpose()?.unwrap_or_default();
        Ok(Self {
            buckets: Buckets::new(&aggregate.grid)?,
            log: aggregate.log.clone(),
            stored: state.clone(),
            state,
        })
    }

    /// Takes the result of [`dumped_state`] for the aggregate that this one is a copy of.
    pub fn restore(&mut self, dumped: State, source: &Table) {
        let normal = |ranges: &Ranges| Ranges::of(ranges.iter()).coarsened(STATE_RANGES_MAX);
        self.state = State {
            source: Some(source.rows.keyspace.clone()),
            invalid: Ranges::default(),
            refreshed: normal(&dumped.refreshed),
            frozen: normal(&dumped.frozen),
            ..dumped
        };
        self.invalidate(dumped.invalid.iter());
    }

    pub fn save(self, store: &mut SqlTransaction) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            if self.state != self.stored {
                store.write(&self.log, STATE_KEY.clone(), Some(encode(&self.state)?)).await?;
            }
            store.flush().await
        })
    }

    /// Whether no refresh has begun yet.
    pub fn is_new(&self) -> bool {
        self.state.source.is_none()
    }

    /// Invalidates everything if the source's rows were replaced as a whole.
    pub fn follow_source(&mut self, source: &Table) {
        if self.state.source.replace(source.rows.keyspace.clone()).as_ref() != Some(&source.rows.keyspace) {
            self.state.invalid = Ranges::of([ALL_TIME]);
        }
    }

    fn invalidate(&mut self, ranges: impl IntoIterator<Item = Times>) {
        let ranges = Ranges::of(ranges).coarsened(STATE_RANGES_MAX);
        let buckets = ranges.iter().map(|range| self.buckets.covering(&range));
        self.state.invalid = Ranges::of(self.state.invalid.iter().chain(buckets)).coarsened(STATE_RANGES_MAX);
    }

    /// Moves a page of log records into the state. Returns the start of the next page.
    pub fn merge_log<'f>(
        &'f mut self,
        start: Bytes,
        store: &'f mut SqlTransaction,
    ) -> BoxFuture<'f, Result<Option<Bytes>>> {
        Box::pin(async move {
            let page = store.scan(records(&self.log, start, RECORDS_PER_MERGE)).await?;
            let mut changed = Vec::new();
            for (key, value) in page.entries {
                changed.extend(decode::<Ranges>(value)?.iter());
                store.write(&self.log, key, None).await?;
            }
            self.invalidate(changed);
            Ok(page.next)
        })
    }

    /// The first buckets in a window that need to be recomputed.
    pub fn next_invalid(&self, window: &Times) -> Option<Times> {
        let invalid = self.state.invalid.within(window).coarsened(QUERIES_MAX);
        self.state.frozen.iter().fold(invalid, |rest, frozen| rest.without(&frozen)).iter().next()
    }

    /// The refreshed buckets whose rows in the source are unchanged since then.
    pub fn valid(&self) -> Vec<Times> {
        let State { refreshed, invalid, frozen, .. } = &self.state;
        invalid
            .iter()
            .chain(frozen.iter())
            .fold(refreshed.clone(), |rest, hole| rest.without(&hole))
            .iter()
            .collect()
    }

    /// Whether a window has changes that a refresh leaves out.
    pub fn has_frozen_changes(&self, window: &Times) -> bool {
        self.state
            .frozen
            .within(window)
            .iter()
            .any(|frozen| self.state.invalid.within(&frozen) != Ranges::default())
    }

    /// Records that buckets were recomputed. `newest` is the last one that has rows. Integer times have no `now`.
    pub(super) fn validate(&mut self, done: &Times, newest: Option<i64>, now: Option<i64>) {
        let state = &mut self.state;
        (state.invalid, state.frozen) = (state.invalid.without(done), state.frozen.without(done));
        state.refreshed =
            Ranges::of(state.refreshed.iter().chain([done.clone()])).coarsened(STATE_RANGES_MAX);
        let others = state
            .newest
            .and_then(|old| if done.contains(&old) { done.start().checked_sub(1) } else { Some(old) });
        state.newest = others.max(newest);
        state.open = state.newest.map(|newest| self.buckets.first(newest.min(now.unwrap_or(newest))));
    }
}
