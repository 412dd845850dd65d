//! Expressions.

use super::parameters::untyped_parameter;
use super::records::is_null;
use super::{Binder, Query, Scope, offset, unknown};
use std::sync::Arc;
use trandb_sql_expr::functions::CastKind;
use trandb_sql_expr::plan::{Expr, Kind, Plan, Subplan, SubplanKind, Test, returns_sets};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, IsTest, LikeKind, Literal};
use trandb_sql_types::value::{Comparison, Decimal, Value};

impl Binder<'_> {
    /// Resolves an expression.
    ///
    /// # Errors
    /// Name and type errors, and unsupported features.
    pub fn expr(&self, expr: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        let bind = || self.legacy_expr(expr, scope).unwrap_or_else(|| self.any_expr(expr, scope));
        self.or_as_release(|| self.operands(bind)).and_then(|bound| self.derived(self.with_row_type(bound)))
    }

    pub(super) fn any_expr(&self, expr: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        use ast::Expr as E;
        let bind = |expr: &ast::Expr| self.expr(expr, scope);
        let bind_all = |exprs: &[ast::Expr]| exprs.iter().map(bind).collect::<Result<Vec<_>>>();
        let conditions = |exprs: &[ast::Expr], what| {
            exprs.iter().map(|expr| self.boolean(bind(expr)?, what)).collect::<Result<Vec<_>>>()
        };
        Ok(match expr {
            E::Column(name) => {
                self.column_or_row(name, scope).map_err(|error| error.at_offset(offset(name.span())))?
            }
            E::WholeRow(table) => {
                self.variable(table, self.qualified(table, scope, self.row_of(table.name(), scope)))?
            }
            E::Literal(Literal::Null, _) => Expr::value(Value::Null, Type::Unknown),
            E::Literal(Literal::Bool(value), _) => Expr::value(Value::Bool(*value), Type::Bool),
            E::Literal(Literal::Number(digits), _) => number(digits)?,
            E::Literal(Literal::String(text), span) => {
                let literal = unknown(text);
                self.mention_literal(*span, &literal);
                literal
            }
            E::Param(number) => self.param(*number)?,
            E::Default => {
                return Err(SqlError::new(state::SYNTAX_ERROR, "DEFAULT is not allowed in this context"));
            }
            E::TypedLiteral(literal) => self.typed_literal(literal)?,
            E::Paren(inner) => bind(inner)?,
            E::Prefix { operator, operand } => self.prefix(operator, operand, scope)?,
            E::Binary { operator, left, right, schema: None, .. }
                if let (E::Row(_), E::Subquery(query)) = (left.without_parens(), right.without_parens()) =>
            {
                self.compare_with_row_subquery(operator, bind(left)?, query, scope)?
            }
            E::Binary { operator, left, right, schema, span } => {
                self.written_binary(operator, (schema.as_deref(), *span), bind(left)?, bind(right)?)?
            }
            E::And(operands) => Expr::new(Kind::And(conditions(operands, "AND")?), Type::Bool),
            E::Or(operands) => Expr::new(Kind::Or(conditions(operands, "OR")?), Type::Bool),
            E::Not(operand) => not(self.boolean(bind(operand)?, "NOT")?),
            E::Is { operand, test, negated } => self.is(bind(operand)?, *test, *negated)?,
            E::IsDistinctFrom { left, right, negated } => {
                negate(self.same(bind(left)?, bind(right)?)?, !negated)
            }
            E::Between { operand, low, high, negated, symmetric } => {
                negate(self.between(bind(operand)?, bind(low)?, bind(high)?, *symmetric)?, *negated)
            }
            E::InList { operand, list, negated } => {
                negate(self.in_list(bind(operand)?, bind_all(list)?)?, *negated)
            }
            E::InSubquery { operand, query, negated } => negate(
                self.quantified(bind(operand)?, Comparison::Equal.into(), query, false, scope)?,
                *negated,
            ),
            E::Quantified { operator, left, right, all } => {
                self.any_or_all(left, operator, right, *all, scope)?
            }
            E::Like { kind, operand, pattern, escape, negated } => {
                let function = match kind {
                    LikeKind::Like => "~~",
                    LikeKind::ILike => "~~*",

                    LikeKind::SimilarTo => "similar_to",
                };
                let args = [operand, pattern]
                    .into_iter()
                    .chain(escape)
                    .map(|arg| bind(arg))
                    .collect::<Result<_>>()?;
                negate(self.call_bound(function, args)?, *negated)
            }
            E::AtTimeZone { operand, zone } => {
                self.call_bound("timezone", vec![bind(zone)?, bind(operand)?])?
            }
            E::Collate { operand, collation } => self.with_collation(bind(operand)?, collation)?,
            E::Cast { operand, ty: written, .. } => {
                let (ty, modifier) = self.cast_type(written)?;
                self.mention_type(written);
                let cast = self.coerce(
                    self.cast_in_output_style(self.cast_operand(operand, ty, scope)?, ty)?,
                    ty,
                    modifier,
                    CastKind::Explicit,
                )?;
                self.mention_value(operand, &cast, true);
                cast
            }
            E::Call(call) => {
                self.call(call, scope).map_err(|error| error.at_offset(offset(call.name.span())))?
            }
            E::Case { operand, branches, otherwise } => {
                self.case(operand.as_deref(), branches, otherwise.as_deref(), scope)?
            }
            E::Array(elements) => {
                if elements.is_empty() {
                    self.refuse_if_strict(
                        state::INDETERMINATE_DATATYPE,
                        "cannot determine type of empty array",
                    )?;
                }
                self.array(bind_all(elements)?)?
            }
            E::ArraySubquery(query) => self.array_of(query, scope)?,
            // The types of its fields stay open until the row is compared with another one.
            E::Row(fields) => Expr::new(Kind::Row(self.expr_list(fields, scope)?), Type::Record),
            E::Exists(query) => {
                let mut plan = self.subquery(query, scope)?.plan;
                // As in PostgreSQL, the select list is not evaluated.
                if let Plan::Project { exprs, .. } = &mut plan
                    && !returns_sets(exprs)
                {
                    exprs
                        .iter_mut()
                        .filter(|expr| expr.is_volatile())
                        .for_each(|expr| *expr = Expr::value(Value::Null, expr.ty));
                }
                self.subplan(SubplanKind::Exists(plan), Type::Bool, Modifier::NONE)
            }
            E::Subquery(written) => {
                let query = self.subquery(written, scope)?;
                let [field] = &query.fields[..] else {
                    return Err(SqlError::new(state::SYNTAX_ERROR, "subquery must return only one column"));
                };
                self.note_subquery_name(written, &field.name);
                let Expr { ty, modifier, collation, .. } = field.column(0);
                Expr { collation, ..self.subplan(SubplanKind::Scalar(query.plan), ty, modifier) }
            }
            E::Indirection { base, accessors } => self.subscripts(bind(base)?, accessors, scope)?,
        })
    }

    fn is(&self, value: Expr, test: IsTest, negated: bool) -> Result<Expr> {
        let holds = match test {
            IsTest::Null if negated => return self.not_null(self.settled(value)?),
            IsTest::Null => is_null(self.settled(value)?),
            IsTest::Unknown => is_null(self.boolean(value, "IS UNKNOWN")?),
            IsTest::True | IsTest::False => {
                Expr::new(Kind::Is(Box::new(self.boolean(value, "IS")?), test == IsTest::True), Type::Bool)
            }
        };
        Ok(negate(holds, negated))
    }

    fn between(&self, value: Expr, low: Expr, high: Expr, symmetric: bool) -> Result<Expr> {
        if symmetric {
            let ascending = self.between(self.copy(&value)?, self.copy(&low)?, self.copy(&high)?, false)?;
            return Ok(Expr::new(
                Kind::Or(vec![ascending, self.between(value, high, low, false)?]),
                Type::Bool,
            ));
        }
        let above = self.compare(Comparison::GreaterOrEqual, self.copy(&value)?, low)?;
        let below = self.compare(Comparison::LessOrEqual, value, high)?;
        Ok(Expr::new(Kind::And(vec![above, below]), Type::Bool))
    }

    fn in_list(&self, value: Expr, mut list: Vec<Expr>) -> Result<Expr> {
        if list.iter().chain([&value]).any(|expr| expr.ty.is_record()) {
            let any = list.into_iter().map(|item| self.compare(Comparison::Equal, self.copy(&value)?, item));
            return Ok(Expr::new(Kind::Or(any.collect::<Result<_>>()?), Type::Bool));
        }
        // A column keeps its type, so that its index can be used.
        list.insert(0, value);
        let (mut list, _) = self.unify_for_comparison(list)?;
        Ok(Expr::new(Kind::In { expr: Box::new(list.remove(0)), list }, Type::Bool))
    }

    fn case(
        &self,
        operand: Option<&ast::Expr>,
        branches: &[(ast::Expr, ast::Expr)],
        otherwise: Option<&ast::Expr>,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let bind = |expr: &ast::Expr| self.expr(expr, scope);
        let operand = operand.map(bind).transpose()?;
        let is_switch = operand.as_ref().is_some_and(Expr::is_volatile);
        let mut tests = Vec::with_capacity(branches.len());
        // The value of `ELSE` comes first in the search for their common type.
        let mut values: Vec<Expr> = otherwise.map(bind).transpose()?.into_iter().collect();
        for (condition, result) in branches {
            tests.push(match &operand {
                Some(_) if is_switch => bind(condition)?,
                Some(operand) => self.compare(Comparison::Equal, self.copy(operand)?, bind(condition)?)?,
                None => self.boolean(bind(condition)?, "CASE/WHEN")?,
            });
            values.push(bind(result)?);
        }
        if values.iter().chain(&tests).any(super::select::has_set) {
            self.refuse_if_strict(
                state::FEATURE_NOT_SUPPORTED,
                "set-returning functions are not allowed in CASE",
            )?;
        }
        let (mut values, ty) = self.unify(values, "CASE")?;
        let otherwise = (values.len() > tests.len()).then(|| Box::new(values.remove(0)));
        if let Some(operand) = operand.filter(|_| is_switch) {
            tests.insert(0, operand);
            tests = self.unify_for_comparison(tests)?.0;
        }
        let operand = is_switch.then(|| Box::new(tests.remove(0)));
        let branches = tests.into_iter().zip(values).collect();
        Ok(Expr::new(
            match operand {
                Some(operand) => Kind::Switch { operand, branches, otherwise },
                None => Kind::Case { branches, otherwise },
            },
            ty,
        ))
    }

    /// `(a, b) = (SELECT …)`
    fn compare_with_row_subquery(
        &self,
        operator: &str,
        left: Expr,
        query: &ast::Query,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let Query { mut plan, fields } = self.subquery(query, scope)?;
        if let [field] = &fields[..]
            && field.ty.is_record()
        {
            return self.binary(
                operator,
                left,
                self.subplan(SubplanKind::Scalar(plan), field.ty, field.modifier),
            );
        }
        let row = Expr::new(Kind::Row(super::scope::columns(&fields)), Type::Record);
        plan = plan.project(vec![self.derived(self.binary(
            operator,
            left.deeper(),
            self.with_row_type(row),
        )?)?]);
        Ok(self.subplan(SubplanKind::Scalar(plan), Type::Bool, Modifier::NONE))
    }

    pub(super) fn param(&self, number: usize) -> Result<Expr> {
        if let Some(variable) = self.numbered_variable(number) {
            return variable;
        }
        if !(1..=65_535).contains(&number) {
            return Err(SqlError::new(
                state::UNDEFINED_PARAMETER,
                format!("there is no parameter ${number}"),
            ));
        }
        self.set_param(number - 1, Type::Unknown);
        Ok(Expr::new(Kind::Param(number - 1), self.params.borrow()[number - 1]))
    }

    fn prefix(&self, operator: &str, operand: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        if let ("-", ast::Expr::Literal(Literal::Number(digits), _)) = (operator, operand) {
            return number(&format!("-{digits}"));
        }
        let value = self.expr(operand, scope)?;
        match operator {
            "+" if untyped_parameter(&value).is_some() => self.implicit(value, Type::Float8),
            "+" if self.is_strict() && !value.ty.is_number() && value.ty != Type::Unknown => Err(
                SqlError::new(state::UNDEFINED_FUNCTION, format!("operator does not exist: + {}", value.ty)),
            ),
            "+" => Ok(value),
            "@" => self.call_bound("abs", vec![value]),
            "|/" => self.call_bound("sqrt", vec![self.implicit(value, Type::Float8)?]),
            "||/" => self.call_bound("cbrt", vec![value]),
            _ => self.call_bound(operator, vec![value]),
        }
    }

    fn any_or_all(
        &self,
        left: &ast::Expr,
        operator: &str,
        right: &ast::Expr,
        all: bool,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let left = self.expr(left, scope)?;
        let inner = right.without_parens();
        if let ast::Expr::Subquery(subquery) = inner {
            let test = self.test(operator, left.ty, left.ty)?;
            return self.quantified(left, test, subquery, all, scope);
        }
        let mut right = self.expr(inner, scope)?;
        if let Some(call) = self.quantified_call(operator, &left, &right, all)? {
            return Ok(call);
        }
        let is_inferred = right.ty == Type::Unknown;
        if is_inferred {
            let element = if matches!(left.ty, Type::Unknown | Type::Varchar) { Type::Text } else { left.ty };
            right = self.implicit(right, element.array().unwrap_or(Type::Array(&Type::Text)))?;
        }
        let Some(element) = right.ty.element() else {
            return Err(SqlError::new(
                state::WRONG_OBJECT_TYPE,
                "op ANY/ALL (array) requires array on right side",
            ));
        };
        // The array takes the type of the tested value, so that an index on that value can be used.
        let (left, right) = if left.ty == Type::Unknown {
            (self.implicit(left, element)?, right)
        } else if left.ty == element || is_inferred && left.ty == Type::Varchar {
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
        mut test: Test,
        subquery: &ast::Query,
        all: bool,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let query = self.subquery(subquery, scope)?;
        let is_record = matches!(&query.fields[..], [field] if field.ty.is_record());
        let left = match left.kind {
            Kind::Row(fields) if !is_record || matches!(&fields[..], [field] if field.ty.is_record()) => {
                fields
            }
            _ => vec![left],
        };
        if left.len() != query.fields.len() {
            let message = format!(
                "subquery has too {} columns",
                if left.len() > query.fields.len() { "few" } else { "many" }
            );
            return Err(SqlError::new(state::SYNTAX_ERROR, message));
        }
        let (mut wanted, mut found) = (Vec::new(), Vec::new());
        for (index, (left, field)) in left.into_iter().zip(&query.fields).enumerate() {
            let column = field.column(index);
            let (pair, _) = self.unify_for_comparison(vec![left, column])?;
            let [left, column]: [Expr; 2] = pair.try_into().unwrap_or_else(|_| unreachable!("two went in"));
            let (mut left, mut column) = (self.derived(left)?, self.derived(column)?);
            self.collate_test(&mut test, &mut left, &mut column)?;
            wanted.push(left);
            found.push(column);
        }
        let is_plain = found
            .iter()
            .enumerate()
            .all(|(at, expr)| matches!(expr.kind, Kind::Column { level: 0, index } if index == at));
        let plan = match is_plain {
            true => query.plan,
            false => Plan::Project { input: Box::new(query.plan), exprs: found },
        };
        Ok(self.subplan(
            SubplanKind::Quantified { left: wanted, plan, test, all },
            Type::Bool,
            Modifier::NONE,
        ))
    }

    /// A part of an expression that waits for the database.
    pub(super) fn subplan(&self, what: SubplanKind, ty: Type, modifier: Modifier) -> Expr {
        let is_correlated = match &what {
            SubplanKind::Scalar(plan) | SubplanKind::Exists(plan) | SubplanKind::Array(plan) => {
                plan.reaches(1)
            }
            SubplanKind::Routine(call) => {
                call.routine.volatility == trandb_sql_catalog::definitions::Volatility::Volatile
                    || call.args.iter().any(|arg| !arg.is_movable() || arg.reaches(0))
            }
            SubplanKind::Quantified { .. }
            | SubplanKind::Sequence { .. }
            | SubplanKind::Fold(_)
            | SubplanKind::Sleep { .. }
            | SubplanKind::Watermark(..)
            | SubplanKind::Snapshot
            | SubplanKind::Signal { .. }
            | SubplanKind::Lock { .. } => true,
        };
        Expr::with_modifier(
            Kind::Subplan(Arc::new(Subplan { slot: self.number(), is_correlated, what })),
            ty,
            modifier,
        )
    }
}

fn number(digits: &str) -> Result<Expr> {
    if let Ok(number) = digits.parse::<i64>() {
        let ty = if i32::try_from(number).is_ok() { Type::Int4 } else { Type::Int8 };
        return Ok(Expr::value(Value::Int(number), ty));
    }
    let number = Decimal::input(digits)?;
    Ok(Expr::value(Value::numeric(number), Type::Numeric))
}

pub(super) fn missing_table(name: &str) -> SqlError {
    SqlError::new(state::UNDEFINED_TABLE, format!("missing FROM-clause entry for table \"{name}\""))
}

pub(super) fn not(expr: Expr) -> Expr {
    Expr::new(Kind::Not(Box::new(expr)), Type::Bool)
}

fn negate(expr: Expr, negated: bool) -> Expr {
    if negated { not(expr) } else { expr }
}
