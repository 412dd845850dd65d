//! SQL/PGQ: property graphs and `GRAPH_TABLE`.

use super::{Expr, Ident, QualifiedName, SelectItem};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ElementKind {
    Vertex,
    Edge,
}

/// A vertex table or an edge table.
#[derive(Debug, Clone, PartialEq)]
pub struct ElementTable {
    pub table: QualifiedName,
    pub alias: Ident,
    /// Empty for the primary key.
    pub key: Vec<Ident>,
    /// The source and the destination of an edge table.
    pub ends: Option<[EdgeEnd; 2]>,
    pub labels: Vec<LabelDefinition>,
}

/// `KEY (columns) REFERENCES vertex (referenced)`. Without columns, a foreign key provides them.
#[derive(Debug, Clone, PartialEq)]
pub struct EdgeEnd {
    pub columns: Vec<Ident>,
    pub vertex: Ident,
    pub referenced: Vec<Ident>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct LabelDefinition {
    pub name: Ident,
    /// None for all columns.
    pub properties: Option<Vec<(Expr, Ident)>>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum AlterGraph {
    Add(Vec<ElementTable>),
    Drop { kind: ElementKind, aliases: Vec<Ident>, cascade: bool },
    Alter { kind: ElementKind, alias: Ident, action: AlterElement },
}

#[derive(Debug, Clone, PartialEq)]
pub enum AlterElement {
    AddLabels(Vec<LabelDefinition>),
    DropLabel(Ident),
    AddProperties { label: Ident, properties: Vec<(Expr, Ident)> },
    DropProperties { label: Ident, properties: Vec<Ident> },
}

#[derive(Debug, Clone, PartialEq)]
pub struct GraphTable {
    pub graph: QualifiedName,
    pub paths: Vec<PathPattern>,
    pub condition: Option<Expr>,
    pub columns: Vec<SelectItem>,
}

/// A vertex, and then edges that each lead to another one. Omitted vertices are filled in.
#[derive(Debug, Clone, PartialEq)]
pub struct PathPattern {
    pub first: ElementPattern,
    pub steps: Vec<(EdgePattern, ElementPattern)>,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct ElementPattern {
    pub variable: Option<Ident>,
    pub labels: Option<LabelExpr>,
    pub condition: Option<Expr>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct EdgePattern {
    pub element: ElementPattern,
    pub direction: EdgeDirection,
    /// `{min,max}`.
    pub quantifier: Option<(u32, u32)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EdgeDirection {
    Right,
    Left,
    Any,
}

#[derive(Debug, Clone, PartialEq)]
pub enum LabelExpr {
    Label(Ident),
    /// `%`.
    Any,
    Not(Box<Self>),
    And(Vec<Self>),
    Or(Vec<Self>),
}
