//! Evaluates `FOR VALUES`, and checks it against the other partitions.

use super::Schema;
use super::column_definition::refuse_set_functions;
use super::errors::{fail, invalid_table, mismatch, wrong_object};
use super::partition::require_partitioned;
use super::validation::evaluate;
use trandb_sql_catalog::definitions::{
    Column, PartitionBound, PartitionStrategy, RangeDatum, TEMPORARY, Table, compare_limits,
};
use trandb_sql_expr::functions::CastKind;
use trandb_sql_planner::bind::{Binder, Scope};
use trandb_sql_types::budget::spend;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast;
use trandb_sql_types::value::{Value, compare, to_text};

fn is_listed(list: &[Option<Value>], value: &Option<Value>) -> bool {
    list.iter().any(|other| match (other, value) {
        (Some(other), Some(value)) => compare(other, value).is_eq(),
        _ => other == value,
    })
}

/// Returns why two bounds cannot belong to one table.
fn conflict(one: &PartitionBound<Value>, other: &PartitionBound<Value>) -> Option<&'static str> {
    use PartitionBound::{Default, Hash, List, Range};
    let overlaps = match (one, other) {
        (Default, Default) => return Some("conflicts with existing default"),
        (List(one), List(other)) => one.iter().any(|value| is_listed(other, value)),
        (Range { from, to }, Range { from: start, to: end }) => {
            compare_limits(from, end).is_lt() && compare_limits(start, to).is_lt()
        }
        (Hash { modulus, remainder }, Hash { modulus: other, remainder: rest }) => {
            let smaller = modulus.min(other);
            if modulus.max(other) % smaller != 0 {
                return Some("has a modulus that is no factor or multiple of that of");
            }
            remainder % smaller == rest % smaller
        }
        _ => false,
    };
    overlaps.then_some("would overlap")
}

impl Schema<'_> {
    /// Returns the bound to store for a table that becomes a partition.
    pub(super) fn new_bound(
        &self,
        parent: &Table,
        child: &Table,
        written: &ast::PartitionBound,
    ) -> Result<PartitionBound> {
        let (bound, name) = (self.evaluate_bound(parent, written)?, &child.name);
        if (parent.schema == TEMPORARY) != (child.schema == TEMPORARY) {
            return wrong_object(format!(
                "cannot mix temporary and permanent relations in partitioned table \"{}\"",
                parent.name
            ));
        }
        if matches!(&bound, PartitionBound::Range { from, to } if compare_limits(from, to).is_ge()) {
            return fail(
                state::INVALID_OBJECT_DEFINITION,
                format!("empty range bound specified for partition \"{name}\""),
            );
        }
        for (sibling, other) in self.catalog.partitions(parent)?.near(&bound) {
            if let Some(fault) = conflict(&bound, other) {
                return fail(
                    state::INVALID_OBJECT_DEFINITION,
                    format!("partition \"{name}\" {fault} partition \"{}\"", sibling.name),
                );
            }
        }
        bound.try_map(|at, value| Ok(to_text(value, parent.partition_type(at))))
    }

    pub(super) fn evaluate_bound(
        &self,
        parent: &Table,
        written: &ast::PartitionBound,
    ) -> Result<PartitionBound<Value>> {
        use PartitionStrategy::{Hash, List, Range};
        let key = require_partitioned(parent)?;
        parent.check_collation_version()?;
        let columns: Vec<&Column> = key.columns.iter().filter_map(|id| parent.column(*id)).collect();
        match (key.strategy, written) {
            (List | Range, ast::PartitionBound::Default) => Ok(PartitionBound::Default),
            (List, ast::PartitionBound::List(exprs)) => {
                let mut values = Vec::new();
                for expr in exprs {
                    spend(values.len())?;
                    let value = self.bound_value(expr, columns[0])?;
                    if !is_listed(&values, &value) {
                        values.push(value);
                    }
                }
                Ok(PartitionBound::List(values))
            }
            (Range, ast::PartitionBound::Range { from, to }) => Ok(PartitionBound::Range {
                from: self.range_limit(from, &columns)?,
                to: self.range_limit(to, &columns)?,
            }),
            (Hash, &ast::PartitionBound::Hash { modulus, remainder }) => {
                match (u32::try_from(modulus), u32::try_from(remainder)) {
                    (Ok(modulus), Ok(remainder)) if remainder < modulus => {
                        Ok(PartitionBound::Hash { modulus, remainder })
                    }
                    _ => invalid_table("remainder for hash partition must be less than modulus"),
                }
            }
            (strategy, _) => {
                invalid_table(format!("invalid bound specification for a {} partition", strategy.name()))
            }
        }
    }

    fn range_limit(&self, exprs: &[ast::Expr], columns: &[&Column]) -> Result<Vec<RangeDatum<Value>>> {
        if exprs.len() != columns.len() {
            return invalid_table("FROM and TO must specify exactly one value per partitioning column");
        }
        let null = || SqlError::new(state::INVALID_OBJECT_DEFINITION, "cannot specify NULL in range bound");
        let datum = |(expr, column): (&ast::Expr, &&Column)| match expr.as_name() {
            Some("minvalue") => Ok(RangeDatum::Min),
            Some("maxvalue") => Ok(RangeDatum::Max),
            _ => self.bound_value(expr, column)?.map(RangeDatum::Value).ok_or_else(null),
        };
        let limit = exprs.iter().zip(columns).map(datum).collect::<Result<Vec<_>>>()?;
        if limit.windows(2).any(|pair| !matches!(pair[0], RangeDatum::Value(_)) && pair[0] != pair[1]) {
            return mismatch("every bound following MINVALUE or MAXVALUE must be the same");
        }
        Ok(limit)
    }

    /// None for NULL.
    fn bound_value(&self, expr: &ast::Expr, column: &Column) -> Result<Option<Value>> {
        let refusal = || SqlError::unsupported("a column reference or subquery in a partition bound");
        let binder = Binder::new(self.environment, Vec::new());
        let bound = binder
            .expr(expr, &Scope::default())
            .map_err(|error| if error.state() == state::UNDEFINED_COLUMN { refusal() } else { error })?;
        refuse_set_functions(&bound, "partition bound")?;
        if bound.any(&mut |part| part.subplan().is_some()) {
            return Err(refusal());
        }
        let value = evaluate(
            &binder.coerce(bound, column.ty(), column.modifier(), CastKind::Assignment)?,
            &[],
            self.environment,
        )?;
        Ok((!value.is_null()).then(|| value.collated(column.collator)))
    }
}
