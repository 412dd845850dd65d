//! Expressions.

use super::{Binder, Scope, ident, parts, unknown};
use crate::error::{Result, SqlError, state};
use crate::expr::functions::record_field;
use crate::expr::{Ahead, AheadKind, CastKind, Comparison, Expr, Kind, Test};
use crate::types::{Modifier, Type};
use crate::value::{Decimal, OutputStyle, Value};
use sqlparser::ast::{
    self, AccessExpr, CeilFloorKind, DataType, DateTimeField, Subscript, TrimWhereField, UnaryOperator,
};
use std::sync::Arc;

impl Binder<'_> {
    /// Resolves an expression.
    ///
    /// # Errors
    /// Those of names, types and what is not supported.
    pub fn expr(&self, expr: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        self.operands(|| self.any_expr(expr, scope)).map(|bound| self.with_row_type(bound))
    }

    fn any_expr(&self, expr: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        use ast::Expr as E;
        let bind = |expr: &ast::Expr| self.expr(expr, scope);
        let condition = |expr: &ast::Expr, what: &str| self.boolean(self.expr(expr, scope)?, what);
        let is = |expr: &ast::Expr, wanted: bool| {
            Ok::<_, SqlError>(Expr::new(Kind::Is(Box::new(condition(expr, "IS")?), wanted), Type::Bool))
        };
        Ok(match expr {
            E::Identifier(name) => {
                self.identifier(&ident(name), scope).map_err(|error| error.at_span(name.span))?
            }
            E::CompoundIdentifier(names) => match &names[..] {
                [.., table, column] => self
                    .column(scope, Some(&ident(table)), &ident(column))
                    .map_err(|error| error.at_span(names[0].span))?,
                _ => return Err(SqlError::unsupported(expr)),
            },
            E::Value(value) => {
                let literal = self.literal(&value.value)?;
                self.mention_literal(value.span, &literal);
                literal
            }
            E::Nested(inner) => bind(inner)?,
            E::TypedString(typed) => {
                let (ty, modifier) = match typed.data_type {
                    // Only of columns and in casts it has one character.
                    DataType::Char(None) | DataType::Character(None) => (Type::Char, Modifier::NONE),
                    ref ty => self.data_type(ty)?,
                };
                self.mention_type(&typed.data_type);
                let literal = unknown(&typed.value.value.clone().into_string().unwrap_or_default());
                self.mention_literal(typed.value.span, &literal);
                self.coerce(literal, ty, modifier, CastKind::Explicit)?
            }
            E::Interval(interval) => self.interval(interval)?,
            E::UnaryOp { op, expr: inner } => self.unary(*op, inner, scope)?,
            E::BinaryOp { left, op, right } => self.binary(left, op, right, scope)?,
            E::IsNull(inner) => is_null(self.settled(bind(inner)?)?),
            E::IsNotNull(inner) => not_null(self.settled(bind(inner)?)?),
            E::IsTrue(inner) => is(inner, true)?,
            E::IsNotTrue(inner) => not(is(inner, true)?),
            E::IsFalse(inner) => is(inner, false)?,
            E::IsNotFalse(inner) => not(is(inner, false)?),
            E::IsUnknown(inner) => is_null(condition(inner, "IS UNKNOWN")?),
            E::IsNotUnknown(inner) => not(is_null(condition(inner, "IS UNKNOWN")?)),
            E::IsDistinctFrom(left, right) => not(self.same(bind(left)?, bind(right)?)?),
            E::IsNotDistinctFrom(left, right) => self.same(bind(left)?, bind(right)?)?,
            E::Between { expr: inner, negated, low, high } => {
                let (value, low, high) = (bind(inner)?, bind(low)?, bind(high)?);
                let above = self.compare(Comparison::GreaterOrEqual, self.copy(&value)?, low)?;
                let below = self.compare(Comparison::LessOrEqual, value, high)?;
                negate(Expr::new(Kind::And(vec![above, below]), Type::Bool), *negated)
            }
            E::InList { expr: inner, list, negated } => {
                let all =
                    std::iter::once(bind(inner)).chain(list.iter().map(bind)).collect::<Result<Vec<_>>>()?;
                if all.iter().any(|expr| expr.ty == Type::Record) {
                    let wanted = all[0].clone();
                    let any = all
                        .into_iter()
                        .skip(1)
                        .map(|item| self.compare(Comparison::Equal, self.copy(&wanted)?, item));
                    return Ok(negate(
                        Expr::new(Kind::Or(any.collect::<Result<_>>()?), Type::Bool),
                        *negated,
                    ));
                }
                // A column keeps its type, so that its index can be used.
                let (mut all, _) = self.unify_for_comparison(all)?;
                let expr = Box::new(all.remove(0));
                negate(Expr::new(Kind::In { expr, list: all }, Type::Bool), *negated)
            }
            E::InSubquery { expr: inner, subquery, negated } => {
                let found =
                    self.quantified(bind(inner)?, Comparison::Equal.into(), subquery, false, scope)?;
                negate(found, *negated)
            }
            E::AnyOp { left, compare_op, right, .. } => {
                self.any_or_all(left, compare_op, right, false, scope)?
            }
            E::AllOp { left, compare_op, right } => self.any_or_all(left, compare_op, right, true, scope)?,
            E::Like { negated, any: false, expr: inner, pattern, escape_char } => {
                self.like("~~", *negated, [inner, pattern], escape_char.as_deref(), scope)?
            }
            E::ILike { negated, any: false, expr: inner, pattern, escape_char } => {
                self.like("~~*", *negated, [inner, pattern], escape_char.as_deref(), scope)?
            }
            E::SimilarTo { negated, expr: inner, pattern, escape_char: None } => {
                negate(self.call_bound("similar_to", vec![bind(inner)?, bind(pattern)?])?, *negated)
            }
            E::Exists { subquery, negated } => {
                let query = self.subquery(subquery, scope)?;
                negate(self.ahead(AheadKind::Exists(query.plan), Type::Bool, Modifier::NONE), *negated)
            }
            E::Subquery(subquery) => {
                let query = self.subquery(subquery, scope)?;
                let [field] = &query.fields[..] else {
                    return Err(SqlError::new(state::SYNTAX_ERROR, "subquery must return only one column"));
                };
                let (ty, modifier) = (field.ty, field.modifier);
                self.ahead(AheadKind::Scalar(query.plan), ty, modifier)
            }
            E::Case { operand, conditions, else_result, .. } => {
                let operand = operand.as_deref().map(bind).transpose()?;
                let mut tests = Vec::with_capacity(conditions.len());
                // The last value comes first where their common type is looked for.
                let mut values: Vec<Expr> =
                    else_result.as_deref().map(bind).transpose()?.into_iter().collect();
                for when in conditions {
                    tests.push(match &operand {
                        Some(operand) => {
                            self.compare(Comparison::Equal, self.copy(operand)?, bind(&when.condition)?)?
                        }
                        None => condition(&when.condition, "CASE/WHEN")?,
                    });
                    values.push(bind(&when.result)?);
                }
                let (mut values, ty) = self.unify(values, "CASE")?;
                let otherwise = (values.len() > tests.len()).then(|| Box::new(values.remove(0)));
                Expr::new(Kind::Case { branches: tests.into_iter().zip(values).collect(), otherwise }, ty)
            }
            E::Cast { expr: inner, data_type, format: None, .. } => {
                let (ty, modifier) = self.data_type(data_type)?;
                self.mention_type(data_type);
                let cast =
                    self.coerce(self.in_output_style(bind(inner)?, ty)?, ty, modifier, CastKind::Explicit)?;
                self.mention_value(inner, &cast, true);
                cast
            }
            E::Function(function) => self.call(function, scope)?,
            E::Extract { field, expr: inner, .. } => {
                self.call_bound("extract", vec![unknown(&field.to_string().to_lowercase()), bind(inner)?])?
            }
            E::AtTimeZone { timestamp, time_zone } => {
                self.call_bound("timezone", vec![bind(time_zone)?, bind(timestamp)?])?
            }
            E::Position { expr: inner, r#in } => {
                self.call_bound("strpos", vec![bind(r#in)?, bind(inner)?])?
            }
            E::Substring { expr: inner, substring_from, substring_for, .. } => {
                let from =
                    substring_from.as_deref().map_or(Ok(Expr::value(Value::Int(1), Type::Int4)), bind)?;
                let length = substring_for.as_deref().map(bind).transpose()?;
                self.call_bound("substring", [bind(inner)?, from].into_iter().chain(length).collect())?
            }
            E::Trim { trim_where, trim_what, expr: inner, trim_characters } => {
                let name = match trim_where {
                    None | Some(TrimWhereField::Both) => "btrim",
                    Some(TrimWhereField::Leading) => "ltrim",
                    Some(TrimWhereField::Trailing) => "rtrim",
                };
                let listed = trim_characters.as_ref().and_then(|list| list.first());
                let what = trim_what.as_deref().or(listed).map(bind).transpose()?;
                self.call_bound(name, std::iter::once(bind(inner)?).chain(what).collect())?
            }
            E::Ceil { expr: inner, field: CeilFloorKind::DateTimeField(DateTimeField::NoDateTime) } => {
                self.call_bound("ceil", vec![bind(inner)?])?
            }
            E::Floor { expr: inner, field: CeilFloorKind::DateTimeField(DateTimeField::NoDateTime) } => {
                self.call_bound("floor", vec![bind(inner)?])?
            }
            E::Overlay { expr: inner, overlay_what, overlay_from, overlay_for } => {
                let args = [&**inner, overlay_what, overlay_from].into_iter().chain(overlay_for.as_deref());
                self.call_bound("overlay", args.map(bind).collect::<Result<_>>()?)?
            }
            E::Collate { expr: inner, collation } => match parts(collation).last().map(String::as_str) {
                Some("default" | "C" | "POSIX" | "c" | "posix") => bind(inner)?,
                _ => {
                    let message = format!("collation {collation} for encoding \"UTF8\" does not exist");
                    return Err(SqlError::new(state::UNDEFINED_OBJECT, message)
                        .hint("Text is sorted by the collation \"C\"."));
                }
            },
            E::Array(array) => {
                let elements = array.elem.iter().map(bind).collect::<Result<Vec<_>>>()?;
                if elements.is_empty() {
                    return Ok(Expr::new(Kind::Array(Vec::new()), Type::Unknown));
                }
                let (elements, ty) = self.unify(elements, "ARRAY")?;
                let array = if let Type::Array(_) = ty { Some(ty) } else { ty.array() };
                let array = array.ok_or_else(|| SqlError::unsupported(format!("an array of type {ty}")))?;
                Expr::new(Kind::Array(elements), array)
            }
            // The types of its fields stay open until the row is compared with another one.
            E::Tuple(fields) => {
                Expr::new(Kind::Row(fields.iter().map(bind).collect::<Result<_>>()?), Type::Record)
            }
            E::CompoundFieldAccess { root, access_chain } => self.subscripts(root, access_chain, scope)?,
            other => return Err(SqlError::unsupported(format!("the expression {other}"))),
        })
    }

    /// Formats the operand of a cast to text in the session's style. Stored definitions mean the same in all sessions.
    fn in_output_style(&self, value: Expr, to: Type) -> Result<Expr> {
        if !to.is_text()
            || self.is_stored.get()
            || !OutputStyle::of_settings(&self.environment.settings).affects(value.ty)
        {
            return Ok(value);
        }
        let ty = Expr::value(Value::Int(value.ty.oid().into()), Type::Oid);
        self.call_bound("::text", vec![value, ty])
    }

    fn identifier(&self, name: &str, scope: &Scope<'_>) -> Result<Expr> {
        match self.column(scope, None, name) {
            Err(error) if error.state() == state::UNDEFINED_COLUMN => {
                self.copy(&self.whole_row(name, scope).ok_or(error)?)
            }
            other => other,
        }
    }

    fn literal(&self, value: &ast::Value) -> Result<Expr> {
        use ast::Value as V;
        Ok(match value {
            V::Number(digits, _) => number(digits)?,
            V::Boolean(value) => Expr::value(Value::Bool(*value), Type::Bool),
            V::Null => Expr::value(Value::Null, Type::Unknown),
            V::Placeholder(name) => {
                let number = name.strip_prefix('$').and_then(|number| number.parse::<usize>().ok());
                let number = number.filter(|number| (1..=65_535).contains(number)).ok_or_else(|| {
                    SqlError::new(state::UNDEFINED_PARAMETER, format!("there is no parameter {name}"))
                })?;
                self.set_param(number - 1, Type::Unknown);
                let ty = self.params.borrow()[number - 1];
                Expr::new(Kind::Param(number - 1), ty)
            }
            other => match other.clone().into_string() {
                Some(text) => unknown(&text),
                None => return Err(SqlError::unsupported(format!("the literal {other}"))),
            },
        })
    }

    fn interval(&self, interval: &ast::Interval) -> Result<Expr> {
        let ast::Expr::Value(value) = &*interval.value else {
            return Err(SqlError::unsupported(format!("the interval {interval}")));
        };
        let text = value.value.clone().into_string().unwrap_or_default();
        let text = match &interval.leading_field {
            Some(unit) if interval.last_field.is_none() && text.trim().parse::<f64>().is_ok() => {
                format!("{text} {}", unit.to_string().to_lowercase())
            }
            Some(_) => return Err(SqlError::unsupported(format!("the interval {interval}"))),
            None => text,
        };
        let digits = interval.fractional_seconds_precision.or(interval.leading_precision);
        let modifier = digits.map_or(Modifier::NONE, |digits| Modifier(digits.min(6) as i32));
        self.coerce(unknown(&text), Type::Interval, modifier, CastKind::Implicit)
    }

    fn unary(&self, op: UnaryOperator, inner: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        if op == UnaryOperator::Minus
            && let ast::Expr::Value(value) = inner
            && let ast::Value::Number(digits, _) = &value.value
        {
            return number(&format!("-{digits}"));
        }
        let value = self.expr(inner, scope)?;
        match op {
            UnaryOperator::Not => Ok(not(self.boolean(value, "NOT")?)),
            UnaryOperator::Plus => Ok(value),
            UnaryOperator::Minus => self.call_bound("-", vec![value]),
            UnaryOperator::BitwiseNot => self.call_bound("~", vec![value]),
            UnaryOperator::PGAbs => self.call_bound("abs", vec![value]),
            UnaryOperator::PGSquareRoot => self.call_bound("sqrt", vec![self.implicit(value, Type::Float8)?]),
            UnaryOperator::PGCubeRoot => self.call_bound("cbrt", vec![value]),
            other => Err(SqlError::unsupported(format!("the operator {other}"))),
        }
    }

    fn like(
        &self,
        operator: &str,
        negated: bool,
        sides: [&ast::Expr; 2],
        escape: Option<&ast::Expr>,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let args =
            sides.into_iter().chain(escape).map(|side| self.expr(side, scope)).collect::<Result<_>>()?;
        Ok(negate(self.call_bound(operator, args)?, negated))
    }

    fn any_or_all(
        &self,
        left: &ast::Expr,
        operator: &ast::BinaryOperator,
        right: &ast::Expr,
        all: bool,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let left = self.expr(left, scope)?;
        let mut inner = right;
        while let ast::Expr::Nested(nested) = inner {
            inner = nested;
        }
        if let ast::Expr::Subquery(subquery) = inner {
            let test = self.test(operator, left.ty, left.ty)?;
            return self.quantified(left, test, subquery, all, scope);
        }
        let mut right = self.expr(inner, scope)?;
        if right.ty == Type::Unknown {
            let element = if left.ty == Type::Unknown { Type::Text } else { left.ty };
            right = self.implicit(right, element.array().unwrap_or(Type::Array(&Type::Text)))?;
        }
        let Some(element) = right.ty.element() else {
            return Err(SqlError::new(
                state::WRONG_OBJECT_TYPE,
                "op ANY/ALL (array) requires array on right side",
            ));
        };
        // The array takes the type of what is looked for, so that an index on that can be used.
        let (left, right) = if left.ty == Type::Unknown {
            (self.implicit(left, element)?, right)
        } else if left.ty == element {
            (left, right)
        } else {
            let of_array = Expr::new(Kind::Const(Value::Null), element);
            let (_, wanted) = self.unify_for_comparison(vec![left.clone(), of_array])?;
            let array = wanted.array().unwrap_or(right.ty);
            (self.implicit(left, wanted)?, self.implicit(right, array)?)
        };
        let test = self.test(operator, left.ty, left.ty)?;
        Ok(Expr::new(
            Kind::Quantified { test, left: Box::new(left), right: Box::new(right), all },
            Type::Bool,
        ))
    }

    fn quantified(
        &self,
        left: Expr,
        test: Test,
        subquery: &ast::Query,
        all: bool,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let query = self.subquery(subquery, scope)?;
        let left = if let Kind::Row(fields) = left.kind { fields } else { vec![left] };
        if left.len() != query.fields.len() {
            let message = format!(
                "subquery has too {} columns",
                if left.len() > query.fields.len() { "few" } else { "many" }
            );
            return Err(SqlError::new(state::SYNTAX_ERROR, message));
        }
        let (mut wanted, mut found) = (Vec::new(), Vec::new());
        for (index, (left, field)) in left.into_iter().zip(&query.fields).enumerate() {
            let column = Expr::column(index, field.ty, field.modifier);
            let (pair, _) = self.unify_for_comparison(vec![left, column])?;
            let [left, column]: [Expr; 2] = pair.try_into().unwrap_or_else(|_| unreachable!("two went in"));
            wanted.push(left);
            found.push(column);
        }
        let is_plain = found
            .iter()
            .enumerate()
            .all(|(at, expr)| matches!(expr.kind, Kind::Column { level: 0, index } if index == at));
        let plan = match is_plain {
            true => query.plan,
            false => crate::plan::Plan::Project { input: Box::new(query.plan), exprs: found },
        };
        Ok(self.ahead(AheadKind::Quantified { left: wanted, plan, test, all }, Type::Bool, Modifier::NONE))
    }

    /// Something that is computed before the expression around it.
    pub(super) fn ahead(&self, what: AheadKind, ty: Type, modifier: Modifier) -> Expr {
        let is_correlated = match &what {
            AheadKind::Scalar(plan) | AheadKind::Exists(plan) | AheadKind::Array(plan) => plan.reaches(1),
            AheadKind::Quantified { .. }
            | AheadKind::Sequence { .. }
            | AheadKind::Sleep { .. }
            | AheadKind::Snapshot
            | AheadKind::Signal { .. }
            | AheadKind::Lock { .. } => true,
        };
        Expr { kind: Kind::Ahead(Arc::new(Ahead { slot: self.number(), is_correlated, what })), ty, modifier }
    }

    fn subscripts(&self, root: &ast::Expr, chain: &[AccessExpr], scope: &Scope<'_>) -> Result<Expr> {
        // `table.column[1]` comes with its names apart.
        let mut chain = chain;
        let mut value = match (root, chain) {
            (ast::Expr::Identifier(table), [AccessExpr::Dot(ast::Expr::Identifier(column)), rest @ ..])
                if scope.column(Some(&ident(table)), &ident(column)).is_ok() =>
            {
                chain = rest;
                self.column(scope, Some(&ident(table)), &ident(column))?
            }
            _ => self.expr(root, scope)?,
        };
        super::bounds::check_subscripts(chain.len())?;
        let mut numbers = Vec::new();
        let is_subscript = |access: &AccessExpr| matches!(access, AccessExpr::Subscript(_));
        for run in chain.chunk_by(|left, right| is_subscript(left) && is_subscript(right)) {
            if run.iter().any(|access| matches!(access, AccessExpr::Subscript(Subscript::Slice { .. }))) {
                value = self.slice(value, run, scope)?;
                continue;
            }
            for access in run {
                match access {
                    AccessExpr::Subscript(Subscript::Index { index }) => {
                        let number = self.expr(index, scope)?;
                        let is_json = value.ty == Type::Jsonb;
                        let ty = if is_json && !number.ty.is_integer() { Type::Text } else { Type::Int4 };
                        numbers.push(self.coerce(number, ty, Modifier::NONE, CastKind::Assignment)?);
                    }
                    AccessExpr::Dot(ast::Expr::Identifier(field)) => {
                        value = self.field(value, &ident(field))?
                    }
                    other => return Err(SqlError::unsupported(format!("the access {other}"))),
                }
            }
        }
        if numbers.is_empty() {
            return Ok(value);
        }
        // The letters of a name count from zero.
        if let (Type::Name, [number]) = (value.ty, &numbers[..]) {
            let one = || Expr::value(Value::Int(1), Type::Int4);
            let place = self.call_bound("+", vec![number.clone(), one()])?;
            let letter = self.call_bound("substring", vec![value, place, one()])?;
            return self.coerce(letter, Type::OneChar, Modifier::NONE, CastKind::Explicit);
        }
        let ty = match value.ty {
            Type::Jsonb => Type::Jsonb,
            ty => ty.element().ok_or_else(|| {
                SqlError::new(
                    state::DATATYPE_MISMATCH,
                    format!("cannot subscript type {ty} because it does not support subscripting"),
                )
            })?,
        };
        Ok(Expr::new(Kind::Subscript { array: Box::new(value), numbers }, ty))
    }

    /// Subscripts of which one is a slice. Then all are: `[2]` means `[1:2]`.
    fn slice(&self, array: Expr, subscripts: &[AccessExpr], scope: &Scope<'_>) -> Result<Expr> {
        let ty = array.ty;
        if ty.element().is_none() {
            return Err(SqlError::new(
                state::DATATYPE_MISMATCH,
                format!("type {ty} does not support slices"),
            ));
        }
        let number = |number: i32| Expr::value(Value::Int(number.into()), Type::Int4);
        let bound = |bound: Option<&ast::Expr>, omitted: i32| match bound {
            Some(bound) => {
                self.coerce(self.expr(bound, scope)?, Type::Int4, Modifier::NONE, CastKind::Assignment)
            }
            None => Ok(number(omitted)),
        };

        let mut bounds = Vec::new();
        for subscript in subscripts {
            bounds.extend(match subscript {
                AccessExpr::Subscript(Subscript::Index { index }) => [number(1), bound(Some(index), 0)?],
                AccessExpr::Subscript(Subscript::Slice { lower_bound, upper_bound, stride: None }) => {
                    [bound(lower_bound.as_ref(), i32::MIN)?, bound(upper_bound.as_ref(), i32::MAX)?]
                }
                other => return Err(SqlError::unsupported(format!("the access {other}"))),
            });
        }
        match <[Expr; 2]>::try_from(bounds) {
            Ok(bounds) => {
                let bounds = bounds.map(|bound| Some(Box::new(bound)));
                Ok(Expr::new(Kind::Slice { array: Box::new(array), bounds }, ty))
            }
            Err(bounds) => self.call_bound("[:]", std::iter::once(array).chain(bounds).collect()),
        }
    }

    /// A field of a record.
    fn field(&self, value: Expr, name: &str) -> Result<Expr> {
        if let Some(field) = self.named_field(&value, name) {
            return Ok(field);
        }
        let Kind::Rows(call) = &value.kind else {
            // What such a function answered in a subquery: JDBC looks at `(keys).x`, whose elements are numbers of columns.
            let (place, ty) = record_field(name)
                .filter(|_| value.ty == Type::Record)
                .ok_or_else(|| SqlError::unsupported(format!("the field {name} of a value")))?;
            let ty = if ty == Type::Unknown { Type::Int4 } else { ty };
            let number = Expr::value(Value::Int(place as i64 + 1), Type::Int4);
            return Ok(Expr::new(Kind::Subscript { array: Box::new(value), numbers: vec![number] }, ty));
        };
        let found = call.function.columns.iter().position(|(column, _)| *column == name);
        let place = found.ok_or_else(|| {
            SqlError::new(state::UNDEFINED_COLUMN, format!("column \"{name}\" not found in data type record"))
        })?;
        let ty = match call.function.columns[place].1 {
            Type::Unknown => call.args.first().and_then(|arg| arg.ty.element()).unwrap_or(Type::Text),
            ty => ty,
        };
        let number = Expr::value(Value::Int(place as i64 + 1), Type::Int4);
        Ok(Expr::new(Kind::Subscript { array: Box::new(value), numbers: vec![number] }, ty))
    }
}

fn number(digits: &str) -> Result<Expr> {
    if let Ok(number) = digits.parse::<i64>() {
        let ty = if i32::try_from(number).is_ok() { Type::Int4 } else { Type::Int8 };
        return Ok(Expr::value(Value::Int(number), ty));
    }
    let number = Decimal::parse(digits)
        .ok_or_else(|| SqlError::new(state::SYNTAX_ERROR, format!("not a number: {digits}")))?;
    Ok(Expr::value(Value::numeric(number), Type::Numeric))
}

pub(super) fn not(expr: Expr) -> Expr {
    Expr::new(Kind::Not(Box::new(expr)), Type::Bool)
}

fn negate(expr: Expr, negated: bool) -> Expr {
    if negated { not(expr) } else { expr }
}

fn is_null(expr: Expr) -> Expr {
    Expr::new(Kind::IsNull(Box::new(expr)), Type::Bool)
}

/// A row is not null where none of its fields is.
fn not_null(expr: Expr) -> Expr {
    match expr.kind {
        Kind::Row(fields) => Expr::new(Kind::And(fields.into_iter().map(not_null).collect()), Type::Bool),
        _ => not(is_null(expr)),
    }
}
