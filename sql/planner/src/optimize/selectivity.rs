//! The fraction of rows that pass predicates, from the statistics of `ANALYZE`.

use super::predicate::{after_prefix, against_value, like_prefix};
use super::search::Operation;
use std::collections::BTreeMap;
use trandb_sql_catalog::definitions::{ColumnStatistics, OperatorClass};
use trandb_sql_expr::eval::{Context, eval};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{Expr, Kind, SpatialPredicate, Test};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::{Comparison, Value};

/// Selectivities where statistics or values are missing.
const UNKNOWN: f64 = 1.0 / 3.0;
const EQUAL: f64 = 0.02;
const PATTERN: f64 = 0.05;
const SEARCH: f64 = 0.0005;
const BETWEEN: f64 = 0.005;
/// Of `<` or `>` on a table that was never analyzed. It is low enough that an index is used.
const UNANALYZED_RANGE: f64 = 0.03;

/// The least selectivity of a range with two ends: a tenth of a histogram bucket.
const BETWEEN_MIN: f64 = 0.002;

/// The longest list whose values are looked up in the statistics one by one.
const LIST_MAX: usize = 8;

/// The assumed length of an array whose value is unknown.
const ARRAY_LENGTH: f64 = 10.0;

/// The statistics of a column.
#[derive(Clone, Copy)]
pub(super) struct ColumnInfo<'a> {
    pub(super) statistics: Option<&'a ColumnStatistics>,
    pub(super) distinct: f64,
    /// The rows of its table, before any filter.
    pub(super) rows: f64,
}

impl ColumnInfo<'_> {
    /// The selectivity of an equality with a value, which may be unknown.
    pub(super) fn equal(self, value: Option<&Value>, ty: Type) -> f64 {
        match (self.statistics, value) {
            (_, Some(Value::Null)) => 0.0,
            (Some(statistics), _) => statistics.equal(value, ty),
            (None, _) => 1.0 / self.distinct.max(1.0),
        }
    }
}

/// Estimates predicates on one kind of row.
pub(super) struct Selectivity<'a, 'p> {
    pub(super) environment: &'a Environment,
    pub(super) column: &'a dyn Fn(&Expr) -> Option<ColumnInfo<'p>>,
}

/// The number of elements of an array expression.
pub(super) fn array_length(array: &Expr) -> f64 {
    match &array.kind {
        Kind::Const(Value::Array(array)) => array.elements.len() as f64,
        Kind::Array(elements) => elements.len() as f64,
        _ => ARRAY_LENGTH,
    }
}

impl Selectivity<'_, '_> {
    /// The selectivity of all predicates together. They count as independent, except for two bounds of one column.
    pub(super) fn of_all(&self, predicates: &[&Expr]) -> f64 {
        let mut result = 1.0;
        let mut ranges: Vec<(&Expr, [Option<Option<f64>>; 2])> = Vec::new();
        for predicate in predicates {
            let (tested, op, value) = match against_value(predicate) {
                Some(found) if !matches!(found.1, Comparison::Equal | Comparison::NotEqual) => found,
                _ => {
                    result *= self.of(predicate);
                    continue;
                }
            };
            let (tested, value) = match (&tested.kind, &value.kind) {
                (Kind::Row(fields), Kind::Row(values)) if !fields.is_empty() => (&fields[0], &values[0]),
                _ => (tested, value),
            };
            let position = ranges.iter().position(|(other, _)| *other == tested).unwrap_or_else(|| {
                ranges.push((tested, [None; 2]));
                ranges.len() - 1
            });
            let is_upper = matches!(op, Comparison::Less | Comparison::LessOrEqual);
            let known = self.value(value).and_then(|value| self.bound(tested, op, &value));
            ranges[position].1[usize::from(is_upper)].get_or_insert(known);
        }
        ranges.into_iter().fold(result, |result, (tested, bounds)| result * self.range(tested, bounds))
    }

    fn bound(&self, tested: &Expr, op: Comparison, value: &Value) -> Option<f64> {
        let statistics = (self.column)(tested)?.statistics?;
        if value.is_null() {
            return Some(0.0);
        }
        (!statistics.lacks_values()).then(|| statistics.compared(op, value, tested.ty))
    }

    /// Combines the selectivities of a lower and an upper bound. Each may be absent, or present with an unknown value.
    fn range(&self, tested: &Expr, bounds: [Option<Option<f64>>; 2]) -> f64 {
        let statistics = (self.column)(tested).and_then(|column| column.statistics);
        match bounds {
            [Some(Some(lower)), Some(Some(upper))] => {
                (lower + upper - 1.0 + statistics.map_or(0.0, |known| known.nulls)).max(BETWEEN_MIN)
            }
            [Some(_), Some(_)] => BETWEEN,
            [Some(Some(one)), None] | [None, Some(Some(one))] => one,
            _ if statistics.is_none() => UNANALYZED_RANGE,
            _ => UNKNOWN,
        }
    }

    /// The value of a constant, or the current value of cheap arithmetic such as `now() - interval '1 day'`.
    fn value(&self, expr: &Expr) -> Option<Value> {
        if let Some(value) = expr.as_const() {
            return Some(value.clone());
        }
        let is_unknown = expr.any(&mut |part| match &part.kind {
            Kind::Const(_) => false,
            Kind::Call { .. } | Kind::Cast { .. } => {
                !part.ty.is_integer()
                    && !matches!(
                        part.ty,
                        Type::Date | Type::Timestamp | Type::Timestamptz | Type::Interval | Type::Float8
                    )
            }
            _ => true,
        });
        if is_unknown || expr.is_volatile() {
            return None;
        }
        let context =
            Context { params: &[], outer: &[], slots: &BTreeMap::new(), environment: self.environment };
        eval(expr, &[], context).ok()
    }

    fn equal(&self, tested: &Expr, value: Option<&Value>) -> f64 {
        (self.column)(tested).map_or(EQUAL, |column| column.equal(value, tested.ty))
    }

    /// The selectivity of one predicate.
    pub(super) fn of(&self, predicate: &Expr) -> f64 {
        let selectivity = match &predicate.kind {
            Kind::Const(value) => f64::from(u8::from(value.is_true())),
            Kind::And(parts) => self.of_all(&parts.iter().collect::<Vec<_>>()),
            Kind::Or(parts) if parts.len() > LIST_MAX => self.of(&parts[0]) * parts.len() as f64,
            Kind::Or(parts) => 1.0 - parts.iter().map(|part| 1.0 - self.of(part)).product::<f64>(),
            Kind::Not(inner) | Kind::Is(inner, false) => 1.0 - self.of(inner),
            Kind::Is(inner, true) => self.of(inner),
            Kind::IsNull(tested) => {
                (self.column)(tested).and_then(|column| column.statistics).map_or(EQUAL, |known| known.nulls)
            }
            Kind::Same(tested, _) => self.equal(tested, None),
            Kind::Compare { op, left, right } => match (against_value(predicate), op) {
                (Some((tested, _, value)), Comparison::Equal) => {
                    self.equal(tested, self.value(value).as_ref())
                }
                (Some((tested, _, value)), Comparison::NotEqual) => {
                    1.0 - self.equal(tested, self.value(value).as_ref())
                }
                (Some(_), _) => self.of_all(&[predicate]),
                (None, Comparison::Equal) => self.equal(left, None).min(self.equal(right, None)),
                (None, _) => UNKNOWN,
            },
            Kind::In { expr, list } if list.len() > LIST_MAX => self.equal(expr, None) * list.len() as f64,
            Kind::In { expr, list } => list.iter().map(|value| self.equal(expr, value.as_const())).sum(),
            Kind::Quantified { test: Test::Compare(Comparison::Equal), left, right, all: false } => {
                match right.as_const() {
                    Some(Value::Array(array)) if array.elements.len() <= LIST_MAX => {
                        array.elements.iter().map(|value| self.equal(left, Some(value))).sum()
                    }
                    _ => self.equal(left, None) * array_length(right),
                }
            }
            Kind::Call { .. } if let Some(spatial) = SpatialPredicate::of(predicate) => self.spatial(spatial),
            Kind::Call { .. } if let Some((tested, prefix, is_whole)) = like_prefix(predicate) => {
                self.pattern(tested, prefix, is_whole)
            }
            Kind::Call { .. }
                if Operation::of(predicate)
                    .and_then(|operation| operation.class())
                    .is_some_and(|class| class != OperatorClass::Trigram) =>
            {
                SEARCH
            }
            _ => match (self.column)(predicate).and_then(|column| column.statistics) {
                Some(statistics) => statistics.equal(Some(&Value::Bool(true)), Type::Bool),
                None => UNKNOWN,
            },
        };
        selectivity.clamp(0.0, 1.0)
    }

    fn pattern(&self, tested: &Expr, prefix: String, is_whole: bool) -> f64 {
        if is_whole {
            return self.equal(tested, Some(&Value::text(prefix)));
        }
        let Some(end) = after_prefix(&prefix) else { return PATTERN };
        let lower = self.bound(tested, Comparison::GreaterOrEqual, &Value::text(prefix));
        self.range(tested, [Some(lower), Some(self.bound(tested, Comparison::Less, &Value::text(end)))])
    }
}
