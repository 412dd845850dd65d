//! `LIMIT`, `OFFSET` and `FETCH … WITH TIES`.

use super::select::refuse_aggregates;
use super::window_plan::plan_windows;
use super::{Binder, Scope};
use trandb_sql_expr::functions::CastKind;
use trandb_sql_expr::plan::{Expr, Frame, Kind, Plan, WindowCall, WindowFunction, pass_through};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast;
use trandb_sql_types::value::Value;

pub(super) struct Limit {
    count: Option<Expr>,
    skip: Option<Expr>,
}

impl Binder<'_> {
    pub(super) fn limit(&self, query: &ast::Query, scope: &Scope<'_>) -> Result<Limit> {
        let number = |expr: &ast::Expr| {
            let expr = self.expr(expr, scope)?;
            refuse_aggregates(std::slice::from_ref(&expr), "LIMIT")?;
            // Another clause may have made `text` of a parameter.
            let kind = if matches!(expr.kind, Kind::Param(_)) && expr.ty == Type::Text {
                CastKind::Explicit
            } else {
                CastKind::Assignment
            };
            self.coerce(expr, Type::Int8, Modifier::NONE, kind)
        };
        Ok(Limit {
            count: query.limit.as_ref().map(number).transpose()?,
            skip: query.offset.as_ref().map(number).transpose()?,
        })
    }

    pub(super) fn limited(&self, plan: Plan, Limit { count, skip }: Limit, with_ties: bool) -> Result<Plan> {
        match (count, skip) {
            (None, None) => Ok(plan),
            (Some(count), skip) if with_ties => self.with_ties(plan, count, skip),
            (count, skip) => Ok(Plan::Limit { input: Box::new(plan), count, skip }),
        }
    }

    /// Keeps the rows whose rank is at most `skip + count`.
    fn with_ties(&self, mut plan: Plan, count: Expr, skip: Option<Expr>) -> Result<Plan> {
        let order = match &mut plan {
            Plan::Project { input, .. } | Plan::With { input, .. } => {
                **input = self.with_ties(input.take(), count, skip)?;
                return Ok(plan);
            }
            Plan::Sort { keys, .. } => keys.clone(),
            Plan::Distinct { input, .. } if let Plan::Sort { keys, .. } = &**input => keys.clone(),
            Plan::Lock { .. } => return Err(SqlError::unsupported("WITH TIES with FOR UPDATE")),
            _ => {
                return Err(SqlError::new(
                    state::SYNTAX_ERROR,
                    "WITH TIES cannot be specified without ORDER BY clause",
                ));
            }
        };
        if count.as_const() == Some(&Value::Null) {
            return Err(SqlError::new(
                state::INVALID_ROW_COUNT_IN_LIMIT,
                "row count cannot be null in FETCH FIRST ... WITH TIES clause",
            ));
        }
        if skip.iter().chain([&count]).any(Expr::is_volatile) {
            return Err(SqlError::unsupported("WITH TIES with a volatile row count"));
        }

        let call = WindowCall {
            function: WindowFunction::Rank,
            args: Vec::new(),
            partition: Vec::new(),
            order,
            frame: Frame::DEFAULT,
        };
        let (mut rank, width) = (Expr::new(Kind::Window(Box::new(call)), Type::Int8), plan.width());
        plan_windows(&mut plan, &mut [&mut rank], width)?;
        let number = |number| Expr::value(Value::Int(number), Type::Int8);
        let or = |expr: Option<&Expr>, default| {
            Expr::new(
                Kind::Coalesce(expr.cloned().into_iter().chain([number(default)]).collect()),
                Type::Int8,
            )
        };
        let is_within =
            self.binary("<=", self.binary("-", rank, or(skip.as_ref(), 0))?, or(Some(&count), i64::MAX))?;

        // The count itself still applies if it is zero or invalid.
        let branches = vec![(self.binary("<=", count.clone(), number(0))?, count)];
        let count = Some(Expr::new(Kind::Case { branches, otherwise: None }, Type::Int8));
        Ok(Plan::Limit {
            input: Box::new(plan.filter(vec![is_within]).project(pass_through(0..width))),
            count,
            skip,
        })
    }
}
