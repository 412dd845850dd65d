//! A query that outlives its statement, for cursors and portals. It keeps its operators and the executor's state between fetches.
//!
//! The caller keeps the rest the same: the snapshot, the environment and the parameters.

use super::caches::Caches;
use super::{Exec, Operator, Outer};
use crate::kv::Scratch;
use crate::lazy::Lazy;
use std::mem::swap;
use std::sync::{Arc, Mutex, PoisonError};
use trandb_memory::{Account, Charge, Kind};
use trandb_sql_expr::plan::Plan;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, weight};

/// Keeps a plan alive, at one address.
pub type PlanOwner = Arc<dyn AsRef<Plan> + Send + Sync>;

self_cell::self_cell!(
    struct Running {
        owner: PlanOwner,
        #[not_covariant]
        dependent: Operator,
    }
);

/// The fields of [`Exec`] that belong to the query.
struct State {
    memory: usize,
    transit: usize,
    charge: Charge,
    caches: Lazy<Caches>,
    setting_changes: u64,
    scratch: Option<Box<dyn Scratch>>,
}

impl State {
    fn exchange(&mut self, exec: &mut Exec<'_>) {
        swap(&mut self.memory, &mut exec.memory);
        swap(&mut self.transit, &mut exec.transit);
        swap(&mut self.charge, &mut exec.charge);
        swap(&mut self.caches, &mut exec.caches);
        swap(&mut self.setting_changes, &mut exec.setting_changes);
        swap(&mut self.scratch, &mut exec.scratch);
    }
}

/// See the [module](self).
pub struct SuspendedQuery {
    /// The mutex is never locked. It lets a session be `Sync`.
    running: Mutex<Running>,
    /// None before the first fetch.
    state: Option<State>,
}

impl SuspendedQuery {
    /// A query that has not begun. Its volatile expressions and subqueries are evaluated only for the rows that are fetched.
    pub fn new(plan: PlanOwner) -> Self {
        let running = Running::new(plan, |plan| {
            let mut operator = Operator::new((**plan).as_ref(), Outer::default());
            operator.evaluate_on_demand(|expr| expr.is_volatile() || expr.observes_effects());
            operator
        });
        Self { running: Mutex::new(running), state: None }
    }

    /// Returns rows until there are `count` of them or `bytes_max`, and whether the query has ended. The last batch may exceed both.
    /// `exec` must be new.
    ///
    /// # Errors
    /// Those of the query, which cannot continue afterwards.
    pub async fn fetch(
        &mut self,
        mut exec: Exec<'_>,
        count: usize,
        bytes_max: usize,
    ) -> Result<(Vec<Row>, bool)> {
        if let Some(state) = &mut self.state {
            state.exchange(&mut exec);
            exec.is_resumed = true;
        }
        let running = self.running.get_mut().unwrap_or_else(PoisonError::into_inner);
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while rows.len() < count && bytes < bytes_max {
            let executor = &mut exec;
            let next = running.with_dependent_mut(move |_, operator| operator.next(executor));
            let Some(mut batch) = next.await? else { return Ok((rows, true)) };
            let weight = weight(&batch);
            exec.charge(weight)?;
            bytes += weight;
            rows.append(&mut batch);
        }
        exec.release(bytes);

        let state = self.state.get_or_insert_with(|| Self::take_over(&mut exec));
        state.exchange(&mut exec);
        Ok((rows, false))
    }

    /// Charges the statement's memory to a cursor, and returns an empty state.
    fn take_over(exec: &mut Exec<'_>) -> State {
        let account: Account = exec.charge.account().clone();
        exec.charge = account.charge(Kind::Cursor);
        exec.set_memory(exec.memory);
        State {
            memory: 0,
            transit: 0,
            charge: account.charge(Kind::Statement),
            caches: Lazy::default(),
            setting_changes: 0,
            scratch: None,
        }
    }
}
