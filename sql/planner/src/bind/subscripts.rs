//! Array constructors, subscripts and slices.

use super::{Binder, Scope};
use trandb_sql_expr::functions::CastKind;
use trandb_sql_expr::functions::overload::array_type;
use trandb_sql_expr::plan::{Expr, Kind, SubplanKind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, Accessor};
use trandb_sql_types::value::{Array, Value};

/// Splits off the first step of a chain: a field, or consecutive subscripts.
pub(super) fn split_step(chain: &[Accessor]) -> (&[Accessor], &[Accessor]) {
    let subscripts =
        chain.iter().take_while(|access| matches!(access, Accessor::Subscript(_) | Accessor::Slice(..)));
    chain.split_at(subscripts.count().max(1).min(chain.len()))
}

pub(super) fn has_slice(step: &[Accessor]) -> bool {
    step.iter().any(|access| matches!(access, Accessor::Slice(..)))
}

pub(super) fn integer(number: i64) -> Expr {
    Expr::value(Value::Int(number), if i32::try_from(number).is_ok() { Type::Int4 } else { Type::Int8 })
}

fn mismatch(message: impl Into<String>) -> SqlError {
    SqlError::new(state::DATATYPE_MISMATCH, message)
}

impl Binder<'_> {
    /// `ARRAY(SELECT …)`
    pub(super) fn array_of(&self, subquery: &ast::Query, scope: &Scope<'_>) -> Result<Expr> {
        let query = self.subquery(subquery, scope)?;
        let [field] = &query.fields[..] else {
            return Err(SqlError::new(state::SYNTAX_ERROR, "subquery must return only one column"));
        };
        let collation = field.collation.as_implicit();
        if let Type::Array(_) = field.ty {
            return self.call_bound(
                "ARRAY()",
                vec![Expr {
                    collation,
                    ..self.subplan(SubplanKind::Array(query.plan), field.ty, Modifier::NONE)
                }],
            );
        }
        let modifier = self.environment.catalog.array_modifier(field.modifier);
        Ok(Expr {
            collation,
            ..self.subplan(SubplanKind::Array(query.plan), array_type(field.ty)?, modifier)
        })
    }

    /// `ARRAY[…]`
    pub(super) fn array(&self, elements: Vec<Expr>) -> Result<Expr> {
        if elements
            .iter()
            .all(|element| element.ty == Type::Unknown && matches!(element.kind, Kind::Array(_)))
        {
            return Ok(Expr::new(Kind::Array(Vec::new()), Type::Unknown));
        }
        let (elements, ty) = self.unify(elements, "ARRAY")?;
        if let Type::Array(_) = ty {
            return Ok(Expr::new(Kind::Array(elements), ty));
        }

        let domain = Some(elements[0].modifier.only_domain())
            .filter(|first| elements.iter().all(|element| element.modifier == *first));
        let modifier = self.environment.catalog.array_modifier(domain.unwrap_or(Modifier::NONE));
        Ok(Expr::with_modifier(Kind::Array(elements), array_type(ty)?, modifier))
    }

    /// The operand of a cast. The elements of `ARRAY[…]` are cast one by one, and need no common type.
    pub(super) fn cast_operand(&self, operand: &ast::Expr, to: Type, scope: &Scope<'_>) -> Result<Expr> {
        let (ast::Expr::Array(elements), Type::Array(&element)) = (operand, to) else {
            return self.expr(operand, scope);
        };
        let bound = self.operands(|| {
            elements.iter().map(|part| self.cast_operand(part, to, scope)).collect::<Result<Vec<_>>>()
        })?;
        let part_type = if bound.iter().any(|part| matches!(part.ty, Type::Array(_))) { to } else { element };
        let parts =
            bound.into_iter().map(|part| self.coerce(part, part_type, Modifier::NONE, CastKind::Explicit));
        Ok(Expr::new(Kind::Array(parts.collect::<Result<_>>()?), to))
    }

    pub(super) fn subscripts(
        &self,
        mut value: Expr,
        mut chain: &[Accessor],
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        super::bounds::check_subscripts(chain.len())?;
        loop {
            let (step, rest) = split_step(chain);
            if step.len() > Array::DIMENSIONS_MAX && value.ty.element().is_some() {
                let message = format!("an array has at most {} dimensions", Array::DIMENSIONS_MAX);
                self.refuse_if_strict(state::PROGRAM_LIMIT_EXCEEDED, message)?;
            }
            value = match step {
                [] => return Ok(value),
                [Accessor::Field(field)] => self.field(value, &field.name)?,
                [Accessor::Star] => {
                    return Err(SqlError::new(
                        state::FEATURE_NOT_SUPPORTED,
                        "row expansion via \"*\" is not supported here",
                    ));
                }
                _ if has_slice(step) => self.slice(value, step, scope)?,
                _ => self.element(value, step, scope)?,
            };
            chain = rest;
        }
    }

    /// Binds the subscripts of a container. If one is a slice, each has two bounds: `[2]` means `[1:2]`.
    pub(super) fn subscript_values(
        &self,
        container: Type,
        step: &[Accessor],
        omitted: [i64; 2],
        scope: &Scope<'_>,
    ) -> Result<Vec<Expr>> {
        let (is_slice, mut values) = (has_slice(step), Vec::new());
        let bind = |written: &ast::Expr| self.subscript_value(container, self.expr(written, scope)?);
        for access in step {
            match access {
                Accessor::Subscript(index) => {
                    values.extend(is_slice.then(|| integer(1)).into_iter().chain([bind(index)?]))
                }
                Accessor::Slice(lower, upper) => {
                    for (bound, omitted) in [lower, upper].into_iter().zip(omitted) {
                        values.push(bound.as_ref().map_or_else(|| Ok(integer(omitted)), bind)?);
                    }
                }
                Accessor::Field(_) | Accessor::Star => unreachable!("these are steps of their own"),
            }
        }
        Ok(values)
    }

    fn subscript_value(&self, container: Type, subscript: Expr) -> Result<Expr> {
        if container == Type::Hstore {
            return self.coerce(subscript, Type::Text, Modifier::NONE, CastKind::Assignment);
        }
        match container == Type::Jsonb && !subscript.ty.is_integer() {
            true => self.implicit(subscript, Type::Text),
            false => self.coerce(subscript, Type::Int4, Modifier::NONE, CastKind::Assignment),
        }
    }

    fn element(&self, value: Expr, step: &[Accessor], scope: &Scope<'_>) -> Result<Expr> {
        let mut numbers = self.subscript_values(value.ty, step, [0; 2], scope)?;
        let (ty, modifier) = match (value.ty, numbers.len()) {
            // The characters of a name count from zero.
            (Type::Name, 1) => {
                let place = self.call_bound("+", vec![numbers.remove(0), integer(1)])?;
                let letter = self.call_bound("substring", vec![value, place, integer(1)])?;
                return self.coerce(letter, Type::OneChar, Modifier::NONE, CastKind::Explicit);
            }
            (Type::Point, 1) => return self.call_bound("[]", vec![value, numbers.remove(0)]),
            (Type::Hstore, 1) => return self.call_bound("->", vec![value, numbers.remove(0)]),
            (Type::Hstore, _) => return Err(SqlError::unsupported("more than one subscript of an hstore")),
            (Type::Jsonb, _) => (Type::Jsonb, Modifier::NONE),
            (ty, _) if let Some(element) = ty.element() => {
                (element, self.environment.catalog.element_modifier(value.modifier))
            }
            (ty, _) => {
                return Err(mismatch(format!(
                    "cannot subscript type {ty} because it does not support subscripting"
                )));
            }
        };
        Ok(Expr::with_modifier(Kind::Subscript { array: Box::new(value), numbers }, ty, modifier))
    }

    fn slice(&self, array: Expr, step: &[Accessor], scope: &Scope<'_>) -> Result<Expr> {
        let ty = match array.ty {
            Type::Hstore => return Err(SqlError::unsupported("a slice of an hstore")),
            Type::Point | Type::Name => return Err(SqlError::unsupported("a slice of a fixed-length array")),
            ty => ty
                .element()
                .and_then(Type::array)
                .ok_or_else(|| mismatch(format!("type {ty} does not support slices")))?,
        };
        let modifier = self.environment.catalog.underlying_modifier(array.modifier);
        let bounds = self.subscript_values(ty, step, [i32::MIN.into(), i32::MAX.into()], scope)?;
        let kind = match <[Expr; 2]>::try_from(bounds) {
            Ok(bounds) => {
                Kind::Slice { array: Box::new(array), bounds: bounds.map(|bound| Some(Box::new(bound))) }
            }
            Err(bounds) => self.call_bound("[:]", std::iter::once(array).chain(bounds).collect())?.kind,
        };
        Ok(Expr::with_modifier(kind, ty, modifier))
    }
}
