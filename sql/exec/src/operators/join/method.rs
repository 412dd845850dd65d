//! Chooses how a join runs: in a fragment, by index lookups, or with a hash table.
//!
//! A join that may use either lookups or a hash table changes its method when the number of left rows proves the estimate wrong.

use super::{JoinState, Left, Right};
use crate::operators::colocated::sides;
use crate::operators::fetch::look_up_all;
use crate::operators::keys::keys_of;
use crate::operators::pushdown::{LookupSteps, Pipeline, all_portable, driving_scan, is_long};
use crate::operators::running_fragment::RunningFragment;
use crate::operators::scan::ScanState;
use crate::operators::spatial::look_up_windows;
use crate::operators::spill::SpilledRows;
use crate::operators::{Exec, Operator, place_of, place_of_node};
use trandb_sql_expr::plan::{Expr, Join, Plan, Scan};
use trandb_sql_expr::pushdown::{HashJoin, Step};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Row;

/// The most left rows that are read ahead to see whether a hash table is needed.
const PEEKED_MAX: usize = 256;

/// The most keys that replace the scan of the left side.
const LEFT_KEYS_MAX: usize = 50_000;

/// The largest hash table that is sent to other nodes, by its size in memory.
const BROADCAST_BYTES_MAX: usize = 4 << 20;

/// See [`joins_small_table`].
const SMALL_ROWS_MAX: f64 = 10_000.0;

/// The entries of each range that a batch of lookups reads. A semi or anti join mostly needs one.
const LOOKUP_PAGE: usize = 64;
const EXISTENCE_PAGE: usize = 4;

/// Whether a whole large table is joined with a small one. Reading ahead in all its partitions would cost more than a needless hash table.
fn joins_small_table(join: &Join) -> bool {
    let (Plan::Scan(left), Plan::Scan(right)) = (&join.left, &join.right) else { return false };
    let rows = |scan: &Scan| scan.table.statistics.as_ref().map(|known| known.rows as f64);
    is_long(left)
        && left.filter.is_none()
        && rows(left).zip(rows(right)).is_some_and(|(left, right)| right <= SMALL_ROWS_MAX.min(left / 8.0))
}

impl<'p> JoinState<'p> {
    /// See [`Operator::pipeline`].
    pub(in crate::operators) async fn pipeline(
        &mut self,
        exec: &mut Exec<'_>,
    ) -> Result<Option<Pipeline<'p>>> {
        let join = self.join;
        if let Some(mut pipeline) = Pipeline::of_colocated(join, exec) {
            pipeline.steps.extend_from_slice(&self.runtime_filters);
            return Ok(Some(pipeline));
        }
        if let (Left::Plan(left), Some(right), false) = (&mut self.left, &mut self.unread, self.has_method)
            && let Some(LookupSteps { looks_up_left, steps, nodes }) = Pipeline::lookup(join, exec)
            && let Some(mut pipeline) = (if looks_up_left { right } else { left }).pipeline(exec).await?
        {
            pipeline.lookup_nodes.push(nodes);
            pipeline.steps.extend(steps);
            return Ok(Some(pipeline));
        }
        let is_large = driving_scan(&join.left)
            .is_some_and(|scan| scan.table.statistics.is_some() && scan.first_page.is_none());
        if !is_large || join.keys.is_empty() || join.is_lateral || join.kind.preserves_right() {
            return Ok(None);
        }
        let (keys, on) =
            (all_portable(join.keys.iter().map(|(key, _)| key), exec), all_portable(&join.on, exec));
        let (Some(keys), Some(mut on)) = (keys, on) else { return Ok(None) };

        self.choose_method(exec).await?;
        let (Left::Plan(left), Some(Right { table, bytes, .. })) = (&mut self.left, &self.right) else {
            return Ok(None);
        };
        let needs_one_match = !join.kind.returns_right() && join.on.is_none() || table.is_unique();
        if !needs_one_match || self.lefts.len() > 0 {
            return Ok(None);
        }
        let bytes_max = if exec.database.is_distributed() { BROADCAST_BYTES_MAX } else { usize::MAX };
        let fits = |pipeline: &Pipeline<'_>| pipeline.bytes + bytes <= bytes_max;
        let Some(mut pipeline) = left.pipeline(exec).await?.filter(fits) else { return Ok(None) };
        pipeline.bytes += bytes;
        let step = HashJoin {
            kind: join.kind,
            keys,
            table: table.clone(),
            width: join.right_width,
            on: on.pop(),
            lookup: None,
        };
        Ok(Some(pipeline.then(Step::HashJoin(Box::new(step)))))
    }

    pub(super) async fn begin(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        // Without an aggregate above, a broadcast would only send wider rows over the network.
        if (!exec.database.is_distributed()
            || sides(self.join).is_some()
            || Pipeline::lookup(self.join, exec).is_some())
            && let Some(pipeline) = self.pipeline(exec).await?
        {
            self.sent = RunningFragment::new(pipeline, None, &self.outer, exec).await?;
        }
        if self.sent.is_none() { self.choose_method(exec).await } else { Ok(()) }
    }

    /// Builds the hash table, unless lookups are expected or seen to be cheaper.
    async fn choose_method(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        if std::mem::replace(&mut self.has_method, true) {
            return Ok(());
        }
        match self.join.lookup.as_ref().filter(|lookup| !lookup.is_of_left) {
            Some(lookup) if lookup.is_preferred => return Ok(()),
            Some(_) if exec.database.is_distributed() && joins_small_table(self.join) => {}
            Some(lookup)
                if self.has_few_lefts(lookup.break_even.unwrap_or(0).min(PEEKED_MAX), exec).await? =>
            {
                exec.note(place_of(self.join), |join| join.has_switched = true);
                return Ok(());
            }
            _ => {}
        }
        match self.unread.take() {
            Some(mut right) => {
                self.restrict_right(&mut right, exec).await?;
                self.gather_right(right, exec).await
            }
            None => Ok(()),
        }
    }

    /// Reads ahead to see whether there are no more left rows than this.
    async fn has_few_lefts(&mut self, few: usize, exec: &mut Exec<'_>) -> Result<bool> {
        // Another join would start its scans before this one has given them a runtime filter.
        let mut below = &self.join.left;
        while let Plan::Project { input, .. } | Plan::Filter { input, .. } = below {
            below = input;
        }
        let is_hash_join = matches!(below, Plan::Join(join) if !join.lookup.as_ref().is_some_and(|lookup| lookup.is_preferred));
        let (Left::Plan(left), false) = (&mut self.left, is_hash_join) else { return Ok(false) };
        let place = place_of_node(&self.join.left);
        let measured = exec.measured.as_ref().and_then(|all| all.get(&place).copied());
        let mut rows = Vec::new();
        while rows.len() <= few {
            match left.next(exec).await? {
                Some(more) => rows.extend(more),
                None => {
                    self.left = Left::Disk(SpilledRows::default());
                    break;
                }
            }
        }
        // Only a scan that has not begun can be pushed down with the join.
        if let (Left::Plan(left), Plan::Scan(scan)) = (&mut self.left, &self.join.left)
            && is_long(scan)
            && !scan.filter.as_ref().is_some_and(Expr::is_volatile)
            && scan.estimate.is_some_and(|estimate| estimate.rows > 8.0 * rows.len() as f64)
            && left.rewind_scan()
        {
            exec.note(place, |scan| *scan = measured.unwrap_or_default());
            return Ok(false);
        }
        self.lefts = rows.into_iter();
        Ok(self.lefts.len() <= few)
    }

    /// Looks up the matches of the next left rows, or switches to a hash table if there have been too many.
    pub(super) async fn look_up_lefts(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        let (Some(lookup), Plan::Scan(scan)) = (&self.join.lookup, &self.join.right) else { return Ok(()) };
        if lookup.break_even.is_some_and(|rows| self.count + self.lefts.len() > rows)
            && let Some(right) = self.unread.take()
        {
            exec.note(place_of(self.join), |join| join.has_switched = true);
            return self.gather_right(right, exec).await;
        }
        let page = if self.join.kind.returns_right() || scan.filter.is_some() {
            LOOKUP_PAGE
        } else {
            EXISTENCE_PAGE
        };
        let (path, lefts) = ((scan, &lookup.access), self.lefts.as_slice());
        let found = match lookup.access.spatial {
            Some(_) => Box::pin(look_up_windows(path, lefts, &self.outer, exec)).await?,
            None => look_up_all(path, lefts, page, &self.outer, exec).await?,
        };
        exec.note(place_of_node(&self.join.right), |part| {
            part.runs += found.len() as u64;
            part.rows += found.iter().map(|matches| matches.rows.len() as u64).sum::<u64>();
        });
        self.found = found.into_iter();
        Ok(())
    }

    /// Replaces the scan of the left side by lookups of the right rows, if these are few.
    pub(super) async fn look_up_rights(&mut self, rights: &[Row], exec: &mut Exec<'_>) -> Result<()> {
        let (Some(lookup), Plan::Scan(scan)) = (&self.join.lookup, &self.join.left) else { return Ok(()) };
        if !lookup.is_of_left || lookup.break_even.is_none_or(|rows| rights.len() > rows / 4) {
            return Ok(());
        }
        let mut keys = Vec::new();
        for right in rights {
            keys.extend(keys_of(&scan.table, &lookup.access, right, &self.outer, exec).await?);
            if keys.len() > LEFT_KEYS_MAX {
                return Ok(());
            }
        }
        keys.sort_unstable();
        keys.dedup();
        exec.note(place_of(self.join), |join| join.has_switched = true);
        exec.count_scans(&scan.table, &lookup.access, keys.len());
        let scan = ScanState::of_keys(scan, &lookup.access, keys, self.outer.clone());
        self.left = Left::Plan(Operator::of_scan(&self.join.left, scan, self.outer.clone()));
        Ok(())
    }
}
