//! Prints the definition of a property graph with the current names of its tables and columns.

use super::definition::{Term, elements_of, selected};
use crate::bind::shown_query;
use trandb_sql_catalog::definitions::graph::{Element, End, Label};
use trandb_sql_catalog::definitions::{ObjectId, View};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::definitions::dump::qualified;
use trandb_sql_expr::functions::environment::Layout;
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::token::{Token, significant};

impl Term {
    fn table_id(&self, environment: &Environment) -> Result<ObjectId> {
        let name = environment.catalog.object_name(&self.table)?;
        Ok(environment.catalog.relation(&name, &environment.path)?.id())
    }

    /// The current name of a column that the term calls so.
    fn renamed(&self, name: &str, environment: &Environment) -> String {
        let current = || {
            let position = self.alias.as_ref()?.columns.iter().position(|column| column.name == name)?;
            Some(environment.catalog.column_names(self.table_id(environment).ok()?).get(position)?.1)
        };
        current().unwrap_or(name).to_owned()
    }

    /// The current name of the column that a key's term consists of.
    pub fn column_name(&self, environment: &Environment) -> String {
        self.expr.as_name().map_or_else(|| self.expr.to_string(), |name| self.renamed(name, environment))
    }

    /// The expression as the session would write it in a definition.
    pub fn shown(&self, is_pretty: bool, environment: &Environment) -> String {
        if self.expr.as_name().is_some() {
            return quote_name(&self.column_name(environment));
        }
        let canonical = shown_query(&self.query(), Layout { is_pretty, wrap_column: 0 }, environment);
        self.without_qualifiers(&selected(&canonical).as_ref().unwrap_or(&self.expr).to_string(), environment)
    }

    /// In the canonical form, each column is qualified with the table's name or alias.
    fn without_qualifiers(&self, text: &str, environment: &Environment) -> String {
        let qualifier = self.alias.as_ref().map_or(self.table.name(), |alias| alias.name.name.as_str());
        let tokens: Vec<Token<'_>> = significant(text).collect();
        let is_any = |token: Option<&Token<'_>>, texts: &[&str]| {
            token.is_some_and(|token| texts.contains(&token.text))
        };
        let (mut shown, mut copied) = (String::new(), 0);
        for (at, window) in tokens.windows(3).enumerate() {
            let [table, dot, column] = window else { continue };
            // A type, a collation or a function may be in a schema of the same name.
            let is_other = is_any(tokens[..at].last(), &[".", "::", "COLLATE", "AS"])
                || is_any(tokens.get(at + 3), &[".", "("]);
            if dot.text != "." || table.name().as_deref() != Some(qualifier) || is_other {
                continue;
            }
            shown += &text[copied..table.start];
            shown += &match column.name() {
                Some(name) => quote_name(&self.renamed(&name, environment)),
                None => format!("{}.{}", quote_name(self.table.name()), column.text),
            };
            copied = column.range().end;
        }
        shown + &text[copied..]
    }
}

fn element_clause(element: &Element<Term>, environment: &Environment) -> Result<String> {
    let key =
        |terms: &[Term]| Vec::from_iter(terms.iter().map(|term| term.shown(false, environment))).join(", ");
    let end = |(side, end): (&str, &End<Term>)| {
        format!(
            "\n            {side} KEY ({}) REFERENCES {} ({})",
            key(&end.columns),
            quote_name(&end.vertex),
            key(&end.referenced)
        )
    };
    let property = |name: &String| {
        Some(format!("{} AS {}", element.property(name)?.shown(false, environment), quote_name(name)))
    };
    let label = |label: &Label| {
        let list = Vec::from_iter(label.properties.iter().filter_map(property)).join(", ");
        let properties =
            if list.is_empty() { "NO PROPERTIES".to_owned() } else { format!("PROPERTIES ({list})") };
        format!("\n            LABEL {} {properties}", quote_name(&label.name))
    };
    Ok(format!(
        "\n        {} AS {} KEY ({}){}{}",
        qualified(element.key[0].table_id(environment)?, environment),
        quote_name(&element.alias),
        key(&element.key),
        String::from_iter(["SOURCE", "DESTINATION"].into_iter().zip(&element.ends).map(end)),
        String::from_iter(element.labels.iter().map(label)),
    ))
}

/// The `CREATE PROPERTY GRAPH` statement of a graph, with all its defaults spelled out.
pub fn graph_statement(graph: &View, environment: &Environment) -> Result<String> {
    let name = qualified(graph.id, environment);
    let undumpable = |error: SqlError| {
        SqlError::new(error.state(), format!("cannot dump property graph {name}: {}", error.fields().message))
    };
    let (elements, mut statement) =
        (elements_of(graph).map_err(undumpable)?, format!("CREATE PROPERTY GRAPH {name}"));
    for (kind, is_edge) in [("VERTEX", false), ("EDGE", true)] {
        let of_kind = elements.iter().filter(|element| element.is_edge() == is_edge);
        let clauses: Vec<String> = of_kind
            .map(|element| element_clause(element, environment))
            .collect::<Result<_>>()
            .map_err(undumpable)?;
        if !clauses.is_empty() {
            statement += &format!("\n    {kind} TABLES ({})", clauses.join(","));
        }
    }
    Ok(statement)
}
