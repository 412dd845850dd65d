//! The views of `information_schema` about property graphs. In their names, `pg` stands for "property graph".

use super::definition::{Definition, computed};
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::graph::Element;
use trandb_sql_catalog::definitions::{Object, View};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::access::is_accessible;
use trandb_sql_expr::functions::names::type_name;
use trandb_sql_planner::bind::graph::{Term, elements_of};
use trandb_sql_types::data_types::Modifier;
use trandb_sql_types::data_types::Type::{Int4, Name, Text};

/// Pairs each graph that the user has a privilege on with each of some items.
fn each<'a, I: IntoIterator>(
    environment: &'a Environment,
    items: impl Fn(&'a View) -> I,
) -> Vec<(&'a View, I::Item)> {
    let graphs = environment.catalog.objects().filter_map(|object| match object {
        Object::View(view) if object.is_graph() && is_accessible(view.id, environment) => Some(&**view),
        _ => None,
    });
    graphs.flat_map(|graph| items(graph).into_iter().map(move |item| (graph, item))).collect()
}

/// Pairs the alias of each element table with each of some items.
fn of_elements<I: IntoIterator>(graph: &View, items: impl Fn(Element<Term>) -> I) -> Vec<(String, I::Item)> {
    let elements = elements_of(graph).unwrap_or_default().into_iter();
    elements.flat_map(|element| std::iter::repeat(element.alias.clone()).zip(items(element))).collect()
}

/// Returns each label with its sorted properties.
fn labels(graph: &View) -> BTreeSet<(String, BTreeSet<String>)> {
    let all = of_elements(graph, |element| element.labels).into_iter();
    all.map(|(_, label)| (label.name, label.properties.into_iter().collect())).collect()
}

/// Returns for each column of an edge's ends: the end, its vertex table, the position, the column and the referenced column.
fn components(element: Element<Term>) -> Vec<(&'static str, String, i32, (Term, Term))> {
    let mut all = Vec::new();
    for (side, end) in ["SOURCE", "DESTINATION"].into_iter().zip(element.ends) {
        let pairs = (1..).zip(end.columns.into_iter().zip(end.referenced));
        all.extend(pairs.map(|(position, pair)| (side, end.vertex.clone(), position, pair)));
    }
    all
}

/// A view whose first columns name the graph.
macro_rules! of_graphs {
    ($id:literal $name:ident($environment:ident) for $item:pat in $items:expr; $($columns:tt)*) => {
        computed! {
            $id INFORMATION_SCHEMA.$name($environment, catalog)
            for (graph, $item) in each($environment, $items);
            property_graph_catalog: Name = catalog.database_name(),
            property_graph_schema: Name = catalog.schema_name(graph.schema),
            property_graph_name: Name = graph.name,
            $($columns)*
        }
    };
}

pub(super) const TABLES: &[Definition] = &[
    of_graphs! { 13_300 property_graphs(environment) for () in |_| [()]; },
    of_graphs! {
        13_301 pg_element_tables(environment)
        for element in |graph| elements_of(graph).unwrap_or_default();
        element_table_alias: Name = element.alias,
        element_table_kind: Text = if element.is_edge() { "EDGE" } else { "VERTEX" },
        table_catalog: Name = environment.catalog.database_name(),
        table_schema: Name = element.key[0].table.qualifier(),
        table_name: Name = element.key[0].table.name(),
    },
    of_graphs! {
        13_302 pg_element_table_key_columns(environment)
        for (alias, (position, term)) in |graph| of_elements(graph, |element| (1_i32..).zip(element.key));
        element_table_alias: Name = alias,
        column_name: Name = term.column_name(environment),
        ordinal_position: Int4 = position,
    },
    of_graphs! {
        13_303 pg_edge_table_components(environment)
        for (alias, (side, vertex, position, (column, referenced))) in |graph| of_elements(graph, components);
        edge_table_alias: Name = alias,
        vertex_table_alias: Name = vertex,
        edge_end: Text = side,
        edge_table_column_name: Name = column.column_name(environment),
        vertex_table_column_name: Name = referenced.column_name(environment),
        ordinal_position: Int4 = position,
    },
    of_graphs! {
        13_304 pg_element_table_labels(environment)
        for (alias, label) in |graph| of_elements(graph, |element| element.labels);
        element_table_alias: Name = alias,
        label_name: Name = label.name,
    },
    of_graphs! {
        13_305 pg_element_table_properties(environment)
        for (alias, (name, term)) in |graph| of_elements(graph, |element| element.properties);
        element_table_alias: Name = alias,
        property_name: Name = name,
        property_expression: Text = term.shown(true, environment),
    },
    of_graphs! { 13_306 pg_labels(environment) for (name, _) in labels; label_name: Name = name, },
    of_graphs! {
        13_307 pg_label_properties(environment)
        for (label, name) in |graph| labels(graph).into_iter().flat_map(|(label, names)| std::iter::repeat(label).zip(names));
        label_name: Name = label,
        property_name: Name = name,
    },
    of_graphs! {
        13_308 pg_property_data_types(environment)
        for (name, oid, _) in |graph| &graph.columns;
        property_name: Name = name,
        data_type: Text = environment.catalog.type_of(*oid).map(|ty| type_name(ty, Modifier::NONE, &environment.catalog, &environment.path)),
    },
];
