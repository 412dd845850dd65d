//! The element tables behind a variable, and the names of its properties.

use super::pattern::{Pattern, Variable, VariableKind};
use crate::bind::{Binder, Field, Scope};
use trandb_sql_expr::plan::{Derivation, Expr, Plan, Scan};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

/// One reading of an element table.
pub(super) struct Instance {
    pub(super) element: usize,
    pub(super) plan: Plan,
    pub(super) row: Scope<'static>,
    /// The fields of its variable, computed from its row.
    pub(super) values: Vec<Expr>,
    /// The columns of an edge's ends and of the primary key. A declared `NOT NULL` does not count, because it may still be unvalidated.
    pub(super) never_null: Vec<usize>,
}

/// A variable under one assignment.
pub(super) struct Binding {
    /// The variable itself, and then its properties. None if it is anonymous.
    pub(super) fields: Vec<Field>,
    /// One, or for a group one for each edge table. None if the pattern cannot match.
    pub(super) instances: Vec<Instance>,
}

pub(super) fn null_for(field: &Field) -> Expr {
    Expr { modifier: field.modifier, ..Expr::value(Value::Null, field.ty) }
}

pub(super) fn bare_variable(name: &str) -> SqlError {
    SqlError::unsupported(format!("element variable \"{name}\" without a property"))
}

impl Binder<'_> {
    pub(super) fn binding(
        &self,
        pattern: &Pattern<'_>,
        variable: &Variable<'_>,
        elements: &[usize],
    ) -> Result<Binding> {
        let (mut fields, mut instances) = (self.variable_fields(pattern, variable), Vec::new());
        for &element in elements {
            let table = &pattern.elements[element];
            let (plan, row) = self.element_rows(&table.key[0].table)?;
            let value = |field: &mut Field| match table
                .property(&field.name)
                .filter(|_| field.is_merged)
                .map(|term| self.term(term, &row))
            {
                // Only the properties that the query reads need a privilege.
                Some(Err(error)) if error.state() == state::INSUFFICIENT_PRIVILEGE => {
                    field.denied = Some(error);
                    Ok(null_for(field))
                }
                value => value.unwrap_or_else(|| Ok(null_for(field))),
            };
            let values = fields.iter_mut().map(value).collect::<Result<_>>()?;

            let mut never_null = Vec::new();
            for end in &table.ends {
                never_null.extend(self.terms(&end.columns, &row)?.iter().filter_map(Expr::as_column));
            }
            if let Plan::Scan(Scan { table, .. }) = &plan {
                never_null.extend(table.key_places());
            }
            instances.push(Instance { element, plan, row, values, never_null });
        }
        Ok(Binding { fields, instances })
    }

    fn variable_fields(&self, pattern: &Pattern<'_>, variable: &Variable<'_>) -> Vec<Field> {
        let Some(name) = variable.name else { return Vec::new() };
        let denied = (variable.kind != VariableKind::Group).then(|| bare_variable(name));
        let mut fields = vec![Field { denied, ..Field::new(name, Type::Bool, Modifier::NONE) }];

        let exposed = pattern.properties(variable);
        for (number, (property, oid, modifier)) in
            (1..).zip(&pattern.graph.columns).filter(|(_, (property, ..))| exposed.contains(&**property))
        {
            let ty = self.environment.catalog.type_of(*oid).unwrap_or(Type::Text);
            // A merged field needs its qualifier.
            fields.push(Field {
                table: Some(name.to_owned()),
                is_merged: true,
                collation: Derivation::declared(pattern.graph.collation(number)),
                ..Field::new(property, ty, Modifier(*modifier))
            });
        }
        fields
    }
}
