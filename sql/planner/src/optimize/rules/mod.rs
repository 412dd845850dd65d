//! The rules, one per file. `sql/tests/plans/` has a script of the same name for each.

mod access_paths;
mod build_side;
mod graph_search;
mod graph_start;
mod index_only;
mod index_order;
mod inline_ctes;
mod join_order;
mod long_lists;
mod min_max;
mod outer_joins;
mod postpone_subqueries;
mod prune_columns;
mod prune_partitions;
mod push_limits;
mod push_predicates;
mod residual_filters;
mod semi_joins;
mod simplify;

pub(super) use prune_partitions::expand_partitions;
pub(crate) use simplify::simplify;

use super::Context;
use trandb_sql_expr::plan::Plan;

pub(super) struct Rule {
    pub(super) name: &'static str,
    pub(super) apply: fn(&mut Plan, Context<'_>),
}

macro_rules! rules {
    ($($name:ident),*) => { &[$(Rule { name: stringify!($name), apply: $name::apply }),*] };
}

/// Rewrites that need no costs.
pub(super) const LOGICAL: &[Rule] = rules![
    simplify,
    semi_joins,
    inline_ctes,
    outer_joins,
    push_predicates,
    postpone_subqueries,
    prune_partitions,
    push_limits
];

/// Cost-based choices, and the cleanup that must follow them. After `prune_columns`, scans no longer return whole rows.
pub(super) const PHYSICAL: &[Rule] = rules![
    access_paths,
    graph_search,
    graph_start,
    min_max,
    join_order,
    index_order,
    build_side,
    residual_filters,
    prune_columns,
    index_only,
    long_lists
];
