//! The use that each kind of expression makes of the collation of its operands.

use super::Purpose::{self, Equality, Order};
use super::not_collatable;
use super::operands::indeterminate;
use crate::bind::Binder;
use std::sync::Arc;
use trandb_sql_catalog::definitions::DEFAULT_COLLATION;
use trandb_sql_expr::functions::routines::CallSignature;
use trandb_sql_expr::functions::{Function, resolve};
use trandb_sql_expr::plan::{
    Aggregate, AggregateKind, Expr, Kind, RowsSource, SubplanKind, Test, WindowFunction,
};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;
use trandb_sql_types::value::collation::{CaseMapping, Ctype};

/// Names the kind of search in strings that a function performs.
fn search_of(function: &str) -> Option<&'static str> {
    Some(match function.trim_start_matches('!') {
        "~~" => "LIKE",
        "~~*" => "ILIKE",
        "~" | "~*" | "similar_to" => "regular expressions",
        "strpos" | "position" | "replace" | "split_part" | "starts_with" | "^@" | "string_to_array"
        | "string_to_table" => "substring searches",
        name if name.starts_with("regexp_") => "regular expressions",
        _ => return None,
    })
}

impl Binder<'_> {
    /// Applies collations to the outermost node. There is no default arm, so a new kind of expression needs a decision.
    pub(super) fn apply_collation(&self, expr: &mut Expr) -> Result<()> {
        let mut is_result_collated = false;
        match &mut expr.kind {
            Kind::Compare { op, left, right } => {
                _ = self.collate(&mut [&mut **left, &mut **right], (*op).into())?
            }
            Kind::Same(left, right) => _ = self.collate(&mut [&mut **left, &mut **right], Equality)?,
            Kind::Quantified { test, left, right, .. } => self.collate_test(test, left, right)?,
            Kind::In { expr, list } => {
                _ = self.collate_all(std::iter::once(&mut **expr).chain(list), Equality)?
            }
            Kind::Switch { operand, branches, .. } => {
                let values = branches.iter_mut().map(|(value, _)| value);
                self.collate_all(std::iter::once(&mut **operand).chain(values), Equality)?;
            }
            Kind::NullIf(left, right) => {
                is_result_collated = self.collate(&mut [&mut **left, &mut **right], Equality)?
            }
            Kind::Extreme { exprs, .. } => is_result_collated = self.collate_all(exprs, Order)?,
            Kind::Call { function, args }
                if matches!(function.name, "lower" | "upper" | "initcap") && args[0].ty.is_collatable() =>
            {
                let mapping = self.case_mapping(function.name, args.iter())?;
                if mapping != CaseMapping::Full {
                    args[0].pass_to(&format!("::{}", function.name), Value::Int(mapping as i64));
                    expr.kind = args.swap_remove(0).kind;
                }
            }
            Kind::Call { function, args } | Kind::Spread { function, args } => {
                if args.first().is_some_and(|first| !first.ty.is_number())
                    || function.name == "pg_collation_for"
                {
                    is_result_collated = self.collate_call(function, &mut Vec::from_iter(args))?;
                }
            }
            Kind::Aggregate(aggregate) => is_result_collated = self.collate_aggregate(aggregate)?,
            Kind::Window(call) => {
                if let WindowFunction::Aggregate { kind, .. } = call.function {
                    is_result_collated = self.collate_inputs(kind, &mut call.args)?;
                }
            }
            Kind::Rows(call) => match &mut call.source {
                RowsSource::Routine(routine) => self.pass_collation(&mut routine.types, &call.args)?,
                RowsSource::BuiltIn(function) => {
                    self.check_search(function.name, &call.args)?;
                    *function = self
                        .other_ctype(&call.args)?
                        .and_then(|ctype| function.with_ctype(ctype))
                        .unwrap_or(*function);
                    *function = self.regex_rows_variant(function, &call.args)?;
                }
                RowsSource::Scalar(_) => {}
            },
            // The operands of a quantified subquery and of a fold are collated when these are built.
            Kind::Subplan(subplan) => {
                if let SubplanKind::Routine(call) = &mut Arc::make_mut(subplan).what {
                    self.pass_collation(&mut call.types, &call.args)?;
                }
            }
            Kind::Const(_)
            | Kind::Param(_)
            | Kind::Column { .. }
            | Kind::Cast { .. }
            | Kind::And(_)
            | Kind::Or(_)
            | Kind::Not(_)
            | Kind::IsNull(_)
            | Kind::Is(..)
            | Kind::Case { .. }
            | Kind::Coalesce(_)
            | Kind::Array(_)
            | Kind::Subscript { .. }
            | Kind::Slice { .. }
            | Kind::Row(_) => {}
        }

        if is_result_collated {
            expr.uncollate();
        }
        Ok(())
    }

    fn collate_all<'e>(
        &self,
        operands: impl IntoIterator<Item = &'e mut Expr>,
        purpose: Purpose,
    ) -> Result<bool> {
        self.collate(&mut Vec::from_iter(operands), purpose)
    }

    /// Collates the derived operands of `ANY` or `ALL`.
    pub(in crate::bind) fn collate_test(
        &self,
        test: &mut Test,
        left: &mut Expr,
        right: &mut Expr,
    ) -> Result<()> {
        match test {
            Test::Compare(op) => self.collate(&mut [left, right], (*op).into()).map(drop),
            Test::Call(function) => self.collate_call(function, &mut [left, right]).map(drop),
        }
    }

    /// Returns whether the result is collated.
    fn collate_call(&self, function: &mut &'static Function, args: &mut [&mut Expr]) -> Result<bool> {
        let takes_pattern = function.name == "substring" && args[1].ty.is_text();
        self.check_search(if takes_pattern { "~" } else { function.name }, args.iter().map(|arg| &**arg))?;
        if let Some(ctype) = self.other_ctype(args.iter().map(|arg| &**arg))? {
            *function = function.with_ctype(ctype).unwrap_or(*function);
        }
        *function = self.regex_variant(function, args)?;
        match (function.name, args[0].ty) {
            ("@>" | "<@" | "&&" | "array_eq" | "array_position" | "array_positions", Type::Array(_)) => {
                _ = self.collate(&mut args[..2], Equality)?
            }
            ("btrecordcmp" | "width_bucket", _) => _ = self.collate(&mut args[..2], Order)?,
            ("array_remove" | "array_replace", _) => return self.collate(args, Equality),
            ("array_larger" | "array_smaller", _) => return self.collate(args, Order),
            (name @ ("~~*" | "!~~*"), _) => {
                let mapping = self.case_mapping("ILIKE", args.iter().map(|arg| &**arg))?;
                if matches!(mapping, CaseMapping::Ascii | CaseMapping::Turkic) {
                    args.iter_mut().for_each(|arg| arg.pass_to("::lower", Value::Int(mapping as i64)));
                    *function = resolve(name.trim_end_matches('*'), function.args)?;
                }
            }
            ("pg_collation_for", ty) if ty.is_collatable() => {
                *args[0] = Expr::value(Value::Int(args[0].collation.id().into()), Type::Oid)
            }
            ("pg_collation_for", ty) => return Err(not_collatable(ty)),
            _ => {}
        }
        Ok(false)
    }

    fn check_search<'e>(&self, function: &str, args: impl IntoIterator<Item = &'e Expr>) -> Result<()> {
        let collation = self.common_collation(args)?.id();
        if collation != DEFAULT_COLLATION
            && let Some(search) = search_of(function)
            && self
                .environment
                .catalog
                .collator(collation, Type::Text)
                .is_some_and(|collator| !collator.is_deterministic)
        {
            return Err(SqlError::new(
                state::FEATURE_NOT_SUPPORTED,
                format!("nondeterministic collations are not supported for {search}"),
            ));
        }
        Ok(())
    }

    /// The character classes of a regular expression with these operands, unless they are those of the database.
    fn other_ctype<'e>(&self, args: impl IntoIterator<Item = &'e Expr>) -> Result<Option<Ctype>> {
        let collation = self.common_collation(args)?.id();
        if matches!(collation, 0 | DEFAULT_COLLATION) {
            return Ok(None);
        }
        let own = self.environment.catalog.ctype(collation);
        Ok(self.environment.semantics().regex_ctype.filter(|default| *default != own).map(|_| own))
    }

    fn case_mapping<'e>(&self, operation: &str, args: impl Iterator<Item = &'e Expr>) -> Result<CaseMapping> {
        match self.common_collation(args)?.id() {
            0 => Err(indeterminate(operation)),
            collation => Ok(self.environment.catalog.case_mapping(collation)),
        }
    }

    /// Returns whether the result is collated. Its sort keys are collated already.
    fn collate_aggregate(&self, aggregate: &mut Aggregate) -> Result<bool> {
        match aggregate.kind {
            AggregateKind::Hypothetical(_) => {
                for (arg, key) in aggregate.args.iter_mut().zip(&mut aggregate.order) {
                    self.collate(&mut [&mut key.expr, arg], Order)?;
                }
            }
            kind if kind.is_ordered_set() => return Ok(aggregate.order[0].expr.is_collated()),
            kind @ (AggregateKind::Min | AggregateKind::Max | AggregateKind::ByTime { .. }) => {
                let is_collated = self.collate_inputs(kind, &mut aggregate.args)?;
                // The executor would remove the sort keys together with the duplicates, which do not matter here.
                aggregate.distinct &= !aggregate.args.iter().any(Expr::is_collated);
                return Ok(is_collated);
            }
            kind if aggregate.distinct => {
                let purpose = if kind == AggregateKind::Count { Equality } else { Order };
                aggregate.args.iter_mut().try_for_each(|arg| self.collate(&mut [arg], purpose).map(drop))?;
            }
            _ => {}
        }
        Ok(false)
    }

    /// Collates the input that an aggregate compares between rows. Returns whether the result is collated.
    fn collate_inputs(&self, kind: AggregateKind, args: &mut [Expr]) -> Result<bool> {
        match kind {
            AggregateKind::Min | AggregateKind::Max => self.collate(&mut [&mut args[0]], Order),
            AggregateKind::ByTime { .. } => self.collate(&mut [&mut args[1]], Order).map(|_| false),
            _ => Ok(false),
        }
    }

    /// Gives the parameters and variables of a user-defined function the collation of its derived arguments.
    pub(in crate::bind) fn pass_collation(
        &self,
        signature: &mut Arc<CallSignature>,
        args: &[Expr],
    ) -> Result<()> {
        let collation = self.common_collation(args)?.id();
        if !matches!(collation, 0 | DEFAULT_COLLATION) && !self.environment.catalog.is_legacy_order(collation)
        {
            Arc::make_mut(signature).collation = Some(collation);
        }
        Ok(())
    }
}
