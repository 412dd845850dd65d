//! Decides whether a plan uses a single token: one value of the first key column, in all of its tables and indexes.

use super::{Planned, Plans, calls_routine};
use std::fmt;
use trandb_sql_catalog::definitions::{Catalog, Index, Table};
use trandb_sql_catalog::encoding::{KeyBuilder, Part};
use trandb_sql_catalog::store::{KeyspaceName, Placement, ReadScope, TokenPrefix, is_temporary};
use trandb_sql_exec::kv::Database;
use trandb_sql_exec::operators::{Exec, Outer};
use trandb_sql_expr::plan::{
    Access, Assignments, Change, ChangeKind, Conflict, Expr, KeyValues, Kind, Plan, Scan,
};
use trandb_sql_types::error::SqlError;

/// Why a statement may use several partitions.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Obstacle<'p> {
    Scan(&'p Table),
    Index(&'p Index),
    LocalIndex(&'p Index),
    ReferenceWrite(&'p Table),
    NewRows(&'p Table),
    ForeignKey(&'p str),
    RangePlacement(&'p Table),
    DifferentValues,
    /// The plan does not show what it reads and writes.
    Unknown,
}

impl fmt::Display for Obstacle<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Scan(table) => {
                write!(f, "several (no condition fixes the first key column of {})", table.name)
            }
            Self::Index(index) => {
                write!(f, "several ({} does not begin like the primary key)", index.name)
            }
            Self::LocalIndex(index) => {
                write!(f, "several (the local index {} is in every partition)", index.name)
            }
            Self::ReferenceWrite(table) => write!(f, "several (every node has a copy of {})", table.name),
            Self::NewRows(table) => {
                write!(f, "several (the first key column of {} is not given)", table.name)
            }
            Self::ForeignKey(name) => write!(f, "several ({name} does not match first key columns)"),
            Self::RangePlacement(table) => write!(f, "several ({} has range placement)", table.name),
            Self::DifferentValues => f.write_str("several (the first key columns have different values)"),
            Self::Unknown => f.write_str("unknown"),
        }
    }
}

/// A table that a plan uses, and the value of its first key column.
struct Use<'p> {
    table: &'p Table,
    /// None for the rows themselves.
    index: Option<&'p Index>,
    value: &'p Expr,
}

/// Whether an expression has one value throughout a statement, which is known before it runs.
fn is_fixed(expr: &Expr) -> bool {
    expr.is_movable() && !expr.any(&mut |part| matches!(part.kind, Kind::Column { .. }))
}

fn first_part(table: &Table, index: &Index) -> Option<(u32, Part)> {
    index.columns.first().map(|column| (column.column, table.part(column)))
}

/// The secondary index of an access path, whose entries must have the tokens of their rows.
fn index_of<'p>(scan: &'p Scan, access: &Access) -> Result<Option<&'p Index>, Obstacle<'p>> {
    let table = &*scan.table;
    if table.hypertable.is_some() || is_temporary(&table.rows.keyspace) || access.is_combined() {
        return Err(Obstacle::Unknown);
    }
    match access.index.map(|_| access.index_of(table)) {
        Some(index) if index.options.is_local => Err(Obstacle::LocalIndex(index)),
        Some(index) if !table.shares_first_column(index) => Err(Obstacle::Index(index)),
        index => Ok(index),
    }
}

fn use_of(scan: &Scan) -> Result<Use<'_>, Obstacle<'_>> {
    let (table, index) = (&*scan.table, index_of(scan, &scan.access)?);
    match scan.access.prefix.first() {
        Some(KeyValues::One(value)) if is_fixed(value) => Ok(Use { table, index, value }),
        _ => Err(Obstacle::Scan(table)),
    }
}

/// The scans of a plan, with all access paths that they may take. Those of reference tables count only `with_references`.
fn reads(planned: &Planned, with_references: bool) -> Result<Vec<Use<'_>>, Obstacle<'_>> {
    let is_skipped =
        |node: &Plan| !with_references && matches!(node, Plan::Scan(scan) if scan.table.is_reference());
    let mut uses = Vec::new();
    planned.each_node(&mut |node| match node {
        Plan::Scan(_) if is_skipped(node) => {}
        Plan::Scan(scan) => uses.push(use_of(scan)),
        Plan::Join(join) if let Some(lookup) = &join.lookup => {
            uses.push(match if lookup.is_of_left { &join.left } else { &join.right } {
                side if is_skipped(side) => return,
                // Of the rows that the lookups find, the scan's own condition keeps only those of its token.
                Plan::Scan(scan) => {
                    use_of(scan).and_then(|own| Ok(Use { index: index_of(scan, &lookup.access)?, ..own }))
                }
                _ => Err(Obstacle::Unknown),
            });
        }
        Plan::System(_) | Plan::Sequence(_) | Plan::Partitioned(_) | Plan::Traverse(_) | Plan::Change(_) => {
            uses.push(Err(Obstacle::Unknown));
        }
        _ => {}
    });
    uses.into_iter().collect()
}

/// None if a value cannot be computed.
fn prefixes_of(uses: &[Use<'_>], exec: &Exec<'_>) -> Option<Vec<TokenPrefix>> {
    let mut prefixes = Vec::new();
    for Use { table, index, value } in uses {
        let mut key = KeyBuilder::default();
        key.push(&exec.value(value, &[], &Outer::default()).ok()?, first_part(table, &table.rows)?.1);
        let prefix = key.finish();
        prefixes
            .extend(index.iter().chain([&&table.rows]).map(|index| (index.keyspace.clone(), prefix.clone())));
    }
    Some(prefixes)
}

/// The keyspaces that a query may read, if it reads reference tables and nothing else.
pub(crate) fn reference_keyspaces(planned: &Planned) -> Option<Vec<KeyspaceName>> {
    let (mut keyspaces, mut reads_others) = (Vec::new(), false);
    planned.each_node(&mut |node| match node {
        Plan::Scan(scan) if scan.table.is_reference() => {
            let indexes = scan.table.indexes.iter().filter(|index| !index.is_building);
            keyspaces.extend(indexes.chain([&scan.table.rows]).map(|index| index.keyspace.clone()));
        }
        Plan::Scan(_)
        | Plan::System(_)
        | Plan::Sequence(_)
        | Plan::Partitioned(_)
        | Plan::Traverse(_)
        | Plan::Change(_)
        | Plan::Lock { .. } => reads_others = true,
        _ => {}
    });
    (!reads_others && !keyspaces.is_empty() && !planned.calls_routine()).then_some(keyspaces)
}

/// Spares a query the oracle, if it reads only reference tables, or if its table is spread and each of its scans fixes its token. The end of the statement ends that read.
pub(crate) fn begin_token_read(
    plans: &Plans,
    planned: &Planned,
    exec: &mut Exec<'_>,
) -> Result<(), SqlError> {
    let Planned::Query(query) = &*plans.generic else { return Ok(()) };
    if *plans.read_scope.get_or_init(|| query.plan.read_scope()) != Some(ReadScope::More)
        || !exec.database.is_distributed()
    {
        return Ok(());
    }
    if reference_keyspaces(planned).is_some_and(|keyspaces| exec.store.pin_copies(&keyspaces)) {
        return Ok(());
    }
    let is_spread = |uses: &Vec<Use<'_>>| {
        uses.first().is_some_and(|first| exec.database.partition_count(&first.table.rows.keyspace) > 1)
    };
    // A call of `set_config` could change the value of a token after it was computed.
    let prefixes = reads(planned, true)
        .ok()
        .filter(|uses| is_spread(uses) && !query.plan.is_volatile())
        .and_then(|uses| prefixes_of(&uses, exec));
    prefixes.map_or(Ok(()), |prefixes| exec.store.begin_token_read(prefixes))
}

fn check_placement<'p>(table: &'p Table, database: &dyn Database) -> Result<(), Obstacle<'p>> {
    match database.placement(&table.rows.keyspace) {
        Ok(Placement::Range) => Err(Obstacle::RangePlacement(table)),
        _ => Ok(()),
    }
}

/// Whether assignments may change the column with this number.
fn assigns(assignments: &Assignments, table: &Table, id: u32) -> bool {
    let is_assigned = |place: usize| assignments.iter().any(|(places, _)| places.contains(&place));
    table.place(id).is_some_and(|place| is_assigned(place) || table.columns[place].generated.is_some())
}

/// The new rows of a change. It also checks the indexes and foreign keys that the change involves.
fn writes<'p>(
    change: &'p Change,
    database: &dyn Database,
    catalog: &Catalog,
) -> Result<Vec<Use<'p>>, Obstacle<'p>> {
    let table = &*change.table;
    if !table.triggers.is_empty()
        || table.is_partitioned()
        || table.hypertable.is_some()
        || change.rules.checks.iter().any(|(_, check)| calls_routine(check))
        || matches!(change.kind, ChangeKind::Merge { .. })
    {
        return Err(Obstacle::Unknown);
    }
    if table.is_reference() {
        return Err(Obstacle::ReferenceWrite(table));
    }
    let is_written = |id: u32| match &change.kind {
        ChangeKind::Update { assignments, .. } => assigns(assignments, table, id),
        _ => true,
    };
    if let Some(index) = table.indexes.iter().find(|index| {
        !index.options.is_local && !table.shares_first_column(index) && index.needs().any(is_written)
    }) {
        return Err(Obstacle::Index(index));
    }

    let first = |table: &Table| table.rows.columns.first().map(|column| column.column);
    for key in table.foreign_keys.iter().filter(|key| key.columns.iter().copied().any(is_written)) {
        let parent = catalog.table(key.to).filter(|parent| check_placement(parent, database).is_ok());
        let wanted = (first(table), parent.and_then(|parent| first(parent)));
        if !key.columns.iter().zip(&key.to_columns).any(|(from, to)| (Some(*from), Some(*to)) == wanted) {
            return Err(Obstacle::ForeignKey(&key.name));
        }
    }

    let not_given = Obstacle::NewRows(table);
    match &change.kind {
        ChangeKind::Insert { conflict: Some(Conflict { update: Some(assignments), .. }), .. }
            if first(table).is_some_and(|id| assigns(assignments, table, id)) =>
        {
            Err(not_given)
        }
        // A hidden key is placed beside the other writes.
        ChangeKind::Insert { .. } if !table.has_primary_key() => Ok(Vec::new()),
        ChangeKind::Insert { source: Plan::Values(rows), places, .. } => {
            let place = first(table).and_then(|id| table.place(id));
            let position = places.iter().position(|given| Some(*given) == place).ok_or(not_given)?;
            let value =
                |row: &'p Vec<Expr>| row.get(position).filter(|value| is_fixed(value)).ok_or(not_given);
            rows.iter().map(|row| Ok(Use { table, index: None, value: value(row)? })).collect()
        }
        ChangeKind::Insert { .. } => Err(not_given),
        ChangeKind::Update { .. } if first(table).is_some_and(is_written) => Err(not_given),
        _ => Ok(Vec::new()),
    }
}

/// Says whether a statement has one token, or why not. Without values, its first key columns are compared as expressions.
pub(crate) fn describe_tokens(
    planned: &Planned,
    database: &dyn Database,
    catalog: &Catalog,
    exec: Option<&Exec<'_>>,
) -> String {
    check_one_token(planned, database, catalog, exec)
        .map_or_else(|why| why.to_string(), |()| "one".to_owned())
}

fn check_one_token<'p>(
    planned: &'p Planned,
    database: &dyn Database,
    catalog: &Catalog,
    exec: Option<&Exec<'_>>,
) -> Result<(), Obstacle<'p>> {
    let mut locks_rows = false;
    planned.each_node(&mut |node| locks_rows |= matches!(node, Plan::Lock { .. }));
    let mut uses = reads(planned, locks_rows)?;
    if let Planned::Change(change, _) = planned {
        uses.append(&mut writes(change, database, catalog)?);
    }
    uses.iter().try_for_each(|used| check_placement(used.table, database))?;
    let is_same = match exec.and_then(|exec| prefixes_of(&uses, exec)) {
        Some(prefixes) => prefixes.array_windows().all(|[left, right]| left.1 == right.1),
        None => uses.array_windows().all(|[left, right]| left.value == right.value),
    };
    if planned.calls_routine() {
        return Err(Obstacle::Unknown);
    }
    is_same.then_some(()).ok_or(Obstacle::DifferentValues)
}
