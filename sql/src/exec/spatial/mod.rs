//! Runs the searches of [spatial indexes](crate::index::spatial) in a transaction, and spatial joins in memory.

mod classes;
mod join;
mod nearest;
mod window;

pub(super) use join::JoinTree;
pub(super) use nearest::NearestScan;
pub(super) use window::{WindowScan, look_up_windows};

use super::{Exec, Outer};
use crate::catalog::Index;
use crate::error::Result;
use crate::index::spatial::{KeyRange, Region};
use crate::plan::{Access, SpatialCondition};
use crate::store::{Range, Reading};
use crate::value::Value;

fn range(index: &Index, KeyRange { start, end }: KeyRange, limit: usize) -> Range {
    Range { keyspace: index.keyspace.clone(), start, end: Some(end), limit, how: Reading::Snapshot }
}

/// Evaluates the conditions of an access path. `row` is the left row of a lookup.
async fn regions_of(
    access: &Access,
    row: &[Value],
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<Vec<Region>> {
    let mut regions = Vec::new();
    let Some(search) = &access.spatial else { return Ok(regions) };
    for SpatialCondition { operand, distance } in &search.conditions {
        let operand = exec.compute(operand, row, outer).await?;
        let distance = match distance {
            Some(distance) => Some(exec.compute(distance, row, outer).await?),
            None => None,
        };
        regions.push(Region::around(&operand, distance.as_ref()));
    }
    Ok(regions)
}
