//! Converts the stored rows of a table to JSON, as `to_jsonb` would.

use super::CatalogSnapshot;
use bytes::Bytes;
use std::fmt::{self, Write};
use std::sync::{Arc, PoisonError};
use trandb_sql_catalog::definitions::{Catalog, Column, Object, Relation, Table, has_lost_attributes};
use trandb_sql_catalog::encoding::{
    Loaded, decode_key, has_pointers, missing_value, requests, resolve, wanted_pointers, without_values,
};
use trandb_sql_catalog::privileges::{Authority, Privileges};
use trandb_sql_catalog::stored::read_row;
use trandb_sql_expr::functions::names::{qualified_name, type_name};
use trandb_sql_expr::functions::to_json::to_json;
use trandb_sql_expr::functions::{Environment, with_object_names};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Json, Value, from_text};

/// The size of a row as JSON: fifteen times the largest stored row. At the limit the feed ends with `54000`.
const JSON_BYTES_MAX: usize = 240 << 20;

/// The databases of one snapshot whose view of the catalog is cached.
const DATABASES_MAX: usize = 64;

/// The schemas in which names need no qualification.
fn search_path() -> [String; 1] {
    ["public".to_owned()]
}

/// A table as one version of the catalog defines it.
#[derive(Debug)]
pub struct TableRows {
    definition: Arc<Table>,
    catalog: Arc<Catalog>,
    /// The definition without the attributes that the user may not see.
    table: Arc<Table>,
    /// Set if a column holds OIDs that are shown as names.
    names: Option<Box<Environment>>,
    /// The columns that have been dropped since, if the user may not see them.
    omitted: Vec<u32>,
}

impl CatalogSnapshot {
    /// The catalog as a database sees it. It is cached, because every page of a feed needs it.
    fn view_of(&self, database: Option<&str>) -> Option<Arc<Catalog>> {
        let name = database.unwrap_or(trandb_sql_types::DATABASE);
        let mut views = self.1.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(view) = views.get(name) {
            return Some(view.clone());
        }
        let view = Arc::new(self.database(name)?);
        if views.len() == DATABASES_MAX {
            views.pop_first();
        }
        views.insert(name.to_owned(), view.clone());
        Some(view)
    }

    /// Finds a table by its name, or else by its OID.
    ///
    /// # Errors
    /// `3D000` or `42P01` if it does not exist.
    pub fn table(&self, database: &str, name: &str) -> Result<TableRows> {
        let catalog = self.view_of(Some(database)).ok_or_else(|| {
            SqlError::new(state::INVALID_CATALOG_NAME, format!("database \"{database}\" does not exist"))
        })?;
        let by_name = catalog.relation(&qualified_name(name, &catalog)?, &search_path());
        let by_oid = name.parse().ok().and_then(|id| catalog.own_object(id)?.as_table()).cloned();
        let Relation::Table(table) = by_name.or_else(|error| by_oid.map(Relation::Table).ok_or(error))?
        else {
            return Err(SqlError::new(state::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a table")));
        };
        if table.is_partitioned() {
            return Err(SqlError::unsupported(
                "a change feed of a partitioned table instead of its partitions",
            ));
        }
        if !catalog.children(table.id).is_empty() {
            return Err(SqlError::unsupported("a change feed of a table with inheritance children"));
        }
        if table.compression().is_some() {
            return Err(SqlError::unsupported("a change feed of a hypertable with compression"));
        }
        Ok(TableRows { definition: table.clone(), catalog, table, names: None, omitted: Vec::new() })
    }

    /// Checks that a user may read all rows and columns of a table, which an earlier catalog may have defined, and could
    /// at the timestamp `at`. Only its owner sees the columns and attributes that have been dropped since.
    ///
    /// # Errors
    /// `42501`, or `42P01` if the table was dropped.
    pub fn authorize(&self, mut rows: TableRows, authority: Arc<Authority>, at: u64) -> Result<TableRows> {
        let present = self.0.table(rows.table.id).and_then(|table| {
            let database = match self.0.object(table.schema) {
                Some(Object::Schema(schema)) => schema.database.as_deref(),
                _ => None,
            };
            Some((table, self.view_of(database)?))
        });
        let Some((table, catalog)) = present else {
            return Err(SqlError::new(
                state::UNDEFINED_TABLE,
                format!("table \"{}\" was dropped", rows.table.name),
            ));
        };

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
        if !is_owner && (authority.has_grants_after(at) || !Arc::ptr_eq(&catalog, &rows.catalog)) {
            let both = Catalog::clone(&catalog).reading(at, rows.catalog.clone());
            if authority.require(table.id, Privileges::SELECT, &both).is_err() {
                let message =
                    format!("permission denied: the user could not read table {} at the cursor", table.name);
                return Err(authority.refusal(message));
            }
        }

        if rows.table.columns.iter().any(|column| column.ty().contains(&Type::is_catalog_name)) {
            rows.names = Some(Box::new(Environment {
                catalog: rows.catalog.clone(),
                authority,
                path: search_path().into(),
                ..Environment::of_times((0, 0))
            }));
        }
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

    pub(super) fn definition(&self) -> &Table {
        &self.definition
    }

    pub(super) fn type_name(&self, column: &Column) -> String {
        type_name(column.ty(), column.modifier(), &self.catalog, &search_path())
    }

    /// Whether a stored key alone gives the values of the primary key.
    pub fn has_exact_keys(&self) -> bool {
        self.table.parts(&self.table.rows).iter().all(|part| part.is_exact())
    }

    /// The primary key of a row. A table without one has the hidden column `row id`.
    ///
    /// # Errors
    /// `XX001`, or `XX000` if the row is needed and not given.
    pub fn key_json(&self, key: &Bytes, row: Option<Bytes>) -> Result<Bytes> {
        let table = &self.table;
        let places = table.key_places();
        if self.has_exact_keys() {
            let (values, _) = decode_key(key, &table.parts(&table.rows))?;
            return self.object(places.map(|place| &table.columns[place]).zip(&values));
        }
        let row = row.ok_or_else(|| SqlError::internal("the primary key is only in the row"))?;
        let row = read_row(table, key.clone(), without_values(row)?)?;
        self.object(places.map(|place| (&table.columns[place], &row.values[place])))
    }

    /// The keys of the large values that [`Self::row_json`] needs, grouped into requests.
    ///
    /// # Errors
    /// `XX001`.
    pub fn value_requests(&self, row: &[u8]) -> Result<Vec<Vec<Bytes>>> {
        requests(wanted_pointers(row, &|column| self.shows_number(column))?)
    }

    fn shows_number(&self, column: u32) -> bool {
        self.table.column(column).is_some_and(|column| self.shows(column))
    }

    /// The visible columns of a row.
    ///
    /// # Errors
    /// `XX001`, `54000`.
    pub fn row_json(&self, key: Bytes, mut value: Bytes, loaded: &Loaded) -> Result<Bytes> {
        if has_pointers(&value) {
            value =
                resolve(&value, &|column| self.shows_number(column), loaded)?.ok_or_else(missing_value)?;
        }
        let row = read_row(&self.table, key, value)?;
        self.object(self.table.columns.iter().zip(row.values.iter()).filter(|(column, _)| self.shows(column)))
    }

    /// A column's value in the rows that predate it, if the user may see it.
    pub(super) fn missing_json(&self, column: u32) -> Result<Option<String>> {
        let Some(column) = self.table.column(column).filter(|column| self.shows(column)) else {
            return Ok(None);
        };
        let value = column.missing.as_ref().map_or(Ok(Value::Null), |text| from_text(text, column.ty()))?;
        let mut out = Bounded::default();
        self.write_value(&value, column.ty(), &mut out).map_err(too_large)?;
        Ok(Some(out.0))
    }

    fn shows(&self, column: &Column) -> bool {
        column.is_visible() && !self.omitted.contains(&column.id)
    }

    fn object<'a>(&self, fields: impl Iterator<Item = (&'a Column, &'a Value)>) -> Result<Bytes> {
        let mut out = Bounded("{".to_owned());
        for (nth, (column, value)) in fields.enumerate() {
            let separator = if nth == 0 { "" } else { "," };
            write!(out, "{separator}{}:", serde_json::Value::from(column.name.as_str()))
                .map_err(too_large)?;
            self.write_value(value, column.ty(), &mut out).map_err(too_large)?;
        }
        Ok((out.0 + "}").into())
    }

    fn write_value(&self, value: &Value, ty: Type, out: &mut Bounded) -> fmt::Result {
        match (value, &self.names) {
            (Value::Text(text), _) if ty == Type::Json => match Json::parse(text) {
                Ok(json) => write!(out, "{json}"),
                // `json` accepts more than `jsonb`. Its line breaks can only be white space.
                Err(_) => out.write_str(&text.replace(['\n', '\r'], " ")),
            },
            (_, Some(names)) => write!(out, "{}", to_json(&with_object_names(value, ty, Some(&**names)), ty)),
            (_, None) => write!(out, "{}", to_json(value, ty)),
        }
    }
}

/// A text of at most [`JSON_BYTES_MAX`].
#[derive(Default)]
struct Bounded(String);

impl Write for Bounded {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        if self.0.len() + text.len() > JSON_BYTES_MAX {
            return Err(fmt::Error);
        }
        self.0.write_str(text)
    }
}

fn too_large(_: fmt::Error) -> SqlError {
    SqlError::new(
        state::PROGRAM_LIMIT_EXCEEDED,
        format!("a row has more than {JSON_BYTES_MAX} bytes as JSON"),
    )
}
