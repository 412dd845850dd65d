//! `WHERE CURRENT OF`. A cursor over one table keeps the key of each row, and the clause becomes a condition on that key.

use crate::bind::{Binder, Field, Query};
use trandb_sql_catalog::catalog::{ObjectId, Table};
use trandb_sql_expr::plan::{Expr, Kind, Plan};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::Ident;
use trandb_sql_types::types::{Modifier, Type};
use trandb_sql_types::value::{Comparison, Value};

fn key_columns(table: &Table) -> impl Iterator<Item = Expr> {
    let places = table.rows.columns.iter().filter_map(|part| table.place(part.column));
    places.map(|place| Expr::column(place, table.columns[place].ty(), table.columns[place].modifier()))
}

/// Passes the key of the only table through a plan. Returns the table, and the key as an expression on the plan's rows.
fn expose_key(plan: &mut Plan) -> Option<(ObjectId, Expr)> {
    match plan {
        Plan::Scan(scan) => {
            Some((scan.table.id, Expr::new(Kind::Row(key_columns(&scan.table).collect()), Type::Record)))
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

/// Appends the row's key as a hidden column, if the query reads one table without grouping.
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
        let key = match &self.environment.frame.cursor_row {
            None => return Ok(Some(Expr::value(Value::Bool(false), Type::Bool))),
            Some((Some(id), Value::Record(key)))
                if *id == table.id && key.len() == table.rows.columns.len() =>
            {
                key
            }
            Some(_) => {
                let message =
                    format!("cursor \"{cursor}\" is not a simply updatable scan of table \"{}\"", table.name);
                return Err(SqlError::new(state::INVALID_CURSOR_STATE, message));
            }
        };
        let equals = |(column, value): (Expr, &Value)| {
            let right = Box::new(Expr::value(value.clone(), column.ty));
            Expr::new(Kind::Compare { op: Comparison::Equal, left: Box::new(column), right }, Type::Bool)
        };
        Ok(Expr::all(key_columns(table).zip(&**key).map(equals).collect()))
    }
}
