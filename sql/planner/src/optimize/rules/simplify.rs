//! Folds constants and brings predicates into the forms that later rules recognize. Every rewrite keeps NULL results NULL.

use crate::optimize::Context;
use crate::optimize::predicate::{against_value, not};
use std::collections::BTreeMap;
use trandb_sql_expr::eval::{self, eval};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{Expr, Kind, Plan};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::{Comparison, Value};

/// Functions that are cheap, and whose result depends on their arguments alone if these have [simple types](is_simple).
const FOLDED: [&str; 9] = ["+", "-", "*", "/", "%", "||", "concat", "lower", "upper"];

pub(super) fn apply(plan: &mut Plan, context: Context<'_>) {
    let environment = context.estimator.environment;
    plan.visit_up(&mut |node| match node {
        Plan::Values(_) => {}
        // The expressions of indexes must still equal those of the query.
        Plan::Scan(scan) if !scan.computed.is_empty() => {
            let mut computed = scan.computed.to_vec();
            computed.iter_mut().for_each(|(_, expr)| simplify(expr, environment));
            scan.computed = computed.into();
        }
        _ => node.exprs_mut().into_iter().for_each(|expr| simplify(expr, environment)),
    });
}

/// Whether no setting influences the values of a type.
fn is_simple(ty: Type) -> bool {
    let ty = ty.element().unwrap_or(ty);
    ty.is_integer() || matches!(ty, Type::Numeric | Type::Text | Type::Varchar | Type::Bool | Type::Uuid)
}

fn is_foldable(expr: &Expr) -> bool {
    let is_const = |expr: &Expr| expr.as_const().is_some();
    match &expr.kind {
        // A constant geometry is built and prepared once, and its box gives an estimate.
        Kind::Call { .. } | Kind::Cast { .. } if expr.ty.is_spatial() => {
            let mut is_variable = |part: &Expr| {
                !matches!(part.kind, Kind::Const(_) | Kind::Call { .. } | Kind::Cast { .. })
                    || part.modifier.domain().is_some()
            };
            !expr.any(&mut is_variable) && expr.is_immutable()
        }
        Kind::Cast { expr: inner, .. } => {
            is_const(inner)
                && expr.modifier.domain().is_none()
                && (is_simple(inner.ty) || inner.ty == Type::Unknown)
                && (is_simple(expr.ty) || expr.ty.is_number())
        }
        Kind::Call { function, args } if expr.ty == Type::Tsquery || function.applies_collation() => {
            function.is_immutable() && args.iter().all(is_const)
        }
        Kind::Call { function, args } => {
            args.iter().all(|arg| is_const(arg) && is_simple(arg.ty)) && FOLDED.contains(&function.name)
        }
        Kind::Compare { left, right, .. } => is_const(left) && is_const(right),
        Kind::Not(inner) | Kind::IsNull(inner) | Kind::Is(inner, _) => is_const(inner),
        Kind::Array(elements) => is_simple(expr.ty) && elements.iter().all(is_const),
        _ => false,
    }
}

pub(crate) fn simplify(expr: &mut Expr, environment: &Environment) {
    expr.for_each_child_mut(&mut |child| simplify(child, environment));
    if is_foldable(expr) {
        let context = eval::Context { params: &[], outer: &[], slots: &BTreeMap::new(), environment };
        // An error is left to the executor, which may never evaluate the expression.
        if let Ok(value) = eval(expr, &[], context) {
            expr.kind = Kind::Const(value);
        }
        return;
    }
    let kind = std::mem::replace(&mut expr.kind, Kind::Const(Value::Null));
    *expr = match kind {
        Kind::And(parts) => conjunction(parts),
        Kind::Or(parts) => disjunction(parts),
        Kind::Not(inner) => negation(*inner),
        Kind::Compare { op: Comparison::Equal, left, right } if left.ty == Type::Bool => match right.kind {
            Kind::Const(Value::Bool(true)) => *left,
            Kind::Const(Value::Bool(false)) => negation(*left),
            _ => Expr { kind: Kind::Compare { op: Comparison::Equal, left, right }, ..*expr },
        },
        Kind::Coalesce(mut values) => {
            let nulls =
                values.iter().take_while(|value| value.as_const().is_some_and(Value::is_null)).count();
            values.drain(..nulls.min(values.len() - 1));
            match values.len() == 1 || values[0].as_const().is_some() {
                true => values.swap_remove(0),
                false => Expr { kind: Kind::Coalesce(values), ..*expr },
            }
        }
        kind => Expr { kind, ..*expr },
    };
}

fn boolean(value: bool) -> Expr {
    Expr::value(Value::Bool(value), Type::Bool)
}

fn is_boolean(expr: &Expr, wanted: bool) -> bool {
    matches!(expr.kind, Kind::Const(Value::Bool(value)) if value == wanted)
}

fn negation(expr: Expr) -> Expr {
    use Comparison::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual};
    match expr.kind {
        Kind::Not(inner) => *inner,
        Kind::Or(parts) => conjunction(parts.into_iter().map(negation).collect()),
        Kind::Compare { op, left, right } if !left.ty.is_record() => {
            let op = match op {
                Equal => NotEqual,
                NotEqual => Equal,
                Less => GreaterOrEqual,
                LessOrEqual => Greater,
                Greater => LessOrEqual,
                GreaterOrEqual => Less,
            };
            Expr { kind: Kind::Compare { op, left, right }, ..expr }
        }
        kind => not(Expr { kind, ..expr }),
    }
}

fn conjunction(parts: Vec<Expr>) -> Expr {
    let parts: Vec<Expr> =
        parts.into_iter().flat_map(Expr::conjuncts).filter(|part| !is_boolean(part, true)).collect();
    if parts.iter().any(|part| is_boolean(part, false)) {
        return boolean(false);
    }
    Expr::all(parts).unwrap_or_else(|| boolean(true))
}

fn disjunction(parts: Vec<Expr>) -> Expr {
    let mut branches = Vec::with_capacity(parts.len());
    for part in parts {
        match part.kind {
            Kind::Const(Value::Bool(true)) => return part,
            Kind::Const(Value::Bool(false)) => {}
            Kind::Or(nested) => branches.extend(nested),
            kind => branches.push(Expr { kind, ..part }),
        }
    }
    if branches.len() < 2 {
        return branches.pop().unwrap_or_else(|| boolean(false));
    }
    as_list(&branches)
        .or_else(|| factored(&branches))
        .unwrap_or_else(|| Expr::new(Kind::Or(branches), Type::Bool))
}

/// `a = 1 OR a = 2` is `a IN (1, 2)`.
fn as_list(branches: &[Expr]) -> Option<Expr> {
    let (tested, ..) = against_value(&branches[0]).filter(|(tested, ..)| !tested.ty.is_record())?;
    let value = |branch: &Expr| match against_value(branch)? {
        (same, Comparison::Equal, value) if same == tested && branch.is_movable() => Some(value.clone()),
        _ => None,
    };
    let list = branches.iter().map(value).collect::<Option<_>>()?;
    Some(Expr::new(Kind::In { expr: Box::new(tested.clone()), list }, Type::Bool))
}

/// `a AND b OR a AND c` is `a AND (b OR c)`.
fn factored(branches: &[Expr]) -> Option<Expr> {
    /// Limits the comparisons between two long conjunctions.
    const COMMON_MAX: usize = 32;
    let branches: Vec<Vec<&Expr>> = branches.iter().map(|branch| Expr::conjuncts_of(Some(branch))).collect();
    let is_common =
        |part: &&Expr| branches[1..].iter().all(|branch| branch.contains(part)) && part.is_movable();
    let common: Vec<&Expr> = branches[0].iter().copied().take(COMMON_MAX).filter(is_common).collect();
    if common.is_empty() {
        return None;
    }
    let rest = |branch: &Vec<&Expr>| {
        conjunction(branch.iter().copied().filter(|part| !common.contains(part)).cloned().collect())
    };
    let rest = disjunction(branches.iter().map(rest).collect());
    Some(conjunction(common.into_iter().cloned().chain([rest]).collect()))
}
