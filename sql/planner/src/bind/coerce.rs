//! Type names, coercion, and the common type of several expressions.

use super::literals::reads_clock;
use super::{Binder, type_name};
use trandb_sql_expr::functions::{CastKind, Environment, can_cast, common_type, has_constrained_members};
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::TypeName;

fn cannot_cast(from: Type, to: Type) -> SqlError {
    SqlError::new(state::CANNOT_COERCE, format!("cannot cast type {from} to {to}"))
}

impl Binder<'_> {
    /// Resolves a type name.
    ///
    /// # Errors
    /// `0A000` for an unsupported type, `42704` for an unknown one.
    pub fn data_type(&self, written: &TypeName) -> Result<(Type, Modifier)> {
        let Environment { catalog, path, .. } = self.environment;
        self.require_schema(&catalog.object_name(&written.name)?)?;
        type_name::resolve(written, catalog, &|name| {
            let name = catalog.object_name(name).ok()?;
            if let Some(ty) = self.stored_extension_type(&name) {
                return Some((ty, Modifier::NONE));
            }
            let anywhere = || self.is_stored.get().then(|| catalog.type_in_any_schema(&name.name)).flatten();
            let double =
                || (written.keyword() == Some("double") && !self.is_strict()).then(|| Type::Float8.oid());
            catalog.declared_type(catalog.type_oid_named(&name, path).or_else(anywhere).or_else(double)?)
        })
    }

    /// The same for the target of a cast. Outside of definitions, it may be a type that cannot be stored.
    pub(super) fn cast_type(&self, written: &TypeName) -> Result<(Type, Modifier)> {
        let Environment { catalog, path, .. } = self.environment;
        self.data_type(written).or_else(|error| {
            let look_up = |name: &_| {
                Some((catalog.transient_type(&catalog.object_name(name).ok()?, path)?, Modifier::NONE))
            };
            match type_name::resolve(written, catalog, &look_up) {
                Ok(transient) if error.state() != state::INSUFFICIENT_PRIVILEGE => {
                    match self.record.borrow().is_some() {
                        true => Err(SqlError::unsupported(format!("type {}", transient.0))),
                        false => Ok(transient),
                    }
                }
                _ => Err(error),
            }
        })
    }

    /// Casts an expression.
    ///
    /// # Errors
    /// `42804` if the cast is not allowed in this context, and the errors of invalid literals.
    pub fn coerce(&self, expr: Expr, ty: Type, modifier: Modifier, kind: CastKind) -> Result<Expr> {
        let is_explicit = kind == CastKind::Explicit;
        let cast_of = |expr: Expr| {
            // The canonical form of an index writes the casts that a query leaves out, and the two must be equal.
            let is_implied =
                || (ty == Type::Text || ty.is_number()) && can_cast(expr.ty, ty) == Some(CastKind::Implicit);
            let is_explicit = is_explicit && (modifier != Modifier::NONE || !is_implied());
            Expr::with_modifier(Kind::Cast { expr: Box::new(expr), is_explicit }, ty, modifier)
        };
        // Parameters are read without regard to the modifiers of fields.
        let is_unchecked = || {
            modifier.domain().is_some() || matches!(expr.kind, Kind::Param(_)) && has_constrained_members(ty)
        };
        let leaves_domain = is_explicit && expr.modifier.domain().is_some();
        if expr.ty == ty
            && (modifier == Modifier::NONE || expr.modifier == modifier)
            && !is_unchecked()
            && !leaves_domain
        {
            return Ok(expr);
        }

        if is_explicit
            && expr.ty != Type::Unknown
            && (ty == Type::AnyElement || ty == Type::AnyArray && expr.ty.element().is_some())
        {
            return Ok(expr);
        }

        // A domain is checked during execution, as the value may never be needed.
        let base = self.environment.catalog.base_modifier(modifier);
        let collation = expr.collation.for_literal(ty);
        let converted = match (&expr.kind, expr.ty, ty) {
            // It fails only if it is evaluated.
            (Kind::Const(literal), Type::Unknown, _) if ty.is_unsupported() && !literal.is_null() => {
                return Ok(cast_of(Expr { ty: Type::Text, ..expr }));
            }
            (Kind::Const(literal), Type::Unknown, _) => {
                let value = self.literal_value(literal, ty, base, is_explicit)?;
                self.mention_constant(literal, &value, ty);
                if reads_clock(literal, ty) {
                    self.body.reads_clock.set(true);
                }
                Kind::Const(value)
            }
            (Kind::Param(number), Type::Unknown, _) => {
                if modifier.domain().is_some() && self.params.borrow()[*number] == Type::Unknown {
                    self.param_domains.borrow_mut().insert(*number, modifier);
                }
                return self.coerce(
                    Expr { collation, ..self.infer_parameter(*number, ty)? },
                    ty,
                    modifier,
                    kind,
                );
            }
            // A constructor passes the type on to its parts.
            (Kind::Array(elements), from, Type::Array(&element)) if from != ty => {
                let part = |part: &Expr| {
                    self.coerce(
                        part.clone(),
                        if matches!(part.ty, Type::Array(_)) { ty } else { element },
                        base,
                        kind,
                    )
                };
                Kind::Array(elements.iter().map(part).collect::<Result<_>>()?)
            }
            (Kind::Row(fields), from, Type::Composite(_)) if from != ty => {
                Kind::Row(self.coerce_fields(fields, from, ty, kind)?)
            }
            _ if can_cast(expr.ty, ty).is_some_and(|needed| needed <= kind) => {
                return Ok(cast_of(self.in_output_style(expr, ty)?));
            }
            _ if is_explicit => {
                return expr
                    .ty
                    .check_supported()
                    .and(ty.check_supported())
                    .and(Err(cannot_cast(expr.ty, ty)));
            }
            _ => {
                let message = format!("expression is of type {}, and {ty} is needed", expr.ty);
                return Err(SqlError::new(state::DATATYPE_MISMATCH, message)
                    .hint("You will need to rewrite or cast the expression."));
            }
        };
        let converted = Expr { kind: converted, ty, modifier: base, collation };
        Ok(if base == modifier { converted } else { cast_of(converted) })
    }

    /// Matches the fields of a row constructor by position, and those of a table's row by name if that is possible, as for a parent table.
    fn coerce_fields(&self, fields: &[Expr], from: Type, to: Type, kind: CastKind) -> Result<Vec<Expr>> {
        let targets = to.attributes().unwrap_or_default();
        let sources =
            from.attributes().filter(|_| from.is_user_defined() && to.is_user_defined()).unwrap_or_default();
        let by_name = targets
            .iter()
            .map(|target| fields.get(sources.iter().position(|source| source.name == target.name)?));
        let fields: Vec<&Expr> = by_name.collect::<Option<_>>().unwrap_or_else(|| fields.iter().collect());
        if fields.len() != targets.len() {
            return Err(cannot_cast(from, to).detail(format!(
                "Input has too {} columns.",
                if fields.len() < targets.len() { "few" } else { "many" }
            )));
        }

        let coerced = fields.into_iter().zip(targets.iter()).map(|(field, target)| {
            match can_cast(field.ty, target.ty) {
                Some(needed) if needed <= kind.max(CastKind::Assignment) => {
                    self.coerce(field.clone(), target.ty, target.modifier, kind.max(needed))
                }
                _ => Err(cannot_cast(from, to).detail(format!(
                    "Cannot cast type {} to {} in column {}.",
                    field.ty, target.ty, target.id
                ))),
            }
        });
        coerced.collect()
    }

    /// Applies an implicit cast.
    pub(super) fn implicit(&self, expr: Expr, ty: Type) -> Result<Expr> {
        self.coerce(expr, ty, Modifier::NONE, CastKind::Implicit)
    }

    /// Gives an untyped literal or parameter the type `text`.
    pub(super) fn settled(&self, expr: Expr) -> Result<Expr> {
        if expr.ty == Type::Unknown { self.implicit(expr, Type::Text) } else { Ok(expr) }
    }

    /// The common type of these expressions.
    ///
    /// # Errors
    /// `42804` if there is none.
    pub(super) fn common_type(&self, exprs: &[Expr], what: &str) -> Result<Type> {
        let mut common = Type::Unknown;
        for Expr { ty, .. } in exprs {
            common = common_type(common, *ty).ok_or_else(|| {
                SqlError::new(
                    state::DATATYPE_MISMATCH,
                    format!("{what} types {common} and {ty} cannot be matched"),
                )
            })?;
        }
        Ok(if common == Type::Unknown { Type::Text } else { common })
    }

    /// Gives all of these their common type.
    pub(super) fn unify(&self, exprs: Vec<Expr>, what: &str) -> Result<(Vec<Expr>, Type)> {
        let exprs: Vec<Expr> = exprs.into_iter().map(|expr| self.with_inferred_type(expr)).collect();
        let ty = self.common_type(&exprs, what)?;
        let exprs = exprs.into_iter().map(|expr| self.implicit(expr, ty)).collect::<Result<_>>()?;
        Ok((exprs, ty))
    }

    /// Coerces a condition to `boolean`.
    pub(super) fn boolean(&self, expr: Expr, what: &str) -> Result<Expr> {
        let ty = expr.ty;
        self.implicit(expr, Type::Bool).map_err(|error| {
            if error.state() != state::DATATYPE_MISMATCH {
                return error;
            }
            SqlError::new(
                state::DATATYPE_MISMATCH,
                format!("argument of {what} must be type boolean, not type {ty}"),
            )
        })
    }
}
