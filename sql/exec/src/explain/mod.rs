//! Describes plans for `EXPLAIN`.

mod names;
mod node;
mod traverse;

pub use node::{Node, milliseconds};

use crate::operators::{Measured, place_of, place_of_node};
use names::{ColumnNames, column_name, index_condition, output_names};
use std::collections::BTreeMap;
use trandb_sql_expr::plan::{
    Access, Change, ChangeKind, Direction, Join, JoinKind, Plan, Scan, SetOperation,
};
use trandb_sql_planner::optimize::{Estimator, suggested_index};

/// The rows that a scan's filter must remove before the text format suggests an index.
const HINT_FROM: u64 = 1000;

/// Describes plans, with what was measured if they ran.
pub struct Explain<'a> {
    estimator: &'a Estimator<'a>,
    measured: &'a BTreeMap<usize, Measured>,
    shows_times: bool,
}

impl<'a> Explain<'a> {
    pub fn new(
        estimator: &'a Estimator<'a>,
        measured: &'a BTreeMap<usize, Measured>,
        shows_times: bool,
    ) -> Self {
        Self { estimator, measured, shows_times }
    }

    pub fn query(&self, plan: &Plan) -> Node {
        self.node(plan, None)
    }

    pub fn change(&self, change: &Change) -> Node {
        Node { children: vec![self.node(change.source(), None)], ..describe_change(change) }
    }

    fn measured<T>(&self, part: &T) -> Option<Measured> {
        self.measured.get(&place_of(part)).copied()
    }

    /// None for a node that never ran.
    fn figures(&self, plan: &Plan) -> Option<Measured> {
        self.measured.get(&place_of_node(plan)).copied().filter(|measured| measured.runs > 0)
    }

    fn node(&self, plan: &Plan, outer: Option<&ColumnNames<'_>>) -> Node {
        let (exprs, inputs) = plan.parts();
        let columns = match (plan, inputs.first()) {
            (Plan::Scan(_), _) => output_names(plan),
            (Plan::Join(join), _) => [output_names(&join.left), output_names(&join.right)].concat(),
            (_, Some((input, _))) if !exprs.is_empty() => output_names(input),
            _ => Vec::new(),
        };
        let names = ColumnNames { columns: &columns, outer };
        let with_figures = |node| Node {
            estimate: Some(self.estimator.estimate(plan)),
            measured: self.figures(plan),
            shows_time: self.shows_times,
            ..node
        };
        let mut node = match plan {
            Plan::Project { input, .. } => self.node(input, outer),
            Plan::Scan(scan) => with_figures(self.scan(plan, scan, &scan.access, names)),
            Plan::Join(join) => with_figures(self.join(join, names)),
            Plan::Traverse(traversal) => with_figures(self.traversal(traversal, names)),
            Plan::Change(change) => with_figures(self.change(change)),
            _ => with_figures(Node {
                children: inputs.iter().map(|(input, _)| self.node(input, outer)).collect(),
                ..describe(plan, names)
            }),
        };

        // The subqueries of a scan's keys are copies of those in its filter.
        let exprs = if let Plan::Scan(scan) = plan { scan.filter.iter().collect() } else { exprs };
        for expr in exprs {
            expr.any(&mut |part| {
                if let Some(subplan) = part.subplan() {
                    let subquery = Some(if subplan.reaches(1) { "SubPlan" } else { "InitPlan" });
                    node.children.push(Node { subquery, ..self.node(subplan, Some(&names)) });
                }
                false
            });
        }
        node
    }

    /// A scan with an access path, whose expressions have these names.
    fn scan(&self, plan: &Plan, scan: &Scan, access: &Access, names: ColumnNames<'_>) -> Node {
        let mut node = describe_access(scan, access, names);
        (node.measured, node.shows_time) = (self.figures(plan), self.shows_times);
        if let Some(filter) = &scan.filter {
            let columns: Vec<String> =
                (0..scan.width()).map(|column| column_name(&scan.table, scan.ordinal(column))).collect();
            node.add("Filter", ColumnNames { columns: &columns, ..names }.show(filter));
        }
        let suggestion = suggested_index(scan, self.estimator).filter(|_| access.is_unbounded());
        node.properties.extend(suggestion.clone().map(|statement| ("Suggested Index", statement)));

        let measured = self.measured(scan).unwrap_or_default();
        let Measured { is_colocated, hash_joins, left_out: removed, unmatched, runtime_filtered, .. } =
            measured;
        if removed > 0 {
            node.add_count("Rows Removed by Filter", removed);
            let returned = node.measured.map_or(0, |measured| measured.rows);
            if let Some(statement) = suggestion.filter(|_| removed >= HINT_FROM.max(4 * returned)) {
                node.add("Hint", format!("{statement} would spare reading most of these rows."));
            }
        }
        if runtime_filtered > 0 {
            node.add_count("Rows Removed by Runtime Filter", runtime_filtered);
        }
        if hash_joins > 0 {
            node.add_count("Hash Joins Pushed Down", hash_joins as u64);
        }
        if is_colocated {
            node.add("Co-located Join", format!("{unmatched} rows removed"));
        } else if hash_joins > 0 {
            node.add_count("Rows Removed by Filters and Joins", measured.removed_in_fragment);
        }
        node
    }

    fn join(&self, join: &Join, names: ColumnNames<'_>) -> Node {
        let (left, right) = names.columns.split_at(join.left_width);
        let (left, right) = (ColumnNames { columns: left, ..names }, ColumnNames { columns: right, ..names });
        let lookup = join.lookup.as_ref().filter(|lookup| lookup.is_preferred);
        let (method, node_type) = match lookup {
            Some(_) => ("Lookup", "Lookup Join"),
            None if join.is_spatial => ("Spatial", "Spatial Join"),
            None if join.keys.is_empty() => ("Nested Loop", "Nested Loop"),
            None => ("Hash", "Hash Join"),
        };
        let kind = format!("{:?}", join.kind);
        let title = if join.kind == JoinKind::Inner {
            format!("{method} Join")
        } else {
            format!("{method} {kind} Join")
        };
        let mut node = Node { title, ..Node::new(node_type).with("Join Type", &kind) };

        let keys: Vec<String> = join
            .keys
            .iter()
            .map(|(first, second)| format!("{} = {}", left.show(first), right.show(second)))
            .collect();
        if !keys.is_empty() {
            node.add("Join Keys", keys.join(" AND "));
        }
        join.on.iter().for_each(|on| node.add("Join Filter", names.show(on)));
        if self.measured(join).is_some_and(|join| join.has_switched) {
            let in_memory = if join.is_spatial { "Spatial" } else { "Hash" };
            node.add("Switched To", if lookup.is_some() { in_memory } else { "Lookup" });
        }

        node.children.push(self.node(&join.left, names.outer));
        node.children.push(match (&join.right, lookup) {
            (Plan::Scan(scan), Some(lookup)) => self.scan(&join.right, scan, &lookup.access, left),
            _ => self.node(&join.right, if join.is_lateral { Some(&left) } else { names.outer }),
        });
        node
    }
}

fn describe_change(change: &Change) -> Node {
    let operation = match &change.kind {
        ChangeKind::Insert { .. } => "Insert",
        ChangeKind::Update { .. } => "Update",
        ChangeKind::Delete { .. } => "Delete",
        ChangeKind::Merge { .. } => "Merge",
    };
    let node = Node { title: operation.to_owned(), ..Node::new("ModifyTable") };
    node.with("Operation", operation).naming("on", "Relation Name", &change.table.name)
}

fn describe_access(scan: &Scan, access: &Access, names: ColumnNames<'_>) -> Node {
    let table = &scan.table;
    let kind = if access.is_index_only { "Index Only Scan" } else { "Index Scan" };
    let using = |node: Node| match access.index_of(table).name.as_str() {
        "" => node,
        name => node.naming("using", "Index Name", name),
    };
    let node = match scan.order {
        _ if access.is_combined() => {
            Node::new(if access.union.is_empty() { "Index Intersection" } else { "Index Union" })
        }
        _ if access.finds_one_row(table) => using(Node::new("Point Lookup")),
        _ if access.spatial.is_some() => using(Node::new("Spatial Index Scan")),
        _ if !access.searches.is_empty() => using(Node::new(&format!("Inverted {kind}"))),
        Some(Direction::Backward) => using(Node {
            title: format!("{kind} Backward"),
            ..Node::new(kind).with("Scan Direction", "Backward")
        }),
        None if access.index.is_none() && access.is_unbounded() => Node::new("Seq Scan"),
        _ => using(Node::new(kind)),
    };
    let mut node = node.naming("on", "Relation Name", &table.name);

    let paths = || std::iter::once(access).chain(&access.union).chain(&access.intersection);
    for path in paths() {
        match index_condition(path, table, names) {
            condition if access.is_combined() => {
                node.add(format!("Index Cond ({})", path.index_of(table).name), condition)
            }
            condition if condition.is_empty() => {}
            condition => node.add("Index Cond", condition),
        }
    }
    if let Some(nearest) = access.nearest() {
        node.add("Order By", names.show(&nearest.distance));
    }
    if access.spatial.is_some() && access.is_index_only {
        node.add("Index Only", "for points");
    }
    // One partition has all keys with the same first column, or the same token.
    let partitions = match access.prefix.first() {
        _ if paths()
            .any(|path| path.prefix.is_empty() && path.searches.is_empty() && path.spatial.is_none()) =>
        {
            "all"
        }
        _ if paths().any(|path| path.index_of(table).options.is_local) => "all",
        Some(values) if !values.is_many() && !access.is_combined() => "1",
        _ => "several",
    };
    node.add("Partitions", partitions);
    node
}

/// A node without its inputs. Not for a scan, a join, a projection or a change.
fn describe(plan: &Plan, names: ColumnNames<'_>) -> Node {
    match plan {
        Plan::Filter { condition, .. } => {
            let mut node = Node::new("Filter");
            node.add("Filter", names.show(condition));
            node
        }
        Plan::Sort { keys, limit, presorted, .. } => {
            let kind = match (limit, presorted) {
                (None, _) => "Sort",
                (Some(_), 0) => "Top-N Sort",
                (Some(_), _) => "Incremental Sort",
            };
            Node::new(kind).with_list(
                "Sort Key",
                keys.iter().map(|key| names.show(&key.expr) + if key.descending { " DESC" } else { "" }),
            )
        }
        Plan::Aggregate(grouping) if !grouping.groups.is_empty() => {
            let node = Node {
                title: "HashAggregate".to_owned(),
                ..Node::new("Aggregate").with("Strategy", "Hashed")
            };
            node.with_list("Group Key", grouping.groups.iter().map(|group| names.show(group)))
        }
        Plan::Partitioned(scan) => Node::new("Seq Scan").naming("on", "Relation Name", &scan.table.name),
        Plan::System(table) => Node::new("Catalog Scan").naming("on", "Relation Name", table.name),
        Plan::Sequence(sequence) => Node::new("Sequence Scan").naming("on", "Relation Name", &sequence.name),
        Plan::Rows { calls, .. } => {
            Node::new("Function Scan").naming("on", "Function Name", calls[0].0.name())
        }
        Plan::Aggregate(_) => Node::new("Aggregate"),
        Plan::Window { .. } => Node::new("WindowAgg"),
        Plan::Limit { count: None, skip: None, .. } => Node::new("Security Barrier"),
        Plan::Limit { .. } => Node::new("Limit"),
        Plan::Distinct { .. } => Node::new("Unique"),
        Plan::Append { .. } => Node::new("Append"),
        Plan::Set { operation: SetOperation::Intersect, .. } => Node::new("HashSetOp Intersect"),
        Plan::Set { operation: SetOperation::Except, .. } => Node::new("HashSetOp Except"),
        Plan::With { .. } => Node::new("CTE"),
        Plan::Named { .. } => Node::new("CTE Scan"),
        Plan::Recursive { .. } => Node::new("Recursive Union"),
        Plan::Lock { .. } => Node::new("LockRows"),
        Plan::Nothing
        | Plan::Values(_)
        | Plan::Scan(_)
        | Plan::Join(_)
        | Plan::Traverse(_)
        | Plan::Project { .. }
        | Plan::Change(_) => Node::new("Values"),
    }
}
