//! Turns a long scan and the operators above it into a fragment.

use super::colocated::{LookupKeys, Sides, is_token, lookup_keys, outer_parent, sides};
use super::keys::keys_in_range;
use super::measured::FragmentNodes;
use super::running_fragment::RunningFragment;
use super::{Exec, Operator, Outer, place_of};
use std::sync::Arc;
use trandb_sql_catalog::store::is_temporary;
use trandb_sql_catalog::stored::RowReader;
use trandb_sql_expr::functions::has_constrained_members;
use trandb_sql_expr::plan::{
    Aggregate, AggregateKind, Expr, Grouping, Join, JoinKind, Kind, Plan, Scan, SortKey, Test,
};
use trandb_sql_expr::pushdown::{Fragment, HashJoin, HashTable, Lookup, Parent, Step};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{OutputStyle, Value};

/// The minimum estimated rows of a table. Fewer are read faster than a fragment is sent.
const ROWS_MIN: f64 = 2000.0;

/// A range with no more keys is aggregated faster than a fragment is made.
const SHORT_RANGE_KEYS: usize = 128;

/// Whether a type reaches another node incompletely: without enum labels, or without the fields of an anonymous record.
fn is_opaque(ty: Type) -> bool {
    ty.contains(&|ty| matches!(ty, Type::Enum(_)) || ty.is_anonymous_record() || ty.is_catalog_name())
}

/// Whether an expression can only be evaluated on the node that runs the query.
fn is_bound(part: &Expr) -> bool {
    part.ty.is_catalog_name()
        || match &part.kind {
            Kind::Subplan(_) | Kind::Rows(_) | Kind::Window(_) | Kind::Aggregate(_) | Kind::Param(_) => true,
            Kind::Switch { .. } | Kind::Spread { .. } => true,
            // A fragment carries no style.
            Kind::Cast { .. } | Kind::Call { .. } if OutputStyle::current().affects_input(part.ty) => true,
            Kind::Cast { .. } if part.modifier.domain().is_some() || has_constrained_members(part.ty) => true,
            Kind::Compare { left, .. } | Kind::Quantified { test: Test::Compare(_), left, .. } => {
                left.ty != Type::Record && left.ty.is_anonymous_record()
            }
            Kind::Column { level, .. } => *level > 0,
            Kind::Cast { expr, .. } => expr.ty != part.ty && (is_opaque(expr.ty) || is_opaque(part.ty)),
            Kind::Call { function, args } => {
                !function.is_portable()
                    || function.is_typed && (is_opaque(part.ty) || has_constrained_members(part.ty))
                    || args.iter().any(|arg| is_opaque(arg.ty))
            }
            Kind::Quantified { test: Test::Call(function), .. } => !function.is_portable(),
            _ => false,
        }
}

/// Whether it reads a good part of a table, or many entries of an index and no rows, in any order.
pub(crate) fn is_long(scan: &Scan) -> bool {
    let rows = match scan.access.index {
        None => scan.table.statistics.as_ref().map_or(ROWS_MIN, |known| known.rows as f64),
        Some(_) => {
            scan.estimate.filter(|_| scan.table.statistics.is_some()).map_or(0.0, |estimate| estimate.rows)
        }
    };
    rows >= ROWS_MIN
        && scan.access.prefix.is_empty()
        && !scan.access.is_combined()
        && scan.order.is_none()
        && !is_temporary(&scan.table.rows.keyspace)
        && (scan.access.index.is_none() || index_reader(scan).is_some())
}

fn index_reader(scan: &Scan) -> Option<RowReader> {
    let reader = scan.reader.as_ref().filter(|_| scan.access.is_index_only)?;
    RowReader::of_index(&scan.table, scan.access.index_of(&scan.table), &reader.places)
}

/// Returns the expression in a form that another node can evaluate, if there is one. A correlated expression is not pushed down: it runs
/// for each enclosing row, so caching the rows is faster (`exec/lookup.rs`).
pub(super) fn portable(expr: &Expr, exec: &Exec<'_>) -> Option<Expr> {
    let mut known = exec.computed_once(expr);
    known.replace(0, &mut |part, _| {
        let Kind::Param(number) = part.kind else { return None };
        Some(Expr { kind: Kind::Const(exec.params.get(number)?.clone()), ..part.clone() })
    });
    (!known.any(&mut is_bound)).then_some(known)
}

pub(super) fn all_portable<'e>(
    exprs: impl IntoIterator<Item = &'e Expr>,
    exec: &Exec<'_>,
) -> Option<Vec<Expr>> {
    exprs.into_iter().map(|expr| portable(expr, exec)).collect()
}

/// A long scan, and the steps that its rows go through.
pub(super) struct Pipeline<'p> {
    pub(super) nodes: FragmentNodes<'p>,
    /// The other side of a co-located merge join.
    pub(super) parent_nodes: Option<FragmentNodes<'p>>,
    /// The same for each join by lookup.
    pub(super) lookup_nodes: Vec<FragmentNodes<'p>>,
    pub(super) steps: Vec<Step>,
    /// The statement's memory that its hash tables take.
    pub(super) bytes: usize,
    /// Set if its merge join leaves out parents that an outer join returns.
    childless: Option<Childless<'p>>,
}

/// The parents without children, which a second fragment finds by an anti join.
struct Childless<'p> {
    scan: &'p Scan,
    /// They add NULLs for the child's columns.
    steps: Vec<Step>,
    /// The number of the pipeline's leading steps that they replace.
    replaced: usize,
}

/// A join by lookup, as steps on the rows of its scanned side.
pub(super) struct LookupSteps<'p> {
    pub(super) looks_up_left: bool,
    pub(super) steps: Vec<Step>,
    /// The side that is looked up.
    pub(super) nodes: FragmentNodes<'p>,
}

/// Returns the long scan whose rows stream through a plan.
pub(super) fn driving_scan(plan: &Plan) -> Option<&Scan> {
    match plan {
        Plan::Scan(scan) => is_long(scan).then_some(scan),
        Plan::Filter { input, .. } | Plan::Project { input, .. } => driving_scan(input),
        Plan::Join(join) => driving_scan(&join.left).filter(|scan| scan.table.statistics.is_some()),
        _ => None,
    }
}

impl<'p> Pipeline<'p> {
    pub(super) fn of_scan(scan: &'p Scan, exec: &Exec<'_>) -> Option<Self> {
        let filter = scan.filter.iter().map(|filter| portable(filter, exec).map(Step::Keep));
        let steps = is_long(scan).then(|| filter.collect::<Option<_>>())??;
        Some(Self::new(scan, steps))
    }

    fn new(scan: &'p Scan, steps: Vec<Step>) -> Self {
        let nodes = FragmentNodes { scan, above: Vec::new() };
        Self { nodes, parent_nodes: None, lookup_nodes: Vec::new(), steps, bytes: 0, childless: None }
    }

    /// The pipeline of a scan below filters and projections.
    fn of_plan(plan: &'p Plan, exec: &Exec<'_>) -> Option<Self> {
        match plan {
            Plan::Scan(scan) if scan.table.compression().is_none() => Self::of_scan(scan, exec),
            Plan::Filter { input, condition } => Some(
                Self::of_plan(input, exec)?
                    .then(Step::Keep(portable(condition, exec)?))
                    .ending_at(place_of(plan)),
            ),
            Plan::Project { input, exprs } => {
                Some(Self::of_plan(input, exec)?.then(Step::Make(all_portable(exprs, exec)?)))
            }
            _ => None,
        }
    }

    pub(super) fn of_colocated(join: &'p Join, exec: &Exec<'_>) -> Option<Self> {
        match sides(join) {
            Some(sides) => Self::of_merge_join(join, join.kind, &sides, exec),
            None => Self::of_outer_parent(join, exec),
        }
    }

    /// A fragment makes at most one row of each that it scans. So this join is the union of an inner join and an anti join.
    fn of_outer_parent(join: &'p Join, exec: &Exec<'_>) -> Option<Self> {
        let (sides, keys) = may_look_up(exec).then(|| outer_parent(join))??;
        let Self { nodes, mut steps, .. } = Self::of_plan(sides.parent, exec)?;
        steps.push(Self::lookup_step(keys, JoinKind::Anti, None, exec)?.0);
        let mut row = untyped_columns(0..sides.parent.width());
        row.resize(join.width(), Expr::value(Value::Null, Type::Unknown));
        if !sides.is_parent_left {
            row.rotate_right(join.left_width);
        }
        steps.push(Step::Make(row));

        let pairs = Self::of_merge_join(join, JoinKind::Inner, &sides, exec)?;
        let childless = Childless { scan: nodes.scan, steps, replaced: pairs.steps.len() };
        Some(Self { childless: Some(childless), ..pairs })
    }

    /// Splits off the pipeline of the parents without children, once no more steps follow. Its first lookup has no plan nodes.
    pub(super) fn take_childless(&mut self) -> Option<Self> {
        let Childless { scan, mut steps, replaced } = self.childless.take()?;
        let shifted =
            |(place, count): &(usize, usize)| Some((*place, count.checked_sub(replaced)? + steps.len()));
        let nodes = FragmentNodes { scan, above: self.nodes.above.iter().filter_map(shifted).collect() };
        steps.extend_from_slice(&self.steps[replaced..]);
        let (lookup_nodes, bytes) = (self.lookup_nodes.clone(), std::mem::take(&mut self.bytes));
        Some(Self { nodes, lookup_nodes, bytes, ..Self::new(scan, steps) })
    }

    fn of_merge_join(join: &Join, kind: JoinKind, sides: &Sides<'p>, exec: &Exec<'_>) -> Option<Self> {
        let &Sides { child, parent, is_parent_left } = sides;
        let Self { nodes, steps, .. } = Self::of_plan(parent, exec)?;
        let scan = nodes.scan;
        let only_filters = matches!(kind, JoinKind::Semi | JoinKind::Anti);
        let child = Self { parent_nodes: Some(nodes), ..Self::of_plan(child, exec)? };
        Some(child.then(Step::Join(Box::new(Parent {
            keyspace: scan.table.rows.keyspace.to_string(),
            reader: reader_of(scan).ok()?,
            steps,
            width: parent.width(),
            is_left: is_parent_left,
            is_optional: !matches!(kind, JoinKind::Inner | JoinKind::Semi),
            on: all_portable(&join.on, exec)?.pop(),
            key: if join.keys.len() > 1 || only_filters {
                scan.table.parts(&scan.table.rows)
            } else {
                Vec::new()
            },
            only_filters,
        }))))
    }

    /// The steps of a join by lookup.
    pub(super) fn lookup(join: &'p Join, exec: &Exec<'_>) -> Option<LookupSteps<'p>> {
        if !may_look_up(exec) {
            return None;
        }
        let (looks_up_left, keys) =
            [false, true].into_iter().find_map(|is_left| Some((is_left, lookup_keys(join, is_left)?)))?;
        let mut on = all_portable(&join.on, exec)?.pop();
        let (step, nodes) = Self::lookup_step(keys, join.kind, on.take_if(|_| !looks_up_left), exec)?;
        let mut steps = vec![step];
        if looks_up_left {
            steps.push(Step::Make(untyped_columns(
                (join.right_width..join.width()).chain(0..join.right_width),
            )));
            steps.extend(on.map(Step::Keep));
        }
        Some(LookupSteps { looks_up_left, steps, nodes })
    }

    fn lookup_step(
        LookupKeys { looked_up, pairs, parts }: LookupKeys<'p>,
        kind: JoinKind,
        on: Option<Expr>,
        exec: &Exec<'_>,
    ) -> Option<(Step, FragmentNodes<'p>)> {
        let Self { nodes, steps, .. } =
            Self::of_plan(looked_up, exec).filter(|_| !parts.iter().any(|part| is_opaque(part.ty)))?;
        let rows = &nodes.scan.table.rows;
        let lookup = Lookup {
            keyspace: rows.keyspace.to_string(),
            reader: reader_of(nodes.scan).ok()?,
            steps,
            columns: pairs.iter().map(|(_, column)| *column).collect(),
            is_prefix: parts.len() < rows.columns.len(),
            key: parts,
        };
        let join = HashJoin {
            kind,
            keys: all_portable(pairs.iter().map(|(key, _)| *key), exec)?,
            table: Arc::new(HashTable::new(Vec::new(), Vec::new())),
            width: looked_up.width(),
            on,
            lookup: Some(lookup),
        };
        Some((Step::HashJoin(Box::new(join)), nodes))
    }

    pub(super) fn then(mut self, step: Step) -> Self {
        self.steps.push(step);
        self
    }

    /// Records that the steps so far produce the rows of the plan node at this place.
    pub(super) fn ending_at(mut self, place: usize) -> Self {
        self.nodes.above.push((place, self.steps.len()));
        self
    }

    /// Moves the steps into a fragment.
    pub(super) fn take_fragment(&mut self, groups: Option<Groups>, exec: &Exec<'_>) -> Result<Arc<Fragment>> {
        let (scan, mut reader) = (self.nodes.scan, reader_of(self.nodes.scan)?);
        if !scan.unused.is_empty() {
            reader.unused.clone_from(&scan.unused);
        }
        Ok(Arc::new(Fragment {
            reader,
            steps: std::mem::take(&mut self.steps),
            groups,
            zone: trandb_sql_types::value::zone::present(),
            date_order: trandb_sql_types::value::DateOrder::current(),
            times: (exec.environment.now, exec.environment.statement_time),
            semantics: exec.environment.semantics(),
            counts_steps: exec.measured.is_some(),
            types: Default::default(),
        }))
    }
}

/// On one node a single hash table is faster than lookups, and validating each key would cost more than validating a scan.
fn may_look_up(exec: &Exec<'_>) -> bool {
    exec.database.is_distributed() && !exec.store.validates_reads()
}

/// A projection that only moves columns needs no types.
fn untyped_columns(places: impl Iterator<Item = usize>) -> Vec<Expr> {
    places.map(|place| Expr::column(place, Type::Unknown, Modifier::NONE)).collect()
}

/// A scan's filter as an encoded fragment, for a lock request. None if it can only be evaluated here.
pub(super) fn row_filter(scan: &Scan, exec: &Exec<'_>) -> Result<Option<bytes::Bytes>> {
    let Some(filter) = scan.filter.as_ref().and_then(|filter| portable(filter, exec)) else {
        return Ok(None);
    };
    let mut pipeline = Pipeline::new(scan, vec![Step::Keep(filter), Step::Make(Vec::new())]);
    pipeline.take_fragment(None, exec)?.to_bytes().map(Some)
}

/// The keys of a partial aggregation, and its aggregates.
pub(super) type Groups = (Vec<Expr>, Vec<Aggregate>);

fn reader_of(scan: &Scan) -> Result<RowReader> {
    match &scan.reader {
        _ if let Some(reader) = scan.access.index.and_then(|_| index_reader(scan)) => Ok(reader),
        Some(reader) => Ok((**reader).clone()),
        None => RowReader::new(&scan.table, &(0..scan.width()).collect::<Vec<_>>()),
    }
}

/// The grouping keys and the aggregates, if all of these support partial aggregation.
fn groups(grouping: &Grouping, exec: &Exec<'_>) -> Option<Groups> {
    let mut aggregates = grouping.aggregates.clone();
    for aggregate in &mut aggregates {
        // Equal inputs of a group must be in the rows of one token.
        let is_within_tokens = || {
            grouping.groups.iter().chain(&aggregate.args).any(|expr| is_token(&grouping.input, expr))
                && driving_scan(&grouping.input).is_some_and(|scan| scan.table.hypertable.is_none())
        };
        let counts_once =
            matches!(aggregate.kind, AggregateKind::Count | AggregateKind::Sum | AggregateKind::Average);
        if !aggregate.has_parts()
            || !aggregate.order.is_empty()
            || aggregate.distinct && !(counts_once && is_within_tokens())
        {
            return None;
        }
        aggregate.args = all_portable(&aggregate.args, exec)?;
        if let Some(filter) = &mut aggregate.filter {
            **filter = portable(filter, exec)?;
        }
    }
    if grouping.sets.is_some() { None } else { Some((all_portable(&grouping.groups, exec)?, aggregates)) }
}

/// Whether the partitions should aggregate the rows of a scan.
pub(super) fn is_pushed_down(scan: &Scan, outer: &Outer, exec: &Exec<'_>) -> bool {
    is_long(scan)
        && keys_in_range(&scan.table, &scan.access, outer, exec).is_none_or(|keys| keys > SHORT_RANGE_KEYS)
}

/// Starts a fragment that returns partial groups. Otherwise `input` can still be run.
pub(super) async fn send_groups<'p>(
    grouping: &Grouping,
    input: &mut Operator<'p>,
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<Option<RunningFragment<'p>>> {
    let scan = driving_scan(&grouping.input).filter(|scan| is_pushed_down(scan, outer, exec));
    let Some(groups) = scan.and_then(|_| groups(grouping, exec)) else {
        return Ok(None);
    };
    let Some(pipeline) = input.pipeline(exec).await? else { return Ok(None) };
    RunningFragment::new(pipeline, Some(groups), outer, exec).await
}

/// The last step of a fragment that returns the first rows of a sort.
pub(super) fn top_step(keys: &[SortKey], limit: usize, exec: &Exec<'_>) -> Option<Step> {
    let keys = keys.iter().map(|key| Some(SortKey { expr: portable(&key.expr, exec)?, ..*key }));
    Some(Step::Top(keys.collect::<Option<_>>()?, limit))
}

/// Starts a fragment whose last step keeps at least `rows` rows of each node. Otherwise `input` can still be run.
pub(super) async fn send_first<'p>(
    (plan, input): (&Plan, &mut Operator<'p>),
    (step, rows): (impl FnOnce(&Exec<'_>) -> Option<Step>, usize),
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<Option<RunningFragment<'p>>> {
    let is_large = |scan: &&Scan| {
        scan.table.statistics.is_some()
            && scan.estimate.is_some_and(|estimate| estimate.total > ROWS_MIN.max(4.0 * rows as f64))
    };
    let Some(step) = driving_scan(plan).filter(is_large).and_then(|_| step(exec)) else { return Ok(None) };
    let Some(pipeline) = input.pipeline(exec).await? else { return Ok(None) };
    RunningFragment::new(pipeline.then(step), None, outer, exec).await
}
