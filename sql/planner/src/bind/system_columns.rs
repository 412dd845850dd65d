//! The system columns `tableoid` and `ctid`. Rows do not store them, so they are expressions on a table's other columns.
//!
//! A row has no physical address. Its `ctid` is the text of its key, which identifies it within its table.

use super::scope::{Origin, TABLE_NUMBER};
use super::{Binder, Field, Scope};
use std::sync::Arc;
use trandb_sql_catalog::catalog::Table;
use trandb_sql_expr::functions::CastKind;
use trandb_sql_expr::plan::{Expr, Kind, TargetKind};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::types::{Modifier, Type};
use trandb_sql_types::value::Value;

const ROW_ID: &str = "ctid";

/// The system columns that describe row versions.
const VERSION_COLUMNS: [&str; 4] = ["xmin", "xmax", "cmin", "cmax"];

/// The two columns that follow those of a table which is read with its descendants.
pub(super) fn tree_fields(alias: &str) -> [Field; 2] {
    [(TABLE_NUMBER, Type::Oid), (ROW_ID, Type::Record)].map(|(name, ty)| Field {
        table: Some(alias.to_owned()),
        is_hidden: true,
        origin: Origin::Table,
        ..Field::new(name, ty, Modifier::NONE)
    })
}

impl<'a> Binder<'a> {
    /// Returns the table whose columns begin at a position.
    pub(super) fn table_at(&self, fields: &[Field], place: usize) -> Option<(&'a Arc<Table>, TargetKind)> {
        let (id, column) = fields[place].source.filter(|_| fields[place].origin == Origin::Table)?;
        let table = self
            .environment
            .catalog
            .table(id)
            .filter(|table| table.columns.first().is_some_and(|first| first.id == column))?;
        let next = fields.get(place + table.columns.len());
        let is_tree = next.is_some_and(|field| field.origin == Origin::Table && field.source.is_none());
        Some((table, if is_tree { TargetKind::Tree } else { TargetKind::Table }))
    }

    /// Resolves a reference to a system column of a table. None if the name means something else.
    pub(super) fn system_column(
        &self,
        scope: &Scope<'_>,
        qualifier: Option<&str>,
        name: &str,
    ) -> Result<Option<Expr>> {
        if name != TABLE_NUMBER && name != ROW_ID && !VERSION_COLUMNS.contains(&name) {
            return Ok(None);
        }
        let is_meant = |field: &Field| qualifier.is_none() || field.table.as_deref() == qualifier;
        let scopes = || std::iter::successors(Some(scope), |scope| scope.parent).map(|scope| &scope.fields);
        if scopes()
            .flatten()
            .any(|field| is_meant(field) && field.name == name && (!field.is_hidden || field.is_nameable))
        {
            return Ok(None);
        }
        for (level, fields) in scopes().enumerate() {
            let places = (0..fields.len()).filter(|place| is_meant(&fields[*place]));
            let mut tables = places.filter_map(|place| Some((place, self.table_at(fields, place)?)));
            let Some((place, (table, kind))) = tables.next() else { continue };
            if tables.next().is_some() {
                return Err(SqlError::new(
                    state::AMBIGUOUS_COLUMN,
                    format!("column reference \"{name}\" is ambiguous"),
                ));
            }
            let mut column =
                self.system_value(name, table, kind, &fields[place..])?.moved(&|column| place + column);
            column.shift_levels(0, level.cast_signed());
            return Ok(Some(column));
        }
        Ok(None)
    }

    /// `fields` begin with those of the table.
    fn system_value(&self, name: &str, table: &Table, kind: TargetKind, fields: &[Field]) -> Result<Expr> {
        if VERSION_COLUMNS.contains(&name) {
            let message = format!("column \"{name}\" does not exist");
            return Err(SqlError::new(state::UNDEFINED_COLUMN, message)
                .hint("Rows have no transaction IDs. Only INSERT can return xmax."));
        }
        fields.iter().take(table.columns.len()).try_for_each(Field::check_readable)?;
        let column = |place: usize| Expr::column(place, fields[place].ty, fields[place].modifier);
        let value = if kind == TargetKind::Tree {
            column(table.columns.len() + usize::from(name == ROW_ID))
        } else {
            let key: Vec<Expr> = table
                .rows
                .columns
                .iter()
                .filter_map(|part| table.place(part.column))
                .filter(|place| *place < fields.len())
                .map(column)
                .collect();
            let is_missing = key
                .first()
                .filter(|_| fields[0].is_null_extended)
                .map(|part| Expr::new(Kind::IsNull(Box::new(part.clone())), Type::Bool));
            let value = if name == ROW_ID {
                Expr::new(Kind::Row(key), Type::Record)
            } else {
                Expr::value(Value::Int(table.id.into()), Type::Oid)
            };
            let ty = value.ty;
            match is_missing {
                Some(is_missing) => Expr::new(
                    Kind::Case {
                        branches: vec![(is_missing, Expr::value(Value::Null, ty))],
                        otherwise: Some(Box::new(value)),
                    },
                    ty,
                ),
                None => value,
            }
        };
        if name == ROW_ID {
            self.coerce(value, Type::Text, Modifier::NONE, CastKind::Explicit)
        } else {
            Ok(value)
        }
    }
}
