//! The `SET` clause, and the assignment of a value to a column.

use super::assigned_twice;
use crate::bind::select::refuse_aggregates;
use crate::bind::{Binder, Scope, offset, scope};
use trandb_sql_catalog::definitions::{Column, Identity, Table};
use trandb_sql_expr::functions::CastKind;
use trandb_sql_expr::plan::{Assignments, Expr, Kind, Plan, SubplanKind};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, Accessor, Assignment, Ident};

fn column_place(table: &Table, Ident { name, span, .. }: &Ident) -> Result<usize> {
    table.columns.iter().position(|column| column.is_visible() && column.name == *name).ok_or_else(|| {
        let message = format!("column \"{name}\" of relation \"{}\" does not exist", table.name);
        SqlError::new(state::UNDEFINED_COLUMN, message).at_offset(offset(*span))
    })
}

/// Resolves a column with subscripts and fields. A stored text may have `table.column` and `schema.table.column` too.
pub(super) fn assigned_place<'a>(
    binder: &Binder<'_>,
    table: &Table,
    name: &Ident,
    path: &'a [Accessor],
) -> Result<(usize, &'a [Accessor])> {
    match (column_place(table, name), path) {
        (Err(error), _) if binder.is_strict() => Err(error),
        (Err(error), [Accessor::Field(column)]) => Ok((column_place(table, column).or(Err(error))?, &[])),
        (Err(error), [.., Accessor::Field(owner), Accessor::Field(column)]) if owner.name == table.name => {
            Ok((column_place(table, column).or(Err(error))?, &[]))
        }
        (place, _) => Ok((place?, path)),
    }
}

fn check_count(columns: usize, values: usize) -> Result<()> {
    match columns == values {
        true => Ok(()),
        false => Err(SqlError::new(state::SYNTAX_ERROR, "number of columns does not match number of values")),
    }
}

fn refuse_generated(column: &Column) -> Result<()> {
    if column.generated.is_some() || column.identity == Some(Identity::Always) {
        let message = format!("column \"{}\" can only be updated to DEFAULT", column.name);
        return Err(SqlError::new(state::GENERATED_ALWAYS, message));
    }
    Ok(())
}

impl Binder<'_> {
    /// The scope begins with the columns of `table`.
    pub(super) fn assignments(
        &self,
        table: &Table,
        assignments: &[Assignment],
        scope: &Scope<'_>,
    ) -> Result<Assignments> {
        let (mut whole, mut parts) = (Assignments::new(), Assignments::new());
        let assign = |name: &Ident, value| -> Result<_> {
            let place = column_place(table, name)?;
            Ok((vec![place], self.updated(&table.columns[place], value)?))
        };
        for assignment in assignments {
            match assignment {
                Assignment::Column(name, value) => {
                    whole.push(assign(name, self.value_or_default(value, scope)?)?)
                }
                Assignment::Row(names, values) => {
                    let values = self.values_or_defaults(values, scope, "UPDATE")?;
                    check_count(names.len(), values.len())?;
                    for (name, value) in names.iter().zip(values) {
                        whole.push(assign(name, value)?);
                    }
                }
                Assignment::Subquery(names, subquery) => {
                    whole.push(self.assign_subquery(table, names, subquery, scope)?)
                }
                Assignment::Part(name, path, value) => {
                    let (place, path) = assigned_place(self, table, name, path)?;
                    let (column, value) = (&table.columns[place], self.value_or_default(value, scope)?);
                    if path.is_empty() {
                        whole.push((vec![place], self.updated(column, value)?));
                        continue;
                    }
                    refuse_generated(column)?;
                    let earlier = parts.extract_if(.., |(places, _)| *places == [place]).next();
                    let base = earlier.map_or_else(
                        || Expr::column(place, column.ty(), column.modifier()),
                        |(_, expr)| expr,
                    );
                    parts.push((vec![place], self.assigned_part(base, path, value, scope)?));
                }
            }
        }

        whole.append(&mut parts);
        // PostgreSQL evaluates them in the order of the columns.
        whole.sort_by_key(|(places, _)| places.iter().min().copied());
        let mut is_assigned = vec![false; table.columns.len()];
        match whole
            .iter()
            .flat_map(|(places, _)| places)
            .find(|place| std::mem::replace(&mut is_assigned[**place], true))
        {
            Some(place) => Err(assigned_twice(&table.columns[*place].name)),
            None => Ok(whole),
        }
    }

    fn value_or_default(&self, value: &ast::Expr, scope: &Scope<'_>) -> Result<Option<Expr>> {
        let value = (*value != ast::Expr::Default).then(|| self.expr(value, scope)).transpose()?;
        refuse_aggregates(value.as_slice(), "UPDATE")?;
        Ok(value)
    }

    fn updated(&self, column: &Column, value: Option<Expr>) -> Result<Expr> {
        value.iter().try_for_each(|_| refuse_generated(column))?;
        self.assigned(column, value)
    }

    /// Casts a value for a column. None stands for its default.
    pub(super) fn assigned(&self, column: &Column, value: Option<Expr>) -> Result<Expr> {
        let Some(mut value) = value else { return self.default_or_null(column) };
        // A stored value is checked against its column's modifier, whatever its expression claims.
        if !matches!(value.kind, Kind::Const(_) | Kind::Cast { .. }) {
            value.modifier = value.modifier.only_domain();
        }
        let (ty, from) = (column.ty(), value.ty);
        self.coerce(value, ty, column.modifier(), CastKind::Assignment).map_err(|error| {
            if error.state() != state::DATATYPE_MISMATCH {
                return error;
            }
            let message =
                format!("column \"{}\" is of type {ty} but expression is of type {from}", column.name);
            SqlError::new(state::DATATYPE_MISMATCH, message)
                .hint("You will need to rewrite or cast the expression.")
        })
    }

    /// Returns `base` with an element, slice or field replaced.
    pub(super) fn assigned_part(
        &self,
        base: Expr,
        path: &[Accessor],
        value: Option<Expr>,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let value = value.ok_or_else(|| {
            SqlError::new(
                state::FEATURE_NOT_SUPPORTED,
                "cannot set an array element or a subfield to DEFAULT",
            )
        })?;
        self.assign_into(base, path, value, scope)
    }

    /// Several columns get their values as one record, so that the subquery runs once for each row.
    fn assign_subquery(
        &self,
        table: &Table,
        names: &[Ident],
        subquery: &ast::Query,
        scope: &Scope<'_>,
    ) -> Result<(Vec<usize>, Expr)> {
        let places = names.iter().map(|name| column_place(table, name)).collect::<Result<Vec<_>>>()?;
        let query = self.subquery(subquery, scope)?;
        check_count(places.len(), query.fields.len())?;
        let record = |values: Vec<Expr>| -> Result<Expr> {
            let values = places
                .iter()
                .zip(values)
                .map(|(place, value)| self.updated(&table.columns[*place], Some(value)));
            let mut values = values.collect::<Result<Vec<_>>>()?;
            Ok(if values.len() == 1 { values.remove(0) } else { Expr::new(Kind::Row(values), Type::Record) })
        };
        let value = record(scope::columns(&query.fields))?;
        // Without a row all columns become NULL, which a domain may reject.
        let nulls = record(
            query
                .fields
                .iter()
                .map(|field| Expr::value(trandb_sql_types::value::Value::Null, field.ty))
                .collect(),
        )?;

        let (ty, modifier) = (value.ty, value.modifier);
        let plan = Plan::Project { input: Box::new(query.plan), exprs: vec![value] };
        let found = self.subplan(SubplanKind::Scalar(plan), ty, modifier);
        Ok((places, Expr::with_modifier(Kind::Coalesce(vec![found, nulls]), ty, modifier)))
    }
}
