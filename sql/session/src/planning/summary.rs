//! The properties of a plan that every execution needs. They are derived once, and cached with the plan.

use super::Planned;
use super::table_uses::{UseCollector, Uses};
use std::sync::{Arc, OnceLock};
use trandb_sql_catalog::definitions::{Catalog, ObjectId};
use trandb_sql_expr::plan::Plan;
use trandb_sql_planner::bind::Field;
use trandb_sql_types::data_types::Type;

#[derive(Default)]
pub(crate) struct Summary {
    /// The tables that it writes.
    pub(crate) targets: Arc<[ObjectId]>,
    pub(crate) reads_tables: bool,
    /// Its query, or the source of its change, has a `WITH` that changes rows.
    pub(crate) has_nested_changes: bool,
    /// That query or source has a locking clause.
    pub(crate) locks_rows: bool,
    /// Its result has OIDs that are shown as names.
    pub(crate) shows_names: bool,
    /// The relations and routines that it names, also through views and policies.
    pub(crate) named: Vec<ObjectId>,
    /// The locks on the relations among these that keep its result columns as they are.
    pub(crate) relations: Uses,
    /// See [`Plans::uses`](super::Plans::uses).
    pub(super) uses: OnceLock<(Uses, Arc<[ObjectId]>)>,
    pub(super) fields: OnceLock<Arc<[Field]>>,
}

impl Summary {
    pub(super) fn of(planned: &Planned, named: Vec<ObjectId>, catalog: &Catalog) -> Self {
        let Some(plan) = planned.rows() else { return Self::default() };
        let main = if let Planned::Change(change, _) = planned { Some(&**change) } else { None };
        let nested = plan.changes();
        let targets: Arc<[ObjectId]> =
            main.into_iter().chain(nested.iter().copied()).map(|change| change.table.id).collect();
        Self {
            reads_tables: main.is_some() || reads_tables(plan),
            has_nested_changes: !nested.is_empty(),
            locks_rows: plan.locks_rows(),
            shows_names: planned.fields().iter().any(|field| field.ty.contains(&Type::is_catalog_name)),
            targets,
            relations: UseCollector::new(&named, catalog).into_uses(),
            named,
            uses: OnceLock::new(),
            fields: OnceLock::new(),
        }
    }
}

/// Whether a plan or one of its subqueries scans a table.
fn reads_tables(plan: &Plan) -> bool {
    let (exprs, inputs) = plan.parts();
    matches!(plan, Plan::Scan(_) | Plan::Partitioned(_) | Plan::Change(_))
        || inputs.into_iter().any(|(input, _)| reads_tables(input))
        || exprs.into_iter().any(|expr| expr.any(&mut |part| part.subplan().is_some_and(reads_tables)))
}
