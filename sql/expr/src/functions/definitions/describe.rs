//! `pg_describe_object`.

use super::classes::{CLASS, CONSTRAINT, EXTENSION, FUNCTION, POLICY, RULE, SCHEMA, TRIGGER, TYPE};
use super::constraints::Constraint;
use crate::functions::names::{find_index, name_of, relation_name};
use crate::functions::system::optional;
use crate::functions::{Environment, int_at};
use trandb_sql_catalog::catalog::{OBJECT_ID_END, Object};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::types::Type;
use trandb_sql_types::value::Value;

pub(super) fn describe(args: &[Value], environment: &Environment) -> Result<Value> {
    let (catalog, [class, id, column]) = (&environment.catalog, [0, 1, 2].map(|at| int_at(args, at) as u32));
    let named = |kind: &str, ty| format!("{kind} {}", name_of(id.into(), ty, Some(environment)));
    let relation = |id| {
        let is_index = find_index(id, catalog).is_some();
        let kind = catalog.object(id).map_or(if is_index { "index" } else { "relation" }, Object::kind);
        Some(format!("{kind} {}", relation_name(id, catalog, &environment.path)?))
    };
    let part = |kind: &str, name: &str, owner| Some(format!("{kind} {name} on {}", relation(owner)?));

    optional(match class {
        CLASS | TYPE | FUNCTION if catalog.is_foreign(id) => None,
        CLASS if column == 0 => relation(id),
        CLASS => catalog
            .column_names(id)
            .into_iter()
            .find(|(number, _)| *number == column)
            .and_then(|(_, name)| Some(format!("column {name} of {}", relation(id)?))),
        TYPE => catalog.type_of(id).map(|_| named("type", Type::Regtype)),
        FUNCTION => catalog.routine(id).map(|_| named("function", Type::Regprocedure)),
        SCHEMA => (!catalog.schema_name(id).is_empty()).then(|| named("schema", Type::Regnamespace)),
        RULE => part("rule", "_RETURN", id % OBJECT_ID_END),
        CONSTRAINT => Constraint::find(id, catalog).and_then(|constraint| match constraint.table() {
            Some(table) => part("constraint", constraint.name, table.id),
            None => Some(format!("constraint {}", constraint.name)),
        }),
        TRIGGER => {
            catalog.trigger(id).and_then(|(owner, trigger)| part("trigger", &trigger.name, owner.id()))
        }
        POLICY => catalog.owner_of_part(id).and_then(|owner| owner.as_table()).and_then(|table| {
            part("policy", &table.security.policies.iter().find(|policy| policy.id == id)?.name, table.id)
        }),
        EXTENSION => catalog
            .extensions()
            .iter()
            .find(|(extension, _)| extension.id == id)
            .map(|(extension, _)| format!("extension {}", extension.name)),
        _ => return Err(SqlError::unsupported(format!("describing an object of class {class}"))),
    })
}
