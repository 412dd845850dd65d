//! Runs a query that returns at most one row without an operator tree: a lookup by primary key, or a `SELECT` without `FROM`.

use super::fetch::{build_key_of, decode, load_and_decode};
use super::local_rows::read_rows;
use super::{Exec, NO_OUTER, Outer};
use bytes::Bytes;
use std::iter::once;
use trandb_api::boxed;
use trandb_sql_catalog::encoding::has_pointers;
use trandb_sql_catalog::store::ReadMode;
use trandb_sql_expr::plan::{Expr, Plan, Scan, returns_sets};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value, weight};

/// The parts of such a query's plan.
#[derive(Clone, Copy)]
pub struct SingleRowQuery<'p> {
    /// None without `FROM`.
    scan: Option<&'p Scan>,
    /// None if it returns the columns of the scan.
    outputs: Option<&'p [Expr]>,
}

impl<'p> SingleRowQuery<'p> {
    /// None if the plan needs operators.
    pub fn of(plan: &'p Plan) -> Option<Self> {
        match plan {
            Plan::Nothing => Some(Self { scan: None, outputs: None }),
            Plan::Scan(scan) if scan.facts().reads_one_key && !scan.access.is_combined() => {
                Some(Self { scan: Some(scan), outputs: None })
            }
            Plan::Limit { input, count: Some(count), skip: None }
                if matches!(count.as_const(), Some(Value::Int(1..))) =>
            {
                Self::of(input)
            }
            Plan::Project { input, exprs } if !returns_sets(exprs) => {
                let input = Self::of(input).filter(|input| input.outputs.is_none())?;
                Some(Self { outputs: Some(exprs), ..input })
            }
            _ => None,
        }
    }

    /// Returns the same as [`Exec::collect`].
    ///
    /// # Errors
    /// Expression and database errors.
    pub async fn run(self, exec: &mut Exec<'_>) -> Result<Vec<Row>> {
        let outer = &*NO_OUTER;
        exec.check()?;
        let found = match self.scan {
            Some(scan) => look_up(scan, outer, exec).await?,
            None => Some(Row::new()),
        };
        let rows = match (found, self.outputs) {
            (Some(row), Some(outputs)) => vec![exec.compute_all(outputs, &row, outer).await?],
            (found, _) => Vec::from_iter(found),
        };
        exec.pause(rows.len()).await?;
        exec.charge(weight(&rows))?;
        Ok(rows)
    }
}

async fn look_up(scan: &Scan, outer: &Outer, exec: &mut Exec<'_>) -> Result<Option<Row>> {
    exec.count_scans(&scan.table, &scan.access, 1);
    let (mut key, mut found) = (std::mem::take(&mut exec.store.spare_key), None);
    if build_key_of(scan, outer, &mut key, exec).await?
        && read_rows(scan, once(key.as_bytes()), exec, |row| found = Some(row))?.is_none()
    {
        found = boxed(|| fetch(scan, std::mem::take(&mut key).finish(), exec)).await?;
    }
    exec.store.spare_key = key;
    let Some(row) = found else { return Ok(None) };
    let condition_holds = match &scan.filter {
        Some(filter) if !scan.facts().is_filter_implied => exec.compute(filter, &row, outer).await?.is_true(),
        _ => true,
    };
    Ok(condition_holds.then_some(row))
}

async fn fetch(scan: &Scan, key: Bytes, exec: &mut Exec<'_>) -> Result<Option<Row>> {
    let value = exec.store.get(&scan.table.rows.keyspace, &key, ReadMode::Snapshot).await?;
    let row = match value {
        Some(value) if has_pointers(&value) => {
            Box::pin(load_and_decode(scan, vec![key], vec![Some(value)], ReadMode::Snapshot, exec))
                .await?
                .pop()
                .flatten()
        }
        value => value.map(|value| decode(scan, key, value)).transpose()?,
    };
    Ok(row.map(|row| row.values))
}
