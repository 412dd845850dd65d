//! `CREATE` and `ALTER PROPERTY GRAPH`.

use super::{Lowering, unsupported_in};
use crate::ast::{
    AlterElement, AlterGraph, Ddl, EdgeEnd, ElementKind, ElementTable, Expr, Ident, LabelDefinition,
};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

impl Lowering<'_> {
    pub(super) fn create_graph(&mut self, node: Node<'_>) -> Result<Ddl> {
        let first = node.first()?;
        let is_temporary = first.kind() != PROPERTY_GRAPH;
        if is_temporary && first.starts_with(UNLOGGED_KW) {
            return Err(ParseError::syntax("property graphs cannot be unlogged", first.offset()));
        }
        let name = self.name(node.expect(PROPERTY_GRAPH)?)?;
        Ok(Ddl::CreateGraph { name, is_temporary, elements: self.element_tables(node)? })
    }

    pub(super) fn graph_action(&mut self, node: Node<'_>) -> Result<AlterGraph> {
        let kind =
            if node.has(VERTEX_KW) || node.has(NODE_KW) { ElementKind::Vertex } else { ElementKind::Edge };
        Ok(match node.kind() {
            ADD_VERTEX_EDGE_TABLES => {
                node.nodes().try_for_each(|addition| addition.first().map(drop))?;
                AlterGraph::Add(self.element_tables(node)?)
            }
            DROP_VERTEX_TABLES | DROP_EDGE_TABLES => {
                let aliases = super::operands(node).map(|alias| self.ident(alias)).collect::<Result<_>>()?;
                AlterGraph::Drop { kind, aliases, cascade: node.has(CASCADE) }
            }
            _ => {
                let alias = self.ident(node.expect(ELEMENT_TABLE_REF)?)?;
                AlterGraph::Alter { kind, alias, action: self.element_action(node)? }
            }
        })
    }

    fn element_action(&mut self, node: Node<'_>) -> Result<AlterElement> {
        if let Some(cascade) = node.child(CASCADE) {
            return Err(unsupported_in("DROP PROPERTIES", cascade));
        }
        Ok(match node.kind() {
            ALTER_VERTEX_EDGE_LABELS => {
                let label = |label: Node<'_>| {
                    let name = self.ident(label.expect(LABEL)?)?;
                    self.label_definition(name, label)
                };
                AlterElement::AddLabels(node.nodes().skip(1).map(label).collect::<Result<_>>()?)
            }
            DROP_VERTEX_EDGE_LABEL => AlterElement::DropLabel(self.ident(node.expect(LABEL_REF)?)?),
            ADD_VERTEX_EDGE_LABEL_PROPERTIES => AlterElement::AddProperties {
                label: self.inner_ident(node.expect(ALTER_LABEL)?)?,
                properties: self.properties(node)?,
            },
            _ => {
                let label = self.inner_ident(node.expect(ALTER_LABEL)?)?;
                let names = node.nodes().filter(|name| name.kind() == PROPERTY_NAME_REF);
                AlterElement::DropProperties {
                    label,
                    properties: names.map(|name| self.ident(name)).collect::<Result<_>>()?,
                }
            }
        })
    }

    fn element_tables(&mut self, node: Node<'_>) -> Result<Vec<ElementTable>> {
        let tables =
            node.descendants().filter(|part| matches!(part.kind(), VERTEX_TABLE_DEF | EDGE_TABLE_DEF));
        tables.map(|table| self.element_table(table)).collect()
    }

    fn element_table(&mut self, node: Node<'_>) -> Result<ElementTable> {
        let table = self.name(node.first()?)?;
        let alias = self.optional(node, ELEMENT_TABLE_ALIAS_CLAUSE, Self::inner_ident)?;
        let alias = alias.unwrap_or_else(|| table.last.clone());
        let key = self.optional(node, ELEMENT_TABLE_KEY_CLAUSE, |this, key| this.idents(key.single()?))?;
        let source = self.optional(node, SOURCE_VERTEX_TABLE, Self::edge_end)?;
        let destination = self.optional(node, DEST_VERTEX_TABLE, Self::edge_end)?;

        let mut labels = Vec::new();
        for label in node.items(LABEL_AND_PROPERTIES_LIST) {
            let name = self.optional(label, NAMED_LABEL, Self::inner_ident)?;
            labels.push(self.label_definition(name.unwrap_or_else(|| alias.clone()), label)?);
        }
        if labels.is_empty() {
            labels.push(self.label_definition(alias.clone(), node)?);
        }
        Ok(ElementTable {
            table,
            alias,
            key: key.unwrap_or_default(),
            ends: source.zip(destination).map(Into::into),
            labels,
        })
    }

    fn edge_end(&mut self, node: Node<'_>) -> Result<EdgeEnd> {
        if !node.has(KEY_KW) {
            return Ok(EdgeEnd {
                columns: Vec::new(),
                vertex: self.inner_ident(node)?,
                referenced: Vec::new(),
            });
        }
        let [columns, references] = node.exactly()?;
        let [vertex, referenced] = references.exactly()?;
        Ok(EdgeEnd {
            columns: self.idents(columns)?,
            vertex: self.ident(vertex)?,
            referenced: self.idents(referenced)?,
        })
    }

    fn label_definition(&mut self, name: Ident, node: Node<'_>) -> Result<LabelDefinition> {
        let listed = self.optional(node, PROPERTIES, Self::properties)?;
        Ok(LabelDefinition { name, properties: listed.or(node.has(NO_PROPERTIES).then(Vec::new)) })
    }

    fn properties(&mut self, node: Node<'_>) -> Result<Vec<(Expr, Ident)>> {
        let property = |item: Node<'_>| {
            let expr = self.expr(item.first()?)?;
            let name = match (item.child(PROPERTY_NAME), &expr) {
                (Some(name), _) => self.ident(name)?,
                (None, Expr::Column(column)) => column.last.clone(),
                _ => return Err(ParseError::syntax("property name required", item.offset())),
            };
            Ok((expr, name))
        };
        node.items(EXPR_AS_PROPERTY_NAME_LIST).map(property).collect()
    }
}
