//! Moves window functions out of expressions into plan nodes: one for each window, over input that is sorted for it.

use trandb_sql_expr::plan::{
    Expr, FrameBound, Kind, Plan, SortKey, WindowCall, WindowFunction, pass_through,
};
use trandb_sql_types::error::{Result, SqlError, state};

/// The functions that share one window.
struct Window {
    /// The sort keys: those of the partitions first, then those of the order.
    keys: Vec<SortKey>,
    /// The functions, with their positions among all those of the query.
    calls: Vec<(usize, WindowCall)>,
}

/// Adds the nodes for any window functions above `input`, and rewrites `exprs` to refer to their columns. Returns the number of columns.
pub(super) fn plan_windows(input: &mut Plan, exprs: &mut [&mut Expr], mut width: usize) -> Result<usize> {
    let calls = calls_in(exprs)?;
    if calls.is_empty() {
        return Ok(width);
    }
    super::bounds::check_columns(calls.len())?;
    let mut guarded = calls.clone();
    let filters: Vec<Expr> =
        guarded.iter_mut().filter_map(|call| guard_arguments(call, &mut width)).collect();
    if !filters.is_empty() {
        *input = input.take().project([pass_through(0..width - filters.len()), filters].concat());
    }

    let mut computed = Vec::new();
    let mut windows: Vec<Window> = Vec::new();
    for (number, (call, mut own)) in calls.iter().zip(guarded).enumerate() {
        let same = windows.iter_mut().find(|window| {
            let first = &calls[window.calls[0].0];
            first.partition == call.partition && first.order == call.order
        });
        if let Some(window) = same {
            let (_, first) = &window.calls[0];
            (own.partition, own.order) = (first.partition.clone(), first.order.clone());
            compute_before(&mut own, &mut computed, width);
            window.calls.push((number, own));
            continue;
        }
        compute_before(&mut own, &mut computed, width);
        let keys = own.partition.iter().cloned().map(SortKey::ascending).chain(own.order.clone()).collect();
        windows.push(Window { keys, calls: vec![(number, own)] });
    }
    let mut total = width + computed.len();
    let mut plan = input.take().project([pass_through(0..width), computed].concat());
    // The sort for one window may also serve another one with fewer keys.
    windows.sort_by_key(|window| std::cmp::Reverse(window.keys.len()));
    let mut places = vec![0; calls.len()];
    let mut sorted: Vec<SortKey> = Vec::new();
    for Window { keys, calls } in windows {
        if !sorted.starts_with(&keys) {
            plan = plan.sort(keys.clone());
            sorted = keys;
        }
        for (number, _) in &calls {
            places[*number] = total;
            total += 1;
        }
        let calls = calls.into_iter().map(|(_, call)| call).collect();
        plan = Plan::Window { input: Box::new(plan), calls };
    }
    *input = plan;
    let mut is_taken = vec![false; calls.len()];
    for expr in exprs.iter_mut() {
        expr.replace(0, &mut |expr, depth| {
            let Kind::Window(call) = &expr.kind else { return None };
            let equal = || (0..calls.len()).filter(|number| depth == 0 && calls[*number] == **call);
            let number = equal().find(|number| !is_taken[*number]).or_else(|| equal().next())?;
            is_taken[number] = true;
            Some(Expr::column(places[number], expr.ty, expr.modifier))
        });
    }
    Ok(total)
}

/// All different calls, and each occurrence of a volatile one.
fn calls_in(exprs: &mut [&mut Expr]) -> Result<Vec<WindowCall>> {
    let mut calls: Vec<WindowCall> = Vec::new();
    let mut is_nested = false;
    for expr in exprs {
        expr.any(&mut |expr| {
            if let Kind::Window(call) = &expr.kind {
                let is_window = |expr: &Expr| matches!(expr.kind, Kind::Window(_));
                is_nested |= expr.children().iter().any(|child| child.any(&mut |expr| is_window(expr)));
                if super::bounds::check_columns(calls.len()).is_ok()
                    && (expr.is_volatile() || !calls.contains(call))
                {
                    calls.push((**call).clone());
                }
            }
            false
        });
    }
    match is_nested {
        true => Err(SqlError::new(state::WINDOWING_ERROR, "window function calls cannot be nested")),
        false => Ok(calls),
    }
}

/// Makes an aggregate evaluate its arguments only for the rows that pass its `FILTER`. Returns the filter if it has to become the next column.
fn guard_arguments(call: &mut WindowCall, width: &mut usize) -> Option<Expr> {
    let WindowFunction::Aggregate { filter: Some(filter), .. } = &mut call.function else { return None };
    let is_computed = |arg: &Expr| !matches!(arg.kind, Kind::Column { .. } | Kind::Const(_) | Kind::Param(_));
    if !call.args.iter().any(is_computed) {
        return None;
    }

    let passes = Expr::column(*width, filter.ty, filter.modifier);
    *width += 1;
    for arg in call.args.iter_mut().filter(|arg| is_computed(arg)) {
        arg.kind = Kind::Case { branches: vec![(passes.clone(), arg.clone())], otherwise: None };
    }
    Some(std::mem::replace(&mut **filter, passes))
}

/// Replaces the operands of a call, other than columns and constants, by appended columns. So each is computed once per row, however often
/// the row is sorted and read.
fn compute_before(call: &mut WindowCall, computed: &mut Vec<Expr>, width: usize) {
    let WindowCall { function, args, partition, order, frame } = call;
    let mut exprs: Vec<&mut Expr> = args.iter_mut().chain(partition).collect();
    exprs.extend(order.iter_mut().map(|key| &mut key.expr));
    if let WindowFunction::Aggregate { filter: Some(filter), .. } = function {
        exprs.push(filter);
    }
    for bound in [&mut frame.start, &mut frame.end] {
        if let FrameBound::Edge(edge) = bound {
            exprs.push(edge);
        }
    }
    for expr in exprs {
        let known = computed.iter().position(|other| *other == *expr && expr.is_movable());
        let at = match (&expr.kind, known) {
            (Kind::Column { .. } | Kind::Const(_) | Kind::Param(_), _) => continue,
            (_, Some(at)) => at,
            (_, None) => {
                computed.push(expr.clone());
                computed.len() - 1
            }
        };
        *expr = Expr::column(width + at, expr.ty, expr.modifier);
    }
}
