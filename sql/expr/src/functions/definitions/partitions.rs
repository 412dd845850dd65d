//! `pg_get_partition_constraintdef`.

use super::indexes::key_text;
use crate::functions::names::own_id;
use crate::functions::system::optional;
use crate::functions::text::quote_text;
use crate::functions::{Environment, int_at};
use trandb_sql_catalog::definitions::{PartitionBound, RangeDatum, Table};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// Compares a key with one end of a range. The operator depends on whether the limit ends in `MAXVALUE`.
fn compared(key: &[String], limit: &[RangeDatum], operators: [&str; 2]) -> Option<String> {
    let values: Vec<String> = limit
        .iter()
        .map_while(|datum| if let RangeDatum::Value(text) = datum { Some(quote_text(text)) } else { None })
        .collect();
    let operator = operators[usize::from(matches!(limit.last(), Some(RangeDatum::Max)))];
    (!values.is_empty())
        .then(|| format!("({}) {operator} ({})", key[..values.len()].join(", "), values.join(", ")))
}

/// Returns the condition of a bound other than `DEFAULT`.
fn within(parent: &Table, key: &[String], bound: &PartitionBound) -> Option<String> {
    let all = key.join(", ");
    let terms: Vec<String> = match bound {
        PartitionBound::Default => return None,
        PartitionBound::Hash { modulus, remainder } => {
            return Some(format!(
                "satisfies_hash_partition('{}'::oid, {modulus}, {remainder}, {all})",
                parent.id
            ));
        }
        PartitionBound::List(values) => {
            let terms = values.iter().map(|value| {
                format!(
                    "{all} IS NOT DISTINCT FROM {}",
                    value.as_deref().map_or_else(|| "NULL".to_owned(), quote_text)
                )
            });
            vec![terms.collect::<Vec<_>>().join(" OR ")]
        }
        PartitionBound::Range { from, to } => {
            let present = key.iter().map(|part| format!("{part} IS NOT NULL"));
            present.chain(compared(key, from, [">=", ">"])).chain(compared(key, to, ["<", "<="])).collect()
        }
    };
    Some(format!("({})", terms.join(" AND ")))
}

fn of_level(table: &Table, environment: &Environment) -> Option<String> {
    let parent = environment.catalog.table(table.partition_parent()?)?;
    let key: Vec<String> = parent
        .partition_columns()
        .iter()
        .map(|id| key_text(parent, *id, false, environment))
        .collect::<Option<_>>()?;
    within(parent, &key, table.bound.as_ref()?).or_else(|| {
        let siblings = environment
            .catalog
            .children(parent.id)
            .into_iter()
            .filter_map(|sibling| within(parent, &key, sibling.bound.as_ref()?));
        Some(format!("NOT ({})", siblings.reduce(|all, next| all + " OR " + &next)?))
    })
}

pub(super) fn constraint(args: &[Value], environment: &Environment) -> Result<Value> {
    let id = own_id(int_at(args, 0), &environment.catalog);
    let Some(table) = id.and_then(|id| environment.catalog.table(id)) else { return Ok(Value::Null) };
    let levels = environment.catalog.ancestors(table).into_iter().rev().chain([table]);
    optional(
        levels.filter_map(|level| of_level(level, environment)).reduce(|all, next| all + " AND " + &next),
    )
}
