//! The row types of records, and the conversion to JSON that needs them.
//!
//! A record value has no field names. As in PostgreSQL, the type modifier of a record identifies its row type. It is valid within one statement.

use super::{Binder, Field, Scope};
use crate::error::Result;
use crate::functions::{Fields, Shape};
use crate::plan::{Expr, Kind};
use crate::types::{Modifier, Type};
use crate::value::Value;
use std::collections::BTreeMap;

/// The name and type of each field, with the modifier of a nested record.
type Signature = Vec<(String, Type, i32)>;

/// The row types of a statement.
#[derive(Default)]
pub(super) struct RowTypes {
    modifiers: BTreeMap<Signature, Modifier>,
    /// By modifier.
    types: Vec<(Signature, Fields)>,
    /// The statement uses a whole row of a table or subquery.
    has_names: bool,
}

impl RowTypes {
    fn get(&self, modifier: Modifier) -> Option<&(Signature, Fields)> {
        self.types.get(usize::try_from(modifier.0).ok()?)
    }

    fn shape(&self, ty: Type, modifier: Modifier) -> Shape {
        let known = self.get(modifier).filter(|_| has_records(ty)).map(|(_, fields)| fields.clone());
        Shape {
            ty,
            fields: known.unwrap_or(if self.has_names { Fields::Unknown } else { Fields::Anonymous }),
        }
    }

    fn register<'e>(&mut self, fields: impl Iterator<Item = (String, &'e Expr)>) -> Modifier {
        let nested = |field: &Expr| if has_records(field.ty) { field.modifier } else { Modifier::NONE };
        let signature: Signature = fields.map(|(name, field)| (name, field.ty, nested(field).0)).collect();
        if let Some(known) = self.modifiers.get(&signature) {
            return *known;
        }

        let shapes =
            signature.iter().map(|(name, ty, nested)| (name.clone(), self.shape(*ty, Modifier(*nested))));
        let (fields, modifier) = (Fields::Known(shapes.collect()), Modifier(self.types.len() as i32));
        self.modifiers.insert(signature.clone(), modifier);
        self.types.push((signature, fields));
        modifier
    }
}

fn has_records(ty: Type) -> bool {
    ty.element().unwrap_or(ty) == Type::Record
}

fn is_null_literal(expr: &Expr) -> bool {
    matches!(expr.kind, Kind::Const(Value::Null))
}

impl Binder<'_> {
    /// Gives a record, or an array of records, its row type if that can be traced.
    pub(super) fn with_row_type(&self, mut expr: Expr) -> Expr {
        if !has_records(expr.ty) || expr.modifier != Modifier::NONE {
            return expr;
        }
        expr.modifier = match &expr.kind {
            Kind::Row(fields) => {
                self.row_types.borrow_mut().register((1..).map(|number| format!("f{number}")).zip(fields))
            }
            // A field of a record has a row type of its own.
            Kind::Subscript { array, .. } if array.ty == Type::Record => Modifier::NONE,
            // Everything else passes on records that it is given.
            _ => {
                let given =
                    expr.children().into_iter().filter(|part| has_records(part.ty) && !is_null_literal(part));
                let common =
                    given.map(|part| part.modifier).reduce(|a, b| if a == b { a } else { Modifier::NONE });
                common.unwrap_or(Modifier::NONE)
            }
        };
        expr
    }

    /// All columns of a table or subquery as one record; none if there is no such table.
    pub(super) fn whole_row(&self, table: &str, scope: &Scope<'_>) -> Option<Expr> {
        let is_of = |field: &Field| field.table.as_deref() == Some(table);
        let scopes = std::iter::successors(Some(scope), |scope| scope.parent);
        let (level, scope) = scopes.enumerate().find(|(_, scope)| scope.fields.iter().any(is_of))?;
        let column = |index, field: &Field| Expr {
            kind: Kind::Column { level, index },
            ty: field.ty,
            modifier: field.modifier,
        };
        let all: Vec<(&Field, Expr)> = scope
            .fields
            .iter()
            .enumerate()
            .filter(|(_, field)| is_of(field))
            .map(|(index, field)| (field, column(index, field)))
            .collect();

        self.refer_to_whole_row(all.iter().map(|(field, _)| *field));
        let visible = || all.iter().filter(|(field, _)| !field.is_hidden);
        let mut types = self.row_types.borrow_mut();
        types.has_names = true;
        let modifier = types.register(visible().map(|(field, column)| (field.name.clone(), column)));
        let record = |kind| Expr { kind, ty: Type::Record, modifier };
        let row = record(Kind::Row(visible().map(|(_, column)| column.clone()).collect()));
        if !all.iter().all(|(field, _)| field.is_null_extended) {
            return Some(row);
        }

        // The row that an outer join makes up is NULL itself. No real row of a table is all NULL, if its hidden key counts.
        let is_null = |(_, column): (&Field, Expr)| Expr::new(Kind::IsNull(Box::new(column)), Type::Bool);
        let is_missing = Expr::all(all.into_iter().map(is_null).collect())?;
        let branches = vec![(is_missing, record(Kind::Const(Value::Null)))];
        Some(record(Kind::Case { branches, otherwise: Some(Box::new(row)) }))
    }

    /// A field of a record whose row type has one of that name.
    pub(super) fn named_field(&self, record: &Expr, name: &str) -> Option<Expr> {
        let types = self.row_types.borrow();
        let (signature, _) = types.get(record.modifier).filter(|_| record.ty == Type::Record)?;
        let (number, (_, ty, modifier)) = (1..).zip(signature).find(|(_, (field, ..))| field == name)?;
        let numbers = vec![Expr::value(Value::Int(number), Type::Int4)];
        let ty = if *ty == Type::Unknown { Type::Text } else { *ty };
        Some(Expr {
            kind: Kind::Subscript { array: Box::new(record.clone()), numbers },
            ty,
            modifier: Modifier(*modifier),
        })
    }

    /// Converts a value to `json` or `jsonb`.
    pub(super) fn json_of(&self, value: Expr, ty: Type) -> Result<Expr> {
        let value = self.settled(value)?;
        if value.ty == ty {
            return Ok(value);
        }
        let shape = self.row_types.borrow().shape(value.ty, value.modifier);
        Ok(Expr::new(Kind::ToJson(Box::new(value), Box::new(shape)), ty))
    }

    /// An argument of a function that builds `json` or `jsonb`. Those of `jsonb` convert simple values themselves, and can be pushed down then.
    pub(super) fn json_argument(&self, value: Expr, ty: Type) -> Result<Expr> {
        let is_simple = value.ty.is_integer()
            || matches!(value.ty, Type::Unknown | Type::Text | Type::Varchar | Type::Numeric | Type::Bool);
        if ty == Type::Jsonb && is_simple { self.settled(value) } else { self.json_of(value, ty) }
    }
}
