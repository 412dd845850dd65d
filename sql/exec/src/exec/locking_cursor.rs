//! The query of a cursor with `FOR UPDATE`, which locks each row when it is fetched.
//!
//! The input of the [`Plan::Lock`] is read when the cursor is opened, at that statement's snapshot. A fetch runs the rest of the plan on one
//! of these rows at a time. So the rest must not read the database, where it would see a later snapshot.

use super::dml::{Slots, forwarding_records};
use super::operator::limits;
use super::{Exec, Outer};
use std::collections::VecDeque;
use std::sync::Arc;
use trandb_sql_expr::plan::{Expr, LockedTable, Plan};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, weight};

/// The number under which the rest of the plan finds its input row.
const INPUT: usize = usize::MAX;

/// The rows that a cursor has not locked yet.
pub struct UnlockedRows {
    /// The plan from the lock upwards, without its `LIMIT` and `OFFSET`.
    plan: Plan,
    rows: VecDeque<Row>,
    /// Tells which forwarding records are newer than the rows.
    records: Arc<Slots>,
    skip: usize,
    count: usize,
}

type Limits = (Option<Expr>, Option<Expr>);

/// Replaces the input of the lock, and returns it with the locked tables. Moves the `LIMIT` and `OFFSET` to `limits`, which is None below a filter or another limit.
fn split(plan: &mut Plan, limits: Option<&mut Limits>) -> Option<(Plan, Vec<LockedTable>)> {
    if plan.parts().0.into_iter().any(Expr::needs_database) {
        return None;
    }
    match plan {
        Plan::Lock { input, tables, .. } => {
            let width = input.width();
            Some((std::mem::replace(&mut **input, Plan::Named { id: INPUT, width }), tables.to_vec()))
        }
        Plan::Project { input, .. } | Plan::Limit { input, count: None, skip: None } => split(input, limits),
        Plan::Filter { input, .. } => split(input, None),
        Plan::Limit { input, count, skip } => {
            *limits? = (count.take(), skip.take());
            split(input, None)
        }
        _ => None,
    }
}

impl UnlockedRows {
    /// Finds the rows of a query. None unless it locks rows and can be split.
    ///
    /// # Errors
    /// Those of the query.
    pub async fn find(plan: &Plan, exec: &mut Exec<'_>) -> Result<Option<Self>> {
        if !plan.locks_rows() {
            return Ok(None);
        }
        let (mut plan, mut bounds, outer) = (plan.clone(), (None, None), Outer::default());
        let Some((input, tables)) = split(&mut plan, Some(&mut bounds)) else { return Ok(None) };
        let (skip, count) = limits((&bounds.0, &bounds.1), &outer, exec).await?;
        let rows = exec.collect(&input, &outer).await?;
        let records = Arc::new(forwarding_records(&tables, &rows, exec).await?);
        Ok(Some(Self { plan, rows: rows.into(), records, skip, count }))
    }

    /// Their size in bytes.
    pub fn bytes(&self) -> usize {
        let (front, back) = self.rows.as_slices();
        weight(front)
            + weight(back)
            + self.records.iter().map(|(slot, record)| slot.len() + record.len()).sum::<usize>()
    }

    /// Locks and returns the next row of the result.
    ///
    /// # Errors
    /// Those of locks and expressions. The next call tries the same row again.
    pub async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Row>> {
        exec.cursor_records = Some(self.records.clone());
        while let Some(input) = self.rows.front().filter(|_| self.count > 0) {
            exec.name_rows(INPUT, vec![input.clone()]);
            let locked = exec.first(&self.plan, &Outer::default(), 1).await?.pop();
            self.rows.pop_front();
            match locked {
                None => {}
                Some(_) if self.skip > 0 => self.skip -= 1,
                Some(row) => {
                    self.count -= 1;
                    return Ok(Some(row));
                }
            }
        }
        Ok(None)
    }
}
