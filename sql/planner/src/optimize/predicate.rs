//! Analysis and rewriting of expressions, shared by the rules.

use trandb_sql_expr::plan::{Expr, Kind, Plan, Test};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::value::{Comparison, Value, compare};

/// The lowest and highest column of the current row that an expression uses, including in its subqueries.
pub(super) fn extent(expr: &Expr) -> Option<(usize, usize)> {
    let mut extent: Option<(usize, usize)> = None;
    expr.columns(0, &mut |index| {
        extent = Some(extent.map_or((index, index), |(low, high)| (low.min(index), high.max(index))));
    });
    extent
}

/// Whether all columns of the current row that an expression uses pass a test.
pub(super) fn uses_only(expr: &Expr, test: impl Fn(usize) -> bool) -> bool {
    let mut passes = true;
    expr.columns(0, &mut |index| passes &= test(index));
    passes
}

/// Whether an expression has the same value for all rows of one run of its plan.
pub(super) fn is_row_independent(expr: &Expr) -> bool {
    matches!(expr.kind, Kind::Const(_) | Kind::Param(_)) || extent(expr).is_none() && !expr.is_volatile()
}

/// Whether a predicate may be evaluated on more rows, or on fewer: it is not volatile and runs no subquery for each row.
pub(super) fn is_pushable(expr: &Expr) -> bool {
    let mut is_correlated = false;
    expr.any(&mut |part| {
        part.subplan().into_iter().for_each(|plan| plan.columns(1, &mut |_| is_correlated = true));
        is_correlated
    });
    !is_correlated && !expr.is_volatile()
}

/// Whether subqueries nest more than `depth` deep in an expression.
pub(super) fn has_subqueries(expr: &Expr, depth: usize) -> bool {
    expr.any(&mut |part| part.subplan().is_some_and(|plan| depth == 0 || nests(plan, depth - 1)))
}

/// [`has_subqueries`] for a plan.
pub(super) fn nests(plan: &Plan, depth: usize) -> bool {
    let (exprs, inputs) = plan.parts();
    exprs.into_iter().any(|expr| has_subqueries(expr, depth))
        || inputs.into_iter().any(|(input, _)| nests(input, depth))
}

/// The number of nodes of an expression, without its subqueries.
pub(super) fn size(expr: &Expr) -> usize {
    let mut size = 0;
    expr.any(&mut |_| {
        size += 1;
        false
    });
    size
}

/// Replaces each column of the current row by the expression that computes it.
pub(super) fn substitute(expr: &Expr, columns: &[Expr]) -> Expr {
    let mut result = expr.clone();
    result.replace(0, &mut |part, depth| {
        let Kind::Column { level, index } = part.kind else { return None };
        let mut value = columns.get(index).filter(|_| level == depth)?.clone();
        if depth > 0 {
            value.shift_levels(0, depth as isize);
        }
        // Literals and columns that are only passed through may have no type.
        if value.ty == Type::Unknown {
            (value.ty, value.modifier) = (part.ty, part.modifier);
        }
        Some(value)
    });
    result
}

/// [`substitute`], unless that would move a volatile expression or a subquery, or grow the expression much.
pub(super) fn try_substitute(expr: &Expr, columns: &[Expr]) -> Option<Expr> {
    const GROWTH_MAX: usize = 256;
    let (mut growth, mut is_movable) = (0, true);
    expr.columns(0, &mut |index| match columns.get(index) {
        Some(column) if is_movable && growth <= GROWTH_MAX && column.is_movable() => {
            growth += size(column) - 1
        }
        _ => is_movable = false,
    });
    (is_movable && growth <= GROWTH_MAX).then(|| substitute(expr, columns))
}

pub(super) fn comparison(op: Comparison, left: Expr, right: Expr) -> Expr {
    Expr::new(Kind::Compare { op, left: Box::new(left), right: Box::new(right) }, Type::Bool)
}

pub(super) fn not(expr: Expr) -> Expr {
    Expr::new(Kind::Not(Box::new(expr)), Type::Bool)
}

/// The two sides of an equality that a hash table can decide. That of plain `record` values is NULL if a field is, so it is none.
pub(super) fn equality(expr: &Expr) -> Option<[&Expr; 2]> {
    match &expr.kind {
        Kind::Compare { op: Comparison::Equal, left, right } if left.ty != Type::Record => match &left.kind {
            Kind::Call { function, args } if function.name == "btrecordcmp" && is_zero(right) => {
                let [first, second, ..] = &args[..] else { return None };
                have_same_fields(first.ty, second.ty).then_some([first, second])
            }
            _ => Some([left, right]),
        },
        _ => None,
    }
}

fn is_zero(expr: &Expr) -> bool {
    expr.as_const().and_then(|value| value.as_int()) == Some(0)
}

/// Whether records of two types can be compared without an error.
fn have_same_fields(left: Type, right: Type) -> bool {
    let Some((first, second)) = left.attributes().zip(right.attributes()) else { return false };
    first.iter().map(|field| field.ty).eq(second.iter().map(|field| field.ty))
        && left.check_equality().is_ok()
        && !left.contains(&|ty| ty == Type::Record)
}

/// A comparison of an expression on the row with a row-independent value, in this order.
pub(super) fn against_value(expr: &Expr) -> Option<(&Expr, Comparison, &Expr)> {
    let Kind::Compare { op, left, right } = &expr.kind else { return None };
    match (is_row_independent(left), is_row_independent(right)) {
        (false, true) => Some((left, *op, right)),
        (true, false) => Some((right, op.turned(), left)),
        _ => None,
    }
}

/// Removes the casts that leave every value as it is.
pub(super) fn strip_casts(expr: &Expr) -> &Expr {
    let Kind::Cast { expr: inner, .. } = &expr.kind else { return expr };
    let is_text = |ty| matches!(ty, Type::Text | Type::Varchar);
    let widens = inner.ty.is_integer() && expr.ty.is_integer() && inner.ty.size() <= expr.ty.size();
    let keeps_text = is_text(inner.ty) && is_text(expr.ty) && expr.modifier == Modifier::NONE;
    if widens && expr.modifier.domain().is_none() || keeps_text { strip_casts(inner) } else { expr }
}

/// Whether an expression is certainly NULL if the parts that `is_null` selects are.
pub(super) fn is_null_if(expr: &Expr, is_null: &dyn Fn(&Expr) -> bool) -> bool {
    is_null(expr)
        || match &expr.kind {
            Kind::Cast { expr, .. } | Kind::Not(expr) | Kind::In { expr, .. } => is_null_if(expr, is_null),
            Kind::Call { function, args } => {
                function.strict && args.iter().any(|arg| is_null_if(arg, is_null))
            }
            Kind::Compare { left, right, .. } => is_null_if(left, is_null) || is_null_if(right, is_null),
            _ => false,
        }
}

/// Whether a predicate cannot be true if the parts that `is_null` selects are NULL.
pub(super) fn rejects_nulls(predicate: &Expr, is_null: &dyn Fn(&Expr) -> bool) -> bool {
    match &predicate.kind {
        Kind::And(parts) => parts.iter().any(|part| rejects_nulls(part, is_null)),
        Kind::Or(parts) => parts.iter().all(|part| rejects_nulls(part, is_null)),
        Kind::Not(inner) if let Kind::IsNull(tested) = &inner.kind => is_null_if(tested, is_null),
        Kind::Is(tested, _) | Kind::Quantified { left: tested, all: false, test: Test::Compare(_), .. } => {
            is_null_if(tested, is_null)
        }
        _ => is_null_if(predicate, is_null),
    }
}

/// Whether `conclusion` is true of every row of which all `premises` are. It may fail to see that.
pub(crate) fn implies(premises: &[&Expr], conclusion: &Expr) -> bool {
    premises.contains(&conclusion)
        || match &conclusion.kind {
            Kind::And(parts) => parts.iter().all(|part| implies(premises, part)),
            Kind::Or(parts) => parts.iter().any(|part| implies(premises, part)),
            Kind::Not(inner) if let Kind::IsNull(tested) = &inner.kind => {
                premises.iter().any(|premise| rejects_nulls(premise, &|part| part == &**tested))
            }
            _ => premises.iter().any(|premise| implies_comparison(premise, conclusion).unwrap_or(false)),
        }
}

/// A comparison with one of several values, or for `<>` with all of them. A value that is NULL or no constant is None.
fn against_constants(expr: &Expr) -> Option<(&Expr, Comparison, Vec<Option<&Value>>)> {
    fn constants(list: &[Expr]) -> Vec<Option<&Value>> {
        list.iter().map(|item| item.as_const().filter(|value| !value.is_null())).collect()
    }
    match &expr.kind {
        Kind::In { expr, list } => Some((expr, Comparison::Equal, constants(list))),
        Kind::Not(inner) if let Kind::In { expr, list } = &inner.kind => {
            Some((expr, Comparison::NotEqual, constants(list)))
        }
        // The canonical forms of `IN` and `NOT IN`.
        Kind::Quantified { test: Test::Compare(op), left, right, all }
            if matches!((op, all), (Comparison::Equal, false) | (Comparison::NotEqual, true)) =>
        {
            let values = match &right.kind {
                Kind::Const(Value::Array(array)) => {
                    array.elements.iter().map(|value| Some(value).filter(|value| !value.is_null())).collect()
                }
                Kind::Array(list) if list.iter().all(|item| item.ty == left.ty) => constants(list),
                _ => return None,
            };
            Some((left, *op, values))
        }
        _ => against_value(expr)
            .map(|(tested, op, value)| (tested, op, constants(std::slice::from_ref(value)))),
    }
}

/// Implication between comparisons of the same expression with constants.
fn implies_comparison(premise: &Expr, conclusion: &Expr) -> Option<bool> {
    use Comparison::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual};
    let ((tested, op, values), (same, wanted, limits)) =
        (against_constants(premise)?, against_constants(conclusion)?);
    if strip_casts(tested) != strip_casts(same) || tested.ty.is_record() || values.len() * limits.len() > 1000
    {
        return None;
    }
    let follows = |value: Option<&Value>, limit: Option<&Value>| {
        let order = compare(value?, limit?);
        Some(match (op, wanted) {
            (Equal, _) | (GreaterOrEqual, Greater | GreaterOrEqual) | (LessOrEqual, Less | LessOrEqual) => {
                wanted.holds(order)
            }
            (Greater, Greater | GreaterOrEqual) => order.is_ge(),
            (Less, Less | LessOrEqual) => order.is_le(),
            (NotEqual, NotEqual) => order.is_eq(),
            _ => false,
        })
    };
    let holds = |value: &Option<&Value>, limit: &Option<&Value>| follows(*value, *limit) == Some(true);
    Some(match (op, wanted) {
        (NotEqual, NotEqual) => limits.iter().all(|limit| values.iter().any(|value| holds(value, limit))),
        (NotEqual, _) => false,
        (_, NotEqual) => values.iter().all(|value| limits.iter().all(|limit| holds(value, limit))),
        _ => values.iter().all(|value| limits.iter().any(|limit| holds(value, limit))),
    })
}

/// The text that every match of `LIKE` with a constant pattern begins with, and whether the pattern has no wildcard.
pub(super) fn like_prefix(expr: &Expr) -> Option<(&Expr, String, bool)> {
    let Kind::Call { function, args } = &expr.kind else { return None };
    let (tested, pattern, escape) = match (function.name, &args[..]) {
        ("starts_with", [tested, prefix]) => {
            return Some((tested, prefix.as_const()?.as_text()?.into(), false));
        }
        ("~~", [tested, pattern]) => (tested, pattern, Some('\\')),
        ("~~", [tested, pattern, escape]) => (tested, pattern, escape.as_const()?.as_text()?.chars().next()),
        _ => return None,
    };
    let (mut prefix, mut characters) = (String::new(), pattern.as_const()?.as_text()?.chars());
    while let Some(character) = characters.next() {
        match character {
            _ if Some(character) == escape => prefix.push(characters.next()?),
            '%' | '_' => return Some((tested, prefix, false)),
            _ => prefix.push(character),
        }
    }
    Some((tested, prefix, true))
}

/// The least text that is greater than all texts with this prefix.
pub(super) fn after_prefix(prefix: &str) -> Option<String> {
    let mut text = prefix.trim_end_matches(char::MAX).to_owned();
    let last = text.pop()?;
    text.push((last..=char::MAX).nth(1)?);
    Some(text)
}
