//! The system columns `tableoid`, `ctid` and `xmin`. They are expressions on a table's other columns and the row's version.
//!
//! A row has no physical address. Its `ctid` is the text of its key, which identifies it within its table. In PostgreSQL an update gives
//! the row a new one, so in the recheck of a changed row it is NULL.

use super::from::table_fields;
use super::scope::{Origin, TABLE_NUMBER};
use super::{Binder, Field, Scope};
use std::sync::Arc;
use trandb_sql_catalog::definitions::Table;
use trandb_sql_catalog::row_version::{XMIN, scan_column};
use trandb_sql_expr::functions::CastKind;
use trandb_sql_expr::plan::{Expr, Kind, TargetKind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::Ident;
use trandb_sql_types::value::{Comparison, Value};

const ROW_ID: &str = "ctid";

/// The system columns that describe row versions.
const VERSION_COLUMNS: [&str; 4] = [XMIN, "xmax", "cmin", "cmax"];

/// The columns of a table as a statement reads or changes it. See [`TargetKind::width`].
pub(super) fn target_fields(table: &Table, kind: TargetKind, alias: &str) -> Vec<Field> {
    let hidden = |name: &str, ty: Type| Field {
        table: Some(alias.to_owned()),
        is_hidden: true,
        origin: Origin::Table,
        ..Field::new(name, ty, Modifier::NONE)
    };
    let mut fields = table_fields(table, alias);
    if kind == TargetKind::Tree {
        fields.extend([hidden(TABLE_NUMBER, Type::Oid), hidden(ROW_ID, Type::Record)]);
    }
    if kind != TargetKind::View {
        fields.push(Field { source: Some(version_source(table)), ..hidden(XMIN, Type::Int8) });
    }
    fields
}

fn version_source(table: &Table) -> (u32, u32) {
    (table.id, scan_column(table, table.columns.len()).id)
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
        if name == XMIN && qualifier.is_none() && self.is_other_than_column(XMIN, scope) {
            return Ok(None);
        }
        for (level, fields) in scopes().enumerate() {
            let places = (0..fields.len()).filter(|place| is_meant(&fields[*place]));
            let mut tables = places.filter_map(|place| Some((place, self.table_at(fields, place)?)));
            let Some((place, (table, kind))) = tables.next() else {
                match self.catalog_column(fields, &is_meant, name)? {
                    Some(mut column) => {
                        column.shift_levels(0, level.cast_signed());
                        return Ok(Some(column));
                    }
                    None => continue,
                }
            };
            if tables.next().is_some() {
                return Err(ambiguous(name));
            }
            let mut column =
                self.system_value(name, table, kind, &fields[place..])?.moved(&|column| place + column);
            column.shift_levels(0, level.cast_signed());
            return Ok(Some(column));
        }
        Ok(None)
    }

    /// `xmin` or `xmax` of a system catalog among these fields.
    fn catalog_column(
        &self,
        fields: &[Field],
        is_meant: &dyn Fn(&Field) -> bool,
        name: &str,
    ) -> Result<Option<Expr>> {
        // The columns of a catalog are followed by its hidden `tableoid`.
        let columns_at = |place: usize| {
            let (id, _) =
                fields[place].source.filter(|(_, column)| *column == 1 && is_meant(&fields[place]))?;
            let end =
                place + self.environment.catalog.system_table(id).filter(|own| !own.is_view())?.columns.len();
            fields.get(end).filter(|last| last.is_hidden && last.name == TABLE_NUMBER).map(|_| place..end)
        };
        let mut catalogs =
            (0..fields.len()).filter(|_| name == XMIN || name == "xmax").filter_map(columns_at);
        let Some(places) = catalogs.next() else { return Ok(None) };
        if catalogs.next().is_some() {
            return Err(ambiguous(name));
        }
        let column = |place: usize| Expr::column(place, fields[place].ty, fields[place].modifier);
        if name != XMIN {
            let branches = vec![(is_not_null(column(places.end)), Expr::value(Value::Int(0), Type::Xid))];
            return Ok(Some(Expr::new(Kind::Case { branches, otherwise: None }, Type::Xid)));
        }
        let (end, places) = (places.end, places.filter(|place| !fields[*place].ty.is_polymorphic()));
        self.call_bound("::catalog_xmin", [end].into_iter().chain(places).map(column).collect()).map(Some)
    }

    /// Whether a variable or a table has this name. Such a name takes precedence over a system column.
    fn is_other_than_column(&self, name: &str, scope: &Scope<'_>) -> bool {
        let no_column = Err(SqlError::new(state::UNDEFINED_COLUMN, name));
        scope.with_table(name).is_some() || self.variable(&Ident::quoted(name).into(), no_column).is_ok()
    }

    /// `fields` begin with those of the table.
    fn system_value(&self, name: &str, table: &Table, kind: TargetKind, fields: &[Field]) -> Result<Expr> {
        let column = |place: usize| Expr::column(place, fields[place].ty, fields[place].modifier);
        // The row of a constraint, a policy or a trigger has none.
        let version = Some(kind.width(table) - 1)
            .filter(|place| {
                fields.get(*place).is_some_and(|field| field.source == Some(version_source(table)))
            })
            .map(column);
        if VERSION_COLUMNS.contains(&name) && (name != XMIN || version.is_none()) {
            return Err(
                SqlError::missing_column(name).hint("Queries can read xmin, and INSERT can return xmax.")
            );
        }
        fields.iter().take(table.columns.len()).try_for_each(Field::check_readable)?;

        if name == XMIN {
            let visible = (0..table.columns.len()).filter(|place| table.columns[*place].is_visible());
            return self.call_bound("::xmin", version.into_iter().chain(visible.map(column)).collect());
        }
        let value = match (kind, name) {
            (TargetKind::Tree, TABLE_NUMBER) => return Ok(column(table.columns.len())),
            (TargetKind::Tree, _) => column(table.columns.len() + 1),
            (_, TABLE_NUMBER) => Expr::value(Value::Int(table.id.into()), Type::Oid),
            _ => {
                let key = table.key_places();
                Expr::new(
                    Kind::Row(key.filter(|place| *place < fields.len()).map(column).collect()),
                    Type::Record,
                )
            }
        };
        let (value, is_valid) = match name {
            ROW_ID => {
                (self.coerce(value, Type::Text, Modifier::NONE, CastKind::Explicit)?, version.map(is_current))
            }
            // It is NULL in the row that an outer join adds. The reference also makes it count as a read of the table.
            _ => (value, version.map(is_not_null)),
        };
        let Some(is_valid) = is_valid else { return Ok(value) };
        let ty = value.ty;
        Ok(Expr::new(Kind::Case { branches: vec![(is_valid, value)], otherwise: None }, ty))
    }
}

fn ambiguous(name: &str) -> SqlError {
    SqlError::new(state::AMBIGUOUS_COLUMN, format!("column reference \"{name}\" is ambiguous"))
}

/// See [`RowVersion::superseding`](trandb_sql_catalog::row_version::RowVersion::superseding).
fn is_current(version: Expr) -> Expr {
    let (left, right) = (Box::new(version), Box::new(Expr::value(Value::Int(0), Type::Int8)));
    Expr::new(Kind::Compare { op: Comparison::GreaterOrEqual, left, right }, Type::Bool)
}

fn is_not_null(version: Expr) -> Expr {
    Expr::new(Kind::Not(Box::new(Expr::new(Kind::IsNull(Box::new(version)), Type::Bool))), Type::Bool)
}
