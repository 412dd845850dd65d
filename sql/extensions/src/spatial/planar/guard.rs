//! Bounds on the calls of `geo` that cannot be cancelled. Beyond them a statement fails with `54000`.

use super::edges::EdgeTree;
use std::panic::{AssertUnwindSafe, catch_unwind};
use trandb_sql_types::budget::reserve;
use trandb_sql_types::error::{Result, SqlError, state};

/// The most segments and intersections in one call, which then takes a few seconds.
pub(super) const NODES_MAX: usize = 2_000_000;

/// The most pairs that one call may have to compare.
pub(super) const PAIRS_MAX: usize = 200_000_000;

/// The approximate memory of a node in a topology graph.
pub(super) const NODE_BYTES: usize = 256;

pub(super) fn check_limit(count: usize, limit: usize) -> Result<()> {
    if count <= limit {
        return Ok(());
    }
    Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, "geometry is too complex for this operation")
        .hint("Simplify the geometry, or process its parts separately."))
}

/// Runs an operation that computes all intersections of these edges, unless there are too many.
pub(super) fn bounded<T>(trees: &[&EdgeTree], operation: impl FnOnce() -> T) -> Result<T> {
    reserve(count_nodes(trees)? * NODE_BYTES)?;
    // Rounded intersections can violate the library's assertions even for valid input.
    catch_unwind(AssertUnwindSafe(operation))
        .map_err(|_| SqlError::internal("could not compute the topology of nearly coincident segments"))
}

fn count_nodes(trees: &[&EdgeTree]) -> Result<usize> {
    // Every pair is seen from both sides.
    let (mut pairs, mut meetings) = (0, 0);
    for edge in trees.iter().flat_map(|tree| &tree.edges) {
        meetings += 2;
        for tree in trees {
            tree.any(edge.window(), &mut |near| {
                let shares_end = [near.from, near.to].iter().any(|end| *end == edge.from || *end == edge.to);
                pairs += 1;
                meetings += usize::from(!shares_end && near.meets(edge));
                false
            })?;
        }
        check_limit(pairs / 2, PAIRS_MAX)?;
        check_limit(meetings / 2, NODES_MAX)?;
    }
    Ok(meetings / 2)
}
