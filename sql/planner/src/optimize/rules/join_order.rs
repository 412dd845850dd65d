//! Chooses the order of joins and the method of each: index lookups, a hash table, or a nested loop.

use crate::optimize::Context;
use crate::optimize::join_graph::{Goal, Graph, extract_keys, is_reorderable};
use trandb_sql_expr::plan::Plan;

pub(super) fn apply(plan: &mut Plan, context: Context<'_>) {
    let estimator = context.estimator;
    if !matches!(plan, Plan::Join(join) if is_reorderable(join)) {
        plan.for_each_input(&mut |input| apply(input, context));
        if let Plan::Join(join) = plan {
            if !join.is_lateral {
                extract_keys(join);
            }
            join.estimate = Some(estimator.join(join));
        }
        return;
    }

    let mut graph = Graph::new(plan.take());
    graph.relations.iter_mut().for_each(|relation| apply(&mut relation.plan, context));
    // The search fails only if the statement is being stopped.
    let order = graph.search(estimator, None, Goal::AllRows).unwrap_or_else(|| graph.written_order());
    let other = graph.with_distinct_semi_joins(estimator);
    *plan = match other.and_then(|other| Some((other.search(estimator, None, Goal::AllRows)?, other))) {
        Some((cheaper, other)) if cheaper.estimate.total < order.estimate.total => other.build(cheaper),
        _ => graph.build(order),
    };
}
