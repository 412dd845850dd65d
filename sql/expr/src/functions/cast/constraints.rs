//! Enforces domains and type modifiers, also within arrays, records and ranges.

use super::fit;
use crate::functions::Environment;
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::Value;
use trandb_sql_types::value::range::{Cut, cuts};

/// Whether a field or bound within a type has a modifier or a domain, which input functions do not enforce.
pub fn has_constrained_members(ty: Type) -> bool {
    ty.contains(&|ty| match ty {
        Type::Composite(_) => {
            ty.attributes().is_none_or(|all| all.iter().any(|attribute| attribute.modifier != Modifier::NONE))
        }
        Type::Range(own) | Type::Multirange(own) => own.modifier != Modifier::NONE,
        _ => false,
    })
}

pub(super) fn enforce(
    value: Value,
    ty: Type,
    modifier: Modifier,
    is_explicit: bool,
    environment: &Environment,
) -> Result<Value> {
    if modifier.domain().is_none() && !has_constrained_members(ty) {
        return fit(value, ty, modifier, is_explicit);
    }
    spend(STEP)?;
    if let Some((own, domain)) = environment.catalog.domain_of(modifier) {
        let value = enforce(value, ty, domain.base.modifier, is_explicit, environment)?;
        let binder =
            environment.introspection.ok_or_else(|| SqlError::internal("a domain was pushed down"))?;
        return binder.check_domain(own, &value, environment).map(|()| value);
    }

    let member = |value: &Value, ty, modifier, is_explicit| {
        enforce(value.clone(), ty, modifier, is_explicit, environment)
    };
    match (&value, ty) {
        (Value::Array(array), Type::Array(&element)) => {
            let modifier = environment.catalog.element_modifier(modifier);
            array.map(|value| member(value, element, modifier, is_explicit)).map(Value::from)
        }
        (Value::Record(fields), Type::Composite(own)) => {
            let composite = own.composite()?;
            let pairs = fields.iter().zip(composite.attributes.iter());
            pairs
                .map(|(value, field)| member(value, field.ty, field.modifier, false))
                .collect::<Result<_>>()
                .map(Value::Record)
        }
        (_, Type::Range(own) | Type::Multirange(own)) => {
            for bound in cuts(value.ranges()).filter_map(Cut::value) {
                member(bound, own.subtype, own.modifier, false)?;
            }
            Ok(value)
        }
        _ => Ok(value),
    }
}
