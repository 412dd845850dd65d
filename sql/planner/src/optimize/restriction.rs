//! Finds the predicates that restrict a column to certain keys.

use super::predicate::{
    after_prefix, against_value, has_subqueries, is_row_independent, like_prefix, strip_casts,
};
use std::sync::Arc;
use trandb_sql_expr::plan::{Bound, Expr, KeyValues, Kind, Scan, Subplan, SubplanKind, Test};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::value::{Collator, Comparison, Value};

/// The deepest nesting of subqueries in a key. A key is a copy, so each level doubles the plan.
const SUBQUERY_DEPTH_MAX: usize = 3;

/// A consequence of a predicate for one column.
#[derive(Clone)]
pub struct Restriction<'a> {
    /// The ordinal of the column.
    pub column: usize,
    pub keys: Keys,
    /// The collator of the comparison. The values of the keys are collated by it.
    pub(super) collator: Option<Collator>,
    /// None for the key of a join.
    pub(super) source: Option<&'a Expr>,
}

impl Restriction<'_> {
    /// Whether it can narrow a search among values that are stored in the order of a collator, or of their bytes.
    pub fn fits(&self, stored: Option<Collator>) -> bool {
        match self.keys {
            Keys::NotNull | Keys::Values(KeyValues::Null) => true,
            Keys::Values(_) => self.collator == stored.and_then(Collator::for_equality),
            Keys::Range { .. } => self.collator == stored,
        }
    }
}

/// The ordinal of a column, and the collator by which it is compared.
pub(super) type ComparedColumn = (usize, Option<Collator>);

#[derive(Clone)]
pub enum Keys {
    Values(KeyValues),
    /// `further` are the other columns of a row comparison.
    Range {
        is_lower: bool,
        bound: Bound,
        further: Vec<ComparedColumn>,
    },
    NotNull,
}

/// The column, perhaps a hidden one, whose keys have the order and the equalities of an expression's values.
pub(super) fn key_column(scan: &Scan, expr: &Expr) -> Option<usize> {
    let expr = strip_casts(expr);
    match &expr.kind {
        Kind::Column { level: 0, index } => {
            Some(scan.ordinal(*index)).filter(|ordinal| *ordinal < scan.table.columns.len())
        }
        // A `character` loses its trailing spaces both in a key and in this cast.
        Kind::Cast { expr: inner, .. }
            if (inner.ty, expr.ty, expr.modifier) == (Type::Char, Type::Text, Modifier::NONE) =>
        {
            key_column(scan, inner)
        }
        _ if scan.reader.is_some() => None,
        _ => scan
            .computed
            .iter()
            .find(|(_, computed)| strip_casts(computed) == expr)
            .map(|(ordinal, _)| *ordinal),
    }
}

/// [`key_column`] for an expression that may be collated.
pub(super) fn compared_column(scan: &Scan, expr: &Expr) -> Option<ComparedColumn> {
    let (operand, collator) = expr.split_collator();
    Some((key_column(scan, operand)?, collator))
}

pub(super) fn is_key(expr: &Expr) -> bool {
    is_row_independent(expr) && !has_subqueries(expr, SUBQUERY_DEPTH_MAX)
}

/// Whether an expression is a volatile scalar subquery that the executor runs only once, such as one that takes a job from a queue.
fn is_volatile_key(expr: &Expr) -> bool {
    let runs_once = |subplan: &Subplan| {
        !subplan.is_correlated && matches!(&subplan.what, SubplanKind::Scalar(plan) if !plan.reaches(1))
    };
    matches!(&strip_casts(expr).kind, Kind::Subplan(subplan) if runs_once(subplan))
        && expr.is_volatile()
        && !has_subqueries(expr, SUBQUERY_DEPTH_MAX)
}

/// The restrictions that follow from a predicate.
pub fn restrictions<'a>(scan: &Scan, predicate: &'a Expr) -> impl Iterator<Item = Restriction<'a>> + use<'a> {
    let found = restrict(scan, predicate).unwrap_or_default();
    found.into_iter().map(|((column, collator), keys)| Restriction {
        column,
        keys,
        collator,
        source: Some(predicate),
    })
}

fn restrict(scan: &Scan, predicate: &Expr) -> Option<Vec<(ComparedColumn, Keys)>> {
    let values = |tested: &Expr, values| Some(vec![(compared_column(scan, tested)?, Keys::Values(values))]);
    let boolean = |value| KeyValues::One(Expr::value(Value::Bool(value), Type::Bool));
    match &predicate.kind {
        Kind::Compare { op: Comparison::Equal, left, right }
            if let Some((tested, value)) =
                [(left, right), (right, left)].into_iter().find(|(_, value)| is_volatile_key(value)) =>
        {
            values(tested, KeyValues::One((**value).clone()))
        }
        Kind::Compare { .. } => {
            let (tested, op, value) = against_value(predicate).filter(|(.., value)| is_key(value))?;
            compared(scan, tested, op, value)
        }
        Kind::In { expr, list } if list.iter().all(is_key) => values(expr, KeyValues::List(list.clone())),
        Kind::Quantified { test: Test::Compare(Comparison::Equal), left, right, all: false }
            if is_key(right) =>
        {
            values(left, KeyValues::Array((**right).clone()))
        }
        Kind::Subplan(subplan) => {
            let SubplanKind::Quantified { left, plan, test: Test::Compare(Comparison::Equal), all: false } =
                &subplan.what
            else {
                return None;
            };
            let [tested] = &left[..] else { return None };
            let mut subquery = predicate.clone();
            if let Kind::Subplan(subplan) = &mut subquery.kind
                && let SubplanKind::Quantified { left, .. } = &mut Arc::make_mut(subplan).what
            {
                left.clear();
            }
            // The executor runs such a subquery once, even if it locks rows.
            values(tested, KeyValues::Subquery(subquery))
                .filter(|_| !plan.reaches(1) && !has_subqueries(predicate, SUBQUERY_DEPTH_MAX))
        }
        Kind::IsNull(tested) if !tested.ty.is_record() => values(tested, KeyValues::Null),
        Kind::Not(inner) => match &inner.kind {
            Kind::IsNull(tested) if !tested.ty.is_record() => {
                Some(vec![(compared_column(scan, tested)?, Keys::NotNull)])
            }
            _ => values(inner, boolean(false)),
        },
        Kind::Is(tested, wanted) => values(tested, boolean(*wanted)),
        Kind::Same(tested, value) => match value.as_const()? {
            Value::Null => values(tested, KeyValues::Null),
            _ => values(tested, KeyValues::One((**value).clone())),
        },
        Kind::Or(branches) => common_bound(scan, branches),
        Kind::Call { .. } if let Some((tested, prefix, is_whole)) = like_prefix(predicate) => {
            // A pattern sees the trailing spaces of a `character`.
            let column =
                compared_column(scan, tested).filter(|_| tested.ty == Type::Text && !prefix.is_empty())?;
            let text = |text: String| Expr::value(Value::text(text), Type::Text);
            if is_whole {
                return values(tested, KeyValues::One(text(prefix)));
            }
            let upper = after_prefix(&prefix).map(|end| (column, range(Comparison::Less, &text(end))));
            Some(
                [(column, range(Comparison::GreaterOrEqual, &text(prefix)))]
                    .into_iter()
                    .chain(upper)
                    .collect(),
            )
        }
        _ => values(predicate, boolean(true)),
    }
}

fn range(op: Comparison, value: &Expr) -> Keys {
    let is_included = matches!(op, Comparison::LessOrEqual | Comparison::GreaterOrEqual);
    Keys::Range {
        is_lower: matches!(op, Comparison::Greater | Comparison::GreaterOrEqual),
        bound: Bound { exprs: vec![value.clone()], is_included },
        further: Vec::new(),
    }
}

fn compared(scan: &Scan, tested: &Expr, op: Comparison, value: &Expr) -> Option<Vec<(ComparedColumn, Keys)>> {
    if op == Comparison::NotEqual {
        return None;
    }
    if let (Kind::Row(fields), Kind::Row(values)) = (&tested.kind, &value.kind) {
        let mut columns = fields.iter().map_while(|field| compared_column(scan, field));
        let first = columns.next().filter(|_| op != Comparison::Equal)?;
        let Keys::Range { is_lower, bound, .. } = range(op, &values[0]) else { return None };
        let bound = Bound { exprs: values.clone(), ..bound };
        return Some(vec![(first, Keys::Range { is_lower, bound, further: columns.collect() })]);
    }
    if let Some(column) = compared_column(scan, tested) {
        let keys = if op == Comparison::Equal {
            Keys::Values(KeyValues::One(value.clone()))
        } else {
            range(op, value)
        };
        return Some(vec![(column, keys)]);
    }

    // The executor widens such a bound to the column's type.
    let Kind::Cast { expr: inner, .. } = &tested.kind else { return None };
    let is_local_time = matches!(
        (inner.ty, tested.ty, tested.modifier),
        (Type::Date, Type::Timestamp, Modifier::NONE)
            | (Type::Date | Type::Timestamp, Type::Timestamptz, Modifier::NONE)
    );
    let column = compared_column(scan, inner).filter(|_| is_local_time && value.ty == tested.ty)?;
    let ops = if op == Comparison::Equal {
        &[Comparison::GreaterOrEqual, Comparison::LessOrEqual]
    } else {
        &[op][..]
    };
    Some(ops.iter().map(|op| (column, range(*op, value))).collect())
}

/// The bound of keyset pagination: `a > x OR a = x AND b > y` implies `a >= x`.
fn common_bound(scan: &Scan, branches: &[Expr]) -> Option<Vec<(ComparedColumn, Keys)>> {
    let comparisons = |branch| Expr::conjuncts_of(Some(branch)).into_iter().filter_map(against_value);
    let (tested, op, value) = branches.iter().take(4).flat_map(comparisons).find(|(tested, op, value)| {
        let fits = |other: (&Expr, Comparison, &Expr)| {
            (other.0, other.2) == (*tested, *value) && (other.1 == *op || other.1 == Comparison::Equal)
                || other.1 == Comparison::Equal
                    && is_collated_form(tested, other.0)
                    && is_collated_form(value, other.2)
        };
        matches!(op, Comparison::Less | Comparison::Greater)
            && branches.iter().all(|branch| comparisons(branch).any(fits))
    })?;
    let op = if op == Comparison::Less { Comparison::LessOrEqual } else { Comparison::GreaterOrEqual };
    compared(scan, tested, op, value).filter(|_| is_key(value))
}

fn is_collated_form(collated: &Expr, plain: &Expr) -> bool {
    match (collated.as_const(), plain.as_const()) {
        (Some(collated), Some(plain)) => collated.uncollated() == *plain,
        _ => collated.uncollated() == plain,
    }
}
