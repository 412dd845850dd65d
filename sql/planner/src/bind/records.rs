//! Records: their types, whole-row references, and field selection.

use super::subscripts::integer;
use super::{Binder, Field, Scope};
use trandb_sql_expr::plan::{Derivation, Expr, Kind};
use trandb_sql_types::data_types::{Attribute, Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

fn select(record: Expr, (number, attribute): (i64, &Attribute)) -> Expr {
    let kind = Kind::Subscript { array: Box::new(record), numbers: vec![integer(number)] };
    Expr::with_modifier(kind, attribute.ty, attribute.modifier)
}

fn attribute_named(ty: Type, name: &str) -> Option<(i64, Attribute)> {
    let attributes = ty.attributes()?;
    let position = attributes.iter().position(|attribute| attribute.name == name)?;
    Some((position as i64 + 1, attributes[position].clone()))
}

pub(super) fn is_null(expr: Expr) -> Expr {
    Expr::new(Kind::IsNull(Box::new(expr)), Type::Bool)
}

impl Binder<'_> {
    fn anonymous(&self, fields: impl Iterator<Item = (String, Type, Derivation)>) -> Type {
        Type::collated_record(fields.map(|(name, ty, collation)| {
            let ty = if ty == Type::Unknown { Type::Text } else { ty };
            (name, ty, Modifier::NONE, self.attribute_collation(ty, collation))
        }))
    }

    /// Gives a row constructor its type.
    pub(super) fn with_row_type(&self, mut expr: Expr) -> Expr {
        if let (Kind::Row(fields), Type::Record) = (&expr.kind, expr.ty) {
            expr.ty = self.anonymous(
                (1..).zip(fields).map(|(number, field)| (format!("f{number}"), field.ty, field.collation)),
            );
        }
        expr
    }

    /// All columns of a table or subquery as one record; none if there is no such table.
    pub(super) fn whole_row(&self, table: &str, scope: &Scope<'_>) -> Option<Expr> {
        let is_of = |field: &Field| field.table.as_deref() == Some(table);
        let scopes = std::iter::successors(Some(scope), |scope| scope.parent);
        let (level, scope) = scopes.enumerate().find(|(_, scope)| scope.fields.iter().any(is_of))?;
        let all = || scope.fields.iter().enumerate().filter(|(_, field)| is_of(field));
        let visible = || all().filter(|(_, field)| !field.is_hidden);
        let column = |(index, field): (usize, &Field)| field.outer_column(level, index);

        self.refer_to_whole_row(all().map(|(_, field)| field));
        let ty = self.whole_row_type(&visible().map(|(_, field)| field).collect::<Vec<_>>());
        let row = Expr::new(Kind::Row(visible().map(column).collect()), ty);
        if !all().all(|(_, field)| field.is_null_extended) {
            return Some(row);
        }

        // The row that an outer join makes up is NULL itself. No real row is all NULL, if its key or its marker counts.
        self.require_row_marker(all().map(|(_, field)| field));
        let branches =
            vec![(Expr::all(all().map(column).map(is_null).collect())?, Expr::value(Value::Null, ty))];
        Some(Expr::new(Kind::Case { branches, otherwise: Some(Box::new(row)) }, ty))
    }

    fn whole_row_type(&self, fields: &[&Field]) -> Type {
        let named = fields.first().and_then(|field| self.environment.catalog.row_type(field.row_type?));
        let has_them = |ty: &Type| {
            let attributes = ty.attributes().unwrap_or_default();
            attributes
                .iter()
                .map(|own| (&own.name, own.ty))
                .eq(fields.iter().map(|field| (&field.name, field.ty)))
        };
        named.filter(has_them).unwrap_or_else(|| {
            self.anonymous(
                fields.iter().map(|field| (field.name.clone(), field.ty, self.field_collation(field))),
            )
        })
    }

    /// A field of a record, if it has one of that name.
    pub(crate) fn named_field(&self, record: &Expr, name: &str) -> Option<Expr> {
        attribute_named(record.ty, name)
            .map(|(number, attribute)| select(record.clone(), (number, &attribute)))
    }

    /// `(record).name`
    pub(super) fn field(&self, record: Expr, name: &str) -> Result<Expr> {
        if record.ty.attributes().is_some_and(|all| all.iter().filter(|it| it.name == name).count() > 1) {
            self.refuse_if_strict(
                state::AMBIGUOUS_COLUMN,
                format!("column reference \"{name}\" is ambiguous"),
            )?;
        }
        let (state, message) = match record.ty {
            ty if let Some((number, attribute)) = attribute_named(ty, name) => {
                return Ok(select(record, (number, &attribute)));
            }
            ty if ty.is_anonymous_record() => {
                (state::UNDEFINED_COLUMN, format!("could not identify column \"{name}\" in record data type"))
            }
            ty if ty.is_record() => {
                (state::UNDEFINED_COLUMN, format!("column \"{name}\" not found in data type {ty}"))
            }
            ty => (
                state::WRONG_OBJECT_TYPE,
                format!("column notation .{name} applied to type {ty}, which is not a composite type"),
            ),
        };
        Err(SqlError::new(state, message))
    }

    /// `(record).*`
    pub(crate) fn record_fields(&self, record: &Expr) -> Result<Vec<(String, Expr)>> {
        let attributes = record.ty.attributes().ok_or_else(|| match record.ty {
            Type::Record => SqlError::new(state::WRONG_OBJECT_TYPE, "record type has not been registered"),
            ty => SqlError::new(state::WRONG_OBJECT_TYPE, format!("type {ty} is not composite")),
        })?;
        (1..)
            .zip(attributes.iter())
            .map(|field| Ok((field.1.name.clone(), select(self.copy(record)?, field))))
            .collect()
    }

    /// `IS NOT NULL`, which a record is if none of its fields is NULL.
    pub(super) fn not_null(&self, expr: Expr) -> Result<Expr> {
        let is_known = |expr| Expr::new(Kind::Not(Box::new(is_null(expr))), Type::Bool);
        match expr.kind {
            Kind::Row(fields) if !fields.iter().any(|field| field.ty.is_record()) => {
                Ok(Expr::new(Kind::And(fields.into_iter().map(is_known).collect()), Type::Bool))
            }
            _ if expr.ty.is_record() => self.call_bound("IS NOT NULL", vec![expr]),
            _ => Ok(is_known(expr)),
        }
    }
}
