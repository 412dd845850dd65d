//! Derives the collation of each expression by PostgreSQL's rules, and applies it wherever strings are compared.
//!
//! | file | contents |
//! |---|---|
//! | `mod.rs` | derivation |
//! | `operands.rs` | collating the operands of comparisons, sorts and groups |
//! | `expressions.rs` | the operands that each kind of expression compares |
//!
//! A plan gets no call for a bytewise collation, nor for equality under a deterministic one.

mod expressions;
mod operands;

pub(super) use operands::{Purpose, guard_version};

use super::{Binder, Field};
use trandb_sql_catalog::definitions::{DEFAULT_COLLATION, ObjectId, is_legacy_collation};
use trandb_sql_expr::plan::{Derivation, Expr, Kind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::QualifiedName;
use trandb_sql_types::value::Value;

fn not_collatable(ty: Type) -> SqlError {
    SqlError::new(state::DATATYPE_MISMATCH, format!("collations are not supported by type {ty}"))
}

/// The operands whose collations an expression passes on.
fn inputs(expr: &Expr) -> Vec<&Expr> {
    match &expr.kind {
        Kind::Aggregate(call) if call.kind.is_ordered_set() => {
            call.order.iter().map(|key| &key.expr).collect()
        }
        Kind::Aggregate(call) => call.args.iter().collect(),
        Kind::Window(call) => call.args.iter().collect(),
        Kind::Switch { branches, otherwise, .. } => {
            branches.iter().map(|(_, result)| result).chain(otherwise.as_deref()).collect()
        }
        _ => expr.children(),
    }
}

impl Binder<'_> {
    /// Resolves a `COLLATE` clause for a type. None if the type has no collations, which a stored text may do with a bytewise one.
    ///
    /// # Errors
    /// `42704` for an unknown collation, `42804` for another type.
    pub fn collation_for(&self, written: &QualifiedName, ty: Type) -> Result<Option<ObjectId>> {
        let catalog = &self.environment.catalog;
        let name = catalog.object_name(written)?;
        let id = catalog.collation_named(&name, &self.environment.path)?.id;
        if !is_legacy_collation(id) {
            if !self.has_resolved_calls() {
                self.require_schema(&name)?;
            }
            self.mention_collation(written, id);
        }

        match ty.is_collatable() || ty == Type::Unknown {
            true => Ok(Some(id)),
            false if is_legacy_collation(id) && !self.is_strict() => Ok(None),
            false => Err(not_collatable(ty)),
        }
    }

    /// `operand COLLATE name`
    pub(super) fn with_collation(&self, operand: Expr, written: &QualifiedName) -> Result<Expr> {
        let collation =
            self.collation_for(written, operand.ty)?.map_or(operand.collation, Derivation::explicit);
        Ok(Expr { collation, ..operand })
    }

    /// [`Self::derive_collations`] by value.
    pub(super) fn derived(&self, mut expr: Expr) -> Result<Expr> {
        self.derive_collations(&mut expr).map(|()| expr)
    }

    /// Derives and applies the collations of the nodes that are new in an expression.
    pub(super) fn derive_collations(&self, expr: &mut Expr) -> Result<()> {
        if !expr.collation.is_pending() {
            return Ok(());
        }
        let mut result = Ok(());
        expr.for_each_child_mut(&mut |child| {
            if result.is_ok() {
                result = self.derive_collations(child);
            }
        });
        result?;

        expr.collation =
            if expr.ty.is_collatable() { self.result_collation(expr)? } else { Derivation::DEFAULT };
        self.apply_collation(expr)
    }

    fn result_collation(&self, expr: &Expr) -> Result<Derivation> {
        let of_type = self.environment.catalog.type_collation(expr.ty, expr.modifier);
        match &expr.kind {
            Kind::Cast { .. } if expr.modifier.domain().is_some() && of_type != DEFAULT_COLLATION => {
                Ok(Derivation::implicit(of_type))
            }
            Kind::Subscript { array: record, numbers } if let Some(attributes) = record.ty.attributes() => {
                let number = numbers[0].as_const().and_then(Value::as_int);
                let attribute = number.and_then(|number| attributes.get(number as usize - 1));
                Ok(Derivation::implicit(
                    attribute.and_then(|attribute| attribute.collation).unwrap_or(of_type),
                ))
            }
            _ => match inputs(expr) {
                inputs if inputs.iter().any(|input| input.ty.is_collatable()) => {
                    self.common_collation(inputs)
                }
                _ => Ok(Derivation::implicit(of_type)),
            },
        }
    }

    /// Combines the collations of derived expressions.
    pub(super) fn common_collation<'e>(
        &self,
        exprs: impl IntoIterator<Item = &'e Expr>,
    ) -> Result<Derivation> {
        exprs.into_iter().try_fold(Derivation::DEFAULT, |common, expr| self.combined(common, expr.collation))
    }

    pub(super) fn combined(&self, first: Derivation, second: Derivation) -> Result<Derivation> {
        let (catalog, ids) = (&self.environment.catalog, [first.id(), second.id()]);
        if first.precedence() != second.precedence() {
            return Ok(std::cmp::max_by_key(first, second, |derivation| derivation.precedence()));
        }
        // Stored definitions may mix the bytewise collations.
        if ids[0] == ids[1] || ids.iter().all(|id| catalog.is_legacy_order(*id)) {
            return Ok(first);
        }
        if !first.is_explicit() {
            return Ok(Derivation::INDETERMINATE);
        }

        let [first, second] = ids.map(|id| catalog.collation(id).map_or("", |collation| &collation.name));
        let message = format!("collation mismatch between explicit collations \"{first}\" and \"{second}\"");
        Err(SqlError::new(state::COLLATION_MISMATCH, message))
    }

    /// The collation of a query's column, which is never pending.
    pub(super) fn field_collation(&self, field: &Field) -> Derivation {
        match field.collation {
            derived if !derived.is_pending() => derived,
            _ if field.ty.is_collatable() => {
                Derivation::implicit(self.environment.catalog.type_collation(field.ty, field.modifier))
            }
            _ => Derivation::DEFAULT,
        }
    }

    /// The collation that a field of an anonymous record has to keep, because it differs from its type's.
    pub(super) fn attribute_collation(&self, ty: Type, collation: Derivation) -> Option<ObjectId> {
        let catalog = &self.environment.catalog;
        let id = (ty.is_collatable() && !collation.is_pending()).then_some(collation.id())?;
        (id != catalog.type_collation(ty, Modifier::NONE) && !catalog.is_legacy_order(id)).then_some(id)
    }

    /// Checks that the recursive term of a query keeps the collations of the other one.
    pub(super) fn check_recursive_collations(
        &self,
        name: &str,
        (start, step): (&[Field], &[Field]),
        all: bool,
    ) -> Result<()> {
        for (number, (start, step)) in (1..).zip(start.iter().zip(step)) {
            let first = self.field_collation(start);
            let ids = [first.id(), self.combined(first, self.field_collation(step))?.id()];
            if ids[0] != ids[1] && !ids.iter().all(|id| self.environment.catalog.is_legacy_order(*id)) {
                let message = format!(
                    "recursive query \"{name}\" column {number} has another collation in its non-recursive term than overall"
                );
                return Err(SqlError::new(state::COLLATION_MISMATCH, message)
                    .hint("Use the COLLATE clause to set the collation of the non-recursive term."));
            }
            if !all && self.collated_key(start.column(0), Purpose::Equality)?.is_collated() {
                return Err(SqlError::unsupported("a recursive UNION with a nondeterministic collation")
                    .hint("Use UNION ALL with a CYCLE clause."));
            }
        }
        Ok(())
    }
}
