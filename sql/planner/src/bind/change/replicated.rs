//! The changes that a subscription applies. Unlike a statement, they set identity columns and fire no statement triggers.

use super::target::{Draft, Target};
use crate::bind::{Binder, Field, Scope, unknown};
use std::borrow::Cow;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Column, Relation, Table, TableStatistics, TriggerEvent};
use trandb_sql_catalog::encoding::is_exact;
use trandb_sql_expr::functions::text::{quote_name, quote_text};
use trandb_sql_expr::plan::{Change, ChangeKind, Expr, Plan};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::stored_expression;
use trandb_sql_types::pgoutput::{Datum, Tuple};
use trandb_sql_types::value::{Value, from_binary, to_text};

/// The size that the optimizer assumes of a target, so that it looks the rows up however old the statistics are.
const ASSUMED_ROWS: u64 = 1 << 30;

/// Changes of one kind, to distinct rows of a table.
pub struct ReplicatedRows {
    pub event: TriggerEvent,
    /// The positions of the columns that identify the old rows.
    pub key: Vec<usize>,
    /// Otherwise there is one change, which applies to the first matching row.
    pub is_key_unique: bool,
    /// The positions of the columns that get new values.
    pub assigned: Vec<usize>,
    /// The values of `key`, followed by those of `assigned`.
    pub rows: Vec<Tuple>,
}

fn text_of<'d>(datum: &'d Datum, column: &Column) -> Result<Option<Cow<'d, str>>> {
    let invalid = |reason: &str| {
        SqlError::new(
            state::PROTOCOL_VIOLATION,
            format!("the publisher has sent {reason} for column \"{}\"", column.name),
        )
    };
    Ok(match datum {
        Datum::Null => None,
        Datum::Unchanged => {
            return Err(invalid("no value").hint("Set REPLICA IDENTITY FULL on the publisher's table."));
        }
        Datum::Text(bytes) => Some(std::str::from_utf8(bytes).map_err(|_| invalid("invalid UTF-8"))?.into()),
        Datum::Binary(bytes) => Some(to_text(&from_binary(bytes.clone(), column.ty())?, column.ty()).into()),
    })
}

impl ReplicatedRows {
    /// The conditions on one column of the key, over the target `t` and the replicated row `r`.
    fn key_conditions(&self, table: &Table, position: usize) -> Result<Vec<String>> {
        let column = &table.columns[self.key[position]];
        let (own, sent) = (format!("t.{}", quote_name(&column.name)), format!("r.c{position}"));
        let equality = format!("{own} = {sent}");
        if !self.is_key_unique {
            // Some types have no equality, and equal values of others can differ. A row's text also shows NULL and trailing spaces.
            let identity = format!("(ROW({own})::text COLLATE \"C\") = ROW({sent})::text");
            let may_use_index = is_exact(column.ty())
                && !column.ty().lacks_equality()
                && self.rows[0][position] != Datum::Null;
            return Ok(may_use_index.then_some(equality).into_iter().chain([identity]).collect());
        }
        if !table.is_partitioned() {
            return Ok(vec![equality]);
        }

        // A join neither prunes partitions nor looks their rows up.
        let literal = |row: &Tuple| {
            Ok(text_of(&row[position], column)?.map_or_else(|| "NULL".to_owned(), |text| quote_text(&text)))
        };
        let mut literals = self.rows.iter().map(literal).collect::<Result<Vec<String>>>()?;
        literals.sort();
        literals.dedup();
        Ok(vec![equality, format!("{own} IN ({})", literals.join(", "))])
    }
}

impl Binder<'_> {
    /// Binds changes as one statement.
    ///
    /// # Errors
    /// Those of values and privileges.
    pub fn replicated_change(&self, table: &Table, changes: &ReplicatedRows) -> Result<Change> {
        let target = self.replication_target(table, changes.event)?;
        let columns: Vec<&Column> =
            changes.key.iter().chain(&changes.assigned).map(|place| &table.columns[*place]).collect();
        let row = |row: &Tuple| -> Result<Vec<Expr>> {
            row.iter().zip(&columns).map(|(datum, column)| self.replicated_value(datum, column)).collect()
        };
        let values = Plan::Values(changes.rows.iter().map(row).collect::<Result<_>>()?);

        let condition = self.replicated_condition(&target, changes)?;
        let assignment = |(place, position): (&usize, usize)| {
            let column = &table.columns[*place];
            (vec![*place], Expr::column(position, column.ty(), column.modifier()))
        };
        let kind = match changes.event {
            TriggerEvent::Insert => ChangeKind::Insert {
                source: values,
                places: changes.assigned.clone(),
                defaults: Vec::new(),
                conflict: None,
            },
            TriggerEvent::Update => {
                let assignments = changes
                    .assigned
                    .iter()
                    .zip(target.width() + changes.key.len()..)
                    .map(assignment)
                    .collect();
                ChangeKind::Update { found: values, condition, assignments }
            }
            _ => ChangeKind::Delete { found: values, condition },
        };

        let mut change = self.resolve_target(&target, Draft::new(&target, kind))?;
        if !changes.is_key_unique && changes.event != TriggerEvent::Insert {
            let found = change.source_mut();
            *found = found.take().limit(1);
        }
        Ok(change)
    }

    fn replication_target(&self, table: &Table, event: TriggerEvent) -> Result<Target> {
        if self.environment.authority.is_subject_to_policies(table, &self.environment.catalog) {
            return Err(SqlError::unsupported(
                "replicating into a table whose row-level security applies to the subscription's owner",
            ));
        }
        let statistics =
            TableStatistics { rows: ASSUMED_ROWS, at: 0, columns: Vec::new(), extended: Vec::new() };
        let mut own = Table { statistics: Some(Arc::new(statistics)), ..table.clone() };
        own.triggers.retain(|trigger| trigger.is_per_row);
        self.target(Relation::Table(Arc::new(own)), !table.is_partitioned(), Some(event))
    }

    /// A publisher's value, as a constant of the column's type.
    ///
    /// # Errors
    /// Those of the type's input function.
    pub fn replicated_value(&self, datum: &Datum, column: &Column) -> Result<Expr> {
        let value = text_of(datum, column)?
            .map_or_else(|| Expr::value(Value::Null, column.ty()), |text| unknown(&text));
        self.assigned(column, Some(value))
    }

    fn replicated_condition(&self, target: &Target, changes: &ReplicatedRows) -> Result<Option<Expr>> {
        let mut scope = Scope { fields: target.fields("t"), ..Scope::default() };
        let mut conditions = Vec::new();
        for (position, place) in changes.key.iter().enumerate() {
            let column = &target.table.columns[*place];
            scope.fields.push(Field {
                table: Some("r".to_owned()),
                ..Field::new(format!("c{position}"), column.ty(), column.modifier())
            });
            for text in changes.key_conditions(&target.table, position)? {
                conditions.push(self.condition(&stored_expression(&text)?, &scope, "WHERE")?);
            }
        }
        Ok(Expr::all(conditions))
    }
}
