//! The trigger functions `tsvector_update_trigger` and `tsvector_update_trigger_column`.

use crate::functions::invalid;
use trandb_sql_catalog::definitions::Table;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;
use trandb_sql_types::value::text_search::{Configuration, TsVector, configuration_oid};

/// The ordinal of a column that must have one of these types.
fn ordinal(table: &Table, name: &str, types: &[Type]) -> Result<usize> {
    match table.column_named(name).and_then(|column| table.place(column.id)) {
        Some(ordinal) if types.contains(&table.columns[ordinal].ty()) => Ok(ordinal),
        Some(_) => Err(SqlError::new(
            state::DATATYPE_MISMATCH,
            format!("column \"{name}\" is not of type {}", types[0]),
        )),
        None => Err(SqlError::missing_column(name)),
    }
}

/// Sets a `tsvector` column of a new row from its text columns.
pub fn update_trigger(
    name: &str,
    table: &Table,
    args: &[String],
    row: &mut [Value],
    environment: &super::Environment,
) -> Result<()> {
    let [target, configuration, _, ..] = args else {
        return Err(invalid(format!(
            "{name} needs a tsvector column, a configuration and at least one text column"
        )));
    };
    let oid = if name.ends_with("_column") {
        let null = || {
            SqlError::new(
                state::NULL_VALUE_NOT_ALLOWED,
                format!("configuration column \"{configuration}\" must not be null"),
            )
        };
        row[ordinal(table, configuration, &[Type::Regconfig])?].as_int().ok_or_else(null)? as u32
    } else if configuration.contains('.') {
        configuration_oid(configuration)?
    } else {
        return Err(invalid(format!(
            "text search configuration name \"{configuration}\" must be schema-qualified"
        )));
    };

    let configuration = Configuration::of(oid, environment.semantics().has_corrected_stemmers)?;
    let mut words = Vec::new();
    for source in &args[2..] {
        let text = row[ordinal(table, source, &[Type::Text, Type::Varchar])?].as_text();
        words.extend(configuration.words(text.unwrap_or_default())?);
    }
    row[ordinal(table, target, &[Type::Tsvector])?] = Value::scalar(TsVector::of_words(&words)?);
    Ok(())
}
