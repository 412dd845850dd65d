//! `WHERE CURRENT OF`. A cursor over one table keeps the key and version of each row, and the clause becomes a condition on them.

use crate::bind::{Binder, Field, Query};
use trandb_sql_catalog::definitions::{ObjectId, Table};
use trandb_sql_catalog::row_version::RowVersion;
use trandb_sql_catalog::stored::row_key;
use trandb_sql_expr::plan::{Expr, Kind, Plan, TargetKind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::Ident;
use trandb_sql_types::value::{Comparison, Value};

fn key_columns(table: &Table) -> impl Iterator<Item = Expr> {
    table
        .key_places()
        .map(|place| Expr::column(place, table.columns[place].ty(), table.columns[place].modifier()))
}

fn equals(left: Expr, value: Value) -> Expr {
    let right = Box::new(Expr::value(value, left.ty));
    Expr::new(Kind::Compare { op: Comparison::Equal, left: Box::new(left), right }, Type::Bool)
}

/// Passes the key of the only table through a plan. Returns the table, and a record of the key and the version on the plan's rows.
fn expose_key(plan: &mut Plan) -> Option<(ObjectId, Expr)> {
    match plan {
        Plan::Scan(scan) if scan.has_version => {
            let version = Expr::column(scan.table.columns.len(), Type::Int8, Modifier::NONE);
            let parts = key_columns(&scan.table).chain([version]).collect();
            Some((scan.table.id, Expr::new(Kind::Row(parts), Type::Record)))
        }
        Plan::Filter { input, .. }
        | Plan::Sort { input, .. }
        | Plan::Limit { input, .. }
        | Plan::Lock { input, .. } => expose_key(input),
        Plan::Project { input, exprs } => {
            let (table, key) = expose_key(input)?;
            exprs.push(key);
            Some((table, Expr::column(exprs.len() - 1, Type::Record, Modifier::NONE)))
        }
        _ => None,
    }
}

/// Appends the row's key and version as a hidden column, if the query reads one table without grouping.
pub fn add_row_key(Query { plan, fields }: &mut Query) {
    let Some((table, key)) = expose_key(plan) else { return };
    let columns = fields.iter().enumerate().map(|(at, field)| Expr::column(at, field.ty, field.modifier));
    *plan = plan.take().project(columns.chain([key]).collect());
    fields.push(Field {
        is_hidden: true,
        source: Some((table, 0)),
        ..Field::new("", Type::Record, Modifier::NONE)
    });
}

impl Binder<'_> {
    /// The condition on the rows of `table`. The session plans the statement again for each execution, with the cursor's row.
    pub(in crate::bind) fn current_of(
        &self,
        Ident { name: cursor, span, .. }: &Ident,
        table: &Table,
        kind: TargetKind,
    ) -> Result<Option<Expr>> {
        let catalog = &self.environment.catalog;
        if self.body.cursor.get() != Some(*span)
            || catalog.table(table.id).is_none()
            || catalog.has_children(table.id)
        {
            return Err(SqlError::unsupported(
                "WHERE CURRENT OF on a view or a parent table, in WITH, or in BEGIN ATOMIC",
            ));
        }
        let (key, fetched) = match &self.environment.frame.cursor_row {
            None => return Ok(Some(Expr::value(Value::Bool(false), Type::Bool))),
            Some((Some(id), Value::Record(parts)))
                if *id == table.id && parts.len() == table.rows.columns.len() + 1 =>
            {
                let (key, version) = parts.split_at(table.rows.columns.len());
                (key, RowVersion::of(&version[0]).unwrap_or_default())
            }
            Some(_) => {
                let message =
                    format!("cursor \"{cursor}\" is not a simply updatable scan of table \"{}\"", table.name);
                return Err(SqlError::new(state::INVALID_CURSOR_STATE, message));
            }
        };

        let version = Expr::column(kind.width(table) - 1, Type::Int8, Modifier::NONE);
        let is_same_row = self.is_same_row(table, key, fetched, &version)?;
        let has_key = key_columns(table).zip(key).map(|(column, value)| equals(column, value.clone()));
        Ok(Expr::all(has_key.chain([is_same_row]).collect()))
    }

    /// The condition that `version` belongs to the fetched row, and not to another row that has taken its key.
    fn is_same_row(&self, table: &Table, key: &[Value], fetched: RowVersion, version: &Expr) -> Result<Expr> {
        let mut row = vec![Value::Null; table.columns.len()];
        for (place, value) in table.key_places().zip(key) {
            row[place] = value.clone();
        }
        let key = row_key(table, &row);

        let mut patterns = fetched.patterns(&key).to_vec();
        // Compression may have removed the version since the fetch.
        if table.compression().is_some() {
            patterns.extend(RowVersion::NONE.patterns(&key));
        }
        let mut matches = Vec::new();
        for (mask, bits) in patterns {
            let args = vec![version.clone(), Expr::value(Value::Int(mask), Type::Int8)];
            matches.push(equals(self.call_bound("&", args)?, Value::Int(bits)));
        }
        Ok(Expr::new(Kind::Or(matches), Type::Bool))
    }
}
