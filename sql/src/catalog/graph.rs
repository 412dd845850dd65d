//! Property graphs.
//!
//! A graph is stored in the record of a [`View`](super::View), and so has a view's owner, privileges and dependencies. The view's query
//! lists all key columns and property expressions, and its columns are the names and types of the properties.

use super::Index;
use crate::error::{SqlError, state};
use serde::{Deserialize, Serialize};

/// The structure of a graph.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PropertyGraph {
    pub(crate) elements: Vec<Element>,
}

/// A vertex table or an edge table. `C` stands for an expression on a table; in a record it is a position in the view's query.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Element<C = usize> {
    pub(crate) alias: String,
    /// Never empty.
    pub(crate) key: Vec<C>,
    /// The source and the destination of an edge. Empty for a vertex.
    pub(crate) ends: Vec<End<C>>,
    pub(crate) labels: Vec<Label>,
    pub(crate) properties: Vec<(String, C)>,
}

/// One end of an edge.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct End<C = usize> {
    /// The alias of a vertex table.
    pub(crate) vertex: String,
    pub(crate) columns: Vec<C>,
    pub(crate) referenced: Vec<C>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Label {
    pub(crate) name: String,
    pub(crate) properties: Vec<String>,
}

impl<C> Element<C> {
    pub(crate) fn is_edge(&self) -> bool {
        !self.ends.is_empty()
    }

    pub(crate) fn label(&self, name: &str) -> Option<&Label> {
        self.labels.iter().find(|label| label.name == name)
    }

    pub(crate) fn property(&self, name: &str) -> Option<&C> {
        self.properties.iter().find(|(known, _)| known == name).map(|(_, expr)| expr)
    }

    /// Changes the representation of its expressions.
    pub(crate) fn map<D>(&self, mut map: impl FnMut(&C) -> D) -> Element<D> {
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
    pub(crate) fn leading(&self, columns: &[u32]) -> Option<Vec<usize>> {
        let is_complete = self.options.method.is_ordered() && self.only_if.is_none() && !self.is_automatic;
        let leading = self.columns.get(..columns.len()).filter(|_| is_complete)?;
        leading.iter().map(|part| columns.iter().position(|column| *column == part.column)).collect()
    }
}

pub(crate) fn not_a_relation(name: &str) -> SqlError {
    SqlError::new(state::WRONG_OBJECT_TYPE, format!("\"{name}\" is a property graph"))
        .hint("Read it with GRAPH_TABLE, and change it with ALTER PROPERTY GRAPH.")
}
