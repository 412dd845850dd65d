//! Property graphs.
//!
//! A graph is stored in the record of a [`View`](super::View), and so has a view's owner, privileges and dependencies. The view's query
//! lists all key columns and property expressions, and its columns are the names and types of the properties.

use super::Index;
use serde::{Deserialize, Serialize};
use trandb_sql_types::error::{SqlError, state};

/// The structure of a graph.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PropertyGraph {
    pub elements: Vec<Element>,
}

/// A vertex table or an edge table. `C` stands for an expression on a table; in a record it is a position in the view's query.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Element<C = usize> {
    pub alias: String,
    /// Never empty.
    pub key: Vec<C>,
    /// The source and the destination of an edge. Empty for a vertex.
    pub ends: Vec<End<C>>,
    pub labels: Vec<Label>,
    pub properties: Vec<(String, C)>,
}

/// One end of an edge.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct End<C = usize> {
    /// The alias of a vertex table.
    pub vertex: String,
    pub columns: Vec<C>,
    pub referenced: Vec<C>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Label {
    pub name: String,
    pub properties: Vec<String>,
}

impl<C> Element<C> {
    pub fn is_edge(&self) -> bool {
        !self.ends.is_empty()
    }

    pub fn label(&self, name: &str) -> Option<&Label> {
        self.labels.iter().find(|label| label.name == name)
    }

    pub fn property(&self, name: &str) -> Option<&C> {
        self.properties.iter().find(|(known, _)| known == name).map(|(_, expr)| expr)
    }

    /// Changes the representation of its expressions.
    pub fn map<D>(&self, mut map: impl FnMut(&C) -> D) -> Element<D> {
        let key = self.key.iter().map(&mut map).collect();
        let properties = self.properties.iter().map(|(name, expr)| (name.clone(), map(expr))).collect();
        let end = |end: &End<C>| End {
            vertex: end.vertex.clone(),
            columns: end.columns.iter().map(&mut map).collect(),
            referenced: end.referenced.iter().map(&mut map).collect(),
        };
        Element {
            alias: self.alias.clone(),
            key,
            ends: self.ends.iter().map(end).collect(),
            labels: self.labels.clone(),
            properties,
        }
    }
}

impl Index {
    /// If it can serve as a traversal index for these columns, returns the position among them of each of its leading columns.
    pub fn leading(&self, columns: &[u32]) -> Option<Vec<usize>> {
        let is_complete = self.options.method.is_ordered() && self.only_if.is_none() && !self.is_automatic;
        let leading = self.columns.get(..columns.len()).filter(|_| is_complete)?;
        leading.iter().map(|part| columns.iter().position(|column| *column == part.column)).collect()
    }
}

pub fn not_a_relation(name: &str) -> SqlError {
    SqlError::new(state::WRONG_OBJECT_TYPE, format!("\"{name}\" is a property graph"))
        .hint("Read it with GRAPH_TABLE, and change it with ALTER PROPERTY GRAPH.")
}
