//! Which part of a plan becomes a fragment.

use super::Exec;
use super::colocated::{Sides, sides};
use crate::error::Result;
use crate::plan::{Aggregate, Expr, Grouping, Join, JoinKind, Kind, Plan, Scan, SortKey, Test};
use crate::pushdown::{Fragment, Parent, RuntimeFilter, Step};
use crate::store::is_temporary;
use crate::stored::RowReader;
use crate::types::Type;
use std::sync::Arc;

/// Rows that a table is expected to have at least. Fewer are read faster than a fragment is sent.
const ROWS_MIN: f64 = 2000.0;

/// Whether values of a type are numbers that stand for labels. Another node may know older labels.
fn has_labels(ty: Type) -> bool {
    matches!(ty.element().unwrap_or(ty), Type::Enum(_))
}

/// Whether something can only be computed where the query runs.
fn is_bound(part: &Expr) -> bool {
    let names_objects = part.ty.is_object_number() && part.ty != Type::Oid;
    names_objects
        || match &part.kind {
            Kind::Ahead(_) | Kind::Rows(_) | Kind::Window(_) | Kind::Aggregate(_) | Kind::Param(_) => true,
            Kind::ToJson(..) => true,
            Kind::Column { level, .. } => *level > 0,
            Kind::Cast { expr, .. } => expr.ty != part.ty && (has_labels(expr.ty) || has_labels(part.ty)),
            Kind::Call { function, args } => {
                !function.is_portable() || args.iter().any(|arg| has_labels(arg.ty))
            }
            Kind::Quantified { test: Test::Call(function), .. } => !function.is_portable(),
            _ => false,
        }
}

impl Scan {
    /// Whether it reads a good part of a table, in any order.
    pub(crate) fn is_long(&self) -> bool {
        self.access.index.is_none()
            && self.access.prefix.is_empty()
            && !self.access.is_combined()
            && self.order.is_none()
            && !is_temporary(&self.table.rows.keyspace)
            && self.table.statistics.as_ref().is_none_or(|known| known.rows as f64 >= ROWS_MIN)
    }
}

/// The same expression for another place; none if it can only be computed here. What depends on rows around it is computed for each of them, and
/// then it is faster to read the rows once (`exec/lookup.rs`).
fn portable(expr: &Expr, exec: &Exec<'_>) -> Option<Expr> {
    let mut known = exec.computed_once(expr);
    known.replace(0, &mut |part, _| {
        let Kind::Param(number) = part.kind else { return None };
        Some(Expr { kind: Kind::Const(exec.params.get(number)?.clone()), ..part.clone() })
    });
    (!known.any(&mut is_bound)).then_some(known)
}

fn all_portable(exprs: &[Expr], exec: &Exec<'_>) -> Option<Vec<Expr>> {
    exprs.iter().map(|expr| portable(expr, exec)).collect()
}

/// What leaves rows of a long scan out.
fn of_scan(scan: &Scan, exec: &Exec<'_>) -> Option<Vec<Step>> {
    let filter = scan.filter.iter().map(|filter| portable(filter, exec).map(Step::Keep));
    if scan.is_long() { filter.collect() } else { None }
}

/// The scan below, and what is done with its rows.
fn steps<'p>(plan: &'p Plan, exec: &Exec<'_>) -> Option<(&'p Scan, Vec<Step>)> {
    let (Plan::Filter { input, .. } | Plan::Project { input, .. }) = plan else {
        return match plan {
            Plan::Scan(scan) => Some((scan, of_scan(scan, exec)?)),
            Plan::Join(join) => join_steps(join, exec),
            _ => None,
        };
    };
    // Most scans are short, and then nothing needs to be copied.
    let (scan, mut steps) = steps(input, exec)?;
    steps.push(match plan {
        Plan::Filter { condition, .. } => Step::Keep(portable(condition, exec)?),
        Plan::Project { exprs, .. } => Step::Make(all_portable(exprs, exec)?),
        _ => return None,
    });
    Some((scan, steps))
}

/// Returns the child's scan and its steps up to a co-located join.
fn join_steps<'p>(join: &'p Join, exec: &Exec<'_>) -> Option<(&'p Scan, Vec<Step>)> {
    let Sides { child, parent, is_parent_left } = sides(join)?;
    let ((scan, mut child_steps), (parent_scan, parent_steps)) = (steps(child, exec)?, steps(parent, exec)?);
    child_steps.push(Step::Join(Box::new(Parent {
        keyspace: parent_scan.table.rows.keyspace.to_string(),
        reader: reader_of(parent_scan).ok()?,
        steps: parent_steps,
        width: parent.width(),
        is_left: is_parent_left,
        is_optional: join.kind != JoinKind::Inner,
        on: match &join.on {
            Some(on) => Some(portable(on, exec)?),
            None => None,
        },
    })));
    Some((scan, child_steps))
}

fn reader_of(scan: &Scan) -> Result<RowReader> {
    match &scan.reader {
        Some(reader) => Ok((**reader).clone()),
        None => RowReader::new(&scan.table, &(0..scan.table.columns.len()).collect::<Vec<_>>()),
    }
}

/// What groups are made by, and their aggregates, if these can be put together of parts.
fn groups(grouping: &Grouping, exec: &Exec<'_>) -> Option<(Vec<Expr>, Vec<Aggregate>)> {
    let mut aggregates = grouping.aggregates.clone();
    for aggregate in &mut aggregates {
        if !aggregate.has_parts() || aggregate.distinct || !aggregate.order.is_empty() {
            return None;
        }
        aggregate.args = all_portable(&aggregate.args, exec)?;
        if let Some(filter) = &mut aggregate.filter {
            **filter = portable(filter, exec)?;
        }
    }
    if grouping.sets.is_some() { None } else { Some((all_portable(&grouping.groups, exec)?, aggregates)) }
}

impl Fragment {
    fn new(scan: &Scan, steps: Vec<Step>, exec: &Exec<'_>) -> Result<Self> {
        let reader = reader_of(scan)?;
        let environment = exec.environment;
        let times = (environment.now, environment.statement_time);
        Ok(Self {
            reader,
            steps,
            groups: None,
            zone: crate::value::zone::present(),
            date_order: crate::value::DateOrder::current(),
            times,
        })
    }

    /// Returns the child's scan and a fragment for a co-located join.
    pub(crate) fn of_join<'p>(join: &'p Join, exec: &Exec<'_>) -> Result<Option<(&'p Scan, Arc<Self>)>> {
        let Some((scan, steps)) = join_steps(join, exec) else { return Ok(None) };
        Ok(Some((scan, Arc::new(Self::new(scan, steps, exec)?))))
    }

    /// One that reads a scan's rows, if it is a long one.
    ///
    /// # Errors
    /// Where the catalog has a value that cannot be read.
    pub(crate) fn of_scan(
        scan: &Scan,
        runtime_filters: Vec<(usize, RuntimeFilter)>,
        exec: &Exec<'_>,
    ) -> Result<Option<Arc<Self>>> {
        let Some(filter) = of_scan(scan, exec) else { return Ok(None) };
        let runtime_filters = runtime_filters
            .into_iter()
            .map(|(column, runtime_filter)| Step::RuntimeFilter(column, runtime_filter));
        Ok(Some(Arc::new(Self::new(scan, runtime_filters.chain(filter).collect(), exec)?)))
    }

    /// Returns a scan and a top-N pushdown that each node applies to it. None unless the scan is long.
    ///
    /// # Errors
    /// Where the catalog has a value that cannot be read.
    pub(crate) fn of_top<'p>(
        input: &'p Plan,
        keys: &[SortKey],
        limit: usize,
        exec: &Exec<'_>,
    ) -> Result<Option<(&'p Scan, Arc<Self>)>> {
        let Some((scan, mut steps)) = steps(input, exec) else { return Ok(None) };
        let is_large =
            scan.estimate.is_some_and(|estimate| estimate.total > ROWS_MIN.max(4.0 * limit as f64));
        let keys = keys.iter().map(|key| Some(SortKey { expr: portable(&key.expr, exec)?, ..*key }));
        let Some(keys) = keys.collect::<Option<_>>().filter(|_| is_large && scan.table.statistics.is_some())
        else {
            return Ok(None);
        };
        steps.push(Step::Top(keys, limit));
        Ok(Some((scan, Arc::new(Self::new(scan, steps, exec)?))))
    }

    /// One that makes groups of a long scan's rows, and that scan, if nothing else is between them that must stay here.
    ///
    /// # Errors
    /// Where the catalog has a value that cannot be read.
    pub(crate) fn of_groups<'p>(
        grouping: &'p Grouping,
        exec: &Exec<'_>,
    ) -> Result<Option<(&'p Scan, Arc<Self>)>> {
        let Some((scan, steps)) = steps(&grouping.input, exec) else { return Ok(None) };
        let Some(groups) = groups(grouping, exec) else { return Ok(None) };
        let fragment = Self { groups: Some(groups), ..Self::new(scan, steps, exec)? };
        Ok(Some((scan, Arc::new(fragment))))
    }
}
