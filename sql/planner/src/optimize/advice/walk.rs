//! Visits all nodes of a plan, including those of its subqueries and data-modifying parts.

use crate::optimize::rules::expand_partitions;
use trandb_sql_catalog::definitions::{Index, Table};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{Access, Change, Expr, Plan, Scan};

/// Visits the nodes of a query.
pub fn each_node<'p>(plan: &'p Plan, visit: &mut dyn FnMut(&'p Plan)) {
    visit(plan);
    if let Plan::Change(change) = plan {
        each_node_of_change(change, visit);
    }
    let (exprs, inputs) = plan.parts();
    exprs.into_iter().for_each(|expr| each_node_in(expr, visit));
    inputs.into_iter().for_each(|(input, _)| each_node(input, visit));
}

pub fn each_node_of_change<'p>(change: &'p Change, visit: &mut dyn FnMut(&'p Plan)) {
    each_node(change.source(), visit);
    change.exprs().into_iter().for_each(|expr| each_node_in(expr, visit));
}

fn each_node_in<'p>(expr: &'p Expr, visit: &mut dyn FnMut(&'p Plan)) {
    expr.subplan().into_iter().for_each(|plan| each_node(plan, visit));
    expr.for_each_child(&mut |child| each_node_in(child, visit));
}

/// Changes the scans that a logical plan's cost includes, with those of all partitions.
pub fn each_scan_mut(plan: &mut Plan, environment: &Environment, visit: &mut dyn FnMut(&mut Scan)) {
    expand_partitions(plan, false, environment);
    plan.visit_up(&mut |node| {
        node.exprs_mut().into_iter().for_each(|expr| each_scan_in(expr, environment, visit));
        match node {
            Plan::Scan(scan) => visit(scan),
            Plan::Change(change) => each_scan_mut(change.source_mut(), environment, visit),
            _ => {}
        }
    });
}

fn each_scan_in(expr: &mut Expr, environment: &Environment, visit: &mut dyn FnMut(&mut Scan)) {
    expr.subplan_mut().into_iter().for_each(|plan| each_scan_mut(plan, environment, visit));
    expr.for_each_child_mut(&mut |child| each_scan_in(child, environment, visit));
}

/// Visits the secondary indexes that one node may read. The flag is false for lookups that a join is not expected to choose.
pub fn each_index<'p>(node: &'p Plan, visit: &mut dyn FnMut(&'p Index, bool)) {
    match node {
        Plan::Scan(scan) => each_index_of(&scan.access, &scan.table, &mut |index| visit(index, true)),
        Plan::Join(join) => {
            if let Some(lookup) = &join.lookup
                && let Some(scan) = first_scan(if lookup.is_of_left { &join.left } else { &join.right })
            {
                each_index_of(&lookup.access, &scan.table, &mut |index| visit(index, lookup.is_preferred));
            }
        }
        _ => {}
    }
}

fn first_scan(plan: &Plan) -> Option<&Scan> {
    match plan {
        Plan::Scan(scan) => Some(scan),
        _ => first_scan(plan.parts().1.first()?.0),
    }
}

fn each_index_of<'p>(access: &Access, table: &'p Table, visit: &mut dyn FnMut(&'p Index)) {
    if access.index.is_some() {
        visit(access.index_of(table));
    }
    access.union.iter().chain(&access.intersection).for_each(|other| each_index_of(other, table, visit));
}
