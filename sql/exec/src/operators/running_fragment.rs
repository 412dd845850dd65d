//! Runs a fragment: at the partition leaders, or here if its scan must go through the transaction.

use super::keys::{Keys, keys_by_token, keys_in_range, keys_of};
use super::measured::FragmentNodes;
use super::pushdown::{Groups, Pipeline};
use super::{Exec, Outer, place_of};
use crate::kv::large::{fetch, fetch_newer};
use bytes::Bytes;
use futures_util::future::{BoxFuture, Either, select};
use std::sync::Arc;
use trandb_sql_catalog::encoding::{Loaded, Pointer};
use trandb_sql_catalog::store::{KeyspaceName, Range, ReadMode};
use trandb_sql_expr::pushdown::{
    Count, Found, Fragment, FragmentResults, PackedPage, PageSource, Progress, Run,
};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Row;

/// How often a statement that waits for the leaders checks for cancellation, in microseconds.
const WAIT_MICROS: u64 = 50_000;

/// The entries of a page that is read here.
const PAGE: usize = 4096;

/// A range that is known to have fewer keys is read here, without asking the store how long it is.
const SHORT_RANGE_KEYS: usize = 256;

/// The leaders' batches that may be in transit at once.
const BATCHES_IN_TRANSIT: usize = 8;

/// A statement that must spill before it has so many bytes reads small pages itself, unless the leaders aggregate them.
const TRANSIT_BYTES_MIN: usize = 16 << 20;

/// A running fragment.
pub(super) struct RunningFragment<'p> {
    nodes: FragmentNodes<'p>,
    parent_nodes: Option<FragmentNodes<'p>>,
    lookup_nodes: Vec<FragmentNodes<'p>>,
    role: Role,
    /// The fragment whose results follow this one's.
    following: Option<Box<Self>>,
    fragment: Arc<Fragment>,
    source: Source,
    /// The statement's memory that it holds until its end.
    bytes: usize,
}

/// A fragment's role decides which row counts it reports to `EXPLAIN ANALYZE`.
#[derive(Clone, Copy, PartialEq)]
enum Role {
    /// It reports all counts.
    Whole,
    /// It continues a scan that has an operator.
    Rest,
    /// It finds the parents without children. The fragment before it has counted both tables.
    Childless,
}

enum Source {
    Leaders(Box<dyn FragmentResults>),
    /// With the part of the range that is still to be read.
    Here(Box<Run>, Option<Range>),
}

impl<'p> RunningFragment<'p> {
    /// None unless the scan's keys are one range.
    pub(super) async fn new(
        mut pipeline: Pipeline<'p>,
        groups: Option<Groups>,
        outer: &Outer,
        exec: &mut Exec<'_>,
    ) -> Result<Option<Self>> {
        let mut following = None;
        if let Some(childless) = pipeline.take_childless() {
            let Some(sent) = Self::of_scan(childless, groups.clone(), outer, exec).await? else {
                return Ok(None);
            };
            following = Some(Box::new(Self { role: Role::Childless, ..sent }));
        }
        let Some(sent) = Self::of_scan(pipeline, groups, outer, exec).await? else { return Ok(None) };
        for nodes in sent.parent_nodes.iter().chain(&sent.lookup_nodes).chain([&sent.nodes]) {
            nodes.note_start(exec);
            exec.count_scans(&nodes.scan.table, &nodes.scan.access, 1);
        }
        Ok(Some(Self { following, ..sent }))
    }

    async fn of_scan(
        pipeline: Pipeline<'p>,
        groups: Option<Groups>,
        outer: &Outer,
        exec: &mut Exec<'_>,
    ) -> Result<Option<Self>> {
        let scan = pipeline.nodes.scan;
        if keys_by_token(scan, outer, exec).is_some() {
            return Ok(None);
        }
        let mut keys = keys_of(&scan.table, &scan.access, &[], outer, exec).await?;
        match keys.pop() {
            Some(Keys::Range(start, end)) if keys.is_empty() => {
                let is_short = keys_in_range(&scan.table, &scan.access, outer, exec)
                    .is_some_and(|keys| keys < SHORT_RANGE_KEYS);
                Self::of_range(pipeline, groups, (start, end), is_short, exec).await.map(Some)
            }
            _ => Ok(None),
        }
    }

    /// Continues a running scan.
    pub(super) async fn of_rest(
        pipeline: Pipeline<'p>,
        range: (Bytes, Option<Bytes>),
        exec: &mut Exec<'_>,
    ) -> Result<Self> {
        Ok(Self { role: Role::Rest, ..Self::of_range(pipeline, None, range, false, exec).await? })
    }

    async fn of_range(
        mut pipeline: Pipeline<'p>,
        groups: Option<Groups>,
        (start, end): (Bytes, Option<Bytes>),
        is_short: bool,
        exec: &mut Exec<'_>,
    ) -> Result<Self> {
        let is_short = is_short || groups.is_none() && exec.charge.spill_bytes() < TRANSIT_BYTES_MIN;
        let fragment = pipeline.take_fragment(groups, exec)?;
        let Pipeline { nodes, parent_nodes, lookup_nodes, bytes, .. } = pipeline;
        let scan = nodes.scan;
        let range = Range {
            keyspace: scan.access.index_of(&scan.table).keyspace.clone(),
            start,
            end,
            limit: if is_short { SHORT_RANGE_KEYS } else { PAGE },
            read_mode: ReadMode::Snapshot,
        };
        let answers =
            if is_short { None } else { exec.store.push_down(range.clone(), fragment.clone()).await? };
        exec.note(place_of(scan), |scan| {
            scan.is_colocated |= fragment.joined_keyspaces().next().is_some() && answers.is_some();
            scan.hash_joins = fragment.broadcast_tables();
        });
        let source = answers
            .map_or_else(|| Source::Here(Box::new(Run::new(fragment.clone())), Some(range)), Source::Leaders);
        Ok(Self {
            nodes,
            parent_nodes,
            lookup_nodes,
            role: Role::Whole,
            following: None,
            fragment,
            source,
            bytes,
        })
    }

    /// Returns the next batch, which may be empty, or `None` at the end.
    pub(super) async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        let began = exec.measuring_time();
        let found = match &mut self.source {
            Source::Leaders(answers) => receive(&mut **answers, exec).await?,
            Source::Here(run, unread) => run_page(run, unread, exec).await?,
        };
        let Some(Found { rows, count }) = found else {
            exec.release(std::mem::take(&mut self.bytes));
            let Some(following) = self.following.take() else { return Ok(None) };
            *self = *following;
            return Ok(Some(Vec::new()));
        };
        if let Some(began) = began {
            self.note(&count, exec.database.now() - began, exec);
        }
        exec.check()?;
        Ok(Some(rows))
    }

    fn note(&self, count: &Count, time: i64, exec: &mut Exec<'_>) {
        let is_childless = self.role == Role::Childless;
        for (nodes, counts) in
            self.lookup_nodes.iter().zip(count.lookup_steps.iter().skip(is_childless.into()))
        {
            nodes.note_rows(counts, 0, exec);
        }
        match self.role {
            Role::Whole => self.nodes.note_rows(&count.steps, time, exec),
            Role::Rest => self.nodes.note_rest(count, exec),
            Role::Childless => return self.nodes.note_rows_above(&count.steps, time, exec),
        }
        exec.note(place_of(self.nodes.scan), |scan| {
            scan.removed_in_fragment += count.read.saturating_sub(count.kept)
        });
        self.nodes.note_joins(&self.fragment.steps, &count.steps, exec);
        if let Some(parent) = &self.parent_nodes {
            // The fragment's time is shown on the child's side.
            parent.note_rows(&count.parent_steps, 0, exec);
        }
    }
}

async fn receive(answers: &mut dyn FragmentResults, exec: &mut Exec<'_>) -> Result<Option<Found>> {
    loop {
        let database = exec.database.clone();
        let wait = Box::pin(async move { database.sleep(WAIT_MICROS).await });
        let Either::Left((found, _)) = select(answers.next(), wait).await else {
            exec.check()?;
            continue;
        };
        if let Ok(Some(Found { rows, .. })) = &found {
            // Another task has made them. The last one stands for all: a large row ends its batch.
            let bytes = super::weight(&rows[rows.len().saturating_sub(1)..]) * rows.len();
            exec.note_transit(BATCHES_IN_TRANSIT * bytes);
            trandb_sql_types::budget::spend(bytes)?;
        }
        return found;
    }
}

/// The statement's own view of the data.
impl PageSource for Exec<'_> {
    fn scan(&mut self, range: Range) -> BoxFuture<'_, Result<PackedPage>> {
        Box::pin(async move {
            self.pause(range.limit).await?;
            Ok(self.store.scan(range).await?.into())
        })
    }

    fn get_all(&mut self, keyspace: KeyspaceName, keys: Vec<Bytes>) -> BoxFuture<'_, Result<Loaded>> {
        Box::pin(async move {
            let values = self.store.get_all(&keyspace, &keys, ReadMode::Snapshot).await?;
            Ok(keys.into_iter().zip(values).filter_map(|(key, value)| Some((key, value?))).collect())
        })
    }

    fn load(&mut self, keyspace: KeyspaceName, pointers: Vec<Pointer>) -> BoxFuture<'_, Result<Loaded>> {
        Box::pin(async move {
            let mut loaded = fetch(&mut self.store, &keyspace, pointers.clone(), ReadMode::Snapshot).await?;
            fetch_newer(&mut self.store, &keyspace, pointers, &mut loaded).await?;
            Ok(loaded)
        })
    }
}

async fn run_page(run: &mut Run, unread: &mut Option<Range>, exec: &mut Exec<'_>) -> Result<Option<Found>> {
    let Some(range) = unread.take() else { return Ok(None) };
    let Progress { mut rows, next, page_size: (entries, bytes) } = run.step(range.clone(), exec).await?;
    *unread =
        next.map(|start| Range { start, limit: exec.next_page_size(entries, bytes).min(PAGE), ..range });
    if unread.is_none() {
        rows.append(&mut run.groups());
    }
    Ok(Some(Found { rows, count: run.count() }))
}
