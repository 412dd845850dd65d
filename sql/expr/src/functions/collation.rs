//! The functions by which plans apply collations, and those that describe them.

use super::text::quote_name;
use super::{ANY, Environment, Function, f, int_at, local, stable};
use trandb_sql_catalog::definitions::{Catalog, Collation, DEFAULT_COLLATION, Locale, Name, ObjectId};
use trandb_sql_types::budget::spend;
use trandb_sql_types::data_types::Type::{Bool, Int8, Internal, Oid, Text};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::collation::CaseMapping;
use trandb_sql_types::value::{Array, Collator, Value};

pub const COLLATE: &str = "::collate";
pub const UNCOLLATE: &str = "::uncollate";
/// Fails for a table with a stale collation. It is the row count of a `Limit`.
pub const STALE: &str = "::stale collation";
/// The work of a sort key, for each byte of the string.
const UNITS_PER_BYTE: usize = 16;

/// See [`Expr::collate_by`](crate::plan::Expr::collate_by).
fn collate(value: &Value, rule: &Value) -> Result<Value> {
    Ok(match (value, rule) {
        (_, Value::Bytes(collator)) => {
            spend(value.weight() * UNITS_PER_BYTE)?;
            Collator::from_bytes(collator)?.collate(value)
        }
        (Value::Record(fields), Value::Record(rules)) => {
            let field = |(at, field): (usize, &Value)| collate(field, rules.get(at).unwrap_or(&Value::Null));
            Value::Record(fields.iter().enumerate().map(field).collect::<Result<_>>()?)
        }
        (Value::Array(array), Value::Record(_)) => {
            let elements =
                array.elements.iter().map(|element| collate(element, rule)).collect::<Result<_>>()?;
            Array { dimensions: array.dimensions.clone(), elements }.into()
        }
        _ => value.clone(),
    })
}

/// The arguments are a string or an array of strings, and the number of a mapping.
fn map_case(args: &[Value], map: fn(CaseMapping, &str) -> String) -> Result<Value> {
    let mapping = CaseMapping::ALL
        .get(int_at(args, 1) as usize)
        .ok_or_else(|| SqlError::internal("unknown case mapping"))?;
    let mapped = |value: &Value| value.as_text().map_or(Value::Null, |text| map(*mapping, text).into());
    Ok(if let Value::Array(_) = args[0] { args[0].map_members(&mapped) } else { mapped(&args[0]) })
}

/// No statement can supply their last argument.
pub(super) static INTERNAL: &[Function] = &[
    f(COLLATE, &[ANY, Internal], ANY, |args, _| collate(&args[0], &args[1])),
    f(UNCOLLATE, &[ANY, Internal], ANY, |args, _| Ok(args[0].uncollated())),
    f("::lower", &[Text, Internal], Text, |args, _| map_case(args, CaseMapping::lower)),
    f("::upper", &[Text, Internal], Text, |args, _| map_case(args, CaseMapping::upper)),
    f("::initcap", &[Text, Internal], Text, |args, _| map_case(args, CaseMapping::initcap)),
    local(stable(f(STALE, &[Int8, Internal], Int8, |args, environment| {
        let table = environment.catalog.table(int_at(args, 0) as ObjectId);
        table.map_or(Ok(()), |table| table.check_collation_version()).map(|()| Value::Null)
    }))),
];

pub(crate) fn internal(name: &str) -> &'static Function {
    INTERNAL.iter().find(|function| function.name == name).expect("the binder names one of them")
}

impl Function {
    /// Whether it applies a collation.
    pub fn applies_collation(&self) -> bool {
        INTERNAL.as_ptr_range().contains(&std::ptr::from_ref(self))
    }
}

fn is_visible(collation: &Collation, catalog: &Catalog, path: &[String]) -> bool {
    let name = Name { schema: None, name: collation.name.clone() };
    catalog.collation_named(&name, path).is_ok_and(|found| found.id == collation.id)
}

/// Returns the name of a collation, with its schema unless the path finds it.
pub fn collation_name(id: ObjectId, catalog: &Catalog, path: &[String]) -> Option<String> {
    let collation = catalog.collation(id)?;
    let name = quote_name(&collation.name);
    Some(match is_visible(collation, catalog, path) {
        true => name,
        false => format!("{}.{name}", quote_name(&catalog.schema_name(collation.schema))),
    })
}

fn actual_version(locale: Option<&Locale>) -> Result<Value> {
    Ok(locale.and_then(Locale::actual_version).map_or(Value::Null, Value::from))
}

pub(super) const FUNCTIONS: &[Function] = &[
    local(stable(f("pg_collation_is_visible", &[Oid], Bool, |args, Environment { catalog, path, .. }| {
        let collation = catalog.collation(int_at(args, 0) as ObjectId);
        Ok(collation.map_or(Value::Null, |collation| is_visible(collation, catalog, path).into()))
    }))),
    local(stable(f("pg_collation_actual_version", &[Oid], Text, |args, Environment { catalog, .. }| {
        actual_version(match int_at(args, 0) as ObjectId {
            DEFAULT_COLLATION => catalog.database_locale(),
            id => catalog.collation(id).map(|collation| &collation.locale),
        })
    }))),
    local(stable(f("pg_database_collation_actual_version", &[Oid], Text, |args, environment| {
        actual_version(environment.catalog.database_access(int_at(args, 0) as ObjectId).collation.as_deref())
    }))),
    // The binder replaces the argument by the OID of its collation.
    local(stable(f("pg_collation_for", &[ANY], Text, |args, Environment { catalog, path, .. }| {
        Ok(collation_name(int_at(args, 0) as ObjectId, catalog, path).map_or(Value::Null, Value::from))
    }))),
];
