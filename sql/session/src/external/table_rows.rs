//! Converts the stored rows of a table to JSON, as `to_jsonb` would.

use super::CatalogSnapshot;
use bytes::Bytes;
use std::sync::Arc;
use trandb_sql_catalog::catalog::{Column, Object, Relation, Table, has_lost_attributes};
use trandb_sql_catalog::encoding::decode_key;
use trandb_sql_catalog::privileges::{Authority, Privileges};
use trandb_sql_catalog::stored::read_row;
use trandb_sql_expr::functions::names::qualified_name;
use trandb_sql_expr::functions::to_json::to_json;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

/// A table as one version of the catalog defines it.
#[derive(Debug)]
pub struct TableRows {
    table: Arc<Table>,
    /// The columns that have been dropped since, if the user may not see them.
    omitted: Vec<u32>,
}

impl CatalogSnapshot {
    /// Finds a table.
    ///
    /// # Errors
    /// `3D000` or `42P01` if it does not exist.
    pub fn table(&self, database: &str, name: &str) -> Result<TableRows> {
        let catalog = self.database(database).ok_or_else(|| {
            SqlError::new(state::INVALID_CATALOG_NAME, format!("database \"{database}\" does not exist"))
        })?;
        let Relation::Table(table) =
            catalog.relation(&qualified_name(name, &catalog)?, &["public".to_owned()])?
        else {
            return Err(SqlError::new(state::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a table")));
        };
        if table.is_partitioned() {
            return Err(SqlError::unsupported(
                "a change feed of a partitioned table instead of its partitions",
            ));
        }
        if table.compression().is_some() {
            return Err(SqlError::unsupported("a change feed of a hypertable with compression"));
        }
        Ok(TableRows { table, omitted: Vec::new() })
    }

    /// Checks that a user may read all rows and columns of a table, which an earlier catalog may have defined. Only its owner
    /// sees the columns and attributes that have been dropped since.
    ///
    /// # Errors
    /// `42501`, or `42P01` if the table was dropped.
    pub fn authorize(&self, rows: TableRows, authority: &Authority) -> Result<TableRows> {
        let Some(table) = self.0.table(rows.table.id) else {
            return Err(SqlError::new(
                state::UNDEFINED_TABLE,
                format!("table \"{}\" was dropped", rows.table.name),
            ));
        };
        let catalog = self.0.of_database(match self.0.object(table.schema) {
            Some(Object::Schema(schema)) => schema.database.clone(),
            _ => None,
        });

        if authority.directory(&catalog).named(authority.user()).is_ok_and(|entry| entry.role.no_login) {
            return Err(
                authority.refusal(format!("role \"{}\" is not permitted to log in", authority.user()))
            );
        }
        authority.require_on_database(Privileges::CONNECT, &catalog)?;
        authority.require(table.schema, Privileges::USAGE, &catalog)?;
        authority.require(table.id, Privileges::SELECT, &catalog)?;
        if authority.is_subject_to_policies(table, &catalog) {
            return Err(
                authority.refusal(format!("permission denied: table {} has row-level security", table.name))
            );
        }
        let is_owner = authority.is_superuser() || authority.rights(&catalog).owns(table.id, &catalog);
        Ok(if is_owner { rows } else { rows.limited_to(table) })
    }
}

impl TableRows {
    /// Leaves out the columns and attributes that the present version of the table lacks.
    fn limited_to(mut self, present: &Table) -> Self {
        for (place, past) in self.table.clone().columns.iter().enumerate() {
            match present.column(past.id) {
                None => self.omitted.push(past.id),
                Some(now) if has_lost_attributes(past.ty(), now.ty()) => {
                    let column = &mut Arc::make_mut(&mut self.table).columns[place];
                    (column.user_type, column.missing) = (now.user_type, now.missing.clone());
                }
                Some(_) => {}
            }
        }
        self
    }

    /// The keyspace of its rows.
    pub fn keyspace(&self) -> &str {
        &self.table.rows.keyspace
    }

    /// The primary key in a row's key. A table without one has the hidden column `row id`.
    ///
    /// # Errors
    /// `XX001`.
    pub fn key_json(&self, key: &[u8]) -> Result<Bytes> {
        let table = &self.table;
        let (values, _) = decode_key(key, &table.parts(&table.rows))?;
        Ok(object(table.rows.columns.iter().filter_map(|part| table.column(part.column)).zip(&values)))
    }

    /// The visible columns of a row.
    ///
    /// # Errors
    /// `XX001`.
    pub fn row_json(&self, key: Bytes, value: Bytes) -> Result<Bytes> {
        let row = read_row(&self.table, key, value)?;
        let is_shown = |column: &Column| column.is_visible() && !self.omitted.contains(&column.id);
        Ok(object(self.table.columns.iter().zip(row.values.iter()).filter(|(column, _)| is_shown(column))))
    }
}

fn object<'a>(fields: impl Iterator<Item = (&'a Column, &'a Value)>) -> Bytes {
    let member = |(column, value): (&Column, &Value)| {
        format!("{}:{}", serde_json::Value::from(column.name.as_str()), to_json(value, column.ty()))
    };
    format!("{{{}}}", fields.map(member).collect::<Vec<_>>().join(",")).into()
}
