//! Runs the searches of [spatial indexes](trandb_sql_catalog::index::spatial) in a transaction, and spatial joins in memory.

mod classes;
mod join;
mod nearest;
mod window;

pub(super) use join::JoinTree;
pub(super) use nearest::NearestScan;
pub(super) use window::{WindowScan, look_up_windows};

use super::{Exec, Outer};
use trandb_sql_catalog::definitions::Index;
use trandb_sql_catalog::index::spatial::{KeyRange, Region};
use trandb_sql_catalog::store::{Range, ReadMode};
use trandb_sql_expr::plan::{Access, SpatialCondition};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;
use trandb_sql_types::value::spatial::Geometry;

fn range(index: &Index, KeyRange { start, end }: KeyRange, limit: usize) -> Range {
    Range { keyspace: index.keyspace.clone(), start, end: Some(end), limit, read_mode: ReadMode::Snapshot }
}

fn has_other_srid(operand: &Value, srid: i32) -> bool {
    srid != 0 && operand.as_scalar::<Geometry>().is_some_and(|geometry| geometry.srid() != srid)
}

fn region_of(condition: &SpatialCondition, row: &[Value], outer: &Outer, exec: &Exec<'_>) -> Region {
    let value = |expr| exec.value(expr, row, outer);
    match (value(&condition.operand), condition.distance.as_ref().map(value).transpose()) {
        (Ok(operand), Ok(distance)) if !has_other_srid(&operand, condition.srid) => {
            Region::around(&operand, distance.as_ref())
        }
        // The recheck reports the error, unless an earlier conjunct rejects the row.
        _ => Region::EVERYTHING,
    }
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
    for condition in &search.conditions {
        for expr in [Some(&condition.operand), condition.distance.as_ref()] {
            if let Some(expr) = expr.filter(|expr| expr.needs_database()) {
                exec.cache_subplans(expr, row, outer).await?;
            }
        }
        regions.push(region_of(condition, row, outer, exec));
    }
    Ok(regions)
}
