//! Conditions such as `a ~ b || c`, which the release read as `a ~ (b || c)`.
//!
//! PostgreSQL reads `(a ~ b) || c`. That is no Boolean, so it is certain to fail as a condition. The binder's fallback comes too late for a
//! view or a check, which is printed with PostgreSQL's grouping before it is stored.

use crate::ast::Expr;
use crate::precedence::{Dialect, infix};

/// Returns a condition in which each pattern includes the operators that follow it.
pub(crate) fn regrouped(mut condition: Expr) -> Expr {
    regroup(&mut condition);
    condition
}

fn regroup(condition: &mut Expr) {
    match condition {
        Expr::And(operands) | Expr::Or(operands) => operands.iter_mut().for_each(regroup),
        Expr::Not(operand) | Expr::Paren(operand) => regroup(operand),
        _ => lift_pattern_operator(condition),
    }
}

fn lift_pattern_operator(expr: &mut Expr) {
    let Expr::Binary { operator, left, .. } = expr else { return };
    if !matches!(operator.as_str(), "||" | "->" | "->>" | "#>" | "#>>") {
        return;
    }
    lift_pattern_operator(left);
    let has_moved = |operator: &str| infix(operator, Dialect::Stored) != infix(operator, Dialect::Postgres);
    if !matches!(&**left, Expr::Binary { operator, .. } if has_moved(operator)) {
        return;
    }

    let mut test = std::mem::replace(&mut **left, Expr::Default);
    if let Expr::Binary { right: pattern, .. } = &mut test {
        std::mem::swap(left, pattern);
        **pattern = std::mem::replace(expr, Expr::Default);
    }
    *expr = test;
}
