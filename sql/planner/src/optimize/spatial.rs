//! The access paths through spatial indexes, and the estimates of spatial predicates and joins.

use super::access::{Path, Paths};
use super::estimate::{cost, table_rows};
use super::predicate::is_row_independent;
use super::restriction::{is_key, key_column};
use super::selectivity::Selectivity;
use trandb_sql_catalog::definitions::Index;
use trandb_sql_catalog::index::spatial::{Footprint, Region};
use trandb_sql_expr::plan::{
    Access, Estimate, Expr, Nearest, Plan, SortKey, SpatialAccess, SpatialCondition, SpatialPredicate,
};
use trandb_sql_types::value::from_text;

/// The selectivity of a region that is unknown, or too small for the statistics.
const SMALL_REGION: f64 = 0.0001;

/// The highest selectivity that is assumed for a join.
const JOIN_MAX: f64 = 0.005;

/// One in this many sampled values is tested first. Most regions contain none of them.
const SAMPLE_STEP: usize = 4;

/// The typical number of key ranges of a search.
const RANGES: f64 = 4.0;

/// The costs of adding a row to an R-tree, and of probing it with one.
const TREE_INSERT: f64 = 8.0;
const TREE_PROBE: f64 = 2.0;

/// A condition that a join puts on an expression of a scan.
pub(super) struct JoinCondition {
    pub(super) tested: Expr,
    pub(super) condition: SpatialCondition,
    pub(super) selectivity: f64,
}

impl Paths<'_> {
    fn spatial_indexes(&self) -> impl Iterator<Item = (usize, &Index)> {
        self.complete_indexes().filter(|(_, index)| self.may_search && index.options.is_spatial())
    }

    /// Compressed rows have no entries. Only a plain scan adds them.
    fn indexes_all_rows(&self) -> bool {
        self.scan.table.compression().is_none()
    }

    fn is_indexed_by(&self, index: &Index, expr: &Expr) -> bool {
        key_column(self.scan, expr)
            .is_some_and(|ordinal| self.scan.table.columns[ordinal].id == index.columns[0].column)
    }

    /// The conditions of the scan's filter that an index serves, and their selectivity.
    fn spatial_conditions(&self, index: &Index) -> (Vec<SpatialCondition>, f64) {
        let served = self.predicates.iter().filter_map(|predicate| {
            let (_, condition) =
                SpatialPredicate::of(predicate)?.solve(|expr| self.is_indexed_by(index, expr), is_key)?;
            Some((*predicate, condition))
        });
        let (sources, conditions): (Vec<&Expr>, _) = served.unzip();
        (conditions, self.estimator.scan_selectivity(self.scan, &sources))
    }

    fn spatial_path(&self, position: usize, search: SpatialAccess, selectivity: f64) -> Path {
        let rows = (table_rows(&self.scan.table) * selectivity).max(1.0);
        let (round_trip, ranges) = (self.estimator.round_trip_to(&self.scan.table), RANGES * cost::RANGE);
        // A nearest-neighbour search reads one range after the other.
        let startup = if search.nearest.is_some() { RANGES * round_trip + ranges } else { 2.0 * round_trip };
        Path {
            access: Access { index: Some(position), spatial: Some(Box::new(search)), ..Access::default() },
            estimate: Estimate { rows, startup, total: startup + ranges + rows * (2.0 + cost::FETCH) },
            used: Vec::new(),
        }
    }

    /// The paths that serve a predicate of the scan's filter.
    pub(super) fn windows(&self) -> impl Iterator<Item = Path> {
        self.spatial_indexes().filter_map(|(position, index)| {
            let (conditions, selectivity) = self.spatial_conditions(index);
            (!conditions.is_empty()).then(|| {
                self.spatial_path(position, SpatialAccess { conditions, nearest: None }, selectivity)
            })
        })
    }

    /// A path that returns the rows in the order of a distance.
    pub(super) fn nearest(&self, key: &SortKey) -> Option<Path> {
        self.spatial_indexes()
            .filter(|_| !key.descending && !key.nulls_first && self.indexes_all_rows())
            .find_map(|(position, index)| {
                let nearest = Some(Nearest::of(&key.expr, |expr| self.is_indexed_by(index, expr), is_key)?);
                let (conditions, selectivity) = self.spatial_conditions(index);
                Some(self.spatial_path(position, SpatialAccess { conditions, nearest }, selectivity))
            })
    }

    /// A path to the rows that may match one row of another input.
    pub(super) fn spatial_lookup(&self, join: JoinCondition) -> Option<Path> {
        let (position, index) = self
            .spatial_indexes()
            .find(|(_, index)| self.indexes_all_rows() && self.is_indexed_by(index, &join.tested))?;
        let (mut conditions, selectivity) = self.spatial_conditions(index);
        conditions.push(join.condition);
        Some(self.spatial_path(
            position,
            SpatialAccess { conditions, nearest: None },
            selectivity * join.selectivity,
        ))
    }
}

/// The expression of a projection's column, if it is a distance from a fixed origin. That may be a subquery, which runs only once.
pub(super) fn projected_distance(column: &Expr, exprs: &[Expr]) -> Option<Expr> {
    Nearest::of(exprs.get(column.as_column()?)?, Expr::is_movable, is_key).map(|nearest| nearest.distance)
}

/// Whether a nearest-neighbour search drives a plan.
pub(super) fn is_ordered_by_distance(plan: &Plan) -> bool {
    match plan {
        Plan::Scan(scan) => scan.access.nearest().is_some(),
        _ => plan.parts().1.first().is_some_and(|(input, _)| is_ordered_by_distance(input)),
    }
}

impl Selectivity<'_, '_> {
    pub(super) fn spatial(&self, predicate: SpatialPredicate<'_>) -> f64 {
        if predicate.distance.is_some() || predicate.operands.into_iter().any(is_row_independent) {
            return self.sampled(predicate).unwrap_or(SMALL_REGION);
        }
        // Mostly the smaller table divides the space, so a row of the larger one has one match.
        match predicate.operands.map(self.column) {
            [Some(left), Some(right)] => left.rows.min(right.rows).recip().min(JOIN_MAX),
            _ => SMALL_REGION,
        }
    }

    /// The share of a column's histogram bounds, which are a sample of its values, in a constant region.
    fn sampled(&self, predicate: SpatialPredicate<'_>) -> Option<f64> {
        let (tested, condition) = predicate.solve(|_| true, |expr| expr.as_const().is_some())?;
        let region = Region::around(
            condition.operand.as_const()?,
            condition.distance.as_ref().and_then(Expr::as_const),
        );
        let statistics = (self.column)(tested)?.statistics?;
        let is_inside = |text: &&String| {
            from_text(text, tested.ty).is_ok_and(|value| region.admits(Footprint::of(&value)))
        };
        statistics.bounds.iter().step_by(SAMPLE_STEP).find(is_inside)?;
        // A single value may be there by chance.
        let inside = statistics.bounds.iter().filter(is_inside).count() - 1;
        Some(((1.0 - statistics.nulls) * inside as f64 / statistics.bounds.len() as f64).max(SMALL_REGION))
    }
}

/// The cost of a join that builds an R-tree of its right rows.
pub(super) fn join_by_tree(left: Estimate, right: Estimate, rows: f64) -> Estimate {
    let build = right.total + right.rows * TREE_INSERT;
    Estimate {
        rows,
        startup: left.startup + build,
        total: left.total + build + left.rows * TREE_PROBE + rows * cost::ROW,
    }
}
