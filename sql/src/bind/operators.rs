//! Operators: comparisons, and those that are functions.

use super::Binder;
use crate::error::{Result, SqlError, state};
use crate::functions::{CastKind, can_cast, resolve};
use crate::plan::{Expr, Kind, Test};
use crate::types::{Modifier, Type};
use crate::value::Comparison;

impl From<Comparison> for Test {
    fn from(comparison: Comparison) -> Self {
        Self::Compare(comparison)
    }
}

fn comparison(operator: &str) -> Option<Comparison> {
    Some(match operator {
        "=" => Comparison::Equal,
        "<>" => Comparison::NotEqual,
        "<" => Comparison::Less,
        "<=" => Comparison::LessOrEqual,
        ">" => Comparison::Greater,
        ">=" => Comparison::GreaterOrEqual,
        _ => return None,
    })
}

/// Numbers that are used together have the type of the one that holds more.
fn number_type(left: Type, right: Type) -> Type {
    match (left, right) {
        (Type::Float4, Type::Float4) => Type::Float4,
        (Type::Float4 | Type::Float8, _) | (_, Type::Float4 | Type::Float8) => Type::Float8,
        (Type::Numeric, _) | (_, Type::Numeric) => Type::Numeric,
        (Type::Int8, _) | (_, Type::Int8) => Type::Int8,
        (Type::Int2, Type::Int2) => Type::Int2,
        _ => Type::Int4,
    }
}

fn row(fields: Vec<Expr>) -> Box<Expr> {
    Box::new(Expr::new(Kind::Row(fields), Type::Record))
}

impl Binder<'_> {
    pub(super) fn binary(&self, operator: &str, left: Expr, right: Expr) -> Result<Expr> {
        match comparison(operator) {
            Some(comparison) => self.compare(comparison, left, right),
            None => self.operate(operator, left, right),
        }
    }

    /// An operator that is a function.
    fn operate(&self, sign: &str, left: Expr, right: Expr) -> Result<Expr> {
        if left.ty.is_number()
            && right.ty.is_number()
            && matches!(sign, "+" | "-" | "*" | "/" | "%" | "&" | "|" | "#" | "^")
        {
            let mut ty = number_type(left.ty, right.ty);
            if sign == "^" && ty.is_integer() {
                ty = Type::Float8;
            }
            if sign == "%" && matches!(ty, Type::Float4 | Type::Float8) {
                return Err(SqlError::new(
                    state::UNDEFINED_FUNCTION,
                    format!("operator does not exist: {} % {}", left.ty, right.ty),
                ));
            }
            return self.call_bound(sign, vec![self.implicit(left, ty)?, self.implicit(right, ty)?]);
        }
        // Beside an array, a literal in braces is an array too, and so is NULL.
        let is_array_literal = |expr: &Expr| match &expr.kind {
            Kind::Const(value) => {
                expr.ty == Type::Unknown && value.as_text().is_none_or(|text| text.starts_with('{'))
            }
            _ => false,
        };
        if sign == "||"
            && [(&left, &right), (&right, &left)]
                .iter()
                .any(|(a, b)| a.ty.element().is_some() && is_array_literal(b))
        {
            return self.call_bound("array_cat", vec![left, right]);
        }
        // A literal has the type of the other side, if there is such an operator.
        let (guess_left, guess_right) = match (left.ty, right.ty) {
            (Type::Unknown, Type::Unknown) => (Type::Text, Type::Text),
            (Type::Unknown, other) => (other, other),
            (other, Type::Unknown) => (other, other),
            both => both,
        };
        let is_guessed = left.ty == Type::Unknown || right.ty == Type::Unknown;
        if is_guessed
            && let Ok(function) = resolve(sign, &[guess_left, guess_right])
            && function.args == [guess_left, guess_right]
        {
            let sides = vec![self.implicit(left, guess_left)?, self.implicit(right, guess_right)?];
            return self.call_bound(sign, sides);
        }
        let joins_texts = |ty: Type| ty.is_text() || ty == Type::Unknown;
        let is_plain = |ty: Type| ty.element().is_none() && !matches!(ty, Type::Jsonb | Type::Bytea);
        if sign == "||"
            && (joins_texts(left.ty) || joins_texts(right.ty))
            && is_plain(left.ty)
            && is_plain(right.ty)
        {
            let text = |expr: Expr| self.coerce(expr, Type::Text, Modifier::NONE, CastKind::Assignment);
            return self.call_bound(sign, vec![text(left)?, text(right)?]);
        }
        self.call_bound(sign, vec![left, right])
    }

    /// The types that two values are compared as.
    pub(super) fn unify_for_comparison(&self, exprs: Vec<Expr>) -> Result<(Vec<Expr>, Type)> {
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
            Type::Json => {
                return Err(SqlError::new(state::UNDEFINED_FUNCTION, "operator does not exist: json = json"));
            }
            ty => ty,
        };
        Ok((exprs.into_iter().map(|expr| self.implicit(expr, ty)).collect::<Result<_>>()?, ty))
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
    pub(super) fn compare(&self, op: Comparison, left: Expr, right: Expr) -> Result<Expr> {
        if let (Kind::Row(left), Kind::Row(right)) = (&left.kind, &right.kind) {
            let (lefts, rights) = self.unify_rows(left, right)?;
            if op == Comparison::Equal {
                let pairs = lefts.into_iter().zip(rights).map(|(left, right)| self.compare(op, left, right));
                return Ok(Expr::new(Kind::And(pairs.collect::<Result<_>>()?), Type::Bool));
            }
            return Ok(Expr::new(Kind::Compare { op, left: row(lefts), right: row(rights) }, Type::Bool));
        }
        let (left_type, right_type) = (left.ty, right.ty);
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

    pub(super) fn same(&self, left: Expr, right: Expr) -> Result<Expr> {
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

    /// What an operator asks of each element or row.
    pub(super) fn test(&self, op: &str, left: Type, right: Type) -> Result<Test> {
        match comparison(op) {
            Some(comparison) => Ok(comparison.into()),
            None => {
                let settled = |ty| if ty == Type::Unknown { Type::Text } else { ty };
                let function = resolve(op, &[settled(left), settled(right)])?;
                Ok(Test::Call(function))
            }
        }
    }

    /// Calls a function with arguments that are resolved.
    pub(super) fn call_bound(&self, name: &str, mut args: Vec<Expr>) -> Result<Expr> {
        match (name, &args[..]) {
            ("to_json", [_]) => return self.json_of(args.remove(0), Type::Json),
            ("row_to_json", [row]) if row.ty == Type::Record => {
                return self.json_of(args.remove(0), Type::Json);
            }
            ("array_to_json", [array]) if array.ty.element().is_some() => {
                return self.json_of(args.remove(0), Type::Json);
            }
            (
                "to_jsonb" | "jsonb_build_object" | "jsonb_build_array" | "json_build_object"
                | "json_build_array",
                _,
            ) => {
                let ty = if name.contains("jsonb") { Type::Jsonb } else { Type::Json };
                args = args.into_iter().map(|arg| self.json_argument(arg, ty)).collect::<Result<_>>()?;
            }
            _ => {}
        }
        let types: Vec<Type> = args.iter().map(|arg| arg.ty).collect();
        let function = resolve(name, &types)?;
        let (types, returns) = function.types(&types);
        // Patterns are held against a `character` with the blanks at its end.
        let sees_blanks = name.contains('~') || matches!(name, "octet_length" | "similar_to");
        let cast = |(at, (arg, ty)): (usize, (Expr, Type))| match (arg.ty, ty) {
            (Type::Char, Type::Text) if at == 0 && sees_blanks => Ok(arg),
            (from, Type::Text) if !from.is_plain() => {
                self.coerce(arg, ty, Modifier::NONE, CastKind::Explicit)
            }
            _ => self.implicit(arg, ty),
        };
        let args = args.into_iter().zip(types).enumerate().map(cast).collect::<Result<_>>()?;
        Ok(Expr::new(Kind::Call { function, args }, returns))
    }
}
