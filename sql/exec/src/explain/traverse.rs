//! Describes graph traversals.

use super::names::ColumnNames;
use super::{Explain, Node};
use trandb_sql_expr::plan::{Access, Branch, Endpoint, Traversal, Walks};

impl Explain<'_> {
    pub(super) fn traversal(&self, traversal: &Traversal, names: ColumnNames<'_>) -> Node {
        let mut node = Node::new("Graph Traversal");
        let search = match traversal.walks {
            Walks::All => "all walks",
            Walks::OnePerLength => "breadth-first, one walk per length",
            Walks::Shortest if traversal.is_open() => "breadth-first",
            Walks::Shortest => "breadth-first, bidirectional",
        };
        node.add("Search", search);
        node.add("Hops", format!("{} to {}", traversal.min_hops, traversal.max_hops));
        let key = |end: &Endpoint| end.key.iter().map(|key| names.show(key)).collect::<Vec<_>>().join(", ");
        node.add(if traversal.is_reversed { "Backward From" } else { "From" }, key(&traversal.start));
        if let Some(measured) = self.measured(&traversal.links) {
            node.add_count("Read Batches", measured.runs);
        }

        node.children.push(self.node(&traversal.input, names.outer));
        for (position, table) in traversal.tables.iter().enumerate() {
            let branches = traversal
                .keys_of(position)
                .into_iter()
                .filter_map(|key| Branch::all_of(table, key.collect()));
            let index = |branch: Branch<'_>| {
                Access { index: branch.index, ..Access::default() }.index_of(&branch.scan.table).name.clone()
            };
            let indexes: Vec<String> = branches
                .flatten()
                .filter(|branch| branch.scan.access == Access::default())
                .map(index)
                .collect();

            let mut child = Node::new(if position < traversal.vertex_tables { "Vertices" } else { "Edges" });
            if !indexes.is_empty() {
                child.add("Lookup Indexes", indexes.join(", "));
            }
            child.children.push(self.node(table, names.outer));
            node.children.push(child);
        }
        node
    }
}
