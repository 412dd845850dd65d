//! What `SET` gives to columns.

use super::{Binder, Scope};
use crate::catalog::{Identity, Table};
use crate::error::{Result, SqlError, state};
use crate::parse::ast::{self, Assignment, Ident};
use crate::plan::{AheadKind, Assignments, Expr, Kind, Plan};
use crate::types::Type;

impl Binder<'_> {
    pub(super) fn assignments(
        &self,
        table: &Table,
        assignments: &[Assignment],
        scope: &Scope<'_>,
    ) -> Result<Assignments> {
        let mut all = Assignments::new();
        let mut taken = Vec::new();
        let mut place_of = |Ident { name, span, .. }: &Ident| -> Result<usize> {
            let place =
                self.column_place(table, name).map_err(|error| error.at_offset(super::offset(*span)))?;
            if taken.contains(&place) {
                return Err(SqlError::new(
                    state::SYNTAX_ERROR,
                    format!("multiple assignments to same column \"{name}\""),
                ));
            }
            taken.push(place);
            Ok(place)
        };
        for assignment in assignments {
            match assignment {
                Assignment::Column(name, value) => {
                    let place = place_of(name)?;
                    all.push((vec![place], self.new_value(table, place, value, scope)?));
                }
                Assignment::Subquery(names, subquery) => {
                    let places = names.iter().map(&mut place_of).collect::<Result<Vec<_>>>()?;
                    let values = self.new_values(table, &places, subquery, scope)?;
                    all.push((places, values));
                }
            }
        }
        Ok(all)
    }

    fn new_value(&self, table: &Table, place: usize, value: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        if *value == ast::Expr::Default {
            return self.default_or_null(table, place);
        }
        refuse_generated(table, place)?;
        let value = self.expr(value, scope)?;
        super::select::refuse_aggregates(std::slice::from_ref(&value), "UPDATE")?;
        self.assigned(table, place, value)
    }

    /// The values of several columns, which one subquery answers: as a record, so that it runs once for each row.
    fn new_values(
        &self,
        table: &Table,
        places: &[usize],
        subquery: &ast::Query,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let query = self.subquery(subquery, scope)?;
        if query.fields.len() != places.len() {
            let message = "number of columns does not match number of values";
            return Err(SqlError::new(state::SYNTAX_ERROR, message));
        }
        let mut values = Vec::with_capacity(places.len());
        for (at, (place, field)) in places.iter().zip(&query.fields).enumerate() {
            refuse_generated(table, *place)?;
            values.push(self.assigned(table, *place, Expr::column(at, field.ty, field.modifier))?);
        }
        let value = match values.len() {
            1 => values.remove(0),
            _ => Expr::new(Kind::Row(values), Type::Record),
        };
        let (ty, modifier) = (value.ty, value.modifier);
        let plan = Plan::Project { input: Box::new(query.plan), exprs: vec![value] };
        Ok(self.ahead(AheadKind::Scalar(plan), ty, modifier))
    }
}

fn refuse_generated(table: &Table, place: usize) -> Result<()> {
    let column = &table.columns[place];
    if column.generated.is_some() || column.identity == Some(Identity::Always) {
        let message = format!("column \"{}\" can only be updated to DEFAULT", column.name);
        return Err(SqlError::new(state::GENERATED_ALWAYS, message));
    }
    Ok(())
}
