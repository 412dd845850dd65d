//! Reads of a table with its descendants, and the expressions of partition keys and partition constraints.

use super::collation::guard_version;
use super::relation::scan_table;
use super::system_columns::target_fields;
use super::{Binder, Query, of_row};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, PartitionBound, Partitions, RangeDatum, Table};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::partition::HASH_REMAINDER;
use trandb_sql_expr::plan::{Expr, Kind, PartitionedScan, Plan, TargetKind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Comparison, Value};

fn column_of(table: &Table, place: usize) -> Expr {
    Expr::column(place, table.columns[place].ty(), table.columns[place].modifier())
}

/// Returns the partition key of a table, as expressions on its row.
pub fn partition_key(table: &Table, environment: &Environment) -> Result<Vec<Expr>> {
    table.check_collation_version()?;
    let key = |place: usize| match &table.columns[place].generated {
        Some(text) => of_row(table, text, None, environment),
        None => Ok(column_of(table, place)),
    };
    table.partition_columns().iter().filter_map(|id| table.place(*id)).map(key).collect()
}

/// Returns the condition that the bounds of a partition and of its ancestors put on its rows. It is never NULL.
pub(crate) fn partition_constraint(table: &Table, environment: &Environment) -> Result<Option<Expr>> {
    partition_constraint_in(&environment.catalog, table, environment)
}

/// The same in a catalog that a statement is changing.
pub fn partition_constraint_in(
    catalog: &Catalog,
    table: &Table,
    environment: &Environment,
) -> Result<Option<Expr>> {
    if !table.is_partition() {
        return Ok(None);
    }
    let (mut conditions, mut child) = (Vec::new(), table.id);
    for parent in catalog.ancestors(table) {
        let (partitions, places) = (catalog.partitions(parent)?, parent.places_in(table));
        let key = partition_key(parent, environment)?;
        let comparable = |(at, expr): (usize, &Expr)| {
            expr.moved(&|place| places[place].unwrap_or(place)).collated(parent.partition_collator(at))
        };
        let key: Vec<Expr> = key.iter().enumerate().map(comparable).collect();
        conditions.extend(partitions.bound_of(child).map(|bound| within(&key, bound, &partitions)));
        child = parent.id;
    }
    Ok(Expr::all(conditions))
}

fn boolean(kind: Kind) -> Expr {
    Expr::new(kind, Type::Bool)
}

fn not(expr: Expr) -> Expr {
    boolean(Kind::Not(Box::new(expr)))
}

fn is_null(expr: &Expr) -> Expr {
    boolean(Kind::IsNull(Box::new(expr.clone())))
}

fn compared(key: &Expr, op: Comparison, value: &Value) -> Expr {
    boolean(Kind::Compare {
        op,
        left: Box::new(key.clone()),
        right: Box::new(Expr::value(value.clone(), key.ty)),
    })
}

fn within(key: &[Expr], bound: &PartitionBound<Value>, siblings: &Partitions) -> Expr {
    match bound {
        PartitionBound::Default => {
            let others = siblings.all().filter(|(_, other)| *other != bound);
            not(boolean(Kind::Or(others.map(|(_, other)| within(key, other, siblings)).collect())))
        }
        PartitionBound::List(values) => {
            let list = values.iter().flatten().map(|value| Expr::value(value.clone(), key[0].ty)).collect();
            let is_listed = boolean(Kind::In { expr: Box::new(key[0].clone()), list });
            boolean(match values.contains(&None) {
                true => Kind::Or(vec![is_null(&key[0]), is_listed]),
                false => Kind::And(vec![not(is_null(&key[0])), is_listed]),
            })
        }
        PartitionBound::Range { from, to } => {
            let limits = [not(below(key, from)), below(key, to)];
            boolean(Kind::And(key.iter().map(|part| not(is_null(part))).chain(limits).collect()))
        }
        &PartitionBound::Hash { modulus, remainder } => {
            let args = [Expr::value(Value::Int(modulus.into()), Type::Int8)]
                .into_iter()
                .chain(key.iter().cloned())
                .collect();
            let found = Expr::new(Kind::Call { function: &HASH_REMAINDER, args }, Type::Int8);
            compared(&found, Comparison::Equal, &Value::Int(remainder.into()))
        }
    }
}

/// Whether a key without NULL comes before a limit.
fn below(key: &[Expr], limit: &[RangeDatum<Value>]) -> Expr {
    match limit {
        [] | [RangeDatum::Min, ..] => boolean(Kind::Const(Value::Bool(false))),
        [RangeDatum::Max, ..] => boolean(Kind::Const(Value::Bool(true))),
        [RangeDatum::Value(value)] => compared(&key[0], Comparison::Less, value),
        [RangeDatum::Value(value), rest @ ..] => {
            let later = Kind::And(vec![compared(&key[0], Comparison::Equal, value), below(&key[1..], rest)]);
            boolean(Kind::Or(vec![compared(&key[0], Comparison::Less, value), boolean(later)]))
        }
    }
}

impl Binder<'_> {
    /// Reads a table, with its descendants unless `only`.
    pub(super) fn table_rows(&self, table: Arc<Table>, only: bool) -> Result<Query> {
        if !only {
            self.environment.catalog.require_whole_tree(&table)?;
        }
        let is_tree = !only && (table.is_partitioned() || self.environment.catalog.has_children(table.id));
        let fields =
            target_fields(&table, if is_tree { TargetKind::Tree } else { TargetKind::Table }, &table.name);
        Ok(Query { fields, plan: if is_tree { self.scan_tree(&table)? } else { self.scan(table)? } })
    }

    /// Returns the rows of a table and its descendants: the table's columns, `tableoid`, the row's key in its own table, and its version.
    pub(super) fn scan_tree(&self, table: &Arc<Table>) -> Result<Plan> {
        let catalog = &self.environment.catalog;
        if table.is_partitioned() && catalog.child_ids(table.id).nth(1).is_some() {
            return Ok(guard_version(
                table,
                Plan::Partitioned(Box::new(PartitionedScan::new(table.clone(), scan_members))),
            ));
        }
        scan_members(table, &catalog.members(table.id), self.environment)
    }
}

/// The tree of appends is balanced, so that thousands of partitions need no deep recursion.
fn scan_members(table: &Arc<Table>, members: &[&Arc<Table>], environment: &Environment) -> Result<Plan> {
    if members.len() > 1 {
        let (first, second) = members.split_at(members.len() / 2);
        let (first, second) =
            (scan_members(table, first, environment)?, scan_members(table, second, environment)?);
        return Ok(Plan::Append { first: Box::new(first), second: Box::new(second) });
    }
    let member = members.first().copied().unwrap_or(table);
    let places = table.places_in(member).into_iter().zip(&table.columns);
    // Other sessions cannot alter a temporary child together with its parent.
    if places.clone().any(|(place, column)| {
        column.is_visible() && place.is_none_or(|place| member.columns[place].type_id != column.type_id)
    }) {
        let message = format!(
            "the columns of table \"{}\" do not match those of its parent \"{}\"",
            member.name, table.name
        );
        return Err(SqlError::new(state::DATATYPE_MISMATCH, message));
    }
    let mut exprs: Vec<Expr> = places
        .map(|(place, column)| {
            place.map_or_else(|| Expr::value(Value::Null, column.ty()), |place| column_of(member, place))
        })
        .collect();
    exprs.push(Expr::value(Value::Int(member.id.into()), Type::Oid));
    exprs.push(Expr::new(
        Kind::Row(
            member
                .rows
                .columns
                .iter()
                .filter_map(|part| member.place(part.column))
                .map(|place| column_of(member, place))
                .collect(),
        ),
        Type::Record,
    ));
    exprs.push(Expr::column(member.columns.len(), Type::Int8, Modifier::NONE));
    Ok(Plan::Project { input: Box::new(scan_table(member.clone(), environment)?), exprs })
}
