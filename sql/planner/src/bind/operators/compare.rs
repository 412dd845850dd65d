//! Comparisons of values and of rows.

use super::number_type;
use crate::bind::Binder;
use crate::bind::parameters::untyped_parameter;
use crate::bind::subscripts::integer;
use trandb_sql_expr::functions::{CastKind, can_cast, common_type};
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Comparison;

fn row(fields: Vec<Expr>) -> Box<Expr> {
    Box::new(Expr::new(Kind::Row(fields), Type::Record))
}

/// The fields of `ROW(…)`, whose comparison is NULL if a deciding field is. In other records, NULL is a value like any other.
fn constructor_fields(expr: &Expr) -> Option<&[Expr]> {
    match &expr.kind {
        Kind::Row(fields)
            if expr
                .ty
                .attributes()
                .as_deref()
                .and_then(<[_]>::first)
                .is_none_or(|first| first.name == "f1") =>
        {
            Some(fields)
        }
        _ => None,
    }
}

/// Whether records can be compared as one type without changing a value.
fn has_common_record_type(left: Type, right: Type) -> bool {
    let (Some(first), Some(second)) = (left.attributes(), right.attributes()) else { return false };
    let is_lossless = first.iter().zip(second.iter()).all(|(first, second)| {
        first.ty == second.ty && (left == right || [first.modifier, second.modifier] == [Modifier::NONE; 2])
    });
    is_lossless
        && left.check_equality().is_ok()
        && common_type(left, right).is_some_and(|common| common != Type::Record)
}

impl Binder<'_> {
    /// The types that two values are compared as.
    pub(crate) fn unify_for_comparison(&self, exprs: Vec<Expr>) -> Result<(Vec<Expr>, Type)> {
        let exprs: Vec<Expr> = exprs.into_iter().map(|expr| self.with_inferred_type(expr)).collect();
        let mut ty = Type::Unknown;
        for expr in &exprs {
            let next = expr.ty;
            ty = match (ty, next) {
                (Type::Unknown, next) => next,
                (ty, Type::Unknown) => ty,
                (ty, next) if ty == next => ty,
                (ty, next) if ty.is_number() && next.is_number() => number_type(ty, next),
                (Type::Char, Type::Varchar) | (Type::Varchar, Type::Char) => Type::Char,
                (ty, next) if ty.is_text() && next.is_text() => Type::Text,
                (ty, next) if ty.is_object_number() && next.is_object_number() => Type::Oid,
                (ty, next)
                    if ty.element().unwrap_or(ty).is_record()
                        && let Some(common) = common_type(ty, next) =>
                {
                    common
                }
                (ty, next) if can_cast(ty, next) == Some(CastKind::Implicit) => next,
                (ty, next) if can_cast(next, ty) == Some(CastKind::Implicit) => ty,
                (ty, next) => {
                    let message = format!("operator does not exist: {ty} = {next}");
                    return Err(SqlError::new(state::UNDEFINED_FUNCTION, message).hint(
                        "No operator matches the given name and argument types. You might need to add explicit type casts.",
                    ));
                }
            };
        }
        let ty = match ty {
            Type::Unknown => Type::Text,
            ty if ty.lacks_equality() => {
                return Err(SqlError::new(
                    state::UNDEFINED_FUNCTION,
                    format!("operator does not exist: {ty} = {ty}"),
                ));
            }
            ty => ty,
        };
        let is_pair = exprs.len() == 2;
        let operand = |expr: Expr| match untyped_parameter(&expr) {
            // PostgreSQL compares `varchar` as `text`. The values are the same.
            Some(number) if is_pair && ty == Type::Varchar => {
                Ok(Expr { ty, collation: expr.collation, ..self.infer_parameter(number, Type::Text)? })
            }
            _ => self.implicit(expr, ty),
        };
        Ok((exprs.into_iter().map(operand).collect::<Result<_>>()?, ty))
    }

    /// The fields of two rows, each with the type that it is compared as.
    fn unify_rows(&self, left: &[Expr], right: &[Expr]) -> Result<(Vec<Expr>, Vec<Expr>)> {
        if left.len() != right.len() {
            return Err(SqlError::new(state::SYNTAX_ERROR, "unequal number of entries in row expressions"));
        }
        let (mut lefts, mut rights) = (Vec::new(), Vec::new());
        for (left, right) in left.iter().zip(right) {
            let (mut pair, _) = self.unify_for_comparison(vec![left.clone(), right.clone()])?;
            rights.extend(pair.pop());
            lefts.extend(pair.pop());
        }
        Ok((lefts, rights))
    }

    /// A comparison.
    pub fn compare(&self, op: Comparison, left: Expr, right: Expr) -> Result<Expr> {
        if let (Some(left), Some(right)) = (constructor_fields(&left), constructor_fields(&right)) {
            if left.is_empty() && !self.reads_as_release() {
                return Err(SqlError::new(
                    state::FEATURE_NOT_SUPPORTED,
                    "cannot compare rows of zero length",
                ));
            }
            let (lefts, rights) = self.unify_rows(left, right)?;
            if op == Comparison::Equal {
                let pairs = lefts.into_iter().zip(rights).map(|(left, right)| self.compare(op, left, right));
                return Ok(Expr::new(Kind::And(pairs.collect::<Result<_>>()?), Type::Bool));
            }
            return Ok(Expr::new(Kind::Compare { op, left: row(lefts), right: row(rights) }, Type::Bool));
        }
        let right = match (left.ty, right.ty) {
            (Type::Xid, Type::Int4) => self.coerce(right, Type::Xid, Modifier::NONE, CastKind::Explicit)?,
            _ => right,
        };
        let (left_type, right_type) = (left.ty, right.ty);
        if left_type.is_record() && right_type.is_record() && !has_common_record_type(left_type, right_type) {
            return self.compare(op, self.call_bound("btrecordcmp", vec![left, right])?, integer(0));
        }
        let (mut pair, _) = self.unify_for_comparison(vec![left, right]).map_err(|error| {
            if error.state() == state::UNDEFINED_FUNCTION && op != Comparison::Equal {
                let message = format!("operator does not exist: {left_type} {} {right_type}", op.sign());
                return SqlError::new(state::UNDEFINED_FUNCTION, message)
                    .hint(error.fields().hint.clone().unwrap_or_default());
            }
            error
        })?;
        let right = pair.pop().map(Box::new);
        let left = pair.pop().map(Box::new);
        let (Some(left), Some(right)) = (left, right) else { unreachable!("two went in") };
        Ok(Expr::new(Kind::Compare { op, left, right }, Type::Bool))
    }

    pub(crate) fn same(&self, left: Expr, right: Expr) -> Result<Expr> {
        if let (Kind::Row(left), Kind::Row(right)) = (&left.kind, &right.kind) {
            let (lefts, rights) = self.unify_rows(left, right)?;
            return Ok(Expr::new(Kind::Same(row(lefts), row(rights)), Type::Bool));
        }
        let (mut pair, _) = self.unify_for_comparison(vec![left, right])?;
        match (pair.pop(), pair.pop()) {
            (Some(right), Some(left)) => {
                Ok(Expr::new(Kind::Same(Box::new(left), Box::new(right)), Type::Bool))
            }
            _ => unreachable!("two went in"),
        }
    }
}
