//! Turns a long `IN` list into an array, in which the executor finds a value without comparing each element.

use crate::optimize::Context;
use trandb_sql_expr::eval::LONG_LIST;
use trandb_sql_expr::plan::{Expr, Kind, Plan, Test};
use trandb_sql_types::value::{Array, Comparison};

pub(super) fn apply(plan: &mut Plan, _: Context<'_>) {
    plan.visit_up(&mut |node| {
        if !matches!(node, Plan::Values(_)) {
            node.exprs_mut().into_iter().for_each(rewrite);
        }
    });
}

fn rewrite(expr: &mut Expr) {
    expr.for_each_child_mut(&mut rewrite);
    if let Kind::In { expr: left, list } = &expr.kind
        && list.len() >= LONG_LIST
        && let Some(right) = as_array(list)
    {
        let test = Test::Compare(Comparison::Equal);
        expr.kind = Kind::Quantified { test, left: left.clone(), right: Box::new(right), all: false };
    }
}

/// None unless all items are constants or parameters of one type that has arrays.
fn as_array(list: &[Expr]) -> Option<Expr> {
    let element = list.first()?.ty;
    let is_fixed = |item: &Expr| item.ty == element && matches!(item.kind, Kind::Const(_) | Kind::Param(_));
    let ty = element.array().filter(|_| !element.is_record() && list.iter().all(is_fixed))?;
    Some(match list.iter().map(|item| item.as_const().cloned()).collect() {
        Some(values) => Expr::value(Array::of(values).into(), ty),
        None => Expr::new(Kind::Array(list.to_vec()), ty),
    })
}
